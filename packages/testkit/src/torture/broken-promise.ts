/** BrokenPromise: the failure of a torture run, and the assertions that throw it. */

import { setTimeout as pause } from 'node:timers/promises'
import { within } from '../cluster/until.ts'

const DETAILS_MAX = 8
const WAIT_MS_MAX = 90_000
const POLL_MS = 400

/** The messages of an error and of its causes. */
export function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return error.cause === undefined ? error.message : `${error.message}: ${explain(error.cause)}`
}

export class BrokenPromise extends Error {
  constructor(promise: string, details: readonly string[]) {
    const rest = details.length > DETAILS_MAX ? [`and ${details.length - DETAILS_MAX} more`] : []
    super([`Broken promise: ${promise}`, ...details.slice(0, DETAILS_MAX), ...rest].join('\n  '))
  }
}

export function requireNone(promise: string, findings: readonly string[]): void {
  if (findings.length > 0) throw new BrokenPromise(promise, findings)
}

/** Polls until `findings` returns none. A rejection counts as a finding. */
export async function eventually(
  promise: string,
  findings: () => Promise<readonly string[]>,
  ms = WAIT_MS_MAX,
): Promise<void> {
  for (const deadline = performance.now() + ms; ; await pause(POLL_MS)) {
    const isLast = performance.now() > deadline
    const found = await within(promise, WAIT_MS_MAX, findings()).catch(error => [explain(error)])
    if (found.length === 0) return
    if (isLast) throw new BrokenPromise(promise, found)
  }
}
