/**
 * readdir and readdirp: a directory is listed from one brick with a good replica. An entry's
 * attributes are returned only if that brick's replica of the entry is known to be good, or the set
 * is in sync.
 */

import {
  type ContextKey,
  type Ctx,
  type Dirent,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  failure,
  type FopArgs,
  isBrickFault,
  type Reply,
} from '@ashlar/core'
import { has, NO_CHILDREN, only } from '@ashlar/formats'
import { ListingProgress } from '../shared/listing-progress.ts'
import type { ReadSelector } from './read-selector.ts'
import type { Files } from './files.ts'
import { isHidden } from './lookup.ts'
import type { ReplicaSet } from './replica-set.ts'

export interface ListingDeps {
  readonly set: ReplicaSet
  readonly selector: ReadSelector
  readonly files: Files
  readonly progress: ContextKey<ListingProgress>
}

/** Lists from the brick that was chosen at offset 0, and fails over if that brick fails. */
async function list<R extends Reply<'readdir'> | Reply<'readdirp'>>(
  deps: ListingDeps,
  ctx: Ctx,
  args: FopArgs['readdir'],
  ask: (index: number, offset: bigint) => Promise<R>,
): Promise<{ reply: R; index: number }> {
  const { set, files, progress } = deps
  let { offset } = args
  let listed = (offset === 0n ? undefined : progress.get(args.fd)) ?? ListingProgress.begin(set)
  progress.set(args.fd, listed)
  let failed = NO_CHILDREN
  let lastFailure: R | undefined
  for (let attempt = 0; ;) {
    const isUndone = listed.isUndone(offset)
    const index =
      listed.knows(offset) && !isUndone
        ? await files.listingBrick(ctx, args.fd, offset, failed)
        : failure(Errno.ENOTCONN)
    const reply = typeof index === 'number' ? await ask(index, offset) : (index as R)
    const from = typeof index === 'number' ? index : -1
    if (reply.ok) {
      const entries = listed.record<Dirent>(offset, reply.entries)
      const last = reply.entries.at(-1)
      if (entries.length > 0 || reply.eof || last === undefined)
        return { reply: { ...reply, entries }, index: from }
      // A brick whose offset does not advance would be listed for ever.
      if (last.offset === offset) return { reply: failure(Errno.EIO) as R, index: from }
      offset = last.offset
      continue
    }
    const begins = offset === 0n
    const failsOver =
      from >= 0 ? isBrickFault('readdir', reply) : !begins && reply.errno === Errno.ENOTCONN
    if (from >= 0) {
      failed |= only(from)
      lastFailure = reply
    }
    if (!failsOver || attempt >= set.count) {
      // EIO from `listingBrick` means that no brick is left. A deleted directory must keep its ENOENT.
      return { reply: reply.errno === Errno.EIO ? (lastFailure ?? reply) : reply, index: from }
    }
    const next = begins ? listed : listed.takeOver(offset)
    // After ENOTCONN distribute would omit the rest of the set.
    if (next === undefined)
      return { reply: isUndone ? (failure(Errno.EIO) as R) : reply, index: from }
    attempt += 1
    offset = 0n
    listed = next
    progress.set(args.fd, listed)
    files.listingFailed(args.fd)
  }
}

export async function readdir(
  deps: ListingDeps,
  ctx: Ctx,
  args: FopArgs['readdir'],
): Promise<Reply<'readdir'>> {
  const { reply } = await list<Reply<'readdir'>>(deps, ctx, args, (index, offset) =>
    deps.set.child(index).readdir(ctx, { ...args, offset }),
  )
  if (!reply.ok || !args.fd.inode.isRoot) return reply
  return { ...reply, entries: reply.entries.filter(entry => isShown(entry, ctx)) }
}

export async function readdirp(
  deps: ListingDeps,
  ctx: Ctx,
  args: FopArgs['readdirp'],
): Promise<Reply<'readdirp'>> {
  const { set } = deps
  // While the set is in sync no entry is blamed, so the per-entry check is skipped.
  const agreed = deps.selector.inSync.holds()
  const { reply, index } = await list<Reply<'readdirp'>>(deps, ctx, args, (from, offset) =>
    set.child(from).readdirp(ctx, { ...args, offset }),
  )
  if (!reply.ok) return reply
  const entries = reply.entries
    .filter(entry => !args.fd.inode.isRoot || isShown(entry, ctx))
    .map(entry => (agreed && index !== set.arbiter ? entry : trusted(deps, entry, index)))
  return { ...reply, entries }
}

/**
 * Strips an entry's attributes unless the listing brick's replica of it is known to be good, which
 * makes the reader look it up. A clean changelog on this brick proves nothing: others may blame it,
 * for example for a file that an entry heal has just created there and that is still empty.
 */
function trusted({ set, selector }: ListingDeps, entry: DirentPlus, index: number): DirentPlus {
  const { stat } = entry
  if (stat === EMPTY_IATT || stat.isEmpty) return entry
  const inode = set.self.inodes.find(stat.gfid)
  const state = inode === undefined ? undefined : selector.current(inode)
  const good =
    index !== set.arbiter &&
    state !== undefined &&
    has(state.metadata, index) &&
    (stat.isDirectory || has(state.data, index))
  // The mode is still returned: distribute recognizes linkto files by it.
  return good ? entry : { ...entry, stat: EMPTY_IATT, mode: stat.mode }
}

function isShown(entry: Dirent, ctx: Ctx): boolean {
  return !isHidden(entry.name, ctx)
}
