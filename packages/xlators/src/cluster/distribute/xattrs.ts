/**
 * Extended attributes. A file's are on its cached subvolume. A directory's are on every subvolume;
 * its MDS is authoritative, and the `…dht.mds` counter there shows whether the others need a heal.
 * Facts: `dht_setxattr` and `dht_getxattr`, xlators/cluster/dht/src/dht-common.c.
 */

import {
  ACL_ACCESS_KEY,
  type Ctx,
  Dict,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  isGone,
  type Loc,
  LOCK_INFO,
  type Reply,
  type Subvolume,
  valueBytes,
  xattrRules,
} from '@ashlar/core'
import { REAL_FILENAME } from '@ashlar/formats'
import { reportingCopyUnlessOpen } from './migration/copy-report.ts'
import { reachableLeader, xattrSources } from './directories/directory-leader.ts'
import { count, syncCopies } from './directories/heal-xattrs.ts'
import { acquire } from './locks/held-locks.ts'
import { isFailure, locate } from './locate.ts'
import { xattrLock } from './locks/locks.ts'
import { onFile } from './migration/migration.ts'
import { type Distribution, internalCtx, worstFailure } from './volume.ts'

/** Only internal processes may write distribute's own xattrs. */
function isReserved(volume: Distribution, ctx: Ctx, key: string): boolean {
  return ctx.pid >= 0 && (key === volume.layoutKey || key.startsWith(`${volume.layoutKey}.`))
}

type Change = (child: Subvolume) => Promise<{ ok: true; xdata?: Dict | undefined } | Failure>

/** Sets or removes xattrs of an inode: `keys` are their names. */
async function change(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  keys: readonly string[],
  call: Change,
  { fd, values }: { readonly fd?: Fd; readonly values?: Dict },
): Promise<Reply<'setxattr'>> {
  if (keys.some(key => isReserved(volume, ctx, key))) return failure(Errno.EPERM)
  if (!volume.filesCanMove || (volume.single && loc.inode.isDirectory))
    return call(volume.children[0] as Subvolume)
  const state = await locate(volume, ctx, loc.inode)
  if (isFailure(state)) return state
  if (state.cached !== undefined) {
    // An ACL sets permission bits, which the destination of a migration must not have yet.
    const exclusive = keys.includes(ACL_ACCESS_KEY)
    const claimsLocks = keys.includes(LOCK_INFO)
    const repeat = async (destination: Subvolume, caller: Ctx): Promise<Reply<'setxattr'>> => {
      if (claimsLocks) return { ok: true }
      if (values !== undefined) return destination.setxattr(caller, { loc, dict: values, flags: 0 })
      const reply = await destination.removexattr(caller, { loc, name: keys[0] as string })
      return !reply.ok && reply.errno === Errno.ENODATA ? { ok: true } : reply
    }
    return onFile<'setxattr'>(volume, ctx, {
      class: exclusive ? 'exclusive' : 'change',
      inode: loc.inode,
      fd,
      probe: 'after',
      call,
      repeat,
    })
  }
  if (!keys.some(key => xattrRules(key).healedFromMds)) return onAllSubvolumes(volume, call)
  // The root has no MDS counter that could record a missed change.
  if (loc.inode.isRoot && volume.childUp.includes(false)) return failure(Errno.ENOTCONN)
  const leader = reachableLeader(volume, loc.inode, state)
  if ('errno' in leader) return leader
  // Without the lock, two changes could reach the subvolumes in different orders.
  const locks = await acquire(volume, internalCtx(ctx), [xattrLock(leader, loc)])
  if (!locks.ok) return locks
  using _held = locks
  return await (state.mds === undefined
    ? changeWithoutMds(volume, ctx, loc, call)
    : changeThroughMds(volume, ctx, loc, state.mds, call))
}

async function onAllSubvolumes(volume: Distribution, call: Change): Promise<Reply<'setxattr'>> {
  const replies = await Promise.all(volume.upChildren().map(child => call(child)))
  const failures = replies.filter((reply): reply is Failure => !reply.ok)
  if (failures.length > 0) return worstFailure(failures)
  return replies[0] ?? failure(Errno.ENOTCONN)
}

async function changeWithoutMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  call: Change,
): Promise<Reply<'setxattr'>> {
  const reply = await onAllSubvolumes(volume, call)
  if (!reply.ok) return reply
  return (await syncCopies(volume, internalCtx(ctx), loc, volume.children)) ?? reply
}

/**
 * The MDS counter is decremented before the change and incremented after it, like a pre-op and
 * post-op. It stays nonzero if a subvolume may have missed the change, or may still lose it.
 */
async function changeThroughMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  mds: Subvolume,
  call: Change,
): Promise<Reply<'setxattr'>> {
  const root = internalCtx(ctx)
  const marked = await count(volume, root, loc, mds, -1)
  if (!marked.ok) return marked
  const first = await call(mds)
  if (!first.ok) {
    await count(volume, root, loc, mds, 1)
    return first
  }
  // Otherwise the MDS could lose both the count and the change, while the others keep the change.
  const unsynced = await syncCopies(volume, root, loc, [mds])
  if (unsynced !== undefined) return unsynced
  const others = volume.children.filter(child => child !== mds)
  const replies = await Promise.all(
    others.map(child =>
      volume.childUp[child.index] === true ? call(child) : Promise.resolve(failure(Errno.ENOTCONN)),
    ),
  )
  const isComplete =
    replies.every(reply => reply.ok || reply.errno === Errno.ENODATA) &&
    (await syncCopies(volume, root, loc, others)) === undefined
  // An incomplete change is counted again, because a concurrent heal may have reset the first count.
  await count(volume, root, loc, mds, isComplete ? 1 : -1)
  return first
}

export function setxattr(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['setxattr'],
): Promise<Reply<'setxattr'>> {
  const request = reportingCopyUnlessOpen(volume, args)
  return change(
    volume,
    ctx,
    args.loc,
    [...args.dict.keys()],
    child => child.setxattr(ctx, request),
    {
      values: args.dict,
    },
  )
}

export function fsetxattr(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['fsetxattr'],
  loc: Loc,
): Promise<Reply<'fsetxattr'>> {
  const request = reportingCopyUnlessOpen(volume, args)
  return change(volume, ctx, loc, [...args.dict.keys()], child => child.fsetxattr(ctx, request), {
    fd: args.fd,
    values: args.dict,
  })
}

/** With an empty name, bricks take each key of xdata for an xattr to remove. */
function removal<A extends FopArgs['removexattr' | 'fremovexattr']>(
  volume: Distribution,
  args: A,
): A {
  return args.name === '' ? args : reportingCopyUnlessOpen(volume, args)
}

export function removexattr(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['removexattr'],
): Promise<Reply<'removexattr'>> {
  const request = removal(volume, args)
  return change(volume, ctx, args.loc, [args.name], child => child.removexattr(ctx, request), {})
}

export function fremovexattr(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['fremovexattr'],
  loc: Loc,
): Promise<Reply<'fremovexattr'>> {
  const request = removal(volume, args)
  return change(volume, ctx, loc, [args.name], child => child.fremovexattr(ctx, request), {
    fd: args.fd,
  })
}

const PATHINFO = 'trusted.glusterfs.pathinfo'
/** Followed by a name, and read from a directory: the subvolume to which that name hashes. */
const HASHED_SUBVOLUME = 'dht.file.hashed-subvol.'
const GATHERED = new Set(['trusted.glusterfs.node-uuid', 'trusted.glusterfs.list-node-uuids'])

/** Reads xattrs; `call` sends the fop to one subvolume. */
export async function readXattrs(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  name: string,
  call: (child: Subvolume) => Promise<Reply<'getxattr'>>,
  fd?: Fd,
): Promise<Reply<'getxattr'>> {
  const state = await locate(volume, ctx, loc.inode)
  if (isFailure(state)) return state
  if (name.startsWith(HASHED_SUBVOLUME)) return hashedSubvolume(volume, loc, name)
  // GlusterFS omits a distribute with one subvolume from pathinfo.
  if (!volume.single && (name === PATHINFO || name === 'glusterfs.pathinfo'))
    return pathinfo(volume, state.cached, name, call)
  if (state.cached !== undefined) {
    // An fd reaches a stub even after it is unlinked.
    const probe = fd === undefined || name === LOCK_INFO ? undefined : 'parallel'
    const reply = await onFile<'getxattr'>(volume, ctx, {
      class: 'read',
      inode: loc.inode,
      fd,
      probe,
      call,
    })
    return hide(volume, name, reply)
  }
  if (name.startsWith(REAL_FILENAME)) return realFilename(volume, name, call)
  if (GATHERED.has(name) && !volume.single) return gather(volume, name, call)
  let reply: Reply<'getxattr'> = failure(Errno.ENOTCONN)
  for (const child of xattrSources(
    volume,
    loc.inode.isRoot && xattrRules(name).healedFromMds,
    state,
  )) {
    reply = await call(child)
    // This subvolume may have been down during the mkdir; try the next.
    if (!isGone(reply)) break
  }
  return hide(volume, name, reply)
}

function hashedSubvolume(volume: Distribution, { inode }: Loc, key: string): Reply<'getxattr'> {
  const name = key.slice(HASHED_SUBVOLUME.length)
  const child = inode.isDirectory && name !== '' ? volume.hashedChild(inode, name) : undefined
  if (child === undefined) return failure(Errno.ENODATA)
  return { ok: true, dict: new Dict().setString(key, child.name) }
}

/** Another spelling has another hash, so any subvolume may have the entry. Samba reads a C string. */
async function realFilename(
  volume: Distribution,
  key: string,
  call: (child: Subvolume) => Promise<Reply<'getxattr'>>,
): Promise<Reply<'getxattr'>> {
  const replies = await Promise.all(volume.upChildren().map(child => call(child)))
  for (const reply of replies) {
    const value = reply.ok ? reply.dict.get(key) : undefined
    const name = value === undefined ? undefined : valueBytes(value)
    if (name === undefined) continue
    const terminated = name.at(-1) === 0 ? name : Buffer.concat([name, Buffer.alloc(1)])
    return { ok: true, dict: new Dict().setBytes(key, terminated) }
  }
  // A subvolume that is down is left out, as in a listing: after ENOTCONN Samba refuses every rename
  // to a new name. A disk's error takes precedence over ENODATA.
  const present = replies.filter(
    reply => (reply.ok || reply.errno !== Errno.ENOTCONN) && !isGone(reply),
  )
  const failed = present.find(reply => !reply.ok && reply.errno !== Errno.ENODATA)
  return failed ?? present[0] ?? replies[0] ?? failure(Errno.ENOTCONN)
}

/** Hides distribute's xattrs from a listing. They can still be read by name. */
function hide(volume: Distribution, name: string, reply: Reply<'getxattr'>): Reply<'getxattr'> {
  if (!reply.ok || name !== '') return reply
  for (const key of reply.dict.keys()) {
    if (key === volume.layoutKey || key.startsWith(`${volume.layoutKey}.`)) reply.dict.delete(key)
  }
  return reply
}

async function pathinfo(
  volume: Distribution,
  cached: Subvolume | undefined,
  name: string,
  call: (child: Subvolume) => Promise<Reply<'getxattr'>>,
): Promise<Reply<'getxattr'>> {
  const children = cached === undefined ? volume.upChildren() : [cached]
  const replies = await Promise.all(children.map(child => call(child)))
  const texts = replies.flatMap(reply => (reply.ok ? [reply.dict.getString(name) ?? ''] : []))
  if (texts.length === 0)
    return worstFailure(replies.filter((reply): reply is Failure => !reply.ok))
  const label = volume.self.name
  return {
    ok: true,
    dict: new Dict().setString(name, `(<DISTRIBUTE:${label}> ${texts.join(' ')})`),
  }
}

async function gather(
  volume: Distribution,
  name: string,
  call: (child: Subvolume) => Promise<Reply<'getxattr'>>,
): Promise<Reply<'getxattr'>> {
  const replies = await Promise.all(volume.upChildren().map(child => call(child)))
  const texts = replies.flatMap(reply => (reply.ok ? [reply.dict.getString(name) ?? ''] : []))
  if (texts.length === 0) return failure(Errno.ENODATA)
  return { ok: true, dict: new Dict().setString(name, texts.join(' ')) }
}
