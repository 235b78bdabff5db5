/** A volume's WORM settings, and the features with which they cannot be combined. */

import type { Retention } from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import { rowsOf } from '../options/lookup.ts'
import { isOn } from '../volgen/switches.ts'
import { isStriped, type Volume } from '../volume/volume.ts'

export const WORM_SWITCHES: readonly string[] = ['features.worm', 'features.worm-file-level']

export function usesWorm(options: Volume['options']): boolean {
  return WORM_SWITCHES.some(key => isOn(options, key))
}

function valueOf(options: Volume['options'], key: string): string {
  const [row] = rowsOf(key)
  return options.get(key) ?? row?.mapDefault ?? row?.default ?? ''
}

export function autoCommitSeconds(options: Volume['options']): number {
  return Number(valueOf(options, 'features.auto-commit-period'))
}

/** Undefined if WORM is off. */
export function retentionOf({ options }: Volume): Retention | undefined {
  if (!usesWorm(options)) return undefined
  const value = (key: string): string => valueOf(options, key)
  const files: Retention['files'] = {
    mode: value('features.retention-mode') === 'relax' ? 'relax' : 'enterprise',
    periodSeconds: Number(value('features.default-retention-period')),
    autoCommitSeconds: autoCommitSeconds(options),
    deletable: parseBoolean(value('features.worm-files-deletable')) === true,
  }
  return {
    volume: isOn(options, 'features.worm'),
    files: isOn(options, 'features.worm-file-level') ? files : null,
  }
}

/** Each brick protects its own part of a file, so a file in several parts could be partly deleted. */
export function wormConflict(volume: Volume): string | undefined {
  if (!usesWorm(volume.options)) return undefined
  if (isOn(volume.options, 'features.shard'))
    return 'WORM cannot be combined with features.shard: the blocks of a file would not be protected'
  if (isStriped(volume))
    return 'WORM is not available on a striped volume: the stripes of a file would be committed separately'
  return undefined
}
