/** Reads the brick move, a staged replace-brick, out of the definition. */

import { type Brick, changed, type Volume } from '../volume/volume.ts'
import { type Definition, jobsOf } from './definition.ts'
import { isMove, type MoveJob } from './job.ts'

export interface Move {
  readonly job: MoveJob
  readonly volume: Volume
  readonly source: Brick
  /** Has the source's id, which names it in xattrs and volfiles. */
  readonly destination: Brick
  /** The volume as the commit will publish it. */
  readonly pending: Volume
  /** A commit is under way: the source may be sealed, and must neither restart nor resume. */
  readonly switching: boolean
}

export function moveOf(definition: Definition, name: string): Move | undefined {
  const job = jobsOf(definition, name).find(isMove)
  const volume = definition.volumes.get(name)
  const source = volume?.bricks.find(({ id }) => id === job?.parameters.brick)
  if (job === undefined || volume === undefined || source === undefined) return undefined
  const destination = { ...source, ...job.parameters.destination, port: 0, fsid: '0' }
  const bricks = volume.bricks.map(brick => (brick === source ? destination : brick))
  const switching = definition.operations.get(name)?.phase === 'switching'
  return { job, volume, source, destination, pending: changed(volume, { bricks }), switching }
}

export function movesOf(definition: Definition): Move[] {
  const jobs = [...definition.jobs.values()].filter(isMove)
  return jobs.flatMap(job => moveOf(definition, job.volume) ?? [])
}

/** The version of the volume whose new bricks run before any client knows them. */
export function pendingVolume(definition: Definition, name: string): Volume | undefined {
  const operation = definition.operations.get(name)
  const moved = moveOf(definition, name)?.pending
  // reset-brick can hold the volume while the destination of a move runs.
  if (operation?.phase === 'claiming') return moved ?? operation.pending
  return operation?.pending ?? moved
}
