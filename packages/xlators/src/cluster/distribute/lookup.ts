/**
 * Lookup: finds the cached subvolume of a file, or the layout of a directory.
 *
 *   named   hashed subvolume ─ file ──────────────▶ found
 *                            ├ linkto ────────────▶ the subvolume that it names
 *                            ├ directory ─────────▶ all subvolumes; merge the layout, heal if needed
 *                            └ ENOENT ─ layout current? ─ yes ▶ ENOENT
 *                                                       └ no  ▶ all subvolumes
 *   nameless         ─▶ all subvolumes
 *   revalidation     ─▶ the cached subvolume; all subvolumes if the file is no longer there
 *
 * A rename over the name can race with the lookup, and leave it with a linkto file whose data file
 * was just replaced. A lookup that finds only linkto files is therefore retried before it returns
 * ENOENT.
 *
 * Facts: `dht_lookup`, xlators/cluster/dht/src/dht-common.c.
 */

import {
  COMMIT_HASH_MS_MAX,
  type Ctx,
  Dict,
  EMPTY_IATT,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  type Loc,
  type LookupReply,
  needsCertainAbsence,
  NULL_GFID,
  type Reply,
  ROOT_GFID,
  type Subvolume,
} from '@ashlar/core'
import { hideMarks } from '@ashlar/formats'
import { fenceXdata, ReadFence } from '../shared/read-fence.ts'
import { lookupValid } from './contested-entries.ts'
import { CONTESTED_KEY } from './contested-mark.ts'
import { leadingStat } from './directories/directory-leader.ts'
import { asDirectory, mergeDirectoryStats } from './directories/directory-stats.ts'
import {
  type ChildReply,
  lookupXdata,
  MDS_BYTES,
  viewDirectory,
} from './directories/directory-view.ts'
import { healDirectory } from './directories/heal.ts'
import { finishReplacing } from './directories/replaced-directory.ts'
import { printRange } from './layout.ts'
import { rangeLookup } from './directories/layout-check.ts'
import { isLinkto, linktoTarget } from './linkto.ts'
import { dropStaleLinks, type Found, mayLeadToNewSubvolume, repairLinkto } from './linkto-repair.ts'
import { healNewSubdirectories } from './directories/subdirectories.ts'
import { isCopying, isUnfinishedCopy, sourceOfCopy } from './migration/unfinished-copy.ts'
import { type Distribution, internalCtx, namelessLoc, newInodeLoc, worstFailure } from './volume.ts'

/** `hashAskedAt`: for the root, when its commit hash was requested. */
type LookupArgs = FopArgs['lookup'] & { hashAskedAt?: number }

/** Attempts of a lookup that finds only linkto files, before they are treated as stale. */
const ATTEMPTS_MAX = 4

export async function lookup(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
): Promise<Reply<'lookup'>> {
  const request = { loc: args.loc, xdata: lookupXdata(volume, args.xdata) }
  if (volume.single) return lookupSingle(volume, ctx, request)
  if (volume.isUncertain(args.loc.parent, args.loc.name)) return failure(Errno.ENOTCONN)
  if (args.loc.inode.isRoot) requestCommitHash(volume, request)
  const state = volume.placed(args.loc.inode)
  if (state?.cached !== undefined) return revalidateFile(volume, ctx, request, state.cached)
  if (state?.layout !== undefined) return lookupDirectory(volume, ctx, request, [])
  if (args.loc.name === '') return lookupEverywhere(volume, ctx, request, [])
  return lookupFresh(volume, ctx, request)
}

async function lookupSingle(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
): Promise<Reply<'lookup'>> {
  const child = volume.children[0] as Subvolume
  const reply = await child.lookup(ctx, args)
  if (!reply.ok) return reply
  // It is left over from a removed subvolume, or leads to one that has just been added.
  if (isLinkto(volume, reply.stat, reply.xdata))
    return lookupEverywhere(volume, ctx, args, [{ child, reply }])
  if (!reply.postparent.isEmpty) asDirectory(reply.postparent)
  if (reply.stat.isDirectory) {
    asDirectory(reply.stat)
    volume.remember(args.loc.inode, reply.stat.gfid, { mds: child })
  } else {
    volume.remember(args.loc.inode, reply.stat.gfid, { cached: child })
  }
  return visible(volume, reply)
}

async function lookupFresh(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
): Promise<Reply<'lookup'>> {
  const { loc } = args
  let hashed = volume.hashedChild(loc.parent, loc.name)
  if (hashed === undefined && loc.parent !== undefined) {
    await refreshLayout(volume, ctx, loc.parent)
    hashed = volume.hashedChild(loc.parent, loc.name)
  }
  if (hashed === undefined) return lookupEverywhere(volume, ctx, args, [])
  const reply = await lookupValid(volume, ctx, hashed, args)
  const answer: ChildReply = { child: hashed, reply }
  if (!reply.ok) {
    if (reply.errno === Errno.ENOTCONN || reply.errno === Errno.ENODATA) {
      return lookupEverywhere(volume, ctx, args, [answer])
    }
    if (reply.errno !== Errno.ENOENT) return reply
    if (!mayBeElsewhere(volume, loc)) await confirmCommitHash(volume, ctx, hashed)
    const isCurrent =
      !mayBeElsewhere(volume, loc) && (await stillHashesTo(volume, ctx, loc, hashed))
    // Another call may have refreshed the layout since this one has chosen its subvolume.
    if (isCurrent && hashed === volume.hashedChild(loc.parent, loc.name)) return reply
    return lookupEverywhere(volume, ctx, args, [answer])
  }
  if (reply.stat.isDirectory) return lookupDirectory(volume, ctx, args, [answer])
  if (isUnfinishedCopy(volume, reply)) return lookupEverywhere(volume, ctx, args, [answer])
  if (!isLinkto(volume, reply.stat, reply.xdata)) return found(volume, loc, hashed, reply)
  return followLinkto(volume, ctx, args, answer as ChildReply & { reply: LookupReply })
}

/**
 * False if ENOENT from the hashed subvolume is authoritative, as when the parent's layout is
 * current.
 */
function mayBeElsewhere(volume: Distribution, loc: Loc): boolean {
  if (needsCertainAbsence(loc)) return true
  const options = volume.self.options
  if (options['lookup-optimize']) {
    const layout = loc.parent === undefined ? undefined : volume.states.get(loc.parent)?.layout
    return layout === undefined || layout.commitHash !== volume.volumeCommitHash
  }
  return options['lookup-unhashed'] !== 'off' && options['lookup-unhashed'] !== 'no'
}

/**
 * Rebalance changes the commit hash before it changes any layout. A client that works inside a
 * directory may not look up the root again, and would report every migrated file as missing.
 */
export async function confirmCommitHash(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
): Promise<void> {
  if (volume.self.env.clock.monotonic() - volume.commitHashReadAt < COMMIT_HASH_MS_MAX) return
  const args = { loc: inodeLoc(volume.self.inodes.root), xdata: new Dict() }
  requestCommitHash(volume, args)
  const reply = await on.lookup(internalCtx(ctx), args)
  if (reply.ok) learnCommitHash(volume, args, [reply])
}

/**
 * A directory that was created during a remove-brick carries the job's commit hash, and may still
 * get another layout. So once a volume has been rebalanced, a cached layout is checked as well.
 */
async function stillHashesTo(
  volume: Distribution,
  ctx: Ctx,
  { parent }: Loc,
  hashed: Subvolume,
): Promise<boolean> {
  const state = parent === undefined ? undefined : volume.states.get(parent)
  if (volume.volumeCommitHash === 0 || parent === undefined || state === undefined) return true
  const now = volume.self.env.clock.monotonic()
  const checkedAt = (state.rangesCheckedAt ??= [])
  if (now - (checkedAt[hashed.index] ?? Number.NEGATIVE_INFINITY) < COMMIT_HASH_MS_MAX) return true
  const reply = await hashed.lookup(internalCtx(ctx), rangeLookup(volume, parent).args)
  const stored = reply.ok ? reply.xdata?.getBytes(volume.layoutKey) : undefined
  const cached = state.layout?.ranges[hashed.index]
  if (stored === undefined || cached === undefined || stored.equals(printRange(cached))) {
    checkedAt[hashed.index] = now
    return true
  }
  await refreshLayout(volume, ctx, parent)
  return false
}

async function followLinkto(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  link: ChildReply & { reply: LookupReply },
): Promise<Reply<'lookup'>> {
  const target = linktoTarget(volume, link.reply.xdata)
  if (target === undefined || target === link.child)
    return lookupEverywhere(volume, ctx, args, [link])
  const reply = await lookupValid(volume, ctx, target, args)
  if (
    reply.ok &&
    !reply.stat.isDirectory &&
    !isLinkto(volume, reply.stat, reply.xdata) &&
    reply.stat.gfid === link.reply.stat.gfid &&
    (sourceOfCopy(volume, reply) ?? link.child) === link.child
  ) {
    return found(volume, args.loc, target, reply)
  }
  if (!reply.ok && reply.errno === Errno.ENOTCONN) return reply
  return lookupEverywhere(volume, ctx, args, [link, { child: target, reply }])
}

/** Looks the file up on its cached subvolume, and searches for it if it is no longer there. */
async function revalidateFile(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  cached: Subvolume,
): Promise<Reply<'lookup'>> {
  const reply = await lookupValid(volume, ctx, cached, args)
  // The file may have left since the last lookup, and be on its way back.
  if (reply.ok && isUnfinishedCopy(volume, reply))
    return lookupEverywhere(volume, ctx, args, [{ child: cached, reply }])
  if (reply.ok && !reply.stat.isDirectory && !isLinkto(volume, reply.stat, reply.xdata)) {
    return found(volume, args.loc, cached, reply)
  }
  if (args.loc.name === '' && (reply.ok || isGone(reply)))
    return lookupEverywhere(volume, ctx, args, [{ child: cached, reply }])
  if (!reply.ok && reply.errno !== Errno.ENOENT) return reply
  volume.states.set(args.loc.inode, undefined)
  return lookupFresh(volume, ctx, args)
}

function found(volume: Distribution, loc: Loc, child: Subvolume, reply: LookupReply): LookupReply {
  volume.remember(loc.inode, reply.stat.gfid, {
    cached: child,
    migrating: isCopying(volume, reply),
  })
  if (volume.single) {
    asDirectory(reply.postparent)
    return visible(volume, reply)
  }
  // Another subvolume may have later times of the parent, so none are returned.
  return visible(volume, { ...reply, postparent: EMPTY_IATT })
}

/** The reply without distribute's own xattrs and migration marks. */
function visible(volume: Distribution, reply: LookupReply): LookupReply {
  if (isCopying(volume, reply)) hideMarks(reply.stat)
  reply.xdata?.delete(volume.layoutKey)
  reply.xdata?.delete(volume.linktoKey)
  reply.xdata?.delete(volume.commitHashKey)
  reply.xdata?.delete(volume.mdsKey)
  reply.xdata?.delete(CONTESTED_KEY)
  reply.xdata?.delete('glusterfs.open-fd-count')
  return reply
}

/** Sends the lookup to every subvolume that has not replied yet. */
async function lookupOthers(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  known: readonly ChildReply[],
): Promise<ChildReply[]> {
  const asked = new Set(known.map(answer => answer.child))
  const others = await Promise.all(
    volume.children
      .filter(child => !asked.has(child))
      .map(async child => ({ child, reply: await lookupValid(volume, ctx, child, args) })),
  )
  return [...known, ...others].sort((one, other) => one.child.index - other.child.index)
}

async function lookupEverywhere(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  known: readonly ChildReply[],
  attempts = 1,
): Promise<Reply<'lookup'>> {
  const layout = args.loc.parent && volume.states.get(args.loc.parent)?.layout
  const answers = await lookupOthers(volume, ctx, args, known)
  const files: Found[] = []
  const links: Found[] = []
  const failures: Failure[] = []
  let directories = 0
  for (const { child, reply } of answers) {
    if (!reply.ok) failures.push(reply)
    else if (reply.stat.isDirectory) directories += 1
    else if (isLinkto(volume, reply.stat, reply.xdata)) links.push({ child, reply })
    else files.push({ child, reply })
  }
  if (directories > 0 && files.length > 0) {
    volume.self.env.log.error('a name is a directory on one subvolume and a file on another', {
      path: args.loc.path,
    })
    return failure(Errno.EIO)
  }
  if (directories > 0) return mergeDirectory(volume, ctx, args, answers)
  // At the end of phase 1 the destination has its final mode too, but the source is authoritative.
  const file = files.find(({ reply }) => isCopying(volume, reply)) ?? files[0]
  if (file === undefined) {
    if (mayBeReplaced(args.loc, failures)) return failure(Errno.ESTALE)
    const moving =
      links.length > 0 &&
      failures.every(each => (args.loc.name === '' ? isGone(each) : each.errno === Errno.ENOENT))
    // A migration can finish between the replies of its destination and its source.
    const missed = attempts === 1 && volume.volumeCommitHash !== 0 && failures.every(isGone)
    if (missed || (moving && attempts < ATTEMPTS_MAX)) {
      // A create relies on `absent`, so no single replica may rule the name out.
      const xdata = (args.xdata?.clone() ?? new Dict()).merge(fenceXdata(ReadFence.OWN_READS))
      return lookupEverywhere(volume, ctx, { loc: args.loc, xdata }, [], attempts + 1)
    }
    if (await mayLeadToNewSubvolume(volume, links)) return failure(Errno.ENOTCONN)
    await dropStaleLinks(volume, ctx, args.loc, links)
    if (failures.every(isGone)) volume.absent.add(args.loc, layout)
    return worstFailure(failures.length > 0 ? failures : [failure(Errno.ENOENT)])
  }
  // A source that cannot answer would miss the changes of its copy, and serve its old data later.
  const source = sourceOfCopy(volume, file.reply)
  const ofSource = answers.find(({ child }) => child === source)?.reply
  if (ofSource?.ok === false && !isGone(ofSource)) return ofSource
  if (files.length === 1 || !isCopying(volume, file.reply))
    await repairLinkto(volume, ctx, args.loc, file, links)
  return found(volume, args.loc, file.child, file.reply)
}

/**
 * A subvolume fails a revalidation with ESTALE if another file has the name there. ENOENT from the
 * others then proves nothing, and the caller must look the name up afresh.
 */
function mayBeReplaced({ name, inode }: Loc, failures: readonly Failure[]): boolean {
  if (name === '' || !inode.linked || !failures.every(isGone)) return false
  return failures.some(({ errno }) => errno === Errno.ESTALE)
}

/**
 * Looks a name up on all subvolumes, and repairs its linkto files or directories. An entry without
 * a gfid, as a mkdir leaves it when an ancestor is renamed meanwhile, gets one; otherwise it could
 * not be removed.
 */
export function repairName(volume: Distribution, ctx: Ctx, loc: Loc): Promise<Reply<'lookup'>> {
  const xdata = lookupXdata(volume, undefined).setGfid('gfid-req', volume.self.env.random.uuid())
  const args = { loc, xdata }
  return lookupEverywhere(volume, internalCtx(ctx), args, [])
}

/**
 * After a fix-layout a file may be on another subvolume without a linkto file. Creating its name on
 * the hashed subvolume would then succeed, and hide the file. Returns EEXIST in that case.
 */
export async function refuseMisplaced(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
): Promise<Failure | undefined> {
  const fresh = newInodeLoc(loc)
  const found = await repairName(volume, ctx, fresh)
  if (!found.ok) return isGone(found) ? undefined : found
  const cached = volume.states.get(fresh.inode)?.cached
  return cached === volume.hashedChild(loc.parent, loc.name) ? undefined : failure(Errno.EEXIST)
}

/**
 * True if the parent's layout has changed and is not settled, and no lookup has just ruled the name out. Without a
 * rebalance, only the root's changes: it gets its first layout with the volume's second subvolume.
 */
export function mayBeMisplaced(volume: Distribution, loc: Loc): boolean {
  const { volumeCommitHash } = volume
  if (loc.parent === undefined || volume.single) return false
  if (volumeCommitHash === 0 && !loc.parent.isRoot) return false
  const layout = volume.states.get(loc.parent)?.layout
  return (
    layout !== undefined &&
    layout.commitHash !== volumeCommitHash &&
    !volume.absent.has(loc, layout)
  )
}

async function lookupDirectory(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  known: readonly ChildReply[],
): Promise<Reply<'lookup'>> {
  // A brick that was killed during the mkdir has the directory without a gfid. `gfid-req` assigns
  // it.
  const seen = known[0]?.reply
  const gfid = seen?.ok === true ? seen.stat.gfid : args.loc.inode.gfid
  if (gfid !== NULL_GFID) args.xdata?.setGfid('gfid-req', gfid)
  return mergeDirectory(volume, ctx, args, await lookupOthers(volume, ctx, args, known))
}

async function mergeDirectory(
  volume: Distribution,
  ctx: Ctx,
  args: LookupArgs,
  answers: readonly ChildReply[],
  repaired = false,
): Promise<Reply<'lookup'>> {
  const replies = answers.map(answer => answer.reply)
  const present = replies.filter(
    (reply): reply is LookupReply => reply.ok && reply.stat.isDirectory,
  )
  const first = present[0]
  if (first === undefined) {
    volume.states.set(args.loc.inode, undefined)
    if (replies.some(reply => reply.ok)) return lookupEverywhere(volume, ctx, args, answers)
    return worstFailure(replies.filter((reply): reply is Failure => !reply.ok))
  }
  if (present.some(reply => reply.stat.gfid !== first.stat.gfid)) {
    if (!repaired && (await finishReplacing(volume, ctx, args.loc)))
      return mergeDirectory(volume, ctx, args, await lookupOthers(volume, ctx, args, []), true)
    volume.self.env.log.error('a directory has different gfids on its subvolumes', {
      path: args.loc.path,
    })
    return failure(Errno.EIO)
  }
  let view = viewDirectory(volume, answers, first.stat.gfid)
  if (args.loc.inode.isRoot) learnCommitHash(volume, args, present)
  volume.remember(args.loc.inode, first.stat.gfid, { layout: view.layout, mds: view.mds })
  const { layout } = view
  view = await healDirectory(volume, ctx, args.loc, view)
  volume.remember(args.loc.inode, view.gfid, { layout: view.layout, mds: view.mds })
  await healNewSubdirectories(volume, ctx, layout, view)

  const stats = view.stats.filter((stat): stat is Iatt => stat !== undefined)
  const leading = leadingStat(volume, view.gfid === ROOT_GFID, view, view.stats)
  const source = (view.mds === undefined ? undefined : replyOf(answers, view.mds)) ?? first
  return visible(volume, {
    ok: true,
    stat: mergeDirectoryStats(stats, leading),
    postparent: asDirectory(mergeDirectoryStats(present.map(reply => reply.postparent))),
    xdata: source.xdata,
  })
}

function replyOf(answers: readonly ChildReply[], child: Subvolume): LookupReply | undefined {
  const reply = answers.find(answer => answer.child === child)?.reply
  return reply?.ok === true ? reply : undefined
}

function requestCommitHash(volume: Distribution, args: LookupArgs): void {
  args.xdata?.setUint(volume.commitHashKey, MDS_BYTES)
  args.hashAskedAt = volume.self.env.clock.monotonic()
}

/** A hash is as old as its request: the lookup may have waited long for another brick. */
function learnCommitHash(
  volume: Distribution,
  { hashAskedAt }: LookupArgs,
  replies: readonly LookupReply[],
): void {
  if (hashAskedAt === undefined || hashAskedAt < volume.commitHashReadAt) return
  volume.commitHashReadAt = hashAskedAt
  for (const reply of replies) {
    const hash = reply.xdata?.getNumber(volume.commitHashKey)
    if (hash !== undefined) volume.volumeCommitHash = hash
  }
}

/**
 * Reads a directory's layout from all subvolumes. It also creates the directory on subvolumes that
 * were down during its mkdir, because a process that works inside it may never look it up by name
 * again.
 */
export async function refreshLayout(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
): Promise<Failure | undefined> {
  const loc = namelessLoc(inodeLoc(directory), directory.gfid)
  const args = { loc, xdata: lookupXdata(volume, undefined) }
  if (directory.isRoot) requestCommitHash(volume, args)
  const reply = await lookupDirectory(volume, internalCtx(ctx), args, [])
  if (!reply.ok) return reply
  if (isMissingSomewhere(volume, directory)) await healByName(volume, ctx, directory)
  return undefined
}

/** True if all subvolumes are up and some lack the directory. */
function isMissingSomewhere(volume: Distribution, directory: Inode): boolean {
  const anomalies = volume.states.get(directory)?.layout?.anomalies()
  return anomalies !== undefined && anomalies.missing > 0 && anomalies.down === 0
}

/** Heals a directory's ancestors and then the directory, by lookups of their cached names. */
async function healByName(volume: Distribution, ctx: Ctx, directory: Inode): Promise<void> {
  const [dentry] = directory.dentries
  if (dentry === undefined) return
  const { parent, name } = dentry
  await refreshLayout(volume, ctx, parent)
  if (isMissingSomewhere(volume, parent)) return
  // The name may belong to another directory by now; `directory` then stays unhealed.
  await lookup(volume, internalCtx(ctx), {
    loc: entryLoc(parent, name, volume.self.inodes.create()),
  })
}
