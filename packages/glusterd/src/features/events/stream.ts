/**
 * The journal as server-sent events. A stream reads on from its cursor only when the connection
 * accepts more, so a slow reader costs no memory.
 */

import { type Clock, delay } from '@ashlar/core'
import type { Journal } from './journal.ts'

/** Keeps proxies from closing an idle stream, and detects dead connections. */
const KEEPALIVE_MS = 15_000
const RECONNECT_MS = 2_000

export interface StreamRequest {
  readonly cursor: string
  readonly volume: string | undefined
  readonly signal: AbortSignal
}

export async function* eventStream(
  journal: Journal,
  clock: Clock,
  { cursor, volume, signal }: StreamRequest,
): AsyncGenerator<string> {
  // With this id, a client that reconnects before its first event misses nothing.
  yield `retry: ${RECONNECT_MS}\nid: ${cursor}\n\n`
  let idle = false
  while (!signal.aborted) {
    // One at a time, because each event carries the cursor that follows it.
    const page = journal.read({ cursor, volume, limit: 1 })
    const [event] = page.events
    cursor = page.cursor
    if (page.missed) yield 'event: missed\ndata: {}\n\n'
    if (event !== undefined) yield `id: ${cursor}\ndata: ${JSON.stringify(event)}\n\n`
    else if (idle) yield ': keepalive\n\n'
    // Events may have been added during a yield, so only a pass without one may wait.
    idle = event === undefined && !page.missed && !idle && !(await added(journal, clock, signal))
  }
}

/** Resolves with true when events are added or `signal` aborts, with false after KEEPALIVE_MS. */
async function added(journal: Journal, clock: Clock, signal: AbortSignal): Promise<boolean> {
  const woken = new AbortController()
  const wake = (): void => woken.abort()
  journal.once('added', wake)
  signal.addEventListener('abort', wake)
  await delay(clock, KEEPALIVE_MS, woken.signal)
  journal.off('added', wake)
  signal.removeEventListener('abort', wake)
  return woken.signal.aborted
}
