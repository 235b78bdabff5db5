/**
 * Raises the kernel's read-ahead, which defaults to 128 KiB for FUSE. Root can set it under
 * /sys/class/bdi, by the device number in /proc/self/mountinfo.
 */

import { writeFileSync } from 'node:fs'
import { volumeAt } from '../mount-table.ts'

/** Best effort: without permission, or in a container without /sys, the mount reads as it did. */
export function raiseReadAhead(mountpoint: string, kibibytes: number): void {
  try {
    const device = volumeAt(mountpoint)?.device
    if (device !== undefined)
      writeFileSync(`/sys/class/bdi/${device}/read_ahead_kb`, String(kibibytes))
  } catch {
    // Nothing depends on it.
  }
}
