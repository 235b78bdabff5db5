/**
 * Metadata heal: owner, mode, xattrs including ACLs, and times. The lookup that reads the changelog
 * returns all of these, so a heal takes four round trips with its sync.
 * Source: xlators/cluster/afr/src/afr-self-heal-metadata.c.
 */

import { Dict, Errno, errnoText, gfidText, type Iatt, SetAttr, type Step } from '@ashlar/core'
import {
  accusersOf,
  ChangeKind,
  type ChildMask,
  countersOf,
  first,
  has,
  indices,
  judgeReplicas,
  majority,
  METADATA_START,
  NO_CHILDREN,
  only,
  size,
  where,
  without,
} from '@ashlar/formats'
import {
  LIST_XATTRS,
  sameStat,
  sameTimes,
  sameXattrs,
  sharedXattrs,
  xattrChange,
} from '../../shared/heal/attributes.ts'
import type { Resolution } from '../../shared/heal/healer.ts'
import { syncInode } from '../../shared/heal/sync.ts'
import { LINKS_DIFFER, linksDiffer } from '../../shared/link-changes.ts'
import { AnonymousInodeDirectory } from './anonymous-inode.ts'
import {
  lookupStep,
  type Replicas,
  type Replica,
  directionOf,
  logsOf,
  missingReplica,
  present,
  parseReplica,
  statOf,
} from './replicas.ts'
import { lockFailed, TIMES } from './data.ts'
import type { Plan } from './data-plan.ts'
import { HealLocks, rangeLock } from './heal-locks.ts'
import { CLEAN, HEALED, type HealJob, type Outcome, type Unhealed, unhealed } from './job.ts'
import { absentToBlame, lacksSource } from './partial.ts'
import { chooseWinner, ctimeOf, greatest, mtimeOf, Refusal } from './split-brain.ts'
import { blameAbsent, blameStep, syncFailure, undoStep } from './undo.ts'

export function requestXattrs(more = new Dict()): Dict {
  return more.setInt(LIST_XATTRS, 1)
}

/** Options of a metadata heal. */
export interface MetadataOptions {
  /** How to resolve a split-brain. */
  readonly resolution?: Resolution | undefined
  /** The replicas as they were before the inode's other heals. */
  readonly before?: Replicas | undefined
  /** The sinks stay blamed while their link counts differ. */
  readonly awaitsLinks?: boolean
}

export async function healMetadata(job: HealJob, options: MetadataOptions = {}): Promise<Outcome> {
  await using locks = new HealLocks(job)
  return await heal(job, locks, options)
}

async function heal(job: HealJob, locks: HealLocks, options: MetadataOptions): Promise<Outcome> {
  const { set, inode } = job
  const lock = rangeLock(job, job.domain, METADATA_START, 0n)
  const taken = await locks.take([{ lock, tieBreaker: true }], [lookupStep(job, requestXattrs())])
  if ('ok' in taken) return lockFailed(taken.errno)
  const replicas = taken.map(replies => parseReplica(set, replies[0]))
  const missing = missingReplica(job, replicas)
  if (missing !== undefined) return missing
  const plan = planMetadata(job, replicas, options)
  if ('kind' in plan) return plan
  if (plan.sinks === NO_CHILDREN) return CLEAN
  const absent = absentToBlame(set, replicas, ChangeKind.METADATA, plan.sinks)
  if (typeof absent !== 'number') return absent
  if (plan.blame) await blame(job, plan)
  const failures = await apply(job, plan, replicas)
  const healed = where(set.count, index => has(plan.sinks, index) && !failures.has(index))
  if (healed === NO_CHILDREN) return sinkFailed(job, failures)
  if (options.awaitsLinks === true && (await lacksLinks(job, replicas, plan.source, healed)))
    return unhealed(Errno.ENOTCONN, LINKS_DIFFER)
  const on = without(job.members, plan.sinks) | healed
  const unrecorded = await blameAbsent(job, replicas, ChangeKind.METADATA, { absent, on })
  if (unrecorded !== undefined) return unrecorded
  const unsynced = syncFailure(job, await syncInode(set, on, inode))
  if (unsynced !== undefined) return unsynced
  const undone = { kind: ChangeKind.METADATA, replicas, sinks: plan.sinks, healed }
  const failed = await locks.finish([lock], index => [undoStep(set, inode, undone, index)])
  if (failures.size > 0) return sinkFailed(job, failures)
  if (failed === undefined) return HEALED
  return unhealed(Errno.EIO, 'a brick failed to clear the changelog')
}

/** A link that an entry heal has left in a sink's anonymous inode directory is removed first. */
async function lacksLinks(
  job: HealJob,
  replicas: Replicas,
  source: number,
  sinks: ChildMask,
): Promise<boolean> {
  const wanted = statOf(replicas, source)
  const differing = await job.set.onAll(sinks, async (child, index) => {
    const stat = statOf(replicas, index)
    if (!linksDiffer([wanted, stat])) return false
    // A GlusterFS brick would make the unlink wait for this heal's own lock.
    if (stat.nlink !== wanted.nlink + 1 || !job.set.isAshlar(index)) return true
    await using anonymous = AnonymousInodeDirectory.of(job.set, job.ctx)
    const isRemoved = await anonymous?.remove(child, gfidText(stat.gfid))
    return isRemoved !== true
  })
  return differing.includes(true)
}

interface MetadataPlan extends Plan {
  /**
   * The sinks are not blamed yet. They are blamed first, so that an interrupted heal is retried.
   */
  readonly blame: boolean
}

/** Chooses the heal source and the sinks of a metadata heal. */
function planMetadata(
  job: HealJob,
  replicas: Replicas,
  options: MetadataOptions = {},
): MetadataPlan | Unhealed {
  const { set } = job
  const waiting = lacksSource(set, replicas, ChangeKind.METADATA)
  if (waiting !== undefined) return waiting
  const members = present(replicas)
  const direction = directionOf(set, replicas, ChangeKind.METADATA)
  if (direction.splitBrain) {
    const winner = splitWinner(job, replicas, options)
    if (typeof winner !== 'number') return winner
    return { source: winner, sinks: without(members, only(winner)), blame: false }
  }
  if (options.resolution !== undefined) return unhealed(Errno.EINVAL, Refusal.NOT_SPLIT)
  const likely = mostCommon(replicas, direction.sources)
  const isWitness = (index: number): boolean => (direction.witness[index] ?? 0) > 0
  const witness = indices(likely).find(isWitness) ?? first(likely)
  let sources = indices(direction.sources).some(isWitness) ? only(witness) : direction.sources
  // A source that does not blame the sinks may have been filled from one by a partial heal.
  const accusers = sources & accusersOf(ChangeKind.METADATA, logsOf(replicas), direction.sinks)
  const differ = accusers !== NO_CHILDREN && attributesDiffer(replicas, sources)
  const source = first(differ ? accusers : sources & likely)
  const own = replicas[source] as Replica
  for (const index of indices(without(sources, only(source)))) {
    const other = replicas[index] as Replica
    if (!sameStat(own.stat, other.stat) || !sameXattrs(own, other))
      sources = without(sources, only(index))
  }
  const sinks = without(members, sources)
  return { source, sinks, blame: sinks !== NO_CHILDREN && !direction.pending && !direction.dirty }
}

/** Those of `members` that agree and are the majority of the set; all of them if there is none. */
function mostCommon(replicas: Replicas, members: ChildMask): ChildMask {
  const groups = indices(members).map(index =>
    where(
      replicas.length,
      other => has(members, other) && !attributesDiffer(replicas, only(index) | only(other)),
    ),
  )
  return groups.find(group => size(group) >= majority(replicas.length)) ?? members
}

function splitWinner(
  job: HealJob,
  replicas: Replicas,
  { resolution, before }: MetadataOptions,
): number | Unhealed {
  const { set } = job
  const members = present(replicas)
  const alike = !attributesDiffer(replicas, members)
  const [one, ...rest] = indices(members).map(index => statOf(replicas, index))
  const sameAge = (other: Iatt): boolean =>
    one !== undefined && sameTimes(one, other) && ctimeOf(one) === ctimeOf(other)
  if (alike && rest.every(sameAge)) return first(members)
  const kind = ChangeKind.METADATA
  const winner = chooseWinner(set, { kind, replicas, candidates: members, before, resolution })
  if (typeof winner === 'number' || resolution !== undefined) return winner
  // Only the times differ: the latest win.
  if (alike)
    return first(greatest(replicas, members, one?.isDirectory === true ? mtimeOf : ctimeOf))
  return set.options['metadata-splitbrain-forced-heal'] ? first(members) : winner
}

async function blame(job: HealJob, plan: Plan): Promise<void> {
  const counters = countersOf(ChangeKind.METADATA, 1)
  const { set, inode, ctx } = job
  await set.onAll(without(job.members, plan.sinks), child =>
    child.compound(ctx, { steps: [blameStep(set, inode, plan.sinks, counters)] }),
  )
}

/** Copies the source's metadata to the sinks. Returns the errno of each sink that failed. */
async function apply(job: HealJob, plan: Plan, replicas: Replicas): Promise<Map<number, Errno>> {
  const failures = new Map<number, Errno>()
  const source = replicas[plan.source] as Replica
  // A write leaves an arbiter's times as they are.
  const outdated =
    (plan.source === job.set.arbiter && source.stat.isRegular) ||
    has(judgeReplicas(job.set, ChangeKind.DATA, logsOf(replicas)).stale, plan.source)
  await job.set.onAll(plan.sinks, async (child, index) => {
    const sink = replicas[index] as Replica
    // The source has missed a write that the sink has, or was read just before it: the sink keeps its times.
    const racing =
      sink.log.dirty[ChangeKind.DATA] !== 0 && ctimeOf(sink.stat) > ctimeOf(source.stat)
    const written = (outdated || racing) && mtimeOf(sink.stat) > mtimeOf(source.stat)
    const steps = attributeSteps(job, source, sink, written ? sink.stat : source.stat)
    const reply = await child.compound(job.ctx, { steps })
    const last = reply.ok ? reply.replies.at(-1) : reply
    if (last !== undefined && !last.ok) failures.set(index, last.errno)
  })
  return failures
}

/**
 * Sets the owner first, because chown drops other attributes, and the times last, because all other
 * changes touch them.
 */
function attributeSteps(job: HealJob, source: Replica, sink: Replica, times: Iatt): Step[] {
  const { loc } = job
  const steps: Step[] = [
    { fop: 'setattr', args: { loc, stat: source.stat, valid: ownership(source.stat) } },
  ]
  const change = xattrChange(sharedXattrs(sink), sharedXattrs(source))
  if (change.remove.length > 0) {
    const names = new Dict()
    for (const name of change.remove) names.setBytes(name, Buffer.alloc(0))
    // An empty name removes all xattrs that xdata lists.
    steps.push({ fop: 'removexattr', args: { loc, name: '', xdata: names } })
  }
  if (change.set.size > 0) {
    const dict = new Dict()
    for (const [name, value] of change.set) dict.setBytes(name, value)
    steps.push({ fop: 'setxattr', args: { loc, dict, flags: 0 } })
  }
  // Writes are not locked out, so times that already match are left alone: setting them could undo
  // a concurrent write's mtime.
  const valid = sameTimes(times, sink.stat) ? SetAttr.CTIME : TIMES
  steps.push({ fop: 'setattr', args: { loc, stat: times, valid } })
  return steps
}

/** A symbolic link has no mode of its own. */
function ownership(stat: Iatt): number {
  const owner = SetAttr.UID | SetAttr.GID
  return stat.isSymlink ? owner : owner | SetAttr.MODE
}

function sinkFailed(job: HealJob, failures: ReadonlyMap<number, Errno>): Unhealed {
  const [sink, errno] = [...failures][0] ?? [0, Errno.EIO]
  const text = errno === Errno.ENOSPC ? 'the brick is full' : errnoText(errno)
  return unhealed(errno, `${job.brick(sink)} failed to set the metadata: ${text}`)
}

/**
 * True if the members' attributes differ, regardless of blame. Compares xattrs if they were
 * requested.
 */
export function attributesDiffer(replicas: Replicas, members: ChildMask): boolean {
  const [one, ...rest] = indices(members).map(index => replicas[index] as Replica)
  return rest.some(
    other => one !== undefined && !(sameStat(one.stat, other.stat) && sameXattrs(one, other)),
  )
}
