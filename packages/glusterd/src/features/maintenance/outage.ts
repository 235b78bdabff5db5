/** Judges whether bricks of a volume may stop, and whether they have recovered. It does no I/O. */

import type { OutageObstacle } from '@ashlar/contract'
import { healIsEnabled } from '../../model/volume/healing.ts'
import { inSets, isAvailable } from '../../model/volume/topology.ts'
import { type Brick, brickName, setWidth, type Volume } from '../../model/volume/volume.ts'

export interface BrickCondition {
  readonly brick: Brick
  readonly up: boolean
  /** It may be serving clients, although its state cannot be read. */
  readonly unknown?: boolean
  /** The entries of its heal index. It may be the only good copy of each. */
  readonly pending: number
  readonly splitBrain: boolean
  /** The number of mounts and libraries that are connected to it. */
  readonly clients: number
}

export type BrickFilter = (brick: Brick) => boolean

/** Undefined if the bricks that `leaving` selects can stop without any client noticing. */
export function obstacleToStop(
  volume: Volume,
  conditions: readonly BrickCondition[],
  leaving: BrickFilter,
): OutageObstacle | undefined {
  const obstacles = inSets(conditions, setWidth(volume)).flatMap((set): OutageObstacle[] => {
    const stopping = set.filter(
      ({ brick, up, unknown }) => (up || unknown === true) && leaving(brick),
    )
    const staying = set.filter(({ brick, up }) => up && !leaving(brick))
    const [first] = stopping
    if (first === undefined) return []
    if (
      !isAvailable(
        volume,
        set.map(each => staying.includes(each)),
      )
    ) {
      const name = brickName(first.brick)
      const cause =
        set.length === 1
          ? `no other brick has the files of ${name}`
          : `the set of ${name} would lose its quorum, with ${staying.length} of ${set.length} bricks`
      return [obstacle(volume, cause, false)]
    }
    const source = stopping.find(({ pending }) => pending > 0)
    if (source !== undefined) {
      const cause = `${brickName(source.brick)} may have the only good copy of ${source.pending} entries that are not healed yet`
      return [healObstacle(volume, set, cause)]
    }
    return lateClients(volume, staying, first.clients)
  })
  return obstacles.find(({ temporary }) => !temporary) ?? obstacles[0]
}

/** Undefined if the bricks that `returning` selects run, have their clients again, and are healed. */
export function obstacleToRecovery(
  volume: Volume,
  conditions: readonly BrickCondition[],
  returning: BrickFilter,
): OutageObstacle | undefined {
  for (const set of inSets(conditions, setWidth(volume))) {
    const own = set.filter(({ brick }) => returning(brick))
    if (own.length === 0) continue
    const down = own.find(({ up }) => !up)
    if (down !== undefined)
      return obstacle(volume, `${brickName(down.brick)} is not running`, false)
    const pending = Math.max(...set.map(each => each.pending))
    if (pending > 0) return healObstacle(volume, set, `${pending} entries are not healed yet`)
    const others = set.filter(each => each.up && !own.includes(each))
    const [late] =
      others.length === 0
        ? []
        : lateClients(volume, own, Math.min(...others.map(({ clients }) => clients)))
    if (late !== undefined) return late
  }
  return undefined
}

/** A client that has not reconnected to a restarted brick would lose its quorum with the next one. */
function lateClients(
  volume: Volume,
  bricks: readonly BrickCondition[],
  expected: number,
): OutageObstacle[] {
  return bricks
    .filter(({ clients }) => clients < expected)
    .map(({ brick, clients }) =>
      obstacle(
        volume,
        `only ${clients} of ${expected} clients are connected to ${brickName(brick)}`,
        true,
      ),
    )
}

function healObstacle(
  volume: Volume,
  set: readonly BrickCondition[],
  cause: string,
): OutageObstacle {
  const down = set.find(({ up }) => !up)
  let blocker: string | undefined
  if (!healIsEnabled(volume)) blocker = 'self-heal is disabled'
  if (set.some(({ splitBrain }) => splitBrain)) blocker = 'some are in split-brain'
  if (down !== undefined) blocker = `${brickName(down.brick)} is down`
  return obstacle(
    volume,
    blocker === undefined ? cause : `${cause}, and ${blocker}`,
    blocker === undefined,
  )
}

function obstacle({ name }: Volume, cause: string, temporary: boolean): OutageObstacle {
  return { volume: name, reason: `Volume ${name}: ${cause}.`, temporary }
}
