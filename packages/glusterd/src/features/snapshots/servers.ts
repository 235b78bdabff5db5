/** Calls to the servers that hold a snapshot. */

import { ManagementError } from '@ashlar/contract'
import { type Snapshot, snapshotVolume } from '../../model/definition/snapshot.ts'
import { serversOf } from '../../model/volume/volume.ts'
import { isReadable, snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import type { Procedure, ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import type { Found } from './lookup.ts'
import { POLL_REPLY_MS_MAX, SNAPSHOT_INSPECT, type SnapshotDirectory } from './procedures.ts'

/** By brick id. A brick that lacks the snapshot, or whose server does not reply, has no entry. */
export async function inspectDirectories(
  context: CommandContext,
  { snapshot, origin }: Found,
  measure = false,
): Promise<Map<string, SnapshotDirectory>> {
  const holders = snapshotVolume(origin, snapshot).bricks.filter(({ offline }) => offline !== true)
  const request = { ...about(context, snapshot), measure }
  const outcomes = await context.callAll(
    serversOf(holders),
    SNAPSHOT_INSPECT,
    () => request,
    POLL_REPLY_MS_MAX,
  )
  const directories = outcomes.flatMap(({ reply }) => reply?.directories ?? [])
  return new Map(directories.map(directory => [directory.brick, directory]))
}

/**
 * The ids of the bricks that a restore or a clone must leave to self-heal, according to the disks.
 * Throws if a server does not reply, or if the other bricks are too few.
 */
export async function lackingBricks(context: CommandContext, found: Found): Promise<string[]> {
  const volume = snapshotVolume(found.origin, found.snapshot)
  const directories = await inspectDirectories(context, found)
  const silent = volume.bricks.find(
    ({ id, offline }) => offline !== true && (directories.get(id)?.present ?? null) === null,
  )
  if (silent !== undefined) throw notConnected(silent)
  const lacking = volume.bricks.map(({ id }) => id).filter(id => !directories.get(id)?.present)
  if (isReadable(found.origin, found.snapshot, lacking)) return lacking
  throw snapshotRefused(
    `Snapshot ${found.snapshot.name} is incomplete: too few of its bricks still have it. ` +
      'Activate it with force to copy the remaining files.',
  )
}

/** Calls each server until it replies that its work is done. Rejects at the first failure. */
export async function pollServers<P extends Procedure>(
  context: CommandContext,
  servers: readonly string[],
  procedure: P,
  request: RequestOf<P>,
  signal?: AbortSignal,
): Promise<ReplyOf<P>[]> {
  const replies: ReplyOf<P>[] = []
  for (let busy = servers; busy.length > 0;) {
    const outcomes = await context.callAll(busy, procedure, () => request, POLL_REPLY_MS_MAX)
    signal?.throwIfAborted()
    busy = outcomes.flatMap(({ server, reply, error }) => {
      if (error !== undefined) {
        const code = error instanceof ManagementError ? error.code : 'PEER_UNREACHABLE'
        throw new ManagementError(code, `${context.pool.nameOf(server)}: ${error.message}`)
      }
      if (!(reply as { done: boolean }).done) return [server]
      replies.push(reply as ReplyOf<P>)
      return []
    })
  }
  return replies
}

export function about(
  { pool }: CommandContext,
  { id }: Pick<Snapshot, 'id'>,
): Pick<RequestOf<typeof SNAPSHOT_INSPECT>, 'position' | 'snapshot'> {
  return { position: pool.state.position, snapshot: id }
}
