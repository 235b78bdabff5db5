/** Asks a brick of any server to refuse clients (brick/src/server/exclusion.ts). */

import { installedBuild } from '@ashlar/host'
import * as z from 'zod'
import { positionSchema } from '../../model/definition/epoch.ts'
import { isLeaving, wantedBricks } from '../../model/definition/wanted-bricks.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { handle, type Handler, procedure } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import { runsOtherBuild } from '../../system/version.ts'
import type { CommandContext } from '../shared/command-context.ts'

/** Covers the check, or the commit and the stop. The clients return then if this server has died. */
export const EXCLUDED_MS = 120_000
/** Covers the brick's wait for its clients. */
const BRICK_MS_MAX = 20_000
const SERVER_MS_MAX = 25_000

/**
 * begun, continued: the brick refuses clients; in the second case it already did.
 * down: it has no process.
 * unable: it belongs to GlusterFS, or its glusterd is disconnected.
 * failed: any other outcome.
 */
const exclusionState = z.enum(['begun', 'continued', 'down', 'unable', 'failed'])
export type ExclusionState = z.infer<typeof exclusionState>

const EXCLUDE_CLIENTS = procedure('excludeClients', {
  request: z.object({
    position: positionSchema,
    /** UUID of the server that runs the command. */
    owner: z.string(),
    volume: z.string(),
    path: z.string(),
    ms: z.int().min(0).max(EXCLUDED_MS),
  }),
  reply: z.object({ state: exclusionState }),
})

/** Keeps clients off the brick for `ms`. 0 admits them again. */
export async function excludeClients(
  context: CommandContext,
  { name }: Volume,
  { peer, path }: Brick,
  ms: number,
): Promise<ExclusionState> {
  const { state, links } = context.pool
  const request = { position: state.position, owner: state.serverId, volume: name, path, ms }
  const [outcome] = await context.callAll([peer], EXCLUDE_CLIENTS, () => request, SERVER_MS_MAX)
  if (outcome?.reply !== undefined) return outcome.reply.state
  return links.isConnected(peer) ? 'failed' : 'unable'
}

export function exclusionHandler(context: CommandContext): Handler {
  const { pool, bricks, launcher, supervisor } = context
  return handle(EXCLUDE_CLIENTS, async ({ position, owner, volume: name, path, ms }, caller) => {
    if (ms > 0) {
      // The caller's operation defers the brick's starts. One that began earlier ends with its pass.
      await context.catchUp(position, caller)
      await supervisor.run()
    }
    const volume = context.find(name)
    const brick = pool.state.localBricks(volume).find(each => each.path === path)
    if (brick === undefined) return { state: 'failed' } as const
    // A failed command admits the clients after its operation. Another may have excluded them since.
    const operation = pool.state.definition.operations.get(name)
    const isHeld = isLeaving(brick, operation) && operation?.owner !== owner
    const isStopping = !wantedBricks(volume, operation).bricks.some(
      each => each.peer === brick.peer && each.path === path,
    )
    if (isHeld || (ms === 0 && isStopping)) return { state: 'failed' } as const
    const spec = bricks.spec(volume, brick)
    const pid = launcher.running(spec)
    if (pid === undefined) return { state: 'down' } as const
    const reply = await callBrick(pool.env, spec, { kind: 'exclude', ms }, BRICK_MS_MAX)
    if (reply.ok) return { state: reply.result.wasInForce ? 'continued' : 'begun' } as const
    const isUnable = reply.message !== undefined && runsOtherBuild(pid, installedBuild())
    return { state: isUnable ? 'unable' : 'failed' } as const
  })
}
