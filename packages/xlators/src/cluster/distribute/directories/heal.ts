/**
 * Directory self-heal: a directory must exist on every subvolume with the same attributes, and its
 * ranges must cover the hash ring. Lookup calls `healDirectory` with its replies. Nothing is healed
 * while a subvolume is down. Facts: xlators/cluster/dht/src/dht-selfheal.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type Gfid,
  type Iatt,
  internalFop,
  type Loc,
  type PlainFop,
  type Reply,
  ROOT_GFID,
  SetAttr,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { leaderOf, leadingStat } from './directory-leader.ts'
import { hasSameAccess } from './directory-stats.ts'
import { type DirectoryView, lookupAgain } from './directory-view.ts'
import {
  COMMIT_HASH_INVALID,
  Layout,
  NO_LAYOUT,
  planLayout,
  printRange,
  type Range,
} from '../layout.ts'
import { healXattrs } from './heal-xattrs.ts'
import { acquireForHeal } from '../locks/held-locks.ts'
import { allInPlace, wantsAudit } from './layout-audit.ts'
import { placementOn } from './layout-check.ts'
import { layoutWriteLocks, namespaceLocks } from '../locks/locks.ts'
import { electMds } from './mds-election.ts'
import { moveDirectoryOn } from './moved-directory.ts'
import { type Distribution, internalCtx, namelessLoc, ownTimesOnly } from '../volume.ts'

const PERMISSION_BITS = 0o7777
/** Each further copy of a directory's owner and mode needs another concurrent change of them. */
const ACCESS_HEALS_MAX = 3

/** Returns the view after the heal, or `view` itself if no heal was needed or possible. */
export async function healDirectory(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const anomalies = view.layout.anomalies()
  if (anomalies.down > 0 || anomalies.misc > 0) return view
  const uneven = attributesDiffer(view)
  const broken = anomalies.holes > 0 || anomalies.overlaps > 0
  // A hole may be the range of a subvolume that this graph lacks.
  if (anomalies.holes > 0 && volume.isOutgrown) return view
  const audited = !broken && wantsAudit(volume, loc.inode, view.layout)
  const unmarked = view.mds === undefined && loc.name !== '' && !loc.inode.isRoot
  // A new brick's root has neither a layout nor the xattrs of the others.
  const added = loc.inode.isRoot && anomalies.noLayout > 0
  const whole = !broken && !uneven && anomalies.missing === 0 && !added
  const disputed = view.rivals.length > 0 && !loc.inode.isRoot
  if (whole && !audited && !unmarked && !disputed && view.counted === 0) return view
  const root = internalCtx(ctx)
  // The election comes first, because the heal erases the evidence of which MDS is current.
  let healed = disputed ? await electMds(volume, root, loc, view) : view
  healed = await healDirectoryAttributes(volume, root, loc, healed)
  const after = healed.layout.anomalies()
  // A nameless lookup cannot create the directory. Its mkdir may be in flight, and will write the
  // missing ranges.
  if (after.missing > 0 && loc.name === '') return healed
  if (audited || after.holes > 0 || after.overlaps > 0) {
    healed = await healLayout(volume, root, loc, healed)
  }
  return unmarked && healed.mds === undefined ? electMds(volume, root, loc, healed) : healed
}

/**
 * Creates the directory where it is missing, and heals owner, mode and xattrs. Leaves the layout
 * alone.
 */
export async function healDirectoryAttributes(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const { missing, noLayout } = view.layout.anomalies()
  const healed = missing > 0 ? await makeMissing(volume, ctx, loc, view) : view
  if (attributesDiffer(healed)) await healOwnerAndMode(volume, ctx, loc, healed)
  const { mds, counted, layout, rivals } = healed
  // While a second MDS remains, the count is the proof of which one is current. The root has no election.
  const settled = rivals.length > 0 && !loc.inode.isRoot ? 0 : counted
  if (mds !== undefined && (counted !== 0 || layout.anomalies().missing < missing))
    await healXattrs(volume, ctx, namelessLoc(loc, view.gfid), mds, settled)
  else if (loc.inode.isRoot && noLayout > 0) await fillRoot(volume, ctx, loc, healed)
  else if (layout.anomalies().missing < missing) await fillCreated(volume, ctx, loc, view)
  return healed
}

/** Copies the xattrs to the directories that were created without an MDS, since one of them may become the MDS. */
async function fillCreated(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  before: DirectoryView,
): Promise<void> {
  const from = volume.children[before.stats.indexOf(healSourceStat(volume, before))] as Subvolume
  const created = volume.children.filter(({ index }) => before.stats[index] === undefined)
  await healXattrs(volume, ctx, namelessLoc(loc, before.gfid), from, 0, created)
}

/** Copies the root's xattrs to new bricks. */
async function fillRoot(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<void> {
  const from = view.mds ?? (leaderOf(volume, true, view) as Subvolume)
  const to = volume.children.filter(
    child => child !== from && view.layout.ranges[child.index]?.state === NO_LAYOUT,
  )
  await healXattrs(volume, ctx, namelessLoc(loc, view.gfid), from, 0, to)
}

function attributesDiffer(view: DirectoryView): boolean {
  const stats = view.stats.filter((stat): stat is Iatt => stat !== undefined)
  const first = stats[0]
  return first !== undefined && stats.some(stat => !hasSameAccess(stat, first))
}

function healSourceStat(volume: Distribution, view: DirectoryView): Iatt {
  return leadingStat(volume, view.gfid === ROOT_GFID, view, view.stats) as Iatt
}

async function healOwnerAndMode(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<void> {
  const leading = healSourceStat(volume, view)
  const leader = view.stats.indexOf(leading)
  for (let round = 0; round < ACCESS_HEALS_MAX; round++) {
    await copyOwnerAndMode(volume, ctx, loc, view, leading)
    // No lock excludes a chmod or a chown, so the copy may have undone one on the followers.
    const now = await volume.children[leader]?.stat(ctx, { loc: namelessLoc(loc, view.gfid) })
    if (now?.ok !== true || hasSameAccess(now.stat, leading)) return
    Object.assign(leading, now.stat)
  }
}

async function copyOwnerAndMode(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
  leading: Iatt,
): Promise<void> {
  await Promise.all(
    view.stats.map(async (stat, index) => {
      if (stat === undefined || hasSameAccess(stat, leading)) return
      const child = volume.children[index] as Subvolume
      const reply = await child.setattr(ctx, ownerAndMode(loc, view.gfid, leading).args)
      if (!reply.ok) return
      stat.uid = leading.uid
      stat.gid = leading.gid
      stat.mode = leading.mode
    }),
  )
}

/** The step that gives a directory the owner, the mode and the `more` attributes of `stat`. */
function ownerAndMode(loc: Loc, gfid: Gfid, stat: Iatt, more = 0) {
  const valid = SetAttr.UID | SetAttr.GID | SetAttr.MODE | more
  return { fop: 'setattr', args: { loc: namelessLoc(loc, gfid), stat, valid } } as const
}

/**
 * Creates the directory `loc` on a subvolume that lacks it, with the attributes of `like`. It is
 * created as root, because its owner may lack write access to the parent. The `first` steps run
 * before it, and must succeed.
 */
export async function createDirectoryOn(
  ctx: Ctx,
  on: Subvolume,
  loc: Loc,
  like: Iatt,
  first: readonly Step[] = [],
): Promise<Reply<PlainFop>> {
  const moved = on.capabilities().mkdirMovesDirectory
    ? undefined
    : await moveDirectoryOn(ctx, on, loc)
  if (moved !== undefined) return moved
  const xdata = new Dict().setGfid('gfid-req', loc.gfid).setInt('glusterfs.internal-ctx', 1)
  const mkdir = { loc, mode: like.mode & PERMISSION_BITS, umask: 0, xdata }
  const steps = [
    ...first,
    { fop: 'mkdir', args: mkdir } as const,
    // The volume reports the latest times of any subvolume.
    ownerAndMode(loc, loc.gfid, like, SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME),
  ]
  const done = await on.compound(ctx, { steps })
  return done.ok ? (done.replies.at(-1) ?? failure(Errno.EIO)) : done
}

async function makeMissing(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const parent = loc.parent
  if (loc.name === '' || parent === undefined) return view
  const hashed = volume.hashedChild(parent, loc.name)
  if (hashed === undefined) return view
  const parentLoc = { ...loc, gfid: parent.gfid, inode: parent, name: '', parent: undefined }
  const locks = await acquireForHeal(volume, ctx, namespaceLocks(hashed, parentLoc, loc.name))
  if (!locks.ok) return view
  using _held = locks
  if ((await placementOn(volume, ctx, loc, hashed)) !== 'current') {
    // The next lookup reads the parent's layout, and heals the directory under the right lock.
    volume.states.set(parent, undefined)
    return view
  }
  const fresh = await lookupAgain(volume, ctx, loc, view)
  if (fresh === undefined) return view
  const leading = healSourceStat(volume, fresh)
  const creator = { ...ctx, time: ownTimesOnly(volume) }
  // Assigned first, so that a new directory without xattrs cannot become the MDS.
  if (fresh.mds === undefined) await electMds(volume, ctx, loc, fresh)
  await Promise.all(
    volume.children.map(async (child, index) => {
      if ((fresh.layout.ranges[index] as Range).state !== Errno.ENOENT) return
      const reply = await createDirectoryOn(creator, child, { ...loc, gfid: fresh.gfid }, leading)
      if (!reply.ok && reply.errno !== Errno.EEXIST) {
        volume.self.env.log.warning('cannot create a missing directory', {
          path: loc.path,
          subvolume: child.name,
          errno: reply.errno,
        })
      }
    }),
  )
  const healed = (await lookupAgain(volume, ctx, loc, view)) ?? view
  if (attributesDiffer(healed)) await healOwnerAndMode(volume, ctx, loc, healed)
  return healed
}

async function healLayout(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  await volume.space.refresh()
  const target = namelessLoc(loc, view.gfid)
  const locks = await acquireForHeal(volume, ctx, layoutWriteLocks(volume.children, target))
  if (!locks.ok) return view
  using _held = locks
  const fresh = await lookupAgain(volume, ctx, loc, view)
  if (fresh === undefined) return view
  const anomalies = fresh.layout.anomalies()
  const whole = anomalies.holes === 0 && anomalies.overlaps === 0
  const audit = wantsAudit(volume, loc.inode, fresh.layout)
  if (whole && !audit) return fresh
  let layout = whole
    ? fresh.layout
    : (restoredLayout(volume, loc, fresh.layout) ??
      newLayout(volume, loc, {
        gfid: view.gfid,
        present: fresh.stats.map(stat => stat !== undefined),
        commitHash: COMMIT_HASH_INVALID,
      }))
  if (layout === undefined) return fresh
  if (audit) {
    volume.rootAudited = true
    if (await allInPlace(volume, ctx, target, layout))
      layout = layout.withCommitHash(volume.volumeCommitHash)
    else if (whole) return fresh
  }
  const written = await writeLayout(volume, ctx, target, layout)
  return written ? { ...fresh, layout } : fresh
}

/**
 * The layout from before a failed rmdir, if the ranges that are left belong to it. Other clients have it
 * cached, and would miss the files that are created under a new one.
 */
function restoredLayout(volume: Distribution, { inode }: Loc, left: Layout): Layout | undefined {
  const former = volume.formerLayouts.get(inode)
  if (former === undefined || left.anomalies().missing > 0) return undefined
  const ranges = left.ranges.map((range, index) => {
    const lost = former.ranges[index] as Range
    return range.state === NO_LAYOUT && lost.state === 0 ? lost : range
  })
  const restored = new Layout(ranges)
  const { holes, overlaps } = restored.anomalies()
  return holes + overlaps === 0 ? restored : undefined
}

/** Plans a layout over the subvolumes that may take files. Returns undefined if there is none. */
export function newLayout(
  volume: Distribution,
  loc: Loc,
  directory: { gfid: string; present: readonly boolean[]; commitHash: number },
): Layout | undefined {
  const { options } = volume.self
  let usable = volume.children.map(
    (child, i) =>
      directory.present[i] === true &&
      !volume.decommissioned.has(child.name) &&
      !volume.space.isFilled(child),
  )
  if (!usable.includes(true))
    usable = volume.children.map(
      (child, i) => directory.present[i] === true && !volume.decommissioned.has(child.name),
    )
  if (!usable.includes(true)) return undefined
  const weights = volume.space.weights()
  return planLayout({
    names: volume.children.map(child => child.name),
    usable,
    weights: options['weighted-rebalance'] ? weights : weights.map(() => 1),
    startHash: volume.names.hash(
      options['randomize-hash-range-by-gfid'] ? directory.gfid : loc.path,
    ),
    spread: options['directory-layout-spread'] ?? volume.children.length,
    commitHash: directory.commitHash,
  })
}

/** Writes each subvolume's range. Returns true if all writes succeeded. */
export async function writeLayout(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  layout: Layout,
  on: readonly Subvolume[] = volume.children,
): Promise<boolean> {
  const xdata = internalFop()
  const replies = await Promise.all(
    on
      .filter(child => (layout.ranges[child.index] as Range).state !== NO_LAYOUT)
      .map(child =>
        child.setxattr(ctx, {
          loc,
          dict: new Dict().setBytes(
            volume.layoutKey,
            printRange(layout.ranges[child.index] as Range),
          ),
          flags: 0,
          xdata,
        }),
      ),
  )
  return replies.every(reply => reply.ok)
}
