/**
 * Which bricks of a volume should be running, given the operation that is under way on it.
 */

import type { Operation } from './definition.ts'
import type { Brick, Volume } from '../volume/volume.ts'

/** The bricks that the operation brings into use: new ones, and one that is being reset. */
export function incomingBricks(current: Volume | undefined, pending: Volume): Brick[] {
  return pending.bricks.filter(
    brick => brick.offline !== true && !current?.bricks.some(each => isSame(each, brick)),
  )
}

/** Returns the bricks, and the version of the volume that has them. */
export function wantedBricks(
  current: Volume,
  operation: Operation | undefined,
): { volume: Volume; bricks: Brick[] } {
  const volume = operation?.phase === 'starting' ? operation.pending : current
  if (volume.status !== 'started') return { volume, bricks: [] }
  // An outgoing replica that still ran would be healed, which clears the marks for its successor.
  const outgoing = (brick: Brick): boolean =>
    operation?.phase === 'marking' && !keeps(operation, brick)
  return { volume, bricks: volume.bricks.filter(each => each.offline !== true && !outgoing(each)) }
}

/** True while a command checks that the brick's set can do without it. */
export function isLeaving(brick: Brick, operation: Operation | undefined): boolean {
  return operation?.phase === 'claiming' && !keeps(operation, brick)
}

function keeps({ pending }: Operation, brick: Brick): boolean {
  return pending.bricks.some(each => isSame(each, brick))
}

function isSame(a: Brick, b: Brick): boolean {
  return (
    a.id === b.id &&
    a.peer === b.peer &&
    a.path === b.path &&
    (a.offline ?? false) === (b.offline ?? false)
  )
}
