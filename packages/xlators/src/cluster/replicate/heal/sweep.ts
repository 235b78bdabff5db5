/**
 * One sweep of a brick's heal index. It heals several files in parallel, and repeats while it makes
 * progress: a file needs its directory first, and a healed directory adds new index entries.
 * Source: xlators/cluster/afr/src/afr-self-heald.c.
 */

import { forEachConcurrently, Errno, type Gfid, gfidText } from '@ashlar/core'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { Tally } from '../../shared/heal/daemon.ts'
import { type Indexed, IndexKind, IndexView } from '../../shared/heal/index-view.ts'
import type { HealMemory } from '../../shared/heal/memory.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { clearIndex } from './clear-index.ts'
import { isReplica, type Replicas } from './replicas.ts'
import { ALL_HEALS, healInode, isGoneEverywhere } from './inode.ts'
import { LookupPrefetcher } from './lookup-prefetcher.ts'
import { healMissingReplica } from './missing-replica.ts'
import { HealQueue } from './heal-queue.ts'

/** Most passes in one sweep. A pass is repeated only if it healed something. */
const PASSES_MAX = 1000

/** Levels of nested directories that are healed before the files are. */
const DEPTH_MAX = 32

const SMALL_BYTES_MAX = 1024 * 1024

/** One pass. */
interface Pass extends Tally {
  /** How many of the failures were lock conflicts (EAGAIN). */
  busy: number
  /** A directory has needed a heal. */
  hasDirectories?: true
  /** The failed inodes that some brick does not have. */
  readonly missing: Set<Gfid>
}

function newPass(): Pass {
  return { healed: 0, splitBrain: 0, failed: 0, busy: 0, missing: new Set() }
}

export interface Sweeper {
  readonly set: ReplicaSet
  readonly memory: HealMemory
  /** Files that are healed in parallel. */
  readonly parallel: number
  /** The same for small new files, which mostly wait for round trips and syncs. */
  readonly newParallel: number
  readonly stopped: () => boolean
}

/** One index of a brick, and its sweeper. */
interface SweptIndex {
  readonly sweeper: Sweeper
  readonly view: IndexView
  readonly kind: typeof IndexKind.PENDING | typeof IndexKind.DIRTY
}

/**
 * Sweeps the indices of brick `index`, then removes the granular entries of deleted directories.
 */
export async function sweepIndex(sweeper: Sweeper, index: number, tally: Tally): Promise<void> {
  await sweepPending(sweeper, index, tally)
  if (!sweeper.stopped()) await purgeDeletedDirectories(sweeper, index)
}

/** Only the failures of the last pass are counted. */
async function sweepPending(sweeper: Sweeper, index: number, tally: Tally): Promise<void> {
  let alone = false
  const tried = new Set<Gfid>()
  for (let pass = 0; pass < PASSES_MAX && !sweeper.stopped(); pass++) {
    const found = newPass()
    const pace = alone ? { ...sweeper, parallel: 1, newParallel: 1 } : sweeper
    const view = new IndexView(sweeper.set, index, HEAL_CTX)
    for (const kind of [IndexKind.PENDING, IndexKind.DIRTY] as const) {
      const swept = { sweeper: pace, view, kind }
      await healDirectories(swept, found)
      await healAll(swept, entry => !entry.directory, found)
    }
    tally.healed += found.healed
    tally.splitBrain = found.splitBrain
    tally.failed = found.failed
    // A pass that healed something may have added index entries.
    if (found.healed > 0) continue
    if (await healMissing(sweeper, found.missing, tried)) continue
    // Heals that conflicted with each other are retried sequentially.
    if (found.busy === 0 || alone) return
    alone = true
  }
}

/** Returns true if some of them now exist on all bricks. Each is tried once in a sweep. */
async function healMissing(
  { set, memory, stopped }: Sweeper,
  missing: ReadonlySet<Gfid>,
  tried: Set<Gfid>,
): Promise<boolean> {
  let healed = false
  for (const gfid of missing) {
    if (tried.has(gfid) || stopped()) continue
    tried.add(gfid)
    const outcome = await healMissingReplica(set, gfid)
    if (outcome.kind === 'failed') memory.note(gfid, outcome)
    healed ||= outcome.kind === 'healed'
  }
  return healed
}

/**
 * Removes the granular entries of directories that no brick has. All others stay, since entry heals
 * depend on them.
 */
async function purgeDeletedDirectories({ set, stopped }: Sweeper, index: number): Promise<void> {
  const view = new IndexView(set, index, HEAL_CTX)
  const gone: Gfid[] = []
  const failed = await view.each(IndexKind.NAMES, async entries => {
    for (const { gfid, directory } of entries) {
      if (!directory && (await isGoneEverywhere(set, gfid))) gone.push(gfid)
    }
    return !stopped()
  })
  if (failed !== undefined && failed.errno !== Errno.ENOTCONN)
    set.env.log.debug('cannot read the granular entry index', {
      brick: view.brick,
      errno: failed.errno,
    })
  for (const gfid of gone) await view.removeAllNames(gfid)
}

/**
 * Heals directories first, repeating while that makes progress, so that their files and
 * subdirectories exist on the sinks.
 */
async function healDirectories(index: SweptIndex, tally: Pass): Promise<void> {
  let round = newPass()
  for (let depth = 0; depth < DEPTH_MAX && !index.sweeper.stopped(); depth++) {
    round = newPass()
    await healAll(index, entry => entry.directory, round)
    tally.healed += round.healed
    if (round.healed + round.failed > 0) tally.hasDirectories = true
    if (round.healed === 0 || round.failed === 0) break
  }
  tally.splitBrain += round.splitBrain
  tally.failed += round.failed
  tally.busy += round.busy
  for (const gfid of round.missing) tally.missing.add(gfid)
}

/** Heals the index entries that `isMeant` selects. */
async function healAll(
  index: SweptIndex,
  isMeant: (entry: Indexed) => boolean,
  tally: Pass,
): Promise<void> {
  const { sweeper, view, kind } = index
  const others = new HealQueue<number, void>(() => ({
    running: sweeper.parallel,
    waiting: sweeper.newParallel,
  }))
  const failed = await view.eachShuffled(kind, async entries => {
    const meant = entries.filter(isMeant)
    const prefetcher = new LookupPrefetcher(
      sweeper.set,
      meant.map(entry => entry.gfid),
    )
    await forEachConcurrently(meant, sweeper.newParallel, async ({ gfid }, n) => {
      if (sweeper.stopped()) return
      const prefetch = await prefetcher.at(n)
      const heal = async (): Promise<void> => {
        if (!sweeper.stopped())
          await healEntry(index, gfid, prefetch.isFresh() ? prefetch.replicas : undefined, tally)
      }
      await (isSmallAndNew(prefetch.replicas) ? heal() : others.run(n, heal))
    })
    return !sweeper.stopped()
  })
  if (failed !== undefined && failed.errno !== Errno.ENOTCONN)
    sweeper.set.env.log.warning('a heal index cannot be read', {
      brick: view.brick,
      errno: failed.errno,
    })
}

function isSmallAndNew(replicas: Replicas): boolean {
  const stats = replicas.filter(isReplica).map(({ stat }) => stat)
  const areSmall = stats.every(({ isRegular, size }) => isRegular && size <= SMALL_BYTES_MAX)
  return areSmall && stats.some(({ size }) => size === 0)
}

async function healEntry(
  { sweeper: { set, memory }, view, kind }: SweptIndex,
  gfid: Gfid,
  prefetched: Replicas | undefined,
  tally: Pass,
): Promise<void> {
  const awaitsLinks = memory.awaitsLinks(gfid, tally.hasDirectories === true)
  const outcome = await healInode(set, gfid, { prefetched, wanted: { awaitsLinks, ...ALL_HEALS } })
  // The brick's return starts a sweep, so no retry is needed.
  if (outcome.kind === 'failed' && outcome.waiting === true) return
  const before = memory.reason(gfid)
  memory.note(gfid, outcome)
  switch (outcome.kind) {
    case 'gone':
      await view.remove(kind, gfid)
      return
    case 'clean':
      if (!(await clearIndex(set, gfid))) tally.failed += 1
      return
    case 'busy':
      return
    case 'healed':
      tally.healed += 1
      set.env.log.debug('healed', { gfid: gfidText(gfid) })
      return
    case 'failed':
      if (outcome.splitBrain) tally.splitBrain += 1
      else tally.failed += 1
      if (outcome.errno === Errno.EAGAIN) tally.busy += 1
      if (outcome.missing === true) tally.missing.add(gfid)
      // Logged once for each reason, since the next sweep will fail in the same way.
      if (outcome.reason !== before)
        set.env.log.info('not healed', { gfid: gfidText(gfid), reason: outcome.reason })
  }
}
