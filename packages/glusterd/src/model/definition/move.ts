/** Reads the brick move, a staged replace-brick, out of the definition. */

import { ManagementError } from '@ashlar/contract'
import type { Definition } from './definition.ts'
import type { Job } from './job.ts'
import { type Brick, changed, type Volume } from '../volume/volume.ts'

export interface Move {
  readonly job: Job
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
  const job = definition.jobs.get(name)
  const volume = definition.volumes.get(name)
  const source = volume?.bricks.find(({ id }) => id === job?.bricks[0])
  if (job?.destination === undefined || volume === undefined || source === undefined) {
    return undefined
  }
  const destination = { ...source, ...job.destination, port: 0, fsid: '0' }
  const bricks = volume.bricks.map(brick => (brick === source ? destination : brick))
  const switching = definition.operations.get(name)?.phase === 'switching'
  return { job, volume, source, destination, pending: changed(volume, { bricks }), switching }
}

export function movesOf(definition: Definition): Move[] {
  return [...definition.jobs.keys()].flatMap(name => moveOf(definition, name) ?? [])
}

/** The version of the volume whose new bricks run before any client knows them. */
export function pendingVolume(definition: Definition, name: string): Volume | undefined {
  return definition.operations.get(name)?.pending ?? moveOf(definition, name)?.pending
}

/** Throws JOB_CONFLICT: the bricks of a volume cannot change in any other way during a move. */
export function requireNoMove(definition: Definition, name: string): void {
  if (moveOf(definition, name) === undefined) return
  throw new ManagementError(
    'JOB_CONFLICT',
    `A replace-brick task on volume ${name} is not yet committed. ` +
      'Either commit or abort the replace-brick task.',
  )
}
