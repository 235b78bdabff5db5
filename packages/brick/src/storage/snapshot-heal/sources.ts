/** Calls to the bricks from which one brick's tree of a snapshot is healed. */

import { type Ctx, type Env, errnoText, type Fops, type Statfs } from '@ashlar/core'
import {
  type ChangeKind,
  type LogSources,
  type RebuiltLog,
  SNAPSHOT_DATA_KEY,
  type SnapshotRead,
  snapshotReadCall,
} from '@ashlar/formats'
import type { MirrorProgress } from '../snapshot/protocol.ts'
import { freshAmong, type SnapshotSet, type Witness } from './freshness.ts'
import type { Description, ListedEntry, ReadResults } from './reader.ts'

/** What a task on one brick's tree of a snapshot needs to read the other trees of the set. */
export interface SnapshotAccess {
  readonly env: Env
  readonly ctx: Ctx
  readonly brickPath: string
  /** The ids of the snapshot, and of the brick that is healed. */
  readonly id: string
  readonly brick: string
  /** The running bricks that have the snapshot, by id. This brick is one if it has a stale tree. */
  readonly holders: ReadonlyMap<string, Pick<Fops, 'ipc'>>
  onProgress(progress: MirrorProgress): void
}

export interface SnapshotHeal extends SnapshotAccess {
  readonly set: SnapshotSet
  /** The number of further holders, which are down. */
  readonly absent: number
  /** For disperse: computes this brick's fragment from others, which are in the order of the set. */
  recode(fragments: readonly (Buffer | undefined)[]): Buffer
  /** For disperse: computes this brick's share of the writes in flight. Undefined if a stripe is undecided. */
  rebuildLog(sources: LogSources): Promise<RebuiltLog | undefined>
}

/** A heal runs unattended, so it stops long before clients would get ENOSPC. */
const RESERVE_SHARE = 0.05

export function healReserveOf({ blocks, frsize }: Statfs): number {
  return blocks * frsize * RESERVE_SHARE
}

export type Source = Description & Witness

/** One object cannot be healed, or not from `brick`. Any other error ends the heal. */
export class ObjectError extends Error {
  override name = 'ObjectError'
  readonly brick: string | undefined

  constructor(message: string, brick?: string) {
    super(message)
    this.brick = brick
  }
}

/** The running holders lack an object's current state. A later attempt can only gain further holders. */
export class NoSourceError extends ObjectError {}

/** Too few fragments of a file have received the same writes. */
export class TornError extends NoSourceError {
  constructor() {
    super('a write to it was interrupted before the snapshot, so a fragment cannot be rebuilt')
  }
}

export async function callHolder<A extends keyof ReadResults>(
  { holders, ctx, id }: SnapshotAccess,
  brick: string,
  request: Omit<SnapshotRead, 'snapshot'> & { action: A },
): Promise<{ value: ReadResults[A]; data: Buffer | undefined }> {
  const holder = holders.get(brick) as Pick<Fops, 'ipc'>
  const reply = await snapshotReadCall.send(holder, ctx, { ...request, snapshot: id })
  if (!reply.ok) throw new Error(`${brick} does not serve the snapshot: ${errnoText(reply.errno)}`)
  if ('error' in reply.result) throw new ObjectError(`${brick}: ${reply.result.error}`, brick)
  return {
    value: reply.result.value as ReadResults[A],
    data: reply.xdata.getBytes(SNAPSHOT_DATA_KEY),
  }
}

/** The entries of a directory on one holder. */
export async function* entriesOn(
  access: SnapshotAccess,
  brick: string,
  gfid: string,
): AsyncGenerator<ListedEntry> {
  for (let offset: number | null = 0; offset !== null;) {
    const { value }: { value: ReadResults['list'] } = await callHolder(access, brick, {
      action: 'list',
      gfid,
      offset,
    })
    yield* value.entries
    offset = value.next
  }
}

/** Every holder must reply: one that does not might blame the others. */
export async function describeAll(heal: SnapshotHeal, gfid: string): Promise<Source[]> {
  const replies = [...heal.holders.keys()].map(async brick => {
    const { value } = await callHolder(heal, brick, { action: 'describe', gfid })
    return value === null ? [] : [{ ...value, brick }]
  })
  return (await Promise.all(replies)).flat()
}

export function requireFresh(
  { set }: SnapshotHeal,
  all: readonly Source[],
  kind: ChangeKind,
): [Source, ...Source[]] {
  const [first, ...others] = freshAmong(set, all, kind)
  if (first === undefined) throw new NoSourceError('too few bricks have its current state')
  return [first, ...others]
}
