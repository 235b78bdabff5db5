/**
 * The layouts that rebalance writes. A lookup trusts the hashed subvolume only if all ranges of the
 * directory carry the volume's commit hash, and it cannot see the ranges of subvolumes that are down.
 * A job therefore first gives the volume a new hash, and writes it into a directory's ranges only when
 * its files on all subvolumes are reachable by their hashes.
 * Facts: xlators/cluster/dht/src/dht-selfheal.c, dht-rebalance.c.
 */

import {
  COMMIT_HASH_MS_MAX,
  type Ctx,
  delay,
  Dict,
  type Inode,
  inodeLoc,
  internalFop,
  isGone,
  type Subvolume,
} from '@ashlar/core'
import { syncEntries } from '../../../barriers.ts'
import { lookupAgain } from '../directories/directory-view.ts'
import { writeLayout } from '../directories/heal.ts'
import { acquire } from '../locks/held-locks.ts'
import {
  COMMIT_HASH_INVALID,
  emptyRange,
  keepOverlap,
  Layout,
  planLayout,
  type Range,
} from '../layout.ts'
import { layoutWriteLocks } from '../locks/locks.ts'
import type { Distribution } from '../volume.ts'
import { MigrationError, must, stepError, together, unlessGone } from './steps.ts'

/** A range within this fraction of the ring of its planned size is not worth moving files for. */
const SIZE_TOLERANCE = 0.002 * 2 ** 32
/** The type of a range that an administrator has written by hand. */
const TYPE_USER = 1

/** Returns the ranges that a directory gets: `current` itself, `even`, or others. */
export type LayoutChoice = (current: Layout, even: Layout) => Layout

export async function setCommitHash(volume: Distribution, ctx: Ctx, hash: number): Promise<void> {
  const dict = new Dict().setUint(volume.commitHashKey, hash)
  const args = { loc: inodeLoc(volume.self.inodes.root), dict, flags: 0, xdata: internalFop() }
  const store = async (child: Subvolume): Promise<void> => {
    await must('setxattr', child.setxattr(ctx, args))
    // A new layout that outlasts a power failure without this hash would pass for settled.
    const failed = await syncEntries(volume.self, ctx, child, args.loc.inode)
    if (failed !== undefined) throw stepError('fsyncdir', failed)
  }
  await together(volume.children.map(store))
  volume.volumeCommitHash = hash
}

/**
 * Spreads a directory over all subvolumes that are not being removed. Returns its layout, or
 * undefined if it was deleted.
 */
export async function fixLayout(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  choose?: LayoutChoice,
): Promise<Layout | undefined> {
  let trusted = false
  const fixed = await underLayoutLock(volume, ctx, directory, volume.children, async current => {
    const layout = fixedLayout(volume, directory, current, choose)
    trusted = layout !== current && current.commitHash === volume.volumeCommitHash
    if (layout !== current) await write(volume, ctx, directory, layout, volume.children)
    volume.states.set(directory, { ...volume.states.get(directory), layout })
    return layout
  })
  if (trusted) await awaitClients(volume)
  return fixed
}

/** Waits until no client trusts a commit hash or a range that it has read before. */
export function awaitClients(volume: Distribution): Promise<void> {
  return delay(volume.self.env.clock, 1.5 * COMMIT_HASH_MS_MAX)
}

/** In a range: the files of this subvolume fit the layout, but those of another may not. */
function settledMark({ volumeCommitHash }: Distribution): number {
  return Math.max(COMMIT_HASH_INVALID + 1, (volumeCommitHash ^ 0x8000_0000) >>> 0)
}

/**
 * Records that the files of `children` fit the layout `scanned`, unless that has changed since. The last
 * subvolume to be recorded gives all ranges the volume's commit hash.
 */
export async function settleLayout(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  { children, scanned }: { readonly children: readonly Subvolume[]; readonly scanned: Layout },
): Promise<void> {
  const [hash, mark] = [volume.volumeCommitHash, settledMark(volume)]
  const unsettled = ({ ranges }: Layout): Subvolume[] =>
    children.filter(({ index }) => ranges[index]?.commitHash !== hash)
  if (unsettled(scanned).length === 0) return
  // Clients take a settled layout for durable (../layout-sync.ts).
  const syncs = children.map(child => syncEntries(volume.self, ctx, child, directory))
  const unsynced = (await together(syncs)).find(failed => failed !== undefined && !isGone(failed))
  if (unsynced !== undefined) throw stepError('fsyncdir', unsynced)
  const isWhole = children.length === volume.children.length
  await underLayoutLock(volume, ctx, directory, children, async current => {
    const marked = current.withCommitHash(isWhole ? hash : mark)
    if (marked.equals(scanned.withCommitHash(marked.commitHash)))
      await write(volume, ctx, directory, marked, unsettled(current))
  })
  if (isWhole) return
  const isSettled = ({ ranges }: Layout): boolean =>
    ranges.every(({ state, commitHash }) => state === 0 && [hash, mark].includes(commitHash))
  // Read after the write, so that of two servers at least one sees both marks.
  const view = await lookupAgain(volume, ctx, inodeLoc(directory), directory)
  if (view === undefined || !isSettled(view.layout)) return
  await underLayoutLock(volume, ctx, directory, volume.children, async current => {
    if (isSettled(current))
      await write(volume, ctx, directory, current.withCommitHash(hash), volume.children)
  })
}

/** The weight of each subvolume in layouts; 0 if it is being removed. */
export function weightsOf({ self, children, decommissioned, space }: Distribution): number[] {
  return children.map(({ name, index }) => {
    if (decommissioned.has(name)) return 0
    return self.options['weighted-rebalance'] ? (space.weights()[index] as number) : 1
  })
}

/** True if the next layout can be derived from this one. Any other is kept, or cut evenly. */
export function isAdjustable(volume: Distribution, layout: Layout): boolean {
  const { holes, overlaps } = layout.anomalies()
  const spread = volume.self.options['directory-layout-spread'] ?? Number.POSITIVE_INFINITY
  const usable = volume.children.length - volume.decommissioned.size
  return holes + overlaps === 0 && spread >= usable && !isFinal(volume, layout)
}

/** For the passes after the planner's: cuts only a directory that it has missed, as after a rename. */
export function keepPlanned(current: Layout, even: Layout): Layout {
  const isPlanned = current.ranges.every(
    (range, n) => (size(range) === 0) === (size(even.ranges[n] as Range) === 0),
  )
  return isPlanned ? current : even
}

/** Returns `current` itself if it needs no change. Without `choose`, the layout is cut evenly. */
export function fixedLayout(
  volume: Distribution,
  directory: Inode,
  current: Layout,
  choose?: LayoutChoice,
): Layout {
  if (isFinal(volume, current)) return current
  const commitHash = isOfThisJob(volume, current) ? COMMIT_HASH_INVALID : current.commitHash
  const even = evenLayout(volume, directory, current)
  const chosen = choose && isAdjustable(volume, current) ? choose(current, even) : even
  if (chosen === current && isUsable(volume, current)) return current
  return new Layout(
    chosen.ranges.map(({ start, stop }, n) => ({ ...emptyRange(n, commitHash), start, stop })),
  )
}

function size({ start, stop }: Range): number {
  return stop - start
}

function isOfThisJob(volume: Distribution, { commitHash }: Layout | Range): boolean {
  return commitHash === volume.volumeCommitHash || commitHash === settledMark(volume)
}

/** True if the layout has no anomaly, and leaves out the subvolumes that are being removed. */
function isUsable({ children, decommissioned }: Distribution, layout: Layout): boolean {
  return (
    Object.values(layout.anomalies()).every(count => count === 0) &&
    children.every(
      ({ name }, n) => !decommissioned.has(name) || size(layout.ranges[n] as Range) === 0,
    )
  )
}

/**
 * A directory that was created during the job leaves out full subvolumes on purpose. In one that is
 * partly settled, an interrupted change could leave a whole ring with outdated marks.
 */
function isFinal(volume: Distribution, layout: Layout): boolean {
  const isKept = (range: Range): boolean => range.type === TYPE_USER || isOfThisJob(volume, range)
  return layout.ranges.some(isKept) && isUsable(volume, layout)
}

/** The ranges that GlusterFS's rebalance writes, or `current` itself if it has their sizes. */
function evenLayout(volume: Distribution, directory: Inode, current: Layout): Layout {
  const { options } = volume.self
  const seed = options['randomize-hash-range-by-gfid'] ? directory.gfid : directory.path()
  const plan = {
    names: volume.children.map(child => child.name),
    usable: volume.children.map(child => !volume.decommissioned.has(child.name)),
    weights: weightsOf(volume),
    startHash: volume.names.hash(seed),
    spread: options['directory-layout-spread'] ?? volume.children.length,
    commitHash: COMMIT_HASH_INVALID,
  }
  const planned = planLayout(plan)
  const fits = current.ranges.every((range, n) => {
    const wanted = size(planned.ranges[n] as Range)
    return (wanted === 0) === (size(range) === 0) && Math.abs(size(range) - wanted) < SIZE_TOLERANCE
  })
  if (fits && isUsable(volume, current)) return current
  // Ranges can be exchanged only between subvolumes of the same weight, all of which have one.
  const used = plan.weights.filter((_, n) => plan.usable[n])
  const exchangeable = used.every(weight => weight === used[0]) && plan.spread >= used.length
  return exchangeable ? keepOverlap(planned, current, plan) : planned
}

async function underLayoutLock<T>(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  on: readonly Subvolume[],
  work: (current: Layout) => Promise<T>,
): Promise<T | undefined> {
  const loc = inodeLoc(directory)
  using locks = await unlessGone('locking', acquire(volume, ctx, layoutWriteLocks(on, loc)))
  if (locks === undefined) return undefined
  const view = await lookupAgain(volume, ctx, loc, directory)
  if (view === undefined || view.stats.includes(undefined)) {
    const replies = await together(volume.children.map(child => child.lookup(ctx, { loc })))
    if (replies.every(isGone)) return undefined
    throw new MigrationError('retry', 'the directory is not on all subvolumes')
  }
  return await work(view.layout)
}

async function write(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  layout: Layout,
  on: readonly Subvolume[],
): Promise<void> {
  if (await writeLayout(volume, ctx, inodeLoc(directory), layout, on)) return
  throw new MigrationError('retry', 'its layout could not be written')
}
