/** The present time in ISO 8601 form, in UTC. */

import type { Clock } from '@ashlar/core'

export function isoTime(clock: Clock): string {
  const { sec, nsec } = clock.wall()
  return new Date(sec * 1000 + Math.floor(nsec / 1e6)).toISOString()
}
