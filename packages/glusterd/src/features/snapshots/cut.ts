/** Has the bricks of a volume, on all servers, take one snapshot. */

import { ManagementError } from '@ashlar/contract'
import { type Omitted, type SnapshotBrick, type SnapshotReport, takeSnapshot } from '@ashlar/brick'
import { snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import type { Snapshot } from '../../model/definition/snapshot.ts'
import { inSets, isAvailable } from '../../model/volume/topology.ts'
import { brickName, isArbiter, setWidth } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { JobShare } from './job-share.ts'
import { BRICK_REPLY_MS_MAX } from './local-bricks.ts'
import { type Found, omissionsText } from './lookup.ts'
import { SNAPSHOT_CALL } from './procedures.ts'
import { about } from './servers.ts'
import { STALL_MS_MAX, STALLED } from './tasks.ts'
import { unhealedFiles, type UnservedFiles } from './unhealed.ts'

export interface Cut extends Pick<Snapshot, 'methods' | 'created' | 'pauseMs'> {
  /** The files that need a brick which was down. */
  readonly unserved: UnservedFiles
  /** The files that the bricks could not copy. */
  readonly uncopied: readonly Omitted[]
  readonly warnings: readonly string[]
}

interface Member extends SnapshotBrick {
  readonly id: string
  readonly hasData: boolean
}

/**
 * A brick that is down is left out. One that runs and fails, as for lack of space, fails the snapshot
 * unless `force` is set: it may have the only current copy of some files. Rejects with SNAPSHOT_FAILED.
 */
export async function cutVolume(
  context: CommandContext,
  { snapshot, origin }: Found,
  force: boolean,
  signal: AbortSignal,
  share: JobShare,
): Promise<Cut> {
  const { pool } = context
  const width = setWidth(origin)
  let refusal: string | undefined
  const members = origin.bricks.map((brick, n): Member => {
    const name = brickName(brick)
    const refuses = (reason: string | null): void => {
      if (!force) refusal ??= `Brick ${name}: ${reason}`
    }
    const call: Member['call'] = async ({ action, recycle, directories }) => {
      const request = {
        ...about(context, snapshot),
        brick: brick.id,
        action,
        recycle,
        directories: directories?.slice(),
      }
      try {
        const reply = await pool.call(brick.peer, SNAPSHOT_CALL, request, BRICK_REPLY_MS_MAX)
        const report = reply.report as SnapshotReport
        if (report.phase === 'failed' && action !== 'abort') refuses(report.error)
        return report
      } catch (error) {
        if (error instanceof ManagementError && error.code === 'SNAPSHOT_FAILED')
          refuses(error.message)
        throw error
      }
    }
    return { id: brick.id, name, set: Math.floor(n / width), hasData: !isArbiter(origin, n), call }
  })
  const sets = inSets(members, width)
  const { clock } = pool.env
  let last = { text: '', at: clock.monotonic() }
  let reports: [Member, SnapshotReport][] = []
  const outcome = await takeSnapshot({
    clock,
    id: snapshot.id,
    volumeId: snapshot.id,
    recycle: snapshot.due !== undefined,
    drain: origin.kind === 'disperse',
    bricks: members,
    hasQuorum: (set, present) =>
      refusal === undefined &&
      present.some(({ hasData }) => hasData) &&
      isAvailable(origin, sets[set]?.map(member => present.includes(member)) ?? []),
    signal,
    onProgress(latest) {
      reports = [...latest]
      for (const [member, report] of reports) share.reporter(member)(report)
      const text = reports.map(([, { phase, files, bytes }]) => [phase, files, bytes]).join()
      if (text !== last.text) last = { text, at: clock.monotonic() }
      if (clock.monotonic() - last.at > STALL_MS_MAX) throw new Error(STALLED)
    },
  }).catch((error: Error) => {
    if (signal.reason instanceof ManagementError) throw signal.reason
    throw new ManagementError('SNAPSHOT_FAILED', refusal ?? error.message)
  })
  const absent = [...outcome.dropped.keys()].map(({ id }) => id)
  const unhealed = await unhealedFiles(context, { snapshot, origin }, absent, true)
  if (unhealed.count > 0 && !force)
    throw snapshotRefused(
      `A brick is down while heals are pending. ${omissionsText(unhealed)} Start the brick, or use force.`,
    )
  const uncopied = reports.flatMap(([{ name }, { omitted }]) =>
    omitted === undefined
      ? []
      : { ...omitted, files: omitted.files.map(file => ({ ...file, path: name + file.path })) },
  )
  const copies = [...outcome.taken].filter(([, method]) => method === 'copy')
  const warnings = [...outcome.dropped].map(
    ([{ name }, reason]) => `Brick ${name} does not have the snapshot: ${reason}`,
  )
  if (copies.length > 0) {
    warnings.push(
      `The snapshot is a full copy on ${copies.length} of ${members.length} bricks, because ` +
        'their file system cannot share blocks. XFS and btrfs can.',
    )
  }
  return {
    methods: Object.fromEntries([...outcome.taken].map(([{ id }, method]) => [id, method])),
    created: new Date(outcome.cutAt).toISOString(),
    pauseMs: Math.round(outcome.pauseMs),
    warnings,
    unserved: unhealed,
    uncopied,
  }
}
