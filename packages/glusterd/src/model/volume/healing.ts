/** Which volumes have self-heal, and whether it is enabled. */

import { parseBoolean } from '@ashlar/core'
import { isReplicated, type Volume } from './volume.ts'

const SWITCH = 'cluster.self-heal-daemon'

/** True for replicated and dispersed volumes. */
export function canHeal(volume: Volume): boolean {
  return isReplicated(volume) || volume.kind === 'disperse'
}

/** The option that enables the daemon for the volume. */
export function healSwitch(volume: Volume): string {
  return volume.kind === 'disperse' ? 'cluster.disperse-self-heal-daemon' : SWITCH
}

/** The value of that option. Default: on. */
export function healIsEnabled(volume: Volume): boolean {
  return parseBoolean(volume.options.get(healSwitch(volume)) ?? 'on') === true
}
