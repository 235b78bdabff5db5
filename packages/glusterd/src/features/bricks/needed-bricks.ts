/** Keeps a command from giving up a working brick whose set cannot do without it. */

import { ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import { canHeal } from '../../model/volume/healing.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  brickName,
  isArbiter,
  isReplicated,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { volumeProcesses } from '../shared/status.ts'

const soleSources = z.object({
  count: z.number(),
  isComplete: z.boolean(),
  /** The ids of the volume's bricks that did not serve the query. */
  unreachable: z.array(z.string()),
})

/**
 * Throws BRICK_NEEDED unless the rest of their sets is known to have all the current data of the
 * `leaving` bricks. A brick that is down may have failed, and must be replaceable. Returns those that work.
 */
export async function refuseNeededBricks(
  context: CommandContext,
  volume: Volume,
  leaving: readonly Brick[],
): Promise<Brick[]> {
  if (leaving.length === 0 || !canHeal(volume) || volume.status === 'created') return []
  const { name } = volume
  if (volume.status === 'stopped') {
    const present = leaving.filter(({ peer }) => context.pool.links.isConnected(peer))
    if (present.length === 0) return []
    throw unknownNeed(present, `volume ${name} is stopped`, 'Start the volume')
  }
  const states = await Promise.all(
    leaving.map(brick => volumeProcesses(context, volume, { brick: brickName(brick) })),
  )
  const running = leaving.filter((_, at) => states[at]?.bricks[0]?.online === true)
  // A brick can work although its glusterd does not reply.
  const asked = leaving.filter(
    (brick, at) => running.includes(brick) || states[at]?.warnings !== undefined,
  )
  if (asked.length === 0) return []

  const question = { kind: 'sole-sources', bricks: leaving.map(({ id }) => id) } as const
  const { count, isComplete, unreachable } = soleSources.parse(
    await context.healProgram.run(name, question).catch((error: unknown) => {
      if (!(error instanceof ManagementError)) throw error
      throw unknownNeed(asked, `the bricks cannot be inspected (${error.message})`, 'Try again')
    }),
  )
  const isReached = ({ id }: Brick): boolean => !unreachable.includes(id)
  const silent = running.filter(brick => !isReached(brick))
  if (silent.length > 0) {
    const remedy = "Wait until 'gluster pool health' lists no problem of it, or end its process"
    throw unknownNeed(silent, 'it runs but does not serve clients', remedy)
  }
  const working = asked.filter(isReached)
  requireRest(volume, leaving, isReached)
  const remedy = `Start all bricks, run 'gluster volume heal ${name}', and wait until 'gluster volume heal ${name} info' lists no entries`
  if (count > 0) {
    const entries = `${isComplete ? '' : 'at least '}${count} ${count === 1 ? 'entry' : 'entries'}`
    throw refusal(`Self-heal needs ${namesOf(working)} as the source of ${entries}`, remedy)
  }
  if (!isComplete) throw unknownNeed(working, 'its heal index could not be read in full', remedy)
  return working
}

/** No heal index lists the files that a brick which is down still has. It may never return. */
function requireRest(
  volume: Volume,
  leaving: readonly Brick[],
  isReached: (brick: Brick) => boolean,
): void {
  const needed = isReplicated(volume) ? 1 : setWidth(volume) - volume.redundancyCount
  for (const set of inSets(volume.bricks, setWidth(volume))) {
    const withData = set.filter(brick => !isArbiter(volume, volume.bricks.indexOf(brick)))
    const rest = withData.filter(brick => !leaving.includes(brick))
    const working = withData.filter(brick => leaving.includes(brick) && isReached(brick))
    if (working.length === 0 || rest.filter(isReached).length >= needed) continue
    const down = namesOf(rest.filter(brick => !isReached(brick)))
    throw refusal(
      `All files of its set need ${namesOf(working)}, because these bricks are down: ${down}`,
      `Start or replace those first, and wait until 'gluster volume heal ${volume.name} info' lists no entries`,
    )
  }
}

function namesOf(bricks: readonly Brick[]): string {
  return bricks.map(brickName).join(', ')
}

export function unknownNeed(
  bricks: readonly Brick[],
  cause: string,
  remedy: string,
): ManagementError {
  return refusal(`It is unknown whether self-heal needs ${namesOf(bricks)}: ${cause}`, remedy)
}

function refusal(problem: string, remedy: string): ManagementError {
  return new ManagementError(
    'BRICK_NEEDED',
    `${problem}. ${remedy}. To go on and lose that data, add --accept-data-loss.`,
  )
}
