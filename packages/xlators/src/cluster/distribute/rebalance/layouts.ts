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
import { lookupAgain, writeLayout } from '../heal.ts'
import { acquire } from '../held-locks.ts'
import { COMMIT_HASH_INVALID, keepOverlap, type Layout, planLayout, type Range } from '../layout.ts'
import { layoutWriteLocks } from '../locks.ts'
import type { Distribution } from '../volume.ts'
import { MigrationError, must, together, unlessGone } from './steps.ts'

/** A range within this fraction of the ring of its planned size is not worth moving files for. */
const SIZE_TOLERANCE = 0.002 * 2 ** 32
/** The type of a range that an administrator has written by hand. */
const TYPE_USER = 1

export async function setCommitHash(volume: Distribution, ctx: Ctx, hash: number): Promise<void> {
  const dict = new Dict().setUint(volume.commitHashKey, hash)
  const args = { loc: inodeLoc(volume.self.inodes.root), dict, flags: 0, xdata: internalFop() }
  await together(volume.children.map(child => must('setxattr', child.setxattr(ctx, args))))
  volume.volumeCommitHash = hash
}

/**
 * Spreads a directory over all subvolumes that are not being removed. Returns its layout, or
 * undefined if it was deleted. Every server of a job does this, and all compute the same result.
 */
export async function fixLayout(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
): Promise<Layout | undefined> {
  const known = volume.states.get(directory)?.layout
  if (known !== undefined && fixedLayout(volume, directory, known) === known) return known
  let trusted = false
  const fixed = await underLayoutLock(volume, ctx, directory, volume.children, async current => {
    const layout = fixedLayout(volume, directory, current)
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
 * Records that the files of `child` fit the layout `scanned`, unless that has changed since. The last
 * subvolume to be recorded gives all ranges the volume's commit hash.
 */
export async function settleLayout(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  { child, scanned }: { readonly child: Subvolume; readonly scanned: Layout },
): Promise<void> {
  const [hash, mark] = [volume.volumeCommitHash, settledMark(volume)]
  if (scanned.ranges[child.index]?.commitHash === hash) return
  await underLayoutLock(volume, ctx, directory, [child], async current => {
    const marked = current.withCommitHash(mark)
    const isDone = current.ranges[child.index]?.commitHash === hash
    if (!isDone && marked.equals(scanned.withCommitHash(mark)))
      await write(volume, ctx, directory, marked, [child])
  })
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

/** Returns `current` itself if it needs no change. */
export function fixedLayout(volume: Distribution, directory: Inode, current: Layout): Layout {
  const { options } = volume.self
  const weights = volume.space.weights()
  const seed = options['randomize-hash-range-by-gfid'] ? directory.gfid : directory.path()
  const plan = {
    names: volume.children.map(child => child.name),
    usable: volume.children.map(child => !volume.decommissioned.has(child.name)),
    weights: options['weighted-rebalance'] ? weights : weights.map(() => 1),
    startHash: volume.names.hash(seed),
    spread: options['directory-layout-spread'] ?? volume.children.length,
    commitHash: [volume.volumeCommitHash, settledMark(volume)].includes(current.commitHash)
      ? COMMIT_HASH_INVALID
      : current.commitHash,
  }
  const planned = planLayout(plan)
  const size = ({ start, stop }: Range): number => stop - start
  const sound = Object.values(current.anomalies()).every(count => count === 0)
  const drained = current.ranges.every((range, n) => plan.usable[n] === true || size(range) === 0)
  const fits = current.ranges.every((range, n) => {
    const wanted = size(planned.ranges[n] as Range)
    return (wanted === 0) === (size(range) === 0) && Math.abs(size(range) - wanted) < SIZE_TOLERANCE
  })
  // A directory that was created during the job leaves out full subvolumes on purpose.
  const isNew = current.commitHash === volume.volumeCommitHash
  if (
    sound &&
    drained &&
    (fits || isNew || current.ranges.some(({ type }) => type === TYPE_USER))
  ) {
    return current
  }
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
  const locks = await unlessGone('locking', acquire(volume, ctx, layoutWriteLocks(on, loc)))
  if (locks === undefined) return undefined
  try {
    const view = await lookupAgain(volume, ctx, loc, directory)
    if (view === undefined || view.stats.includes(undefined)) {
      const replies = await together(volume.children.map(child => child.lookup(ctx, { loc })))
      if (replies.every(isGone)) return undefined
      throw new MigrationError('retry', 'the directory is not on all subvolumes')
    }
    return await work(view.layout)
  } finally {
    locks.release()
  }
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
