/**
 * Fast path for a small file that is new on its sinks: heals data and metadata under one set of
 * locks, in as few requests as possible. Any other case falls back to the separate heals.
 */

import {
  Dict,
  Errno,
  type Fd,
  type Iatt,
  isOverallocated,
  limitOf,
  OpenFlag,
  type Step,
  SYNC_BATCHED,
} from '@ashlar/core'
import {
  addCounters,
  ChangeKind,
  type ChildMask,
  decodeCounters,
  encodeCounters,
  has,
  indices,
  METADATA_START,
  NO_CHILDREN,
  only,
  without,
} from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import {
  lookupStep,
  type Replicas,
  type Replica,
  isReplica,
  missingReplica,
  parseReplica,
  statOf,
} from './replicas.ts'
import { TIMES } from './data.ts'
import { planData } from './data-plan.ts'
import { HealLocks, rangeLock, type Wanted } from './heal-locks.ts'
import { HEALED, type HealJob, type Outcome, unhealed } from './job.ts'
import { requestXattrs, attributeSteps, planMetadata } from './metadata.ts'
import { absentToBlame } from './partial.ts'
import { blameAbsent, undoCounters, undoStep } from './undo.ts'

/** True if a lookup without locks suggests that the fast path applies. */
export function maybeNewFile(set: ReplicaSet, replicas: Replicas): boolean {
  const window = windowOf(set)
  const stats = replicas
    .filter(replica => replica !== undefined)
    .map(replica => (isReplica(replica) ? replica.stat : undefined))
  return (
    stats.every(
      stat => stat?.isRegular === true && stat.size <= window && !isOverallocated(stat),
    ) && stats.some(stat => stat?.size === 0)
  )
}

function windowOf(set: ReplicaSet): number {
  return limitOf(set.env, 'healWindowUnitBytes') * set.options['data-self-heal-window-size']
}

/**
 * Returns undefined if the fast path does not apply or failed; the separate heals then report why.
 */
export async function healNewFile(job: HealJob): Promise<Outcome | undefined> {
  const locks = new HealLocks(job)
  const reader = job.fd(OpenFlag.RDONLY)
  const writer = job.fd(OpenFlag.RDWR)
  try {
    return await heal(job, locks, { reader, writer })
  } finally {
    reader.unref()
    writer.unref()
    await locks.release()
  }
}

async function heal(
  job: HealJob,
  locks: HealLocks,
  fds: { readonly reader: Fd; readonly writer: Fd },
): Promise<Outcome | undefined> {
  const { set } = job
  const wanted: Wanted[] = [
    { lock: rangeLock(job, job.healDomain, 0n, 0n), tieBreaker: true },
    { lock: rangeLock(job, job.domain, 0n, 0n) },
    { lock: rangeLock(job, job.domain, METADATA_START, 0n) },
  ]
  // Good replicas must be on disk too before the blame is cleared: see `DataCopy.syncOthers`.
  const sync = syncStep(fds.reader)
  const taken = await locks.take(wanted, [lookupStep(job, requestXattrs()), sync])
  if ('ok' in taken || indices(job.members).some(index => taken[index]?.[1]?.ok !== true))
    return undefined
  const replicas = taken.map(replies => parseReplica(set, replies[0]))
  const plan = missingReplica(job, replicas) === undefined ? planOf(job, replicas) : undefined
  if (plan === undefined) return undefined
  const { size } = statOf(replicas, plan.source)
  const child = set.child(plan.source)
  // An empty file is read too: the brick then verifies its signature.
  const read = await child.readv(job.ctx, { fd: fds.reader, size: size || 1, offset: 0, flags: 0 })
  if (!read.ok || read.data.length !== size) return undefined
  const activeSinks = await fill(job, plan, replicas, fds.writer, size > 0 ? read.data : undefined)
  if (activeSinks !== plan.sinks) return undefined
  for (const [kind, absent] of plan.absent) {
    const unrecorded = await blameAbsent(job, replicas, kind, { absent, on: job.members })
    if (unrecorded !== undefined) return unrecorded
  }
  const failed = await locks.finish(
    wanted.map(each => each.lock),
    index => [undoBoth(job, replicas, plan.sinks, index)],
  )
  if (failed === undefined) return HEALED
  return unhealed(Errno.EIO, 'a brick failed to clear the changelog')
}

/** An fsync that the brick batches with those of concurrent heals. */
function syncStep(fd: Fd): Step {
  return { fop: 'fsync', args: { fd, datasync: false, xdata: new Dict().setInt(SYNC_BATCHED, 1) } }
}

interface NewFilePlan {
  readonly source: number
  /** The sinks of both data and metadata. */
  readonly sinks: ChildMask
  /** See `absentToBlame`. */
  readonly absent: ReadonlyMap<ChangeKind, ChildMask>
}

function planOf(job: HealJob, replicas: Replicas): NewFilePlan | undefined {
  const { set } = job
  const data = planData(set, replicas, undefined)
  const attributes = planMetadata(job, replicas)
  if ('kind' in data || 'kind' in attributes) return undefined
  if (data.sinks === NO_CHILDREN || data.sinks !== attributes.sinks || attributes.blame)
    return undefined
  // The metadata is copied from the data source, which must be good for both.
  if (data.source === set.arbiter || has(attributes.sinks, data.source)) return undefined
  const stat = statOf(replicas, data.source)
  const empty = indices(data.sinks).every(index => statOf(replicas, index).size === 0)
  if (!empty || stat.size > windowOf(set) || isSparse(stat)) return undefined
  const absent = new Map<ChangeKind, ChildMask>()
  for (const kind of [ChangeKind.DATA, ChangeKind.METADATA]) {
    const blamed = absentToBlame(set, replicas, kind, data.sinks)
    if (typeof blamed !== 'number') return undefined
    absent.set(kind, blamed)
  }
  return { source: data.source, sinks: data.sinks, absent }
}

function isSparse(stat: Iatt): boolean {
  return stat.blocks * 512 < stat.size
}

/** Writes the source's data and metadata to the sinks. Returns the sinks that succeeded. */
async function fill(
  job: HealJob,
  plan: NewFilePlan,
  replicas: Replicas,
  fd: Fd,
  data: Buffer | undefined,
): Promise<ChildMask> {
  const { set, ctx, loc } = job
  const source = replicas[plan.source] as Replica
  let activeSinks = plan.sinks
  await set.onAll(plan.sinks, async (child, index) => {
    const steps: Step[] = attributeSteps(job, source, replicas[index] as Replica)
    // The times are set last, after the data.
    steps.pop()
    const full = data !== undefined && index !== set.arbiter
    if (full) steps.push({ fop: 'writev', args: { fd, data, offset: 0, flags: 0 } })
    const last: Step[] = [
      { fop: 'setattr', args: { loc, stat: source.stat, valid: TIMES } },
      syncStep(fd),
    ]
    for (const part of [steps, last]) {
      const reply = await child.compound(ctx, { steps: part })
      const end = reply.ok ? reply.replies.at(-1) : reply
      const short = end?.ok === true && 'written' in end && end.written !== data?.length
      if (end?.ok === true && !short) continue
      activeSinks = without(activeSinks, only(index))
      return
    }
  })
  return activeSinks
}

/** Clears the data and metadata counters in one xattrop. */
function undoBoth(job: HealJob, replicas: Replicas, sinks: ChildMask, index: number): Step {
  const { set, inode } = job
  const of = (kind: ChangeKind) => ({ kind, replicas, sinks, healed: sinks })
  const step = undoStep(set, inode, of(ChangeKind.DATA), index)
  const more = undoCounters(set, of(ChangeKind.METADATA), index)
  if (step.fop !== 'xattrop') return step
  for (const key of [...set.pendingKeys, set.dirtyKey]) {
    const one = decodeCounters(step.args.dict.getBytes(key))
    const other = decodeCounters(more.getBytes(key))
    step.args.dict.setBytes(key, encodeCounters(addCounters(one, other)))
  }
  return step
}
