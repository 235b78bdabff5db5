/** A simulated disk as protocol/server sees it. */

import { type DiskControl, DiskProgress } from '@ashlar/brick'
import { type Clock, delay } from '@ashlar/core'
import type { Disk } from './disk.ts'

/** On a slow disk, this share of the objects is not cached. */
const COLD_SHARE = 0.1

export function diskControl(disk: Disk, clock: Clock): DiskControl {
  const { rng, troubles } = disk
  const writable = (): Promise<void> | undefined =>
    disk.hangsUntil > clock.monotonic()
      ? delay(clock, disk.hangsUntil - clock.monotonic())
      : undefined
  const progress = new DiskProgress({ clock, write: async () => writable(), completions: () => '' })
  return {
    get slow() {
      return troubles.slowMs > 1
    },
    async warm() {
      if (rng.chance(COLD_SHARE)) await delay(clock, rng.between(0, troubles.slowMs))
    },
    writable,
    test: () => progress.test(),
    stalledMs: () => progress.stalledMs(),
  }
}
