/** The refills of the whole pool, for `heal info` and the list of jobs. */

import type { PoolJob } from '@ashlar/contract'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { startOfJob } from '../../system/job-id.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { NO_PROGRESS } from '../shared/job-kind.ts'
import { REFILLS, type RefillReport } from './procedures.ts'
import { REPLY_MS } from './monitor.ts'

export interface ListedRefill extends Pick<RefillReport, 'progress' | 'hasEnded'> {
  readonly volume: Volume
  readonly brick: Brick
}

/** A server that is unreachable reports none. */
export async function listRefills(
  context: CommandContext,
  servers: readonly string[],
): Promise<ListedRefill[]> {
  const { state, links } = context.pool
  const reachable = servers.filter(uuid => uuid === state.serverId || links.isConnected(uuid))
  const outcomes = await context.callAll(reachable, REFILLS, () => ({}), REPLY_MS)
  return outcomes.flatMap(({ server, reply }) =>
    (reply?.refills ?? []).flatMap(({ volume: name, path, progress, hasEnded }) => {
      const volume = state.volume(name)
      const brick = volume?.bricks.find(each => each.peer === server && each.path === path)
      return volume && brick ? [{ volume, brick, progress, hasEnded }] : []
    }),
  )
}

export function refillJob(
  { pool }: CommandContext,
  { volume, brick, progress, hasEnded }: ListedRefill,
): PoolJob {
  const { id, files, bytes, filesLeft, bytesLeft, seconds, secondsLeft, stalled } = progress
  const own = {
    ...NO_PROGRESS,
    ...{ files, bytes, filesLeft, bytesLeft, seconds, secondsLeft },
    state: hasEnded ? 'completed' : 'running',
    ...(stalled && {
      reason: `Nothing has been copied for a minute. See 'gluster volume heal ${volume.name} info'.`,
    }),
  } as const
  return {
    ...own,
    id,
    kind: 'refill',
    started: startOfJob(id),
    ...(stalled && { waiting: true }),
    volume: volume.name,
    volumeId: volume.id,
    bricks: [brickName(brick)],
    servers: [{ ...own, uuid: brick.peer, host: pool.nameOf(brick.peer) }],
    created: { brickIds: [] },
  }
}
