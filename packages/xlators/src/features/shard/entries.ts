/** The entry fops of features/shard: new files get the xattrs, and removed ones a marker. */

import {
  type Ctx,
  Dict,
  type EntryReply,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Gfid,
  type Iatt,
  isGone,
  type Loc,
  NULL_GFID,
} from '@ashlar/core'
import { type ShardXattrs, withShardXattrs } from '@ashlar/formats'
import { fenceXdata, ReadFence } from '../../cluster/shared/read-fence.ts'
import { asRoot, hold, isFailure } from './calls.ts'
import type { Files } from './files.ts'
import type { Removals } from './removals.ts'
import { type Caller, requestingXattrs } from './sharded-file.ts'

/** Creates a regular file by `call`. Both xattrs must exist from the start, so they go in xdata. */
export async function createSharded(
  files: Files,
  { loc, xdata }: Pick<FopArgs['mknod'], 'loc' | 'xdata'>,
  call: (xdata: Dict) => Promise<EntryReply | Failure>,
): Promise<EntryReply | Failure> {
  const blockSize = files.self.options['shard-block-size']
  const empty: ShardXattrs = { blockSize, size: 0, sectors: 0 }
  const ticket = files.tickets.next()
  const reply = await call(withShardXattrs(xdata?.clone() ?? new Dict(), empty))
  if (reply.ok && reply.stat.gfid === xdata?.getGfid('gfid-req'))
    files.learn(ticket, loc.inode, reply.stat, withShardXattrs(new Dict(), empty))
  return reply
}

/** Of a removal whose name other clients keep changing. The last attempt removes whatever is there. */
const ATTEMPTS_MAX = 8

interface Parts {
  readonly files: Files
  readonly removals: Removals
}

interface Removal<R> {
  readonly loc: Loc
  readonly call: () => Promise<R | Failure>
  /** Runs for a missing name, which otherwise fails with ENOENT. EEXIST means that a file has arrived. */
  readonly ifMissing?: () => Promise<R | Failure>
}

/**
 * Runs `call`, which removes the entry `loc`. If it is the last link of a
 * file with blocks, the file gets its marker first.
 */
export async function removing<R extends { readonly ok: true }>(
  parts: Parts,
  ctx: Ctx,
  removal: Removal<R>,
): Promise<R | Failure> {
  for (let attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
    const reply = await removeFound(parts, ctx, removal)
    if (reply !== undefined) return reply
  }
  return removal.call()
}

/** Undefined if the name may lead to another file by now, whose blocks no marker would free. */
async function removeFound<R extends { readonly ok: true }>(
  { files, removals }: Parts,
  ctx: Ctx,
  { loc, call, ifMissing }: Removal<R>,
): Promise<R | Failure | undefined> {
  const { child, inodes } = files.self
  // The name may lead to another file than the cached one by now.
  const fresh = { ...loc, gfid: NULL_GFID, inode: inodes.create() }
  const ticket = files.tickets.next()
  let found = await child.lookup(ctx, { loc: fresh, xdata: requestingXattrs(undefined) })
  // One replica may just have missed the name's creation.
  if (!found.ok && found.errno === Errno.ENOENT && ifMissing === undefined)
    found = await child.lookup(ctx, {
      loc: fresh,
      xdata: requestingXattrs(fenceXdata(ReadFence.OWN_READS)),
    })
  if (!found.ok && found.errno === Errno.ENOENT) {
    const reply = (await ifMissing?.()) ?? found
    return !reply.ok && reply.errno === Errno.EEXIST ? undefined : reply
  }
  if (!found.ok) return found.errno === Errno.EIO ? call() : found
  if (!found.stat.isRegular) return call()
  const inode = hold(inodes, fresh.inode, found.stat)
  const valid = !isFailure(files.learn(ticket, inode, found.stat, found.xdata))
  const file = valid ? files.cached(inode) : undefined
  try {
    if (file === undefined) return await call()
    const wasHeld = file.lock.isLoaded
    let marked = false
    let isSent = false
    const remove = async (holder: Caller): Promise<R | Failure> => {
      let result: R | Failure | undefined = wasHeld ? await file.refresh(holder) : undefined
      if (file.base.nlink < found.stat.nlink) result ??= failure(Errno.ESTALE)
      const { blockSize, extent: size } = file
      marked = result === undefined && file.base.nlink <= 1 && size > blockSize
      const xattrs = { blockSize, size, sectors: 0 }
      if (marked) result = await removals.mark(asRoot(holder.ctx), inode.gfid, xattrs)
      // A rename takes no lock of its source, and only shows in the ctime. A marker's sync gives it time too.
      const mayHaveLeft = marked || !hasSameCtime(file.base, found.stat)
      if (mayHaveLeft) result ??= await requireName(files, holder.ctx, loc, inode.gfid)
      isSent = result === undefined
      // The removal is not guarded: a lost lock can only leak blocks, and distribute must finish its steps.
      result ??= await call()
      // The next change of the size must read the link count again.
      file.expire()
      void file.lock.release()
      return result
    }
    const reply = await file.gate.run(true, () => file.locked({ ctx }, remove, () => !isSent))
    if (marked) removals.wake()
    // Another client has removed or renamed the file during the wait for its lock.
    return !reply.ok && reply.errno === Errno.ESTALE && !isSent ? undefined : reply
  } finally {
    inodes.unref(inode)
  }
}

function hasSameCtime(one: Iatt, other: Iatt): boolean {
  return one.ctime === other.ctime && one.ctimeNsec === other.ctimeNsec
}

/** Fails with ESTALE if the name no longer leads to `gfid`. */
async function requireName(
  { self }: Files,
  ctx: Ctx,
  name: Loc,
  gfid: Gfid,
): Promise<Failure | undefined> {
  const loc = { ...name, gfid: NULL_GFID, inode: self.inodes.create() }
  const found = await self.child.lookup(ctx, { loc })
  if (!found.ok && !isGone(found)) return found
  return found.ok && found.stat.gfid === gfid ? undefined : failure(Errno.ESTALE)
}
