/** `snapshot restore`: the checks and the commit. `restorer.ts` does each server's share. */

import { ManagementError, type VolumeView } from '@ashlar/contract'
import { delay, gfidText } from '@ashlar/core'
import { updateOpVersions } from '../../model/changes/op-version.ts'
import {
  type Definition,
  jobsOf,
  withoutJobs,
  withVolume,
} from '../../model/definition/definition.ts'
import { pendingBricks, restoreOf, withRestore } from '../../model/definition/restore.ts'
import { snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import { retentionOf } from '../../model/support/retention.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { changed, serversOf, type Volume } from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { findReady, type Found } from './lookup.ts'
import { SNAPSHOT_RETAINED } from './procedures.ts'
import { about, lackingBricks, pollServers } from './servers.ts'

const WATCH_MS = 100

export async function restoreSnapshot(context: CommandContext, name: string): Promise<VolumeView> {
  const { env, store, links } = context.pool
  await store.refresh()
  await links.check()
  const found = findReady(context, name)
  const { origin, snapshot } = found
  restoredVolume(context, context.pool.state.definition, found)
  const absent = origin.bricks.find(({ peer }) => !links.isConnected(peer))
  if (absent !== undefined) throw notConnected(absent)
  const id = gfidText(env.random.uuid())
  await refuseRetainedFiles(context, found, id)
  await context.change(async () => {
    const lacking = await lackingBricks(context, found)
    await context.prepare({ verify: { volume: origin.name, force: false } }, origin.bricks)
    await store.update(definition => {
      const latest = findReady(context, name)
      if (latest.snapshot.id !== snapshot.id || latest.origin.version !== origin.version)
        throw new ManagementError(
          'BUSY',
          `Volume ${origin.name} has just changed. Please try again.`,
        )
      const restored = withVolume(definition, restoredVolume(context, definition, latest))
      // The checkpoint of a stopped job would describe files that no longer exist.
      return withRestore(withoutJobs(restored, jobsOf(definition, origin.name)), {
        id,
        volume: origin.id,
        snapshot: snapshot.id,
        pending: origin.bricks.map(({ peer, path }) => ({ peer, path })),
        lacking,
        failures: {},
      })
    })
  })
  await context.apply()
  await awaitRestore(context, origin, id)
  return context.view(context.find(origin.name), await context.apply())
}

/** The volume keeps its options and access rules. Throws if it cannot be restored. */
function restoredVolume(
  context: CommandContext,
  definition: Definition,
  { origin, snapshot }: Found,
): Volume {
  const { name } = origin
  if (origin.status === 'started') {
    throw new ManagementError(
      'VOLUME_STARTED',
      `Volume (${name}) has been started. Volume needs to be stopped before restoring a snapshot.`,
    )
  }
  context.requireIdle(definition, name)
  context.jobs.requireNonePending(definition, name, 'rename')
  const { bricks, kind, subCount, arbiterCount, options } = snapshot.layout
  const ids = (list: readonly { id: string }[]): string => list.map(({ id }) => id).join()
  // A data brick can have the id and the path of a former arbiter, whose snapshot has only empty files.
  const sameShape =
    kind === origin.kind && subCount === origin.subCount && arbiterCount === origin.arbiterCount
  if (ids(bricks) !== ids(origin.bricks) || !sameShape) {
    throw snapshotRefused(
      `Bricks were added to or removed from ${name} since ${snapshot.name}. Clone the snapshot instead.`,
    )
  }
  if (retentionOf(origin)?.volume === true)
    throw snapshotRefused(`features.worm retains all files of ${name}. Clone the snapshot instead.`)
  const needsShard = isOn(new Map(options), 'features.shard')
  const next = changed(origin, {
    restoredFromSnapshot: snapshot.id,
    options: needsShard ? new Map(origin.options).set('features.shard', 'on') : origin.options,
    bricks: origin.bricks.map(brick => ({ ...brick, offline: false })),
  })
  const unsupported = unsupportedReason(next)
  if (unsupported !== undefined) throw snapshotRefused(unsupported)
  updateOpVersions(next)
  return next
}

async function refuseRetainedFiles(
  context: CommandContext,
  { origin, snapshot }: Found,
  search: string,
): Promise<void> {
  if (retentionOf(origin) === undefined) return
  const request = { ...about(context, snapshot), search }
  const replies = await pollServers(context, serversOf(origin.bricks), SNAPSHOT_RETAINED, request)
  const file = replies.find(reply => reply.file !== undefined)?.file
  if (file === undefined) return
  throw snapshotRefused(
    `WORM still retains files of ${origin.name}, such as ${file}. Clone the snapshot instead.`,
  )
}

/** Rejects when a server fails or is lost. The restore goes on regardless. */
async function awaitRestore(context: CommandContext, volume: Volume, id: string): Promise<void> {
  const { pool } = context
  for (;;) {
    const restore = restoreOf(pool.state.definition, volume)
    if (restore === undefined) return
    if (restore.id !== id)
      throw new ManagementError('BUSY', 'Another restore has replaced this one')
    for (const server of serversOf(pendingBricks(volume, restore))) {
      const reason = pool.links.isConnected(server) ? restore.failures[server] : 'it is down'
      if (reason === undefined) continue
      throw new ManagementError(
        'SNAPSHOT_FAILED',
        `The restore waits for ${pool.nameOf(server)}, and resumes by itself: ${reason}`,
      )
    }
    await delay(pool.env.clock, WATCH_MS)
  }
}
