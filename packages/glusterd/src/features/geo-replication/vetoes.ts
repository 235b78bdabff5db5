/** The commands that a session excludes, with GlusterFS's messages, and the options that either side does. */

import { ManagementError } from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import {
  READ_ONLY_OPTION,
  secondaryOf,
  sessionsOf,
} from '../../model/definition/geo-replication.ts'
import { isOn } from '../../model/volgen/switches.ts'
import type { Pool } from '../../pool/pool.ts'
import type { Feature } from '../shared/feature.ts'
import { runningFailbacks } from './failback-plans.ts'
import { refused } from './secondaries.ts'

export const UNTRACED_BLOCKS =
  'A sharded volume needs storage.gfid2path on, by which a block is traced to its file.'

export function hasUntracedBlocks(options: ReadonlyMap<string, string>): boolean {
  return (
    isOn(options, 'features.shard') &&
    parseBoolean(options.get('storage.gfid2path') ?? 'on') === false
  )
}

export function vetoes(pool: Pool): Pick<Feature, 'veto' | 'vetoOptions'> {
  return {
    veto(command, volume, force) {
      const { name } = volume
      const sessions = sessionsOf(pool.state.definition, volume)
      if (command === 'delete' && sessions.length > 0)
        throw refused(`geo-replication sessions exist for the volume ${name}. Delete them first.`)
      const active = sessions.some(({ state }) => state === 'started' || state === 'paused')
      if (command !== 'stop' || force || !active) return
      throw refused(
        `geo-replication sessions are active for the volume ${name}.\nStop geo-replication sessions involved in this volume. Use 'volume geo-replication status' command for more info.`,
      )
    },
    vetoOptions(volume, next) {
      const isPrimary = sessionsOf(pool.state.definition, volume).length > 0
      if (isPrimary && hasUntracedBlocks(next) && !hasUntracedBlocks(volume.options))
        throw new ManagementError(
          'OPTION_REFUSED',
          `Volume ${volume.name} is geo-replicated. ${UNTRACED_BLOCKS}`,
        )
      // A client's change of a secondary would never be noticed, and so never be undone.
      const readOnly = parseBoolean(next.get(READ_ONLY_OPTION) ?? 'off') === true
      const isHeld = runningFailbacks(pool.state.definition).some(
        each => each.volumeId === volume.id && each.undo,
      )
      if (!readOnly && isHeld)
        throw new ManagementError(
          'OPTION_REFUSED',
          `Volume ${volume.name} stays read-only during its failback`,
        )
      if (readOnly || secondaryOf(pool.state.definition, volume)?.state !== 'receiving') return
      throw new ManagementError(
        'OPTION_REFUSED',
        `Volume ${volume.name} is a secondary, and stays read-only until 'volume geo-replication ${volume.name} promote'`,
      )
    },
  }
}
