/** The kinds of work that a JobProcess runs, by `--process-name`. */

import { SpecialPid } from '@ashlar/core'
import { type CheckCheckpoint, checkerOf, type CheckJob, checkTop } from '@ashlar/services'
import { type Checkpoint, type RebalanceJob, rebalancerOf } from '@ashlar/xlators'
import { xlators } from './definitions.ts'
import { geoReceiver, geoWorker } from './geo-programs.ts'
import type { JobProgram } from './job-process.ts'

export const REBALANCE_PROCESS = 'rebalance'
export const CHECK_PROCESS = 'check'

const rebalance: JobProgram = {
  name: REBALANCE_PROCESS,
  clientPid: SpecialPid.DEFRAG,
  worker(graph, job: RebalanceJob, checkpoint: Checkpoint | undefined) {
    const rebalancer = rebalancerOf(graph, job, checkpoint)
    if (rebalancer === undefined) throw new Error('the volume does not distribute')
    return rebalancer
  },
}

const check: JobProgram = {
  name: CHECK_PROCESS,
  clientPid: SpecialPid.SELF_HEALD,
  graph: 'check',
  definitions: () => new Map(xlators).set(checkTop.type, checkTop),
  worker: (graph, job: CheckJob, checkpoint: CheckCheckpoint | undefined) =>
    checkerOf(graph, job, checkpoint),
}

export const JOB_PROGRAMS: ReadonlyMap<string | undefined, JobProgram> = new Map(
  [rebalance, check, geoWorker, geoReceiver].map(program => [program.name, program]),
)
