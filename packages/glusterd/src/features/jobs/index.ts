/** The jobs of all kinds: their list and their progress. */

import { handle } from '../../pool/transport/procedure.ts'
import type { Journal } from '../events/journal.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { JOB_PROGRESS } from '../shared/procedures.ts'
import { allJobs, jobWithId, withKnownEnd } from './listing.ts'

export function jobsFeature(context: CommandContext, journal: Journal): Feature {
  return {
    routes: {
      listJobs: async () => (await allJobs(context)).map(job => withKnownEnd(job, journal)),
      getJob: async ({ id }) => withKnownEnd(await jobWithId(context, id), journal),
    },
    procedures: [
      handle(JOB_PROGRESS, ({ id, volume, kind }) => {
        // Releases before format 3 send no kind.
        const name = kind ?? context.pool.state.definition.jobs.get(id)?.kind ?? 'rebalance'
        return context.jobs.kind(name).progress({ id, volume })
      }),
    ],
  }
}
