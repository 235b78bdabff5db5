/** Refuses the options that WORM cannot be combined with. A volume that has a conflict already can still be changed. */

import { ManagementError } from '@ashlar/contract'
import { READ_ONLY_OPTION, secondaryOf } from '../../model/definition/geo-replication.ts'
import { wormConflict } from '../../model/support/retention.ts'
import { isOn } from '../../model/volgen/switches.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'

export function retentionFeature({ pool }: CommandContext): Feature {
  return {
    routes: {},
    vetoOptions(volume, next) {
      const conflict = wormConflict({ ...volume, options: next })
      if (conflict !== undefined && wormConflict(volume) === undefined)
        throw new ManagementError('OPTION_REFUSED', conflict)
      if (!isReadOnlyWorm(next) || isReadOnlyWorm(volume.options)) return
      if (secondaryOf(pool.state.definition, volume)?.state === 'receiving') return
      // It begins with GlusterFS's message.
      throw new ManagementError(
        'OPTION_INVALID',
        'Error, Validation Failed: features.worm cannot be combined with features.read-only, because no file could be created',
      )
    },
  }
}

function isReadOnlyWorm(options: Volume['options']): boolean {
  return isOn(options, 'features.worm') && isOn(options, READ_ONLY_OPTION)
}
