/** The settings of bitrot detection, as GlusterFS stores them in a volume's options. */

import {
  type BitrotChange,
  type BitrotSettingsView,
  bitrotSettings,
  ManagementError,
} from '@ashlar/contract'
import type { BitrotSettings } from '@ashlar/brick'
import { isOn } from '../../model/volgen/switches.ts'
import { canHeal, healIsEnabled } from '../../model/volume/healing.ts'
import type { Volume } from '../../model/volume/volume.ts'

const HOUR = 3600
const PERIOD_SECONDS = {
  minute: 60,
  hourly: HOUR,
  daily: 24 * HOUR,
  weekly: 7 * 24 * HOUR,
  biweekly: 14 * 24 * HOUR,
  monthly: 30 * 24 * HOUR,
}
/** Files that a brick scrubs at the same time. */
const SCRUB_FILES = { lazy: 1, normal: 4, aggressive: 16 }

const KEYS = {
  throttle: 'features.scrub-throttle',
  frequency: 'features.scrub-freq',
  signingSeconds: 'features.expiry-time',
  signerThreads: 'features.signer-threads',
} as const

export function hasBitrot(volume: Volume): boolean {
  return isOn(volume.options, 'features.bitrot')
}

/** A stored value that is out of range counts as the default. */
export function settingsOf(volume: Volume): BitrotSettingsView {
  const { options } = volume
  const { throttle, frequency, signingSeconds, signerThreads } = bitrotSettings.shape
  return {
    enabled: hasBitrot(volume),
    paused: options.get('features.scrub') === 'pause',
    throttle: throttle.catch('lazy').parse(options.get(KEYS.throttle)),
    frequency: frequency.catch('biweekly').parse(options.get(KEYS.frequency)),
    signingSeconds: signingSeconds.catch(120).parse(Number(options.get(KEYS.signingSeconds))),
    signerThreads: signerThreads.catch(4).parse(Number(options.get(KEYS.signerThreads))),
  }
}

export function brickSettings(volume: Volume): BitrotSettings {
  const { paused, throttle, frequency, signingSeconds, signerThreads } = settingsOf(volume)
  return {
    paused,
    signingSeconds,
    signerFiles: signerThreads,
    scrubFiles: SCRUB_FILES[throttle],
    scrubSeconds: PERIOD_SECONDS[frequency],
    compared: canHeal(volume) && healIsEnabled(volume),
  }
}

export function refused(message: string): ManagementError {
  return new ManagementError('BITROT_REFUSED', message)
}

export function notEnabled({ name }: Volume): ManagementError {
  return refused(`Bitrot is not enabled on volume ${name}`)
}

/** The volume's options after the change. Throws ManagementError with GlusterFS's reasons. */
export function changedBitrot(volume: Volume, change: BitrotChange): Map<string, string> {
  const options = new Map(volume.options)
  const now = settingsOf(volume)
  const { enabled, paused } = change
  if (Object.values(change).every(value => value === undefined))
    throw new ManagementError('REQUEST_INVALID', 'No setting is given')
  if (enabled === true && now.enabled) throw refused('Bitrot is already enabled')
  if (enabled !== true && !now.enabled) throw notEnabled(volume)
  if (enabled === undefined && paused === now.paused)
    throw refused(`Scrub is already ${paused ? 'paused' : 'resumed'} for volume ${volume.name}`)
  if (enabled !== undefined) options.set('features.bitrot', enabled ? 'on' : 'off')
  if (enabled === false) options.set('features.scrub', 'Inactive')
  else if (enabled === true || paused !== undefined)
    options.set('features.scrub', paused === true ? 'pause' : 'Active')
  for (const [member, key] of Object.entries(KEYS)) {
    const value = change[member as keyof typeof KEYS]
    if (value !== undefined) options.set(key, String(value))
  }
  return options
}
