/**
 * Decides whether unchanged attributes prove that cached contents are current.
 *
 * A write carries its client's time, and bricks keep the later one, so that replicas agree. An overwrite that is
 * delayed or overtaken, or whose clock is behind, therefore changes no attribute. Its time is at most the file's ctime,
 * so the older that ctime was when the contents were read, the later such a write would have to be.
 */

import type { Clock } from '../env/env.ts'
import type { Iatt } from '../base/iatt.ts'
import { LATE_WRITE_MS } from '../env/staleness.ts'

/**
 * `stat` has not changed since `readAt`, a monotonic time at which the contents were current. The proof ends when the
 * ctime's age has doubled, so a write that is later than `LATE_WRITE_MS` is hidden for at most as long as it was late.
 */
export function provesContents(clock: Clock, stat: Iatt, readAt: number): boolean {
  const cachedMs = clock.monotonic() - readAt
  const ageAtReadMs = (clock.wall().sec - stat.ctime) * 1000 - cachedMs
  return ageAtReadMs >= Math.max(LATE_WRITE_MS, cachedMs)
}
