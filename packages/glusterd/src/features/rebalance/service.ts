/** The service of the rebalance processes. */

import { type JobProgress, jobProgress } from '@ashlar/contract'
import { REBALANCE_PROCESS } from '@ashlar/host'
import type { RebalanceJob } from '@ashlar/xlators'
import { isMigration, type MigrationJob } from '../../model/definition/job.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { JobService } from '../shared/job-service.ts'

export function rebalanceService(context: CommandContext): JobService<MigrationJob, JobProgress> {
  return new JobService(context, {
    process: REBALANCE_PROCESS,
    directory: 'jobs',
    progress: jobProgress,
    runs: isMigration,
    volfileId: volume => `${REBALANCE_PROCESS}/${volume}`,
    share({ kind, workers, parameters }): RebalanceJob {
      const { force, commitHash, planned } = parameters
      const { serverId } = context.pool.state
      const sharesOf = (server: string): RebalanceJob['shares'] =>
        parameters.shares.flatMap((servers, subvolume) => {
          const part = servers.indexOf(server)
          return part < 0 ? [] : [{ subvolume, part, parts: servers.length }]
        })
      const team = planned && { shares: workers.map(sharesOf), position: workers.indexOf(serverId) }
      return { kind, force, commitHash, shares: sharesOf(serverId), team }
    },
  })
}
