/** Refuses to switch sharding off while the volume has sharded files, which would appear truncated. */

import { ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import { isOn } from '../../model/volgen/switches.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { handle, procedure } from '../../pool/transport/procedure.ts'
import { findShardedFile } from '../rebalance/brick-contents.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'

/** Ends before the CLI's two minutes. */
const SCAN_MS_MAX = 100_000

/** One sharded file on the callee's bricks of a volume, if they have any. */
const SHARDED_FILE = procedure('shardedFile', {
  request: z.object({ volume: z.string() }),
  reply: z.object({ path: z.string().optional() }),
})

export function shardingFeature(context: CommandContext): Feature {
  const search = handle(SHARDED_FILE, async ({ volume }) => {
    const bricks = context.pool.state.localBricks(context.find(volume))
    return { path: await findShardedFile(bricks.map(({ path }) => path)) }
  })
  return {
    routes: {},
    procedures: [search],
    checkOptions: (volume, next) => requireNoShardedFiles(context, volume, next),
  }
}

/** Rejects if `next` switches sharding off, unless every brick is known to have no sharded file. */
async function requireNoShardedFiles(
  context: CommandContext,
  volume: Volume,
  next: Volume['options'],
): Promise<void> {
  if (!isOn(volume.options, 'features.shard') || isOn(next, 'features.shard')) return
  const servers = [...new Set(volume.bricks.map(({ peer }) => peer))]
  const request = { volume: volume.name }
  const outcomes = await context.callAll(servers, SHARDED_FILE, () => request, SCAN_MS_MAX)
  const path = outcomes.find(({ reply }) => reply?.path !== undefined)?.reply?.path
  if (path !== undefined) {
    throw new ManagementError(
      'OPTION_REFUSED',
      `features.shard stays on while ${volume.name} has sharded files, such as ${JSON.stringify(path)}: ` +
        'clients would see only their first block. Copy them to another volume and delete them first.',
    )
  }
  for (const { server, error } of outcomes) {
    if (error instanceof ManagementError) throw error
    if (error !== undefined)
      throw notConnected(volume.bricks.find(({ peer }) => peer === server) as Brick)
  }
}
