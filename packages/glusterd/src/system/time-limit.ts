/**
 * A time limit for work that cannot be cancelled, such as a DNS lookup or a stat on a hung disk.
 */

import type { Clock } from '@ashlar/core'

/** Resolves with `fallback` if `work` has not settled after `ms`. The work itself continues. */
export function withTimeLimit<T>(
  clock: Clock,
  ms: number,
  work: Promise<T>,
  fallback: T,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () => resolve(fallback))
    void work.then(resolve, reject).finally(() => timer.cancel())
  })
}
