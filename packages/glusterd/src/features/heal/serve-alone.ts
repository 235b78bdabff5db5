/** `volume serve-alone`: lets a brick of a pair serve although its partner may have newer files. */

import { ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import { partnerOf } from '../../model/volume/topology.ts'
import { brickName } from '../../model/volume/volume.ts'
import { handle, type Handler, procedure } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { findBrickNamed } from '../shared/placement.ts'

/** The brick syncs its file system first. */
const BRICK_MS_MAX = 60_000
const SERVER_MS_MAX = 65_000

const SERVE_ALONE = procedure('serveAlone', {
  request: z.object({ volume: z.string(), path: z.string() }),
  reply: z.object({ state: z.enum(['serves', 'reaches-partner', 'silent']) }),
})

/** Needs no quorum, because a pool of two has none without the partner's server. */
export async function serveAlone(
  context: CommandContext,
  name: string,
  brickText: string,
): Promise<void> {
  const volume = context.find(name)
  const brick = await findBrickNamed(volume, brickText, context.pool)
  if (brick === undefined)
    throw new ManagementError('BRICK_NOT_FOUND', `No brick ${brickText} in volume ${name}`)
  const partner = partnerOf(volume, brick)
  if (partner === undefined) {
    const message = `Only a brick of a replica 2 volume without quorum waits for its partner. Volume ${name} is of another kind.`
    throw new ManagementError('REQUEST_INVALID', message)
  }
  if (volume.status !== 'started')
    throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not started.`)
  const request = { volume: name, path: brick.path }
  const [outcome] = await context.callAll([brick.peer], SERVE_ALONE, () => request, SERVER_MS_MAX)
  const state = outcome?.reply?.state
  if (state === 'serves') return
  if (state === 'reaches-partner') {
    const message = `Brick ${brickName(brick)} is connected to ${brickName(partner)}, and serves when it has learned which files it lacks.`
    throw new ManagementError('REQUEST_INVALID', message)
  }
  const message = `Brick ${brickName(brick)} or its server does not reply. See 'gluster volume status ${name}'.`
  throw new ManagementError('PEER_UNREACHABLE', message)
}

export function serveAloneHandler(context: CommandContext): Handler {
  const { pool, bricks } = context
  return handle(SERVE_ALONE, async ({ volume: name, path }) => {
    const volume = context.find(name)
    const brick = pool.state.localBricks(volume).find(each => each.path === path)
    const reply =
      brick &&
      (await callBrick(pool.env, bricks.spec(volume, brick), { kind: 'serve-alone' }, BRICK_MS_MAX))
    if (reply?.ok !== true) return { state: 'silent' } as const
    return { state: reply.result?.service === 'waiting' ? 'reaches-partner' : 'serves' } as const
  })
}
