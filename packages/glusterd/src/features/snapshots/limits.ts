/** `snapshot config`: the limits and switches, stored under GlusterFS's keys. */

import {
  ManagementError,
  type SnapshotAllowance,
  type SnapshotConfig,
  type SnapshotConfigChange,
  SNAPSHOTS_MAX,
} from '@ashlar/contract'
import { type Definition, withVolume } from '../../model/definition/definition.ts'
import { snapshotsOf } from '../../model/definition/snapshot.ts'
import { changed, type Volume } from '../../model/volume/volume.ts'

/** Among the options of the pool (glusterd-store.h). */
const KEYS = {
  hardLimit: 'snap-max-hard-limit',
  softLimitPercent: 'snap-max-soft-limit',
  autoDelete: 'auto-delete',
  activateOnCreate: 'snap-activate-on-create',
} as const
const SOFT_PERCENT_DEFAULT = 90

export function settingsOf({ options }: Definition): Omit<SnapshotConfig, 'volumes'> {
  return {
    hardLimit: limit(options.get(KEYS.hardLimit), SNAPSHOTS_MAX),
    softLimitPercent: limit(options.get(KEYS.softLimitPercent), SOFT_PERCENT_DEFAULT),
    autoDelete: options.get(KEYS.autoDelete) === 'enable',
    activateOnCreate: options.get(KEYS.activateOnCreate) === 'enable',
  }
}

export function allowanceOf(definition: Definition, volume: Volume): SnapshotAllowance {
  const settings = settingsOf(definition)
  const hardLimit = limit(volume.snapshotHardLimit, SNAPSHOTS_MAX)
  const effectiveHardLimit = Math.min(hardLimit, settings.hardLimit)
  return {
    volume: volume.name,
    count: snapshotsOf(definition, volume).length,
    hardLimit,
    effectiveHardLimit,
    effectiveSoftLimit: Math.floor((effectiveHardLimit * settings.softLimitPercent) / 100),
  }
}

/** `volume` is the one that the change names. Throws REQUEST_INVALID. */
export function withConfigChange(
  definition: Definition,
  volume: Volume | undefined,
  change: SnapshotConfigChange,
): Definition {
  const given = (Object.keys(KEYS) as (keyof typeof KEYS)[]).filter(
    key => change[key] !== undefined,
  )
  if (given.length === 0) throw invalid('No setting is given')
  if (volume !== undefined) {
    if (given.some(key => key !== 'hardLimit'))
      throw invalid('Only snap-max-hard-limit can be set for one volume')
    const { hardLimit } = settingsOf(definition)
    if ((change.hardLimit ?? 0) > hardLimit)
      throw invalid(
        `Invalid snap-max-hard-limit ${change.hardLimit}. Expected range 1 - ${hardLimit}`,
      )
    return withVolume(definition, changed(volume, { snapshotHardLimit: String(change.hardLimit) }))
  }
  const options = new Map(definition.options)
  for (const key of given) {
    const value = change[key]
    options.set(KEYS[key], typeof value === 'number' ? String(value) : value ? 'enable' : 'disable')
  }
  return { ...definition, options, optionsVersion: definition.optionsVersion + 1 }
}

function limit(text: string | undefined, fallback: number): number {
  return /^[1-9]\d*$/.test(text ?? '') ? Number(text) : fallback
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}
