/**
 * `snapshot clone`: a stored operation like `volume create`, in which the servers fill the claimed
 * directories from the snapshot. Undoing the operation removes them.
 */

import { ManagementError, type VolumeView } from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { updateOpVersions } from '../../model/changes/op-version.ts'
import { CLIENT_ACCESS, clientsOf, isSecure } from '../../model/definition/client-access.ts'
import { type Definition, withoutOperation, withVolume } from '../../model/definition/definition.ts'
import { snapshotVolume } from '../../model/definition/snapshot.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'
import { serversOf, translatorPrefix, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { commitStep, subvolumeNotices, withLockedVolume } from '../shared/operation.ts'
import { placeBricks } from '../shared/placement.ts'
import type { HookCall } from '../shared/procedures.ts'
import { requireUnusedName } from '../volumes/lifecycle.ts'
import type { JobStep, SnapshotJobs } from './jobs.ts'
import { findAgain, findReady, type Found, type RecordEvents, snapshotEvent } from './lookup.ts'
import { SNAPSHOT_CLONE } from './procedures.ts'
import { about, lackingBricks, pollServers } from './servers.ts'
import { flawsOf } from './unhealed.ts'

/** They describe what the origin is doing, and would keep the clone from being writable. */
const UNINHERITED_OPTIONS = ['features.read-only', 'features.barrier']

export async function cloneSnapshot(
  context: CommandContext,
  jobs: SnapshotJobs,
  record: RecordEvents,
  snapshotName: string,
  { name, deadlineSeconds }: Pick<JobStep, 'deadlineSeconds'> & { readonly name: string },
): Promise<VolumeView> {
  const { found, lacking, plan } = await context.change(async () => {
    const source = findReady(context, snapshotName)
    requireUnusedName(context, name)
    const pending = await clonedVolume(context, source, name)
    const id = newJobId(context.pool.env)
    const operation = { id, phase: 'claiming', pending } as const
    return { found: source, lacking: await lackingBricks(context, source), plan: operation }
  })
  const hook: HookCall = { operation: 'create', volume: name, words: [] }
  const warnings = await flawsOf(context, found, lacking)
  const step = { ...found, id: plan.id, kind: 'clone', step: 'command', deadlineSeconds } as const
  try {
    // Other commands run during the copy. The operation reserves the name, and the claims the directories.
    await jobs.run(step, (_, signal) =>
      withLockedVolume(context, undefined, plan, async operation => {
        const { pending } = operation
        findAgain(context.pool.state.definition, found.snapshot.id)
        const claim = { volume: name, force: true }
        const claimed = await context.prepare({ claim, hook }, pending.bricks)
        const request = {
          ...about(context, found.snapshot),
          clone: name,
          operation: plan.id,
          lacking,
        }
        await pollServers(context, serversOf(pending.bricks), SNAPSHOT_CLONE, request, signal)
        const bricks = pending.bricks.map(brick => {
          const { realPath = brick.path, mountDirectory = '' } =
            claimed.find(({ id }) => id === brick.id) ?? {}
          return { ...brick, realPath, mountDirectory }
        })
        await commitStep(context, operation, definition => {
          const published = withVolume(withoutOperation(definition, name), { ...pending, bricks })
          return withAccessOf(published, found.origin, pending)
        })
      }),
    )
  } catch (error) {
    const values = { clone_name: name, error: (error as Error).message }
    record([snapshotEvent('SNAPSHOT_CLONE_FAILED', found, values)])
    throw error
  }
  record([
    snapshotEvent('SNAPSHOT_CLONED', found, { clone_name: name, clone_uuid: plan.pending.id }),
  ])
  const applied = await context.apply({ volume: name, hook })
  const subvolumes = plan.pending.bricks.filter(({ id }) => found.snapshot.methods[id] === 'btrfs')
  warnings.push(
    ...(await jobs.omissionsOf(plan.id)),
    ...subvolumeNotices(subvolumes),
    ...applied.warnings,
  )
  return context.view(context.find(name), { warnings })
}

/** Each brick is `PATH-NAME`, beside the origin's. The ids stay, because the files' xattrs name them. */
async function clonedVolume(
  { pool }: CommandContext,
  { origin, snapshot }: Found,
  name: string,
): Promise<Volume> {
  const frozen = snapshotVolume(origin, snapshot)
  const places = snapshot.layout.bricks.map(old => {
    const { hostname, path } = origin.bricks.find(({ id }) => id === old.id) ?? old
    return { host: hostname, path: `${path}-${name}` }
  })
  const request = { volume: name, prefix: translatorPrefix(frozen), firstId: 0, bricks: places }
  const placed = await placeBricks(request, pool)
  const uuid = (): string => gfidText(pool.env.random.uuid())
  const clone: Volume = {
    ...frozen,
    name,
    id: uuid(),
    status: 'created',
    version: 1,
    username: uuid(),
    password: uuid(),
    quota: origin.quota,
    parentVolume: 'N/A',
    restoredFromSnapshot: snapshot.id,
    options: new Map([...frozen.options].filter(([key]) => !UNINHERITED_OPTIONS.includes(key))),
    extra: [],
    bricks: placed.map((brick, n) => ({ ...brick, id: frozen.bricks[n]?.id ?? brick.id })),
  }
  const unsupported = unsupportedReason(clone)
  if (unsupported !== undefined) throw new ManagementError('SNAPSHOT_REFUSED', unsupported)
  updateOpVersions(clone)
  return clone
}

/** A clone admits the same clients. That of a secure volume is secure from its first moment. */
function withAccessOf(definition: Definition, origin: Volume, clone: Volume): Definition {
  const access = CLIENT_ACCESS.read(definition)
  const secure = isSecure(access, origin)
  if (!secure && clientsOf(access, origin).length === 0) return definition
  const record = { volume: clone.id, id: clone.id.replaceAll('-', '') }
  return CLIENT_ACCESS.write(definition, {
    ...access,
    secured: secure ? [...access.secured, record] : access.secured,
    clients: access.clients.map(client =>
      client.volumes.includes(origin.id)
        ? { ...client, volumes: [...client.volumes, clone.id] }
        : client,
    ),
  })
}
