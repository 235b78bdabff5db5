/**
 * Validates changes to a volume's bricks and computes the new topology. The functions are pure, and
 * use the order and messages of GlusterFS's checks (glusterd-brick-ops.c).
 */

import { type AddBricksRequest, ManagementError, type RemoveBricksRequest } from '@ashlar/contract'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  changed,
  distributeCount,
  isArbiter,
  isReplicated,
  isStriped,
  leafCount,
  setWidth,
  stripeWidth,
  type Volume,
} from '../../model/volume/volume.ts'

type Shape = Pick<Volume, 'kind' | 'subCount' | 'replicaCount' | 'arbiterCount'>

function misfit(message: string): ManagementError {
  return new ManagementError('VOLUME_SHAPE_INVALID', message)
}

/** The number of replica sets, or of bricks if there are no replicas. */
function setCount(volume: Volume): number {
  return volume.bricks.length / setWidth(volume)
}

/** The topology with another replica count. */
function withReplicas(volume: Volume, replicaCount: number, arbiterCount: number): Shape {
  const subCount = replicaCount * stripeWidth(volume)
  if (isStriped(volume)) {
    const kind = replicaCount === 1 ? 'stripe' : 'stripe-replicate'
    return { kind, subCount, replicaCount, arbiterCount }
  }
  if (replicaCount === 1) return { kind: 'distribute', subCount: 0, replicaCount, arbiterCount }
  return { kind: 'replicate', subCount, replicaCount, arbiterCount }
}

/** The topology after adding the bricks of `request`. */
export function grownShape(volume: Volume, request: AddBricksRequest): Shape {
  const { kind, subCount, replicaCount, arbiterCount } = volume
  const count = request.bricks.length
  const same: Shape = { kind, subCount, replicaCount, arbiterCount }
  const { replica, stripe } = request
  if (stripe !== undefined && stripe !== stripeWidth(volume)) {
    throw misfit(
      `Changing the stripe count of volume ${volume.name} from ${stripeWidth(volume)} to ${stripe} ` +
        'is not supported',
    )
  }
  if (replica === undefined || (replica === replicaCount && isReplicated(volume))) {
    const width = leafCount(volume)
    if (request.arbiter !== undefined && arbiterCount === 0) {
      throw misfit('Cannot convert replica 3 volume to arbiter volume.')
    }
    if (count % width === 0) return same
    throw misfit(`Incorrect number of bricks supplied ${count} with count ${width}`)
  }
  if (kind === 'disperse') {
    throw misfit(`Volume ${volume.name} cannot be converted from dispersed to replicated-dispersed`)
  }
  if (replica < replicaCount) {
    throw misfit(
      `Incorrect replica count (${replica}) supplied. Volume already has (${replicaCount})`,
    )
  }
  if (arbiterCount > 0) {
    throw misfit('Increasing replica count for arbiter volumes is not supported.')
  }
  if (count !== setCount(volume) * (replica - replicaCount)) {
    throw misfit(`Incorrect number of bricks (${count}) supplied for replica count (${replica}).`)
  }
  return withReplicas(volume, replica, request.arbiter ?? 0)
}

/** The volume without the bricks of `request`. */
export function shrunkVolume(volume: Volume, request: RemoveBricksRequest): Volume {
  const replica = keptReplicas(volume, request)
  const removed = namedBricks(volume, request)
  const gone = new Set(removed)
  if (gone.size < removed.length) throw misfit('The same brick is named twice')
  const sets = inSets(volume.bricks, leafCount(volume))
  const reducing = replica < volume.replicaCount
  if (reducing) checkEverySet(volume, inSets(volume.bricks, setWidth(volume)), gone, replica)
  else if (sets.some(set => set.some(b => gone.has(b)) && !set.every(b => gone.has(b)))) {
    throw misfit(`Bricks not from same subvol for ${setWord(volume)}`)
  }
  const kept = volume.bricks.filter(brick => !gone.has(brick))
  if (kept.length === 0) throw misfit('Deleting all the bricks of the volume is not allowed')
  if (reducing && request.step === 'start') {
    throw new ManagementError(
      'OPTION_REFUSED',
      "Migration of data is not needed when reducing replica count. Use the 'force' option",
    )
  }
  const shape = reducing ? withReplicas(volume, replica, 0) : {}
  return changed(volume, { ...shape, bricks: kept })
}

/** Throws BRICK_NOT_FOUND. */
export function namedBricks(volume: Volume, { bricks }: RemoveBricksRequest): Brick[] {
  return bricks.map(({ host, path }) => {
    const found = volume.bricks.find(brick => brick.hostname === host && brick.path === path)
    if (found !== undefined) return found
    throw new ManagementError(
      'BRICK_NOT_FOUND',
      `Incorrect brick ${host}:${path} for volume ${volume.name}`,
    )
  })
}

/** The replica count after the removal. */
function keptReplicas(volume: Volume, { replica, bricks }: RemoveBricksRequest): number {
  const { replicaCount, kind, name } = volume
  const count = bricks.length
  const width = leafCount(volume)
  if (replica === undefined) {
    if (kind === 'stripe' && distributeCount(volume) === 1)
      throw misfit('Removing brick from a stripe volume is not allowed')
    if (isReplicated(volume) && distributeCount(volume) === 1) {
      throw misfit(
        'Removing bricks from replicate configuration is not allowed without reducing replica ' +
          'count explicitly.',
      )
    }
    if (count % width === 0) return replicaCount
    throw misfit(`Remove brick incorrect brick count of ${count} for ${setWord(volume)} ${width}`)
  }
  if (!isReplicated(volume)) {
    throw misfit(`replica count (${replica}) option given for non replicate volume ${name}`)
  }
  if (replica > replicaCount) {
    throw misfit(
      `given replica count (${replica}) option is more than volume ${name}'s replica count ` +
        `(${replicaCount})`,
    )
  }
  if (replica === replicaCount) {
    if (count % width === 0) return replicaCount
    throw misfit(
      `number of bricks provided (${count}) is not valid. need at least ${width} (or ${width}xN)`,
    )
  }
  const needed = setCount(volume) * (replicaCount - replica)
  if (count === needed) return replica
  throw misfit(
    `need ${needed}(xN) bricks for reducing replica count of the volume from ${replicaCount} ` +
      `to ${replica}`,
  )
}

function checkEverySet(
  volume: Volume,
  sets: readonly Brick[][],
  gone: ReadonlySet<Brick>,
  replica: number,
): void {
  const each = volume.replicaCount - replica
  for (const set of sets) {
    const leaving = set.filter(brick => gone.has(brick))
    if (leaving.length !== each) {
      throw misfit(`Remove exactly ${each} brick(s) from each subvolume.`)
    }
    if (volume.arbiterCount === 0) continue
    const arbiter = set.find(brick => isArbiter(volume, volume.bricks.indexOf(brick))) as Brick
    if (leaving.includes(arbiter)) continue
    throw misfit(
      replica === 1
        ? 'Removed bricks must contain arbiter when converting to plain distribute.'
        : 'Remove arbiter brick(s) only when converting from arbiter to replica 2 subvolume.',
    )
  }
}

function setWord({ kind }: Volume): string {
  if (isStriped({ kind })) return 'stripe'
  if (kind === 'replicate') return 'replica'
  return kind === 'disperse' ? 'disperse' : 'distribute'
}
