/**
 * The heal of one inode: a lookup of all replicas without locks shows which heals are needed, then
 * data, metadata and entries are healed in that order.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_do`).
 */

import { Errno, errnoText, type Gfid } from '@ashlar/core'
import { size } from '@ashlar/formats'
import { healNameless } from '../../shared/heal/nameless.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { anonymousDirectoryOf } from './anonymous-inode.ts'
import { resetChangelog } from './clear-index.ts'
import { namelessRules } from './missing-replica.ts'
import {
  type Replicas,
  isAbsent,
  isReplica,
  lookupReplicas,
  present,
  sameIdentity,
} from './replicas.ts'
import { healData } from './data.ts'
import { healEntries } from './entry.ts'
import { CLEAN, HEALED, HealJob, type Outcome, type Unhealed, unhealed } from './job.ts'
import { requestLockCounts, isInTransaction } from './lock-counts.ts'
import { requestXattrs, healMetadata } from './metadata.ts'
import { type Needs, needsOf } from './needs.ts'
import { canHealAmong, waitsForAbsent } from './partial.ts'

/** `gone`: no brick has the inode. `busy`: a transaction is in flight, and nothing is pending. */
export type InodeOutcome = Outcome | { readonly kind: 'gone' } | { readonly kind: 'busy' }

function isAny({ data, metadata, entry }: Needs): boolean {
  return data || metadata || entry
}

/** The self-heal daemon runs all kinds of heal. */
export const ALL_HEALS: Needs = { data: true, metadata: true, entry: true }

export async function healInode(
  set: ReplicaSet,
  gfid: Gfid,
  {
    wanted = ALL_HEALS,
    prefetched,
    thorough = false,
  }: {
    readonly wanted?: Needs
    readonly prefetched?: Replicas | undefined
    /** Also compare xattrs, even if no brick is blamed for metadata. */
    readonly thorough?: boolean
  } = {},
): Promise<InodeOutcome> {
  if (!canHealAmong(set, set.up)) return waitsForAbsent(set, set.up)
  using job = new HealJob(set, gfid, 0, set.up)
  const seen = thorough
    ? await lookupReplicas(job, requestXattrs(requestLockCounts(job)))
    : prefetched
  return await healJob(job, wanted, seen)
}

/** `prefetched`: the result of an earlier lookup, which may be stale. */
async function healJob(
  job: HealJob,
  wanted: Needs,
  prefetched: Replicas | undefined,
): Promise<InodeOutcome> {
  const { set } = job
  let replicas = prefetched ?? (await lookupReplicas(job, requestLockCounts(job)))
  if (size(present(replicas)) === 0) {
    // Only a fresh lookup may conclude 'gone' or 'busy'.
    if (prefetched !== undefined) return healJob(job, wanted, undefined)
    if (replicas.every(isAbsent)) return { kind: 'gone' }
    const failure = replicas.find(
      replica => replica !== undefined && !isReplica(replica) && !isAbsent(replica),
    )
    if (failure === undefined || isReplica(failure)) return waitsForAbsent(set, job.members)
    return unhealed(failure.errno, errnoText(failure.errno))
  }
  if (replicas.some(isAbsent) && replicas.some(each => isReplica(each) && each.stat.nlink === 0)) {
    const result = await healNameless(set, namelessRules(set), job.inode)
    if (result === 'gone') return { kind: 'gone' }
    if (typeof result === 'object') return unhealed(result.errno, errnoText(result.errno))
    if (result === 'created') replicas = await lookupReplicas(job, requestLockCounts(job))
  }
  if (!sameIdentity(replicas))
    return unhealed(Errno.EIO, 'the bricks have different file types for this gfid', true)
  for (const replica of replicas) if (isReplica(replica)) job.inode.type ||= replica.stat.type
  const needs = needsOf(set, replicas, job.members)
  if (!isAny(needs)) return isAny(needsOf(set, replicas)) ? waitsForAbsent(set, job.members) : CLEAN
  if (isInTransaction(job, replicas))
    return prefetched === undefined ? { kind: 'busy' } : healJob(job, wanted, undefined)
  // Each brick has its own anonymous inode directory, or none: a heal would merge them, or never end.
  if (job.inode.gfid === anonymousDirectoryOf(set)?.gfid) return resetChangelog(job)
  const heals: (() => Promise<Outcome>)[] = []
  if (needs.data && wanted.data) heals.push(() => healData(job))
  if (needs.metadata && wanted.metadata)
    heals.push(() =>
      healMetadata(job, { before: replicas, awaitsLinks: wanted.awaitsLinks ?? true }),
    )
  if (needs.entry && wanted.entry) heals.push(() => healEntries(job))
  return runAll(heals)
}

/** Runs every heal, even after a failure; returns the first failure that a retry may fix, or the last. */
async function runAll(heals: readonly (() => Promise<Outcome>)[]): Promise<Outcome> {
  let failed: Unhealed | undefined
  let healed = false
  for (const heal of heals) {
    const outcome = await heal()
    if (outcome.kind === 'failed' && (failed === undefined || failed.waiting === true))
      failed = outcome
    healed ||= outcome.kind === 'healed'
  }
  return failed ?? (healed ? HEALED : CLEAN)
}

/** True if all bricks are up and none has the inode. */
export async function isGoneEverywhere(set: ReplicaSet, gfid: Gfid): Promise<boolean> {
  using job = new HealJob(set, gfid)
  const replicas = await lookupReplicas(job)
  return set.up === set.all && replicas.every(isAbsent)
}
