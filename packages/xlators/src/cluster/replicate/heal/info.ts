/**
 * `heal info`: each brick's index entries, with the current state of their replicas. It takes no
 * locks and changes nothing. Source: xlators/cluster/afr/src/afr-common.c (`afr_get_heal_info`),
 * heal/src/glfs-heal.c.
 */

import { forEachConcurrently, failure, type Failure, Errno, type Gfid } from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  type ChildMask,
  indices,
  isZero,
  NO_CHILDREN,
  only,
  size,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type {
  BrickHealInfo,
  HealEntry,
  HealInfoWanted,
  HealState,
} from '../../shared/heal/healer.ts'
import { IndexKind, IndexView } from '../../shared/heal/index-view.ts'
import type { HealMemory } from '../../shared/heal/memory.ts'
import { bytesLeftOf } from '../../shared/heal/scope.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  brickNames,
  directionOf,
  isAbsent,
  isReplica,
  lookupReplicasOfAll,
  present,
  type Replicas,
  statOf,
} from './replicas.ts'
import { HealJob } from './job.ts'
import { requestLockCounts, isBeingHealed, isInTransaction } from './lock-counts.ts'
import { type Needs, needsOf } from './needs.ts'
import { pathOf } from './paths.ts'

/** Files that are looked up together, and the number of such groups in flight. */
const GROUP_FILES = 16
const PARALLEL_GROUPS = 2

type Describe = (gfids: readonly Gfid[]) => Promise<(HealEntry | undefined)[]>

export function healInfo(
  set: ReplicaSet,
  memory: HealMemory,
  { paths = true }: HealInfoWanted,
): Promise<BrickHealInfo[]> {
  // The same file is usually in several bricks' indices: inspect it only once.
  const described = new Map<Gfid, Promise<HealEntry | undefined>>()
  const describe: Describe = gfids => {
    const fresh = gfids.filter(gfid => !described.has(gfid))
    const entries = entriesFor(set, memory, fresh, paths)
    for (const [k, gfid] of fresh.entries()) {
      described.set(
        gfid,
        entries.then(all => all[k]),
      )
    }
    return Promise.all(gfids.map(async gfid => described.get(gfid)))
  }
  return Promise.all(
    set.children.map(async (child, index) => ({
      brick: child.name,
      entries: set.isUp(index) ? await entriesOf(set, index, describe) : failure(Errno.ENOTCONN),
    })),
  )
}

async function entriesOf(
  set: ReplicaSet,
  index: number,
  describe: Describe,
): Promise<HealEntry[] | Failure> {
  const view = new IndexView(set, index, HEAL_CTX)
  const seen = new Set<Gfid>()
  const entries: HealEntry[] = []
  for (const kind of [IndexKind.PENDING, IndexKind.DIRTY] as const) {
    const failed = await view.search(
      kind,
      () => entries.length > 0,
      async page => {
        const fresh = page.map(({ gfid }) => gfid).filter(gfid => !seen.has(gfid))
        for (const gfid of fresh) seen.add(gfid)
        const groups = groupsOf(fresh, GROUP_FILES)
        const found: (HealEntry | undefined)[][] = []
        await forEachConcurrently([...groups.entries()], PARALLEL_GROUPS, async ([k, gfids]) => {
          found[k] = await describe(gfids)
        })
        entries.push(...found.flat().filter(entry => entry !== undefined))
        return true
      },
    )
    if (failed !== undefined) return failed
  }
  return entries
}

function groupsOf<T>(items: readonly T[], size: number): T[][] {
  const groups: T[][] = []
  for (let at = 0; at < items.length; at += size) groups.push(items.slice(at, at + size))
  return groups
}

/** An entry is undefined if the file needs no heal. */
async function entriesFor(
  set: ReplicaSet,
  memory: HealMemory,
  gfids: readonly Gfid[],
  paths: boolean,
): Promise<(HealEntry | undefined)[]> {
  const jobs = gfids.map(gfid => new HealJob(set, gfid))
  try {
    const all = await lookupReplicasOfAll(set, jobs, requestLockCounts)
    return await Promise.all(
      jobs.map((job, k) => entryOf(job, all[k] as Replicas, { memory, paths })),
    )
  } finally {
    for (const job of jobs) job.end()
  }
}

async function entryOf(
  job: HealJob,
  replicas: Replicas,
  { memory, paths }: { readonly memory: HealMemory; readonly paths: boolean },
): Promise<HealEntry | undefined> {
  const { set, inode } = job
  const members = present(replicas)
  if (members === NO_CHILDREN) return undefined
  const needs = needsOf(set, replicas)
  if (!needs.data && !needs.metadata && !needs.entry) return undefined
  // A healer takes the lock of transactions too.
  if (isInTransaction(job, replicas) && !isBeingHealed(job, replicas)) return undefined
  const state = stateOf(job, replicas, needs)
  return {
    gfid: inode.gfid,
    path: paths ? await pathOf(job, members) : undefined,
    state,
    reason: reasonOf(set, replicas, state, memory.reason(inode.gfid)),
    age: ageOf(set, replicas),
    bytesLeft: needs.data ? await dataLeft(job, replicas) : undefined,
  }
}

async function dataLeft({ set, inode }: HealJob, replicas: Replicas): Promise<number | undefined> {
  const { contentSources } = directionOf(set, replicas, ChangeKind.DATA)
  const stats = indices(contentSources || present(replicas)).map(index => statOf(replicas, index))
  if (!stats.every(stat => stat.isRegular)) return undefined
  const bytes = Math.max(...stats.map(stat => stat.size))
  return bytesLeftOf({ set, gfid: inode.gfid, bricks: set.up & set.dataBricks, size: bytes })
}

function stateOf(job: HealJob, replicas: Replicas, needs: Needs): HealState {
  const split = (kind: ChangeKind): boolean => directionOf(job.set, replicas, kind).splitBrain
  const splitBrain =
    (needs.data && split(ChangeKind.DATA)) ||
    (needs.metadata && split(ChangeKind.METADATA)) ||
    (needs.entry && split(ChangeKind.ENTRY))
  if (splitBrain) return 'split-brain'
  return isBeingHealed(job, replicas) ? 'healing' : 'pending'
}

/** One sentence on which bricks missed changes, and why the last heal failed. */
function reasonOf(
  set: ReplicaSet,
  replicas: Replicas,
  state: HealState,
  last: string | undefined,
): string {
  const parts = [accusation(set, replicas, state)]
  const absent = replicas.flatMap((replica, index) =>
    isAbsent(replica) ? [set.child(index).name] : [],
  )
  if (absent.length > 0) parts.push(`it is not on ${absent.join(', ')} yet`)
  const down = set.all & ~set.up
  if (down !== NO_CHILDREN) parts.push(`waits for ${brickNames(set, down)}`)
  if (last !== undefined) parts.push(`the last heal: ${last}`)
  return parts.join('; ')
}

function accusation(set: ReplicaSet, replicas: Replicas, state: HealState): string {
  const logs = replicas.map(replica => (isReplica(replica) ? replica.log : undefined))
  const blamed = blamedBy(logs)
  if (state === 'split-brain') {
    return `${brickNames(set, blamed.accusers | blamed.accused)} blame each other, so there is no heal source`
  }
  if (blamed.accused !== NO_CHILDREN) {
    const missed = `${brickNames(set, blamed.accused)} missed changes`
    // A brick that blames others may be blamed itself.
    const complete = without(blamed.accusers, blamed.accused)
    if (complete !== NO_CHILDREN)
      return `${missed} that ${brickNames(set, complete)} ${size(complete) === 1 ? 'has' : 'have'}`
    return size(blamed.accused) === 1 ? missed : `${missed} of each other`
  }
  const dirty = logs.some(log => log !== undefined && !isZero(log.dirty))
  return dirty ? 'an operation was interrupted' : 'the replicas differ'
}

function blamedBy(logs: readonly (BrickChangelog | undefined)[]): {
  accusers: ChildMask
  accused: ChildMask
} {
  let accusers: ChildMask = NO_CHILDREN
  let accused: ChildMask = NO_CHILDREN
  for (const [i, log] of logs.entries()) {
    for (const [j, counters] of log?.pending.entries() ?? []) {
      if (isZero(counters)) continue
      accusers = accusers | only(i)
      accused = accused | only(j)
    }
  }
  return { accusers, accused }
}

/**
 * Seconds since the last change of a replica that blames another. Index entries are hard links to
 * one file, and have no times of their own.
 */
function ageOf(set: ReplicaSet, replicas: Replicas): number | undefined {
  const changed = replicas.flatMap(replica =>
    isReplica(replica) && !replica.log.pending.every(isZero) ? [replica.stat.ctime] : [],
  )
  if (changed.length === 0) return undefined
  return Math.max(0, set.env.clock.wall().sec - Math.max(...changed))
}
