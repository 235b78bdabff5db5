/** The kernel's counters of a block device. btrfs and ZFS name no device. */

import * as sys from '@ashlar/sys'

export interface DeviceCounters {
  readonly reads: number
  /** The sum of the reads' durations. Some stacked devices leave it at 0. */
  readonly readMs: number
  /** Changes whenever a write or a discard has completed. */
  readonly completions: string
}

/** A device whose reads take less is faster than a detour through a thread. */
const FAST_READ_MS = 0.5

export function deviceCounters(dev: number): DeviceCounters | undefined {
  try {
    const path = `/sys/dev/block/${sys.majorOf(dev)}:${sys.minorOf(dev)}/stat`
    const fields = sys.readFileSync(path, 'latin1').trim().split(/\s+/)
    // Sectors, because a frozen file system still passes empty flushes on.
    const completions = `${fields[6]} ${fields[13]}`
    return { reads: Number(fields[0]), readMs: Number(fields[3]), completions }
  } catch {
    return undefined
  }
}

/** True if the device is known to have read quickly between two readings of its counters. */
export function readQuickly(before?: DeviceCounters, after?: DeviceCounters): boolean {
  if (before === undefined || after === undefined || after.readMs === 0) return false
  // The sum is truncated to milliseconds, so it can be too high by one.
  return (
    after.reads > before.reads &&
    after.readMs - before.readMs - 1 < (after.reads - before.reads) * FAST_READ_MS
  )
}
