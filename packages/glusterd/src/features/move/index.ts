/** Brick moves: `volume replace-brick` in stages. The bricks do the work, so it has no process. */

import { ManagementError } from '@ashlar/contract'
import { type MoveJob, MOVEMENTS } from '../../model/definition/job.ts'
import { moveOf } from '../../model/definition/move.ts'
import { brickName } from '../../model/volume/volume.ts'
import { handle } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { moveBrick } from './commands.ts'
import { MoveDirector } from './director.ts'
import { MOVE_STEP } from './procedures.ts'

export function moveFeature(context: CommandContext): Feature {
  const director = new MoveDirector(context)
  context.bricks.beforeStop.push(spec => director.retire(spec))
  return {
    routes: {
      moveBrick: ({ name, body }) => moveBrick(context, name, body),
    },
    procedures: [
      handle(MOVE_STEP, async (request, caller) => {
        await context.catchUp(request.position, caller)
        const { definition } = context.pool.state
        const move = moveOf(definition, request.volume)
        const operation = definition.operations.get(request.volume)
        if (move?.job.id !== request.job || operation?.id !== request.operation) {
          throw new ManagementError('BUSY', 'The commit was undone meanwhile. Please try again.')
        }
        if (request.step === 'seal') await director.seal(move)
        else
          await context.supervisor.restart(
            context.bricks,
            context.bricks.instance(move.pending, move.destination),
          )
        return {}
      }),
    ],
    jobKinds: [
      {
        name: 'replace-brick',
        // The volume may be stopped: the move resumes when it starts again.
        excludes: MOVEMENTS,
        untilCommitted: {
          excludes: [...MOVEMENTS, 'new-bricks', 'drop-bricks', 'rename'],
          undo: 'abort',
        },
        progress: job => director.progress(job.volume),
        describe: ({ parameters }: MoveJob, volume) => ({
          bricks: volume.bricks.filter(({ id }) => id === parameters.brick).map(brickName),
          replacement: brickName(parameters.destination),
        }),
      },
    ],
    follow: () => director.follow(),
    stop: () => director.stop(),
  }
}
