/**
 * Settles a replicated snapshot. Its replicas look as after a crash of all bricks, and would give
 * different readers different data, so they are healed once before they become read-only.
 */

import { ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import { snapshotHealVolfileId } from '../../store/snapshot-volfiles.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Found } from './lookup.ts'

const healResult = z.object({ unhealed: z.number(), unreachable: z.array(z.string()) })

/** The snapshot's state must be `settling`. Returns the warnings. */
export async function settle(context: CommandContext, { snapshot }: Found): Promise<string[]> {
  await context.apply()
  const result = await context.healProgram.run(snapshotHealVolfileId(snapshot), {
    kind: 'heal-pending',
  })
  const { unhealed, unreachable } = healResult.parse(result)
  const down = unreachable.filter(id => Object.hasOwn(snapshot.methods, id))
  if (down.length > 0) {
    const message = `The snapshot cannot be healed, because its brick ${down[0]} is not served`
    throw new ManagementError('SNAPSHOT_FAILED', message)
  }
  if (unhealed === 0) return []
  return [`The snapshot has ${unhealed} entries that are in split-brain or could not be healed.`]
}
