/**
 * The heal of one inode: a lookup of all replicas without locks shows which heals are needed, then
 * data, metadata and entries are healed in that order.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_do`).
 */

import { Errno, errnoText, type Gfid } from '@ashlar/core'
import { ChangeKind } from '../../../afr-changelog.ts'
import { size } from '../../shared/child-mask.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  brickNames,
  type Copies,
  isAbsent,
  isCopy,
  logsOf,
  lookAtCopies,
  present,
  sameIdentity,
} from './copies.ts'
import { healData } from './data.ts'
import { healEntries } from './entry.ts'
import { CLEAN, HEALED, HealJob, type Outcome, unhealed } from './job.ts'
import { askLocks, isUnderWay } from './lock-counts.ts'
import { askAttributes, attributesDiffer, healMetadata } from './metadata.ts'
import { healNewFile, maybeNewFile } from './new-file.ts'

/** The kinds of heal that an inode needs. */
export interface Needs {
  readonly data: boolean
  readonly metadata: boolean
  readonly entry: boolean
}

/** `gone`: no brick has the inode. `busy`: a transaction is in flight, and nothing is pending. */
export type InodeOutcome = Outcome | { readonly kind: 'gone' } | { readonly kind: 'busy' }

/** Derives the needed heals from the replicas. */
export function needsOf(set: ReplicaSet, copies: Copies): Needs {
  const logs = logsOf(copies)
  const marked = (kind: ChangeKind): boolean =>
    logs.some(
      log =>
        log !== undefined &&
        (log.dirty[kind] !== 0 || log.pending.some(counters => counters[kind] !== 0)),
    )
  const found = copies.filter(isCopy)
  const directory = found.some(copy => copy.stat.isDirectory)
  const regular = found.some(copy => copy.stat.isRegular)
  return {
    data: !directory && (marked(ChangeKind.DATA) || (regular && sizesDiffer(set, copies))),
    metadata: marked(ChangeKind.METADATA) || attributesDiffer(copies, present(copies)),
    entry: directory && (marked(ChangeKind.ENTRY) || marked(ChangeKind.DATA)),
  }
}

function sizesDiffer(set: ReplicaSet, copies: Copies): boolean {
  const sizes = copies.flatMap((copy, index) =>
    isCopy(copy) && index !== set.arbiter ? [copy.stat.size] : [],
  )
  return new Set(sizes).size > 1
}

/** The self-heal daemon runs all kinds of heal. */
export const ALL_HEALS: Needs = { data: true, metadata: true, entry: true }

export async function healInode(
  set: ReplicaSet,
  gfid: Gfid,
  {
    wanted = ALL_HEALS,
    looked,
    thorough = false,
  }: {
    readonly wanted?: Needs
    readonly looked?: Copies | undefined
    /** Also compare xattrs, even if no brick is blamed for metadata. */
    readonly thorough?: boolean
  } = {},
): Promise<InodeOutcome> {
  if (set.up !== set.all) {
    const down = brickNames(set, set.all & ~set.up)
    return unhealed(
      Errno.ENOTCONN,
      `waits for ${down}, which ${down.includes(',') ? 'are' : 'is'} down`,
    )
  }
  const job = new HealJob(set, gfid)
  try {
    const seen = thorough ? await lookAtCopies(job, askAttributes(askLocks(job))) : looked
    return await healJob(job, wanted, seen)
  } finally {
    job.end()
  }
}

/** `looked`: the result of an earlier lookup, which may be stale. */
async function healJob(
  job: HealJob,
  wanted: Needs,
  looked: Copies | undefined,
): Promise<InodeOutcome> {
  const { set } = job
  const copies = looked ?? (await lookAtCopies(job, askLocks(job)))
  if (size(present(copies)) === 0) {
    // Only a fresh lookup may conclude 'gone' or 'busy'.
    if (looked !== undefined) return healJob(job, wanted, undefined)
    if (copies.every(isAbsent)) return { kind: 'gone' }
    const failure = copies.find(copy => copy !== undefined && !isCopy(copy) && !isAbsent(copy))
    const errno = failure !== undefined && !isCopy(failure) ? failure.errno : Errno.ENOTCONN
    return unhealed(errno, errnoText(errno))
  }
  if (!sameIdentity(copies))
    return unhealed(Errno.EIO, 'the bricks have different kinds of things under this gfid', true)
  for (const copy of copies) if (isCopy(copy)) job.inode.type ||= copy.stat.type
  const needs = needsOf(set, copies)
  if (!needs.data && !needs.metadata && !needs.entry) return CLEAN
  if (isUnderWay(job, copies))
    return looked === undefined ? { kind: 'busy' } : healJob(job, wanted, undefined)
  const both = needs.data && needs.metadata && wanted.data && wanted.metadata
  if (both && maybeNewFile(set, copies)) {
    const outcome = await healNewFile(job)
    if (outcome !== undefined) return outcome
  }
  const heals: (() => Promise<Outcome>)[] = []
  if (needs.data && wanted.data) heals.push(() => healData(job))
  if (needs.metadata && wanted.metadata) heals.push(() => healMetadata(job, { before: copies }))
  if (needs.entry && wanted.entry) heals.push(() => healEntries(job))
  return runAll(heals)
}

/** Runs every heal, even after a failure; returns the first failure. */
async function runAll(heals: readonly (() => Promise<Outcome>)[]): Promise<Outcome> {
  let failed: Outcome | undefined
  let healed = false
  for (const heal of heals) {
    const outcome = await heal()
    if (outcome.kind === 'failed') failed ??= outcome
    healed ||= outcome.kind === 'healed'
  }
  return failed ?? (healed ? HEALED : CLEAN)
}

/** True if all bricks are up and none has the inode. */
export async function isGoneEverywhere(set: ReplicaSet, gfid: Gfid): Promise<boolean> {
  const job = new HealJob(set, gfid)
  try {
    const copies = await lookAtCopies(job)
    return set.up === set.all && copies.every(isAbsent)
  } finally {
    job.end()
  }
}
