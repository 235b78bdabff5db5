/** Gives up working bricks without losing a change that a client makes just before they stop. */

import { existsSync } from 'node:fs'
import * as z from 'zod'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import {
  handle,
  type Handler,
  isOfEarlierRelease,
  procedure,
} from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { refuseNeededBricks, unknownNeed } from './needed-bricks.ts'

/** Covers the check, or the commit and the stop. The clients return then if this server has died. */
const EXCLUDED_MS = 120_000
/** Covers the brick's wait for its clients. */
const BRICK_MS_MAX = 20_000
const SERVER_MS_MAX = 25_000

/** `unable`: the brick has ended, or belongs to GlusterFS or an earlier release. */
const exclusionState = z.enum(['begun', 'continued', 'unable', 'silent'])
type ExclusionState = z.infer<typeof exclusionState>

/** Keeps clients off a brick of the callee for `ms`. */
const EXCLUDE_CLIENTS = procedure('excludeClients', {
  request: z.object({ volume: z.string(), path: z.string(), ms: z.int().min(0).max(EXCLUDED_MS) }),
  reply: z.object({ state: exclusionState }),
})

export function exclusionHandler(context: CommandContext): Handler {
  const { pool, bricks } = context
  return handle(EXCLUDE_CLIENTS, async ({ volume: name, path, ms }) => {
    const volume = context.find(name)
    const brick = pool.state.localBricks(volume).find(each => each.path === path)
    const spec = brick && bricks.spec(volume, brick)
    if (spec === undefined || !existsSync(spec.socket)) return { state: 'unable' } as const
    const reply = await callBrick(pool.env, spec, { kind: 'exclude', ms }, BRICK_MS_MAX)
    if (!reply.ok) return { state: reply.message === undefined ? 'silent' : 'unable' } as const
    return { state: reply.result.wasInForce ? 'continued' : 'begun' } as const
  })
}

/**
 * Runs `steps`, which call `confirm` just before they stop the bricks. Throws BRICK_NEEDED if their sets
 * need them. The first check disturbs no client; `confirm` repeats it while the bricks exclude them.
 */
export async function givingUpBricks<T>(
  context: CommandContext,
  volume: Volume,
  leaving: readonly Brick[],
  steps: (confirm: () => Promise<void>) => Promise<T>,
): Promise<T> {
  const running = await refuseNeededBricks(context, volume, leaving)
  const exclude = (ms: number): Promise<ExclusionState[]> =>
    Promise.all(running.map(brick => excludeClients(context, volume, brick, ms)))
  let mayExclude = false
  const confirm = async (): Promise<void> => {
    if (running.length === 0) return
    mayExclude = true
    const before = await exclude(EXCLUDED_MS)
    const silent = running.filter((_, at) => before[at] === 'silent')
    if (silent.length > 0) throw unknownNeed(silent, 'it does not reply', 'Try again')
    await refuseNeededBricks(context, volume, leaving)
    const after = await exclude(EXCLUDED_MS)
    const lapsed = running.filter((_, at) => before[at] !== 'unable' && after[at] !== 'continued')
    if (lapsed.length > 0)
      throw unknownNeed(lapsed, 'clients may have changed it during the check', 'Try again')
  }
  try {
    return await steps(confirm)
  } catch (error) {
    if (mayExclude) await exclude(0)
    throw error
  }
}

async function excludeClients(
  context: CommandContext,
  { name }: Volume,
  { peer, path }: Brick,
  ms: number,
): Promise<ExclusionState> {
  const request = { volume: name, path, ms }
  const [outcome] = await context.callAll([peer], EXCLUDE_CLIENTS, () => request, SERVER_MS_MAX)
  return outcome?.reply?.state ?? (isOfEarlierRelease(outcome?.error) ? 'unable' : 'silent')
}
