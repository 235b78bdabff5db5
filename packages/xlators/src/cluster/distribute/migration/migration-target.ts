/** Finds out where a file that may be migrating is, or is going (migration.ts). */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Inode,
  inodeLoc,
  isBrickFault,
  isGone,
  type LookupReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { markedPhase, type MigrationPhase } from '@ashlar/formats'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import { finishAbandoned } from './abandoned-migration.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { acquire } from '../locks/held-locks.ts'
import { isLinkto, linktoTarget } from '../linkto.ts'
import { migrateLock } from '../locks/locks.ts'
import { isCopying, sourceOfCopy } from './unfinished-copy.ts'
import { type Distribution, internalCtx } from '../volume.ts'

/** The destination is in a volfile that this client has not loaded yet. Compare it by identity. */
export const UNKNOWN_DESTINATION: Failure = Object.freeze(failure(Errno.ENOTCONN))

/**
 * Waits until the migrator has ended, and returns the subvolume that has the file then. `ended` runs
 * before another migration can begin.
 */
export async function awaitOutcome(
  volume: Distribution,
  ctx: Ctx,
  { inode, source, destination }: { inode: Inode; source: Subvolume; destination: Subvolume },
  ended?: () => Promise<void>,
): Promise<Subvolume | Failure> {
  const lock = await acquire(volume, ctx, [migrateLock(source, inodeLoc(inode), true)])
  try {
    await ended?.()
    const found = await lookupOn(volume, ctx, inode, source)
    if (found.ok && isLinkto(volume, found.stat, found.xdata)) return destination
    if (found.ok)
      return lock.ok
        ? ((await finishAbandoned(volume, lock.guard(ctx), { inode, source }, found)) ?? source)
        : lock
    const copy = await lookupOn(volume, ctx, inode, destination)
    if (copy.ok && copy.xdata?.has(volume.linktoKey) !== true) return destination
    if (!isGone(found)) return found
    if (copy.ok) return isLinkto(volume, copy.stat, copy.xdata) ? source : destination
    return isGone(copy) ? source : copy
  } finally {
    if (lock.ok) lock.release()
  }
}

/** Finds an open file even without a name, but no such stub: its linkto xattr may be outdated. */
export async function lookupOn(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
): Promise<Reply<'lookup'>> {
  const xdata = lookupXdata(volume, inode.fdCount > 0 ? evenIfNameless() : undefined)
  const reply = await child.lookup(internalCtx(ctx), { loc: inodeLoc(inode), xdata })
  const isOldStub = reply.ok && reply.stat.nlink === 0 && isLinkto(volume, reply.stat, reply.xdata)
  return isOldStub ? failure(Errno.ESTALE) : reply
}

/**
 * The subvolume to which a marked file migrates. undefined if it does not migrate: a user set the
 * bits, or the migration was aborted. Never cached, because the next migration may go elsewhere.
 */
export async function destinationOf(
  volume: Distribution,
  ctx: Ctx,
  { fd, inode }: { readonly inode: Inode; readonly fd?: Fd | undefined },
  source: Subvolume,
  phase: MigrationPhase,
): Promise<Subvolume | Failure | undefined> {
  const found = await lookupOn(volume, ctx, inode, source)
  if (!found.ok && !isGone(found)) return found
  let xattrs = found.ok ? found.xdata : undefined
  // Older Ashlar bricks return the xattr in a lookup only for a marked file, and a chmod may just
  // have erased the marks.
  if (found.ok && markedPhase(found.stat) === undefined) {
    const args = { loc: inodeLoc(inode), name: volume.linktoKey }
    const read = await source.getxattr(internalCtx(ctx), args)
    if (!read.ok && isBrickFault('getxattr', read) && !isGone(read)) return read
    xattrs = read.ok ? read.dict : undefined
  }
  if (xattrs?.has(volume.linktoKey) === true) {
    const target = linktoTarget(volume, xattrs)
    if (target === undefined) return UNKNOWN_DESTINATION
    return target === source ? misnamedDestination(volume, ctx, inode, source) : target
  }
  const search = found.ok ? undefined : await searchElsewhere(volume, ctx, inode, source)
  const elsewhere = search?.found
  // The migration may have completed on a subvolume that is unreachable, without this change.
  if (elsewhere === undefined && search?.complete === false) return failure(Errno.ENOTCONN)
  if (elsewhere !== undefined || phase === 'copying' || fd === undefined) return elsewhere
  // The fd may lead to an unlinked stub of a file that has since migrated back, or been deleted.
  const stub = await source.fgetxattr(internalCtx(ctx), { fd, name: volume.linktoKey })
  // After any other failure it may be a stub, which would read as empty.
  if (!stub.ok) return stub.errno === Errno.ENODATA ? undefined : stub
  return found.ok ? source : failure(Errno.ESTALE)
}

/**
 * The subvolume that is still authoritative if `child` has only the copy of a migration. A source that cannot
 * answer is a failure, because it would miss the changes of the copy. `left` is known to have no file.
 */
export async function sourceInsteadOf(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
  left?: Subvolume,
): Promise<Subvolume | Failure | undefined> {
  const copy = await lookupOn(volume, ctx, inode, child)
  if (!copy.ok) return isGone(copy) ? undefined : copy
  const source = sourceOfCopy(volume, copy)
  if (source === undefined || source === left) return undefined
  const found = await lookupOn(volume, ctx, inode, source)
  if (!found.ok) return isGone(found) ? undefined : found
  return isCopying(volume, found) ? source : undefined
}

/**
 * Call if a marked file's linkto xattr names no subvolume that has its destination. Usually the
 * migration was aborted. But remove-brick renames subvolumes, so that the value can be that of a newer
 * graph. Going on with the source alone would then lose the change.
 */
export async function misnamedDestination(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  source: Subvolume,
): Promise<Failure | undefined> {
  const others = volume.upChildren().filter(child => child !== source)
  const replies = await Promise.all(others.map(child => lookupOn(volume, ctx, inode, child)))
  const isCopy = (reply: Reply<'lookup'>): boolean =>
    reply.ok && (reply.stat.size > 0 || linktoTarget(volume, reply.xdata) !== source)
  return replies.some(isCopy) ? failure(Errno.ENOTCONN) : undefined
}

/**
 * The subvolume other than `former` that has the file's data. With `finished`, a destination that
 * still has its linkto xattr does not count: `former` may be authoritative.
 */
export async function findElsewhere(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  former: Subvolume,
  finished = false,
): Promise<Subvolume | undefined> {
  return (await searchElsewhere(volume, ctx, inode, former, finished)).found
}

/** Like `findElsewhere`. `complete`: every other subvolume has replied. */
async function searchElsewhere(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  former: Subvolume,
  finished = false,
): Promise<{ readonly found: Subvolume | undefined; readonly complete: boolean }> {
  if (!inode.linked) return { found: undefined, complete: true }
  const others = volume.upChildren().filter(child => child !== former)
  const replies = await Promise.all(others.map(child => lookupOn(volume, ctx, inode, child)))
  const holders = others.filter((_, i) => {
    const reply = replies[i]
    if (reply?.ok !== true || isLinkto(volume, reply.stat, reply.xdata)) return false
    return !finished || reply.xdata?.has(volume.linktoKey) !== true
  })
  // A stale replica of an earlier source can be left without a name.
  const isNamed = (child: Subvolume): boolean =>
    (replies[others.indexOf(child)] as LookupReply).stat.nlink > 0
  const found = holders.find(isNamed) ?? holders[0]
  const answered = replies.filter(reply => reply.ok || isGone(reply)).length
  return { found, complete: answered === volume.children.length - 1 }
}
