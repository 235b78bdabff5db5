/**
 * Directory fops. A directory is created and changed on every subvolume, the hashed one first, so
 * that a partly created directory can always be healed or removed (remove-directory.ts). Facts:
 * xlators/cluster/dht/src/dht-common.c, dht-selfheal.c.
 */

import {
  type ChangeReply,
  type Ctx,
  Dict,
  type EntryReply,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  type Inode,
  inodeLoc,
  internalFop,
  jointNamesLease,
  type Loc,
  NAMES_LEASE,
  type Reply,
  type StatReply,
  type Subvolume,
} from '@ashlar/core'
import { leadingStat, reachableLeader } from './directory-leader.ts'
import { asDirectory, hasSameAccess, mergeDirectoryStats } from './directory-stats.ts'
import { count } from './heal-xattrs.ts'
import { newLayout, writeLayout } from './heal.ts'
import { COMMIT_HASH_INVALID, type Layout, NO_LAYOUT, printRange, type Range } from '../layout.ts'
import { isFailure, locate } from '../locate.ts'
import { acquire, type Work } from '../locks/held-locks.ts'
import { placementIn, rangeLookup } from './layout-check.ts'
import { syncUnsettledLayout } from './layout-sync.ts'
import { type LockRequest, namespaceLocks } from '../locks/locks.ts'
import { freeStaleName } from '../linkto-repair.ts'
import { confirmCommitHash, mayBeMisplaced, refreshLayout, refuseMisplaced } from '../lookup.ts'
import { removeLeftover, yieldName } from './taken-names.ts'
import {
  type Distribution,
  type InodeState,
  internalCtx,
  namelessLoc,
  worstFailure,
} from '../volume.ts'

const PREOP_KEY = 'glusterfs.preop.parent.key'
const PREOP_FAILED = 'glusterfs.preop.check.failed'
/** Retries of an entry fop whose parent's layout has changed. */
const LAYOUT_RETRIES_MAX = 5

/**
 * Adds the pre-op check: the brick creates the entry only if the parent's range there equals the
 * cached one, so that the name still hashes to it.
 */
export function withParentCheck(
  volume: Distribution,
  xdata: Dict | undefined,
  loc: Loc,
  child: Subvolume,
): Dict {
  const dict = xdata?.clone() ?? new Dict()
  const range =
    loc.parent === undefined
      ? undefined
      : volume.states.get(loc.parent)?.layout?.ranges[child.index]
  if (range === undefined || range.state !== 0) return dict
  return dict.setString(PREOP_KEY, volume.layoutKey).setBytes(volume.layoutKey, printRange(range))
}

/**
 * Returns the hashed subvolume of a name. Refreshes the parent's layout if it is not cached or has
 * a hole.
 */
export async function placeOf(
  volume: Distribution,
  ctx: Ctx,
  { parent, name }: Loc,
): Promise<Subvolume | Failure> {
  const known = volume.hashedChild(parent, name)
  if (known !== undefined || parent === undefined) return known ?? volume.unplaced()
  const failed = await refreshLayout(volume, ctx, parent)
  return failed ?? volume.hashedChild(parent, name) ?? volume.unplaced()
}

/**
 * Runs an entry fop on the name's hashed subvolume, and retries if the parent's layout has changed, or
 * once if a stale linkto file was in its way.
 */
export async function onHashed<R extends { ok: true; xdata?: Dict | undefined }>(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  operation: (hashed: Subvolume) => Promise<R | Failure>,
): Promise<R | Failure> {
  let isRepeated = false
  for (let attempt = 0; ; attempt++) {
    const hashed = volume.hashedChild(loc.parent, loc.name) ?? (await placeOf(volume, ctx, loc))
    if ('ok' in hashed) return hashed
    // A layout keeps its commit hash through a fix-layout, so an outdated hash of the volume would match it.
    if (!mayBeMisplaced(volume, loc)) await confirmCommitHash(volume, ctx, hashed)
    const syncing = syncUnsettledLayout(volume, ctx, loc)
    const unsynced = syncing && (await syncing)
    if (unsynced !== undefined) return unsynced
    const taken = mayBeMisplaced(volume, loc) ? await refuseMisplaced(volume, ctx, loc) : undefined
    if (taken !== undefined) return taken
    // The brick would accept a layout that has been refreshed meanwhile, although the name now hashes elsewhere.
    const isOutdated = volume.hashedChild(loc.parent, loc.name) !== hashed
    const reply = isOutdated ? outdatedLayout() : await operation(hashed)
    if (!reply.ok && reply.errno === Errno.EEXIST && !isRepeated) {
      const freed = await freeStaleName(volume, ctx, loc, hashed)
      if (freed !== true) return freed === false ? reply : freed
      isRepeated = true
      continue
    }
    if (reply.ok || reply.errno !== Errno.EIO || reply.xdata?.has(PREOP_FAILED) !== true)
      return reply
    if (attempt >= LAYOUT_RETRIES_MAX || loc.parent === undefined) return reply
    await Promise.all([
      refreshLayout(volume, ctx, loc.parent),
      confirmCommitHash(volume, ctx, hashed),
    ])
  }
}

/**
 * For an operation of `onHashed` whose brick does not check the parent's layout. Takes `requests`, the first of which
 * is the read lock of that layout, and runs `work` if the name still hashes to its subvolume. Without the lock, a
 * fix-layout could let another client create the same name elsewhere.
 */
export async function whileHashed<R extends { ok: true }>(
  volume: Distribution,
  ctx: Ctx,
  { name }: Loc,
  requests: readonly LockRequest[],
  work: () => Promise<R | Failure>,
): Promise<R | Failure> {
  const { on, loc: parent } = requests[0] as LockRequest
  const range: Work = { on, step: { ...rangeLookup(volume, parent.inode), ctx: internalCtx(ctx) } }
  const locks = await acquire(volume, ctx, requests, { work: [range] })
  if (!locks.ok) return locks
  try {
    const reply = locks.reply(range, 'lookup') ?? failure(Errno.ENOTCONN)
    const placement = placementIn(volume, name, on, reply)
    if (placement === 'current') return await work()
    return placement === 'outdated' ? outdatedLayout() : placement
  } finally {
    locks.release()
  }
}

/** Makes `onHashed` read the layout and try again. */
function outdatedLayout(): Failure {
  return failure(Errno.EIO, new Dict().setInt(PREOP_FAILED, 1))
}

export function parentLoc(loc: Loc): Loc {
  return inodeLoc(loc.parent as NonNullable<Loc['parent']>)
}

export async function mkdir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['mkdir'],
): Promise<Reply<'mkdir'>> {
  if (volume.single) return mkdirSingle(volume, ctx, args)
  volume.space.refreshSoon()
  return onHashed<EntryReply>(volume, ctx, args.loc, async hashed => {
    const gfid = args.xdata?.getGfid('gfid-req')
    if (gfid === undefined) return failure(Errno.EINVAL)
    const layout = layoutFor(volume, args.loc, gfid)
    const making = mkdirHashed(volume, args, hashed)
    // The setxattr can share the compound: it addresses the new directory by its gfid.
    const ranging = hashed.capabilities().compounds
      ? rangeHashed(volume, ctx, args.loc, { gfid, hashed, layout })
      : undefined
    const requests = namespaceLocks(hashed, parentLoc(args.loc), args.loc.name)
    const work = ranging === undefined ? [making] : [making, ranging]
    const locks = await acquire(volume, ctx, requests, { work })
    if (!locks.ok) return locks
    try {
      const first = locks.reply(making, 'mkdir') ?? failure(Errno.ENOTCONN)
      if (!first.ok) return first
      const ranged = locks.reply(ranging, 'setxattr')?.ok === true
      return await mkdirElsewhere(volume, ctx, args, { hashed, layout, first, ranged })
    } finally {
      locks.release()
    }
  })
}

async function mkdirSingle(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['mkdir'],
): Promise<Reply<'mkdir'>> {
  const child = volume.children[0] as Subvolume
  const layout = layoutFor(volume, args.loc, '')
  const xdata = args.xdata?.clone() ?? new Dict()
  if (layout !== undefined) xdata.setBytes(volume.layoutKey, printRange(layout.ranges[0] as Range))
  const reply = await child.mkdir(ctx, { ...args, xdata })
  if (!reply.ok) return reply
  volume.remember(args.loc.inode, reply.stat.gfid, { mds: child, layout })
  return tidy(reply)
}

function layoutFor(volume: Distribution, loc: Loc, gfid: string): Layout | undefined {
  return newLayout(volume, loc, {
    gfid,
    present: volume.children.map(() => true),
    commitHash: volume.self.options['lookup-optimize']
      ? volume.volumeCommitHash
      : COMMIT_HASH_INVALID,
  })
}

/**
 * The mkdir on the hashed subvolume, which decides the outcome and makes that subvolume the MDS.
 */
function mkdirHashed(volume: Distribution, args: FopArgs['mkdir'], hashed: Subvolume): Work {
  const xdata = withParentCheck(volume, args.xdata, args.loc, hashed).setBytes(
    volume.mdsKey,
    Buffer.alloc(4),
  )
  return { on: hashed, step: { fop: 'mkdir', args: { ...args, xdata } } }
}

/** The setxattr that writes the hashed subvolume's range to the new directory. */
function rangeHashed(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  { gfid, hashed, layout }: { gfid: Gfid; hashed: Subvolume; layout: Layout | undefined },
): Work | undefined {
  const range = layout?.ranges[hashed.index]
  if (range === undefined || range.state === NO_LAYOUT) return undefined
  const dict = new Dict().setBytes(volume.layoutKey, printRange(range))
  const xdata = internalFop()
  const args = { loc: namelessLoc(loc, gfid), dict, flags: 0, xdata }
  return { on: hashed, step: { fop: 'setxattr', args, ctx: internalCtx(ctx) } }
}

/**
 * Creates the directory with its range on the other subvolumes, and writes the hashed subvolume's
 * range.
 */
async function mkdirElsewhere(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['mkdir'],
  done: { hashed: Subvolume; layout: Layout | undefined; first: EntryReply; ranged: boolean },
): Promise<Reply<'mkdir'>> {
  const { loc } = args
  const { hashed, layout, first, ranged } = done
  const created = first.stat.gfid
  const target = namelessLoc(loc, created)
  const elsewhere = volume.children.filter(child => child !== hashed)
  const [others] = await Promise.all([
    Promise.all(
      elsewhere.map(async child => {
        const request = args.xdata?.clone() ?? new Dict()
        if (layout !== undefined)
          request.setBytes(volume.layoutKey, printRange(layout.ranges[child.index] as Range))
        const reply = await child.mkdir(ctx, { ...args, xdata: request })
        const isTaken = !reply.ok && reply.errno === Errno.EEXIST
        return isTaken && (await removeLeftover(internalCtx(ctx), child, loc, created))
          ? child.mkdir(ctx, { ...args, xdata: request })
          : reply
      }),
    ),
    layout === undefined || ranged
      ? true
      : writeLayout(volume, internalCtx(ctx), target, layout, [hashed]),
  ])
  const taken = elsewhere.filter((_, i) => {
    const reply = others[i]
    return reply?.ok === false && reply.errno === Errno.EEXIST
  })
  if (
    taken.length > 0 &&
    (await yieldName(volume, internalCtx(ctx), loc, { created, hashed, taken }))
  )
    return failure(Errno.EEXIST)
  const made = [first, ...others.filter((reply): reply is EntryReply => reply.ok)]
  const lacking = elsewhere.filter((child, i) => !others[i]?.ok && lacksParent(volume, loc, child))
  if (lacking.length > 0) {
    // A squashed client may be unable to create the parent on a new brick. The ranges that were
    // meant for that brick would be holes, in which every create fails with EIO.
    const present = volume.children.map(child => !lacking.includes(child))
    const directory = { gfid: first.stat.gfid, present, commitHash: COMMIT_HASH_INVALID }
    const narrower = newLayout(volume, loc, directory)
    if (narrower !== undefined) await writeLayout(volume, internalCtx(ctx), target, narrower)
  }
  // Where mkdir failed, the next lookup heals the missing directory.
  const whole = made.length === volume.children.length
  volume.remember(loc.inode, first.stat.gfid, whole ? { layout, mds: hashed } : {})
  if (!whole) volume.states.set(loc.inode, undefined)
  return tidy({
    ...first,
    stat: mergeDirectoryStats(
      made.map(reply => reply.stat),
      first.stat,
    ),
    postparent: mergeDirectoryStats(made.map(reply => reply.postparent)),
    preparent: mergeDirectoryStats(made.map(reply => reply.preparent)),
  })
}

function lacksParent(volume: Distribution, { parent }: Loc, child: Subvolume): boolean {
  const state = parent && volume.states.get(parent)?.layout?.ranges[child.index]?.state
  return state === Errno.ENOENT || state === Errno.ESTALE
}

function tidy(reply: EntryReply): EntryReply {
  asDirectory(reply.stat)
  asDirectory(reply.preparent)
  asDirectory(reply.postparent)
  return reply
}

/** Merges the directory's attributes from all subvolumes that are up. */
export async function statDirectory(
  volume: Distribution,
  { isRoot }: Inode,
  state: InodeState,
  call: (child: Subvolume) => Promise<Reply<'stat'>>,
): Promise<Reply<'stat'>> {
  const children = volume.upChildren()
  const replies = await Promise.all(children.map(child => call(child)))
  const found = replies.filter((reply): reply is StatReply => reply.ok)
  const first = found[0]
  if (first === undefined)
    return worstFailure(replies.filter((reply): reply is Failure => !reply.ok))
  const stats = volume.children.map(child => {
    const reply = replies[children.indexOf(child)]
    return reply?.ok === true ? reply.stat : undefined
  })
  return {
    ok: true,
    stat: mergeDirectoryStats(
      found.map(reply => reply.stat),
      leadingStat(volume, isRoot, state, stats),
    ),
    xdata: first.xdata,
  }
}

/** Changes a directory's attributes on its leader first, then on the others. */
export async function changeDirectory(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  call: (child: Subvolume) => Promise<Reply<'setattr'>>,
): Promise<Reply<'setattr'>> {
  const state = await locate(volume, ctx, loc.inode)
  if (isFailure(state)) return state
  const leader = reachableLeader(volume, loc.inode, state)
  if ('errno' in leader) return leader
  const first = await call(leader)
  if (!first.ok) return first
  const followers = volume.upChildren().filter(child => child !== leader)
  const others = await Promise.all(followers.map(child => call(child)))
  const changed = [first, ...others.filter((reply): reply is ChangeReply => reply.ok)]
  const isMissed =
    changed.length < volume.children.length && !hasSameAccess(first.prestat, first.poststat)
  if (isMissed && leader === state.mds && !loc.inode.isRoot) {
    // The subvolume that missed the change may be a second MDS. Without the count, it could undo the change.
    const counted = await count(volume, internalCtx(ctx), loc, leader, -1)
    if (!counted.ok) return counted
  }
  return {
    ok: true,
    prestat: mergeDirectoryStats(
      changed.map(reply => reply.prestat),
      first.prestat,
    ),
    poststat: mergeDirectoryStats(
      changed.map(reply => reply.poststat),
      first.poststat,
    ),
    xdata: first.xdata,
  }
}

/**
 * Opens the directory on all subvolumes. The reply has an entry lease only if all of them grant
 * one.
 */
export async function opendir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['opendir'],
): Promise<Reply<'opendir'>> {
  const { inode } = args.loc
  // The layout decides from which subvolume a subdirectory is listed.
  const unknown = !volume.single && volume.states.get(inode)?.layout === undefined
  const [replies] = await Promise.all([
    Promise.all(volume.upChildren().map(child => child.opendir(ctx, args))),
    unknown ? refreshLayout(volume, ctx, inode) : undefined,
  ])
  const good = replies.find(reply => reply.ok)
  if (good === undefined)
    return worstFailure(replies.filter((reply): reply is Failure => !reply.ok))
  if (args.xdata?.has(NAMES_LEASE) !== true) return good
  const lease = replies.length === volume.children.length ? jointNamesLease(replies) : undefined
  return lease === undefined
    ? { ok: true }
    : { ok: true, xdata: new Dict().setString(NAMES_LEASE, lease) }
}
