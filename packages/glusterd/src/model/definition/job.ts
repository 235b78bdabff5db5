/** Job: the record of work on a volume that outlives the command that starts it. */

import type { JobKindName } from '@ashlar/contract'
import type { Brick } from '../volume/volume.ts'

export interface Job<Parameters = unknown> {
  readonly id: string
  readonly kind: JobKindName
  /** The volume's name; empty for a job of the whole pool. */
  readonly volume: string
  /** Stopped by the operator. Progress is not in the definition: each server keeps its own. */
  readonly stopped: boolean
  /** UUIDs of the servers that have a share. */
  readonly workers: readonly string[]
  readonly parameters: Parameters
}

/** The kinds that move data between bricks. They exclude each other, so a volume has one such job. */
export const MOVEMENTS: readonly JobKindName[] = [
  'rebalance',
  'fix-layout',
  'remove-brick',
  'replace-brick',
]

/** A job that runs the rebalance process. */
export interface MigrationJob
  extends Job<{
    readonly force: boolean
    /** Identifies the layouts of this run. A job that resumes a stopped one inherits it. */
    readonly commitHash: number
    /** Ids of the bricks that the job empties. */
    readonly bricks: readonly string[]
    /** For each child of distribute, the UUIDs of the servers that share its files. */
    readonly shares: readonly (readonly string[])[]
    /** One server plans the layouts. Absent in a stored job that began beside a server of 0.4.0. */
    readonly planned?: true
  }> {
  readonly kind: 'rebalance' | 'fix-layout' | 'remove-brick'
}

export interface MoveJob
  extends Job<{
    readonly force: boolean
    /** The id of the brick that moves. */
    readonly brick: string
    readonly destination: Pick<Brick, 'hostname' | 'path' | 'peer' | 'realPath' | 'mountDirectory'>
  }> {
  readonly kind: 'replace-brick'
}

export function isMovement(job: Job): job is MigrationJob | MoveJob {
  return MOVEMENTS.includes(job.kind)
}

export function isMove(job: Job): job is MoveJob {
  return job.kind === 'replace-brick'
}

export function isMigration(job: Job): job is MigrationJob {
  return isMovement(job) && !isMove(job)
}
