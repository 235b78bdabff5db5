/** The jobs of all kinds: their list and their progress. */

import type { PoolJob } from '@ashlar/contract'
import { handle } from '../../pool/transport/procedure.ts'
import type { Journal } from '../events/journal.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { JOB_PROGRESS } from '../shared/procedures.ts'
import { allJobs, jobWithId, withKnownEnd } from './listing.ts'

export function jobsFeature(context: CommandContext, journal: Journal): Feature {
  const listed = (job: PoolJob): PoolJob => {
    const { definition, serverId } = context.pool.state
    const workers = definition.jobs.get(job.id)?.workers ?? []
    const members = workers.filter(uuid => uuid === serverId || definition.peers.has(uuid))
    return withKnownEnd(job, members, journal)
  }
  return {
    routes: {
      listJobs: async () => (await allJobs(context)).map(listed),
      getJob: async ({ id }) => listed(await jobWithId(context, id)),
    },
    procedures: [
      handle(JOB_PROGRESS, ({ id, volume, kind }) =>
        context.jobs.kind(kind).progress({ id, volume }),
      ),
    ],
  }
}
