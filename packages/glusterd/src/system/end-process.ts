/** Ends a process that is not a child of glusterd, and so can only be polled. */

import { type Clock, delay } from '@ashlar/core'

const EXIT_MS_MAX = 5_000
const POLL_MS = 20

export interface Ending {
  readonly alive: () => boolean
  readonly signal: (signal: NodeJS.Signals) => void
  /** In order. Default: SIGTERM, then SIGKILL. */
  readonly signals?: readonly NodeJS.Signals[]
  /** The process has already accepted a request to exit. */
  readonly requested?: boolean
  /** How long it may take to exit after the request, and after each signal. */
  readonly exitMs?: number | undefined
}

/** Resolves with false if the process survives the last signal. */
export async function endProcess(clock: Clock, ending: Ending): Promise<boolean> {
  const { alive, signals = ['SIGTERM', 'SIGKILL'], exitMs = EXIT_MS_MAX } = ending
  const awaitExit = async (): Promise<void> => {
    const deadline = clock.monotonic() + exitMs
    while (alive() && clock.monotonic() <= deadline) await delay(clock, POLL_MS)
  }
  if (ending.requested === true) await awaitExit()
  for (const signal of signals) {
    if (!alive()) break
    ending.signal(signal)
    await awaitExit()
  }
  return !alive()
}
