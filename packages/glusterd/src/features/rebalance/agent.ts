/** Runs the job procedures on this server. */

import { ManagementError } from '@ashlar/contract'
import type { AgentDeps } from '../../daemon/agent.ts'
import type { Handlers } from '../../pool/transport/procedures.ts'
import { brickSpace, leftoverFiles } from './brick-contents.ts'
import type { JobProcedure } from './procedures.ts'

export function jobHandlers({ pool, rebalancer, mover }: AgentDeps): Handlers<JobProcedure> {
  const { state, env } = pool
  const localBricks = (paths: readonly string[]): readonly string[] => {
    const known = state.volumes().flatMap(volume => state.localBricks(volume))
    const unknown = paths.find(path => !known.some(brick => brick.path === path))
    if (unknown === undefined) return paths
    throw new ManagementError('BRICK_NOT_FOUND', `${unknown} is not a brick of this server`)
  }
  return {
    jobProgress: ({ volume, id }) =>
      state.definition.jobs.get(volume)?.kind === 'replace-brick'
        ? mover.progress(volume)
        : rebalancer.progress(volume, id),
    leftovers: ({ paths }) => leftoverFiles(localBricks(paths)),
    brickSpace: async ({ paths, measure }) => ({
      bricks: await Promise.all(
        localBricks(paths).map(path => brickSpace(env.clock, path, measure.includes(path))),
      ),
    }),
  }
}
