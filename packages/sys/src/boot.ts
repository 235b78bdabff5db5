/** The boot id of the machine. */

import { readFileSync } from 'node:fs'

/** A uuid, new with each start of the system (random(4), `/proc/sys/kernel/random/boot_id`). */
export function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
}
