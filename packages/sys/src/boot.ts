/** The running kernel: its boot id and its version. */

import { readFileSync } from 'node:fs'
import { release } from 'node:os'

/** A uuid, new with each start of the system (random(4), `/proc/sys/kernel/random/boot_id`). */
export function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
}

/** As `uname -r` prints it. */
export function kernelRelease(): string {
  return release()
}
