/**
 * Delays a mount until its replica and disperse sets have quorum. A graph is up with one brick, and
 * after a blackout the services that start next would get ENOTCONN.
 */

import { delay, type Env, Graph } from '@ashlar/core'

const QUORUM_MS_MAX = 30_000
const POLL_MS = 100

/** At the limit it logs the sets that lack quorum and resolves: the files of the others are usable. */
export async function awaitQuorum({ clock, log }: Env, graph: Graph): Promise<void> {
  const deadline = clock.monotonic() + QUORUM_MS_MAX
  const sets = [...graph.xlators()]
  for (;;) {
    const lacking = sets
      .filter(({ xlator }) => xlator.hasQuorum?.() === false)
      .map(({ name }) => name)
    if (lacking.length === 0) return
    if (clock.monotonic() >= deadline)
      return log.warning('mounting without quorum', { sets: lacking.join(' ') })
    await delay(clock, POLL_MS)
  }
}
