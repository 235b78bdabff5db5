/** The preview of a rebalance, from a measurement of the volume's own files. It changes nothing. */

import type { BrickPlaceView, ExpectedMove, RebalancePlan } from '@ashlar/contract'
import { dataBricksOfSet, inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  isArbiter,
  leafCount,
  serversOf,
  setWidth,
  stripeWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { Filesystem } from '../inventory/capacity.ts'
import type { Inventory } from '../inventory/inventory.ts'
import { BRICK_SPACE } from '../rebalance/procedures.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { placeBricks } from '../shared/placement.ts'
import { expectedMove } from './movement.ts'
import { locateBricks } from './plan.ts'
import { invalid } from './shape.ts'
import { Space } from './space.ts'

/** A person waits for the preview, so a larger volume gets an upper bound instead. */
const MEASURE_MS_MAX = 2_000

/** `added`: the bricks that the volume would get first. */
export async function planRebalance(
  context: CommandContext,
  inventory: Inventory,
  name: string,
  added: readonly BrickPlaceView[],
): Promise<RebalancePlan> {
  const volume = context.find(name)
  const width = leafCount(volume)
  if (added.length % width !== 0)
    throw invalid(`Volume ${name} needs new bricks in groups of ${width}, not ${added.length}.`)
  const bricks = await placeBricks({ volume: name, firstId: 0, bricks: added }, context.pool)
  const present = new Space(await inventory.snapshot()).filesystems(volume, [])
  const filesystems = [...present, ...(await locateBricks(context, bricks))]
  return { expectedMove: await measuredMove(context, volume, filesystems) }
}

/** `filesystems`: those of the volume's bricks, and then those of any new ones. */
export async function measuredMove(
  context: CommandContext,
  volume: Volume,
  filesystems: readonly (Filesystem | undefined)[],
): Promise<ExpectedMove | null> {
  const bricks = volume.bricks.filter((_, index) => !isArbiter(volume, index))
  const on = (server: string): Brick[] => bricks.filter(({ peer }) => peer === server)
  const outcomes = await context.callAll(
    serversOf(bricks),
    BRICK_SPACE,
    server => {
      const paths = on(server).map(({ path }) => path)
      return { paths, measure: paths, measureMs: MEASURE_MS_MAX }
    },
    MEASURE_MS_MAX + PROMPT_MS_MAX,
  )
  const used = new Map<Brick | undefined, number>()
  for (const { server, reply } of outcomes) {
    for (const [n, space] of reply?.bricks.entries() ?? [])
      if (space.measured === true) used.set(on(server)[n], space.bytesUsed)
  }
  // A brick that waits for a heal has less than its set.
  const sets = inSets(volume.bricks, setWidth(volume)).map(set => {
    const known = set.flatMap(brick => used.get(brick) ?? [])
    const isComplete = known.length === set.filter(brick => bricks.includes(brick)).length
    return isComplete ? Math.max(...known) * dataBricksOfSet(volume) : Number.NaN
  })
  const data = inSets(sets, stripeWidth(volume))
    .map(stripe => stripe.reduce((sum, bytes) => sum + bytes))
    .map(bytes => (Number.isNaN(bytes) ? undefined : bytes))
  return expectedMove(volume, filesystems, data)
}
