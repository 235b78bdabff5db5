/** Runs a rebalance or a drain on several servers. */

import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import {
  type RebalanceJob,
  type RebalanceProgress,
  type Rebalancer,
  rebalancerOf,
} from '@ashlar/xlators'
import { runDaemon } from './command-steps.ts'
import { watchPlacement } from './placement.ts'
import type { Stage } from './stage.ts'

const SERVERS_MAX = 3
/** The share of jobs that release 0.4.0 has started. They cut all layouts evenly. */
const UNPLANNED_SHARE = 0.2

/** The shares of each server. `parts` consecutive servers have the bricks of a subvolume. */
export function sharesOfServers(
  subvolumes: readonly number[],
  servers: number,
  parts: number,
): RebalanceJob['shares'][] {
  const all = subvolumes.flatMap(subvolume =>
    Array.from({ length: parts }, (_, part) => ({ subvolume, part, parts })),
  )
  return Array.from({ length: Math.min(servers, all.length) }, (_, server) =>
    all.filter((_, n) => n % servers === server),
  )
}

/** True if the job has completed, and no entry has failed. */
export async function migrate(
  stage: Stage,
  kind: RebalanceJob['kind'],
  subvolumes: number[],
): Promise<boolean> {
  const { cluster, rng } = stage
  const servers = 1 + rng.integer(SERVERS_MAX)
  const all = sharesOfServers(subvolumes, servers, Math.min(servers, cluster.plan.setSize))
  const isPlanned = !rng.chance(UNPLANNED_SHARE)
  const commitHash = cluster.definition.version + 1
  const placement = watchPlacement(cluster)
  const end = stage.history.disturb('migration', undefined, { spares: placement.stays })
  stage.note(
    `the ${kind} starts on ${all.length} servers, with ${isPlanned ? 'planned' : 'even'} layouts`,
  )
  const results = await Promise.all(
    all.map((shares, position) => {
      const team = isPlanned ? { shares: all, position } : undefined
      return runShare(stage, { kind, force: true, commitHash, shares, team })
    }),
  )
  placement.end()
  end()
  return results.every(({ state, failures }) => state === 'completed' && failures === 0)
}

/** The process resumes from its checkpoint if it is killed. */
async function runShare(stage: Stage, job: RebalanceJob): Promise<RebalanceProgress> {
  const volfile = rebalanceVolfile(stage.cluster.definition)
  let rebalancer: Rebalancer | undefined
  for (;;) {
    const checkpoint = rebalancer?.checkpoint
    const progress = await runDaemon(stage, 'rebalance', volfile, async ({ process }) => {
      const running = rebalancerOf(process.graph, job, checkpoint) as Rebalancer
      rebalancer = running
      await running.run()
      return running.progress
    })
    if (progress === undefined) continue
    const { state, files, failures, reason } = progress
    stage.note(
      `the ${job.kind} is ${state}: ${files} files moved, ${reason ?? `${failures} failures`}`,
    )
    stage.migrated += files
    return progress
  }
}
