/** Rebalance, and the migration of remove-brick: three job kinds that share one process. */

import { ManagementError } from '@ashlar/contract'
import { type MigrationJob, MOVEMENTS } from '../../model/definition/job.ts'
import { brickName } from '../../model/volume/volume.ts'
import { handle } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import type { JobKind } from '../shared/job-kind.ts'
import { brickSpace, leftoverFiles } from './brick-contents.ts'
import { BRICK_SPACE, LEFTOVERS } from './procedures.ts'
import { rebalanceStatus, startRebalance, stopRebalance } from './rebalance.ts'
import { rebalanceService } from './service.ts'

export function rebalanceFeature(context: CommandContext): Feature {
  const { state, env } = context.pool
  const service = rebalanceService(context)
  const migration: Omit<JobKind, 'name'> = {
    excludes: [...MOVEMENTS, 'new-bricks', 'drop-bricks', 'stop'],
    progress: job => service.progress(job),
    describe: ({ parameters }: MigrationJob, volume) => ({
      bricks: volume.bricks.filter(({ id }) => parameters.bricks.includes(id)).map(brickName),
    }),
  }
  const localBricks = (paths: readonly string[]): readonly string[] => {
    const known = state.volumes().flatMap(volume => state.localBricks(volume))
    const unknown = paths.find(path => !known.some(brick => brick.path === path))
    if (unknown === undefined) return paths
    throw new ManagementError('BRICK_NOT_FOUND', `${unknown} is not a brick of this server`)
  }
  return {
    routes: {
      startRebalance: ({ name, body }) => startRebalance(context, name, body),
      getRebalance: ({ name }) => rebalanceStatus(context, name),
      stopRebalance: ({ name }) => stopRebalance(context, name),
    },
    procedures: [
      handle(LEFTOVERS, ({ paths, withDeleted }) => leftoverFiles(localBricks(paths), withDeleted)),
      handle(BRICK_SPACE, async ({ paths, measure, measureMs }) => ({
        bricks: await Promise.all(
          localBricks(paths).map(path =>
            brickSpace(env.clock, path, measure.includes(path), measureMs),
          ),
        ),
      })),
    ],
    services: [service],
    jobKinds: [
      { ...migration, name: 'rebalance' },
      { ...migration, name: 'fix-layout' },
      {
        ...migration,
        name: 'remove-brick',
        untilCommitted: { excludes: [...MOVEMENTS, 'drop-bricks', 'rename'], undo: 'stop' },
      },
    ],
  }
}
