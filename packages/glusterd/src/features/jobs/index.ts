/** The jobs of all kinds: their list and their progress. */

import { handle } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { JOB_PROGRESS } from '../shared/procedures.ts'
import { allJobs, jobWithId } from './listing.ts'

export function jobsFeature(context: CommandContext): Feature {
  return {
    routes: {
      listJobs: () => allJobs(context),
      getJob: ({ id }) => jobWithId(context, id),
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
