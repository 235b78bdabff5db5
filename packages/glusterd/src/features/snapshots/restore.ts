/** `snapshot restore`: the checks and the commit. `restorer.ts` does each server's share. */

import { ManagementError, type VolumeView } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import { updateOpVersions } from '../../model/changes/op-version.ts'
import {
  type Definition,
  jobsOf,
  withoutJobs,
  withVolume,
} from '../../model/definition/definition.ts'
import {
  pendingBricks,
  type Restore,
  restoreOf,
  withRestore,
} from '../../model/definition/restore.ts'
import { snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import { snapshotVolume } from '../../model/definition/snapshot.ts'
import { retentionOf } from '../../model/support/retention.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  changed,
  distributeCount,
  isArbiter,
  serversOf,
  setWidth,
  stripeWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { assessDamage } from './damage.ts'
import type { SnapshotJobs } from './jobs.ts'
import { findReady, type Found } from './lookup.ts'
import { SNAPSHOT_CHECK, SNAPSHOT_RETAINED } from './procedures.ts'
import { about, lackingBricks, pollServers } from './servers.ts'
import { flawsOf } from './unhealed.ts'

const WATCH_MS = 100
/** The checks may read all data, so `force` lifts this limit. */
const CHECK_SECONDS_MAX = 24 * 3600

export async function restoreSnapshot(
  context: CommandContext,
  jobs: SnapshotJobs,
  name: string,
  force: boolean,
): Promise<VolumeView> {
  const { env, store, links } = context.pool
  await store.refresh()
  await links.check()
  const found = findReady(context, name)
  const { origin } = found
  restoredVolume(context, context.pool.state.definition, found)
  const absent = origin.bricks.find(({ peer }) => !links.isConnected(peer))
  if (absent !== undefined) throw notConnected(absent)
  const id = newJobId(env)
  const deadlineSeconds = force ? undefined : CHECK_SECONDS_MAX
  const step = { ...found, id, kind: 'restore', step: 'command', deadlineSeconds } as const
  const warnings = await jobs.run(step, async (_, signal) => {
    await refuseRetainedFiles(context, found, id, signal)
    const plan = await checkRestore(context, found, id, force, signal)
    await commitRestore(context, found, id, plan)
    return plan.warnings
  })
  await context.apply()
  await awaitRestore(context, origin, id)
  warnings.push(...(await jobs.omissionsOf(id)), ...(await context.apply()).warnings)
  return context.view(context.find(origin.name), { warnings })
}

interface Plan extends Pick<Restore, 'lacking'> {
  readonly warnings: string[]
}

/** Throws unless every brick can be restored. Other commands run meanwhile. */
async function checkRestore(
  context: CommandContext,
  found: Found,
  job: string,
  force: boolean,
  signal: AbortSignal,
): Promise<Plan> {
  const { origin, snapshot } = found
  const added = origin.bricks
    .map(({ id }) => id)
    .filter(id => !snapshot.layout.bricks.some(each => each.id === id))
  const missing = await lackingBricks(context, found)
  await context.prepare({ verify: { volume: origin.name, force: false } }, origin.bricks)
  const warnings = await flawsOf(context, found, missing)
  requireForce(warnings, force)
  const lacking = [...missing, ...added]
  const request = { ...about(context, snapshot), job, lacking, force }
  const checks = serversOf(origin.bricks).map(server =>
    pollServers(context, [server], SNAPSHOT_CHECK, request, signal),
  )
  const reports = (await Promise.all(checks)).flat().flatMap(({ damage }) => damage ?? [])
  const flaws = await assessDamage(context, found, missing, reports)
  requireForce(flaws, force)
  warnings.push(...flaws)
  if (distributeCount(origin) === distributeCount(snapshotVolume(origin, snapshot)))
    return { lacking, warnings }
  warnings.push(
    `The bricks that were added since ${snapshot.name} are empty. Start the volume, and run 'gluster volume rebalance ${origin.name} start'.`,
  )
  return { lacking, warnings }
}

function requireForce(flaws: readonly string[], force: boolean): void {
  if (flaws.length > 0 && !force)
    throw snapshotRefused(`${flaws.join(' ')} Use force to restore it regardless.`)
}

async function commitRestore(
  context: CommandContext,
  found: Found,
  id: string,
  { lacking }: Plan,
): Promise<void> {
  const { store } = context.pool
  const { origin, snapshot } = found
  const { name } = snapshot
  await context.change(async () => {
    if ((await lackingBricks(context, found)).some(brick => !lacking.includes(brick)))
      throw new ManagementError('BUSY', `A brick has just lost ${name}. Please try again.`)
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
  if (!hasGrownFrom(origin, snapshotVolume(origin, snapshot))) {
    throw snapshotRefused(
      `Bricks were removed from ${name} since ${snapshot.name}. Clone the snapshot instead.`,
    )
  }
  if (retentionOf(origin)?.volume === true)
    throw snapshotRefused(`features.worm retains all files of ${name}. Clone the snapshot instead.`)
  const needsShard = isOn(new Map(snapshot.layout.options), 'features.shard')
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

/** True if each earlier brick has its place and its role, and the volume has at most gained sets or replicas. */
function hasGrownFrom(volume: Volume, earlier: Volume): boolean {
  const sets = inSets(volume.bricks, setWidth(volume))
  const width = setWidth(earlier)
  const keepsPlace = ({ id }: Brick, n: number): boolean => {
    const brick = sets[Math.floor(n / width)]?.[n % width]
    // A data brick can have the id and the path of a former arbiter, whose snapshot has only empty files.
    return (
      brick?.id === id && isArbiter(volume, volume.bricks.indexOf(brick)) === isArbiter(earlier, n)
    )
  }
  return stripeWidth(volume) === stripeWidth(earlier) && earlier.bricks.every(keepsPlace)
}

async function refuseRetainedFiles(
  context: CommandContext,
  { origin, snapshot }: Found,
  search: string,
  signal: AbortSignal,
): Promise<void> {
  if (retentionOf(origin) === undefined) return
  const request = { ...about(context, snapshot), search }
  const replies = await pollServers(
    context,
    serversOf(origin.bricks),
    SNAPSHOT_RETAINED,
    request,
    signal,
  )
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
