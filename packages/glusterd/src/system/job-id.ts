/**
 * The id of a job: a UUID of version 7 (RFC 9562), which begins with the time of the start. A field
 * in the job's record would be dropped by the servers of earlier releases.
 */

import { type Env, gfidText } from '@ashlar/core'

const TIMED = /^([\da-f]{8})-([\da-f]{4})-7/

/** `elapsedMs` is for a job that gets its id after it has started. */
export function newJobId({ clock, random }: Pick<Env, 'clock' | 'random'>, elapsedMs = 0): string {
  const { sec, nsec } = clock.wall()
  const ms = Math.max(0, Math.floor(sec * 1000 + nsec / 1e6 - elapsedMs))
  const time = ms.toString(16).padStart(12, '0')
  return `${time.slice(0, 8)}-${time.slice(8)}-7${gfidText(random.uuid()).slice(15)}`
}

/** In ISO 8601. Undefined for the random id of an earlier release. */
export function startOfJob(id: string): string | undefined {
  const [, high, low] = TIMED.exec(id) ?? []
  return high === undefined ? undefined : new Date(Number.parseInt(high + low, 16)).toISOString()
}
