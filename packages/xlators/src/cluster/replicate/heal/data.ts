/**
 * Data heal: copies a file's data from the heal source to the sinks. For a file larger than one
 * window only the current window is locked, so clients can read and write meanwhile. Their writes
 * go to the sinks too, and they blame a sink that fails one.
 * Source: xlators/cluster/afr/src/afr-self-heal-data.c.
 */

import {
  causeOf,
  Dict,
  Errno,
  errnoText,
  type Extent,
  failure,
  type Iatt,
  isSparse,
  limitOf,
  mayLoseData,
  OpenFlag,
  SetAttr,
  type Step,
} from '@ashlar/core'
import {
  accusersOf,
  ChangeKind,
  type ChildMask,
  countersOf,
  has,
  HEAL_COMPLETE,
  indices,
  METADATA_START,
  NO_CHILDREN,
  only,
  pendingOf,
  where,
  without,
} from '@ashlar/formats'
import type { Resolution } from '../../shared/heal/healer.ts'
import { chooseScope, scopedExtents } from '../../shared/heal/scope.ts'
import { syncInode } from '../../shared/heal/sync.ts'
import { failuresIn, succeeded } from '../../shared/replies.ts'
import { requestChoice, SourceChoice } from './data-source.ts'
import {
  isReplica,
  logsOf,
  lookupStep,
  marked,
  missingReplica,
  parseReplica,
  type Replicas,
  statOf,
} from './replicas.ts'
import { DataCopy } from './data-copy.ts'
import { type Plan, unblamedSinks } from './data-plan.ts'
import { HealLocks, type Lock, rangeLock, type Wanted } from './heal-locks.ts'
import { CLEAN, HEALED, type HealJob, type Outcome, type Unhealed, unhealed } from './job.ts'
import { absentToBlame, waitsForAbsent } from './partial.ts'
import { setAside } from './set-aside.ts'
import { shiftedSinks } from './shifted.ts'
import { blameAbsent, blameStep, undoStep } from './undo.ts'

export const TIMES = SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME

export async function healData(job: HealJob, resolution?: Resolution): Promise<Outcome> {
  await using heal = new DataHeal(job)
  return await heal.run(resolution)
}

/** The outcome of a heal that could not get its locks. */
export function lockFailed(errno: Errno): Unhealed {
  if (errno === Errno.EAGAIN) return unhealed(errno, 'another heal is in progress')
  const refused = unhealed(errno, `cannot lock it: ${errnoText(errno)}`)
  // A GlusterFS brick fails a lock with ESTALE if it does not have the inode.
  return errno === Errno.ESTALE ? { ...refused, missing: true } : refused
}

class DataHeal {
  readonly #job: HealJob
  readonly #locks: HealLocks
  /** The lock in the self-heal domain, which excludes other heals of the file throughout. */
  readonly #guard: Lock
  /** The data, and the metadata: a client must not change the times that the sinks will get. */
  readonly #whole: readonly Lock[]
  readonly #choice: SourceChoice
  #copy: DataCopy | undefined
  /** The sinks whose data has been set aside. */
  #preserved: ChildMask = NO_CHILDREN
  /** The sinks that have failed a change with EIO: see `DataCopy.resize`. */
  #cut: ChildMask = NO_CHILDREN
  /** The shifted or cut sinks that this heal has blamed. */
  #fenced: ChildMask = NO_CHILDREN
  /** The errno of each good replica that has failed a sync in an earlier attempt. A disk reports a failed writeback only once. */
  readonly #unsynced = new Map<number, Errno>()
  /** The bricks that a client has blamed during this attempt's copy. */
  #missing: ChildMask = NO_CHILDREN

  constructor(job: HealJob) {
    this.#job = job
    this.#choice = new SourceChoice(job)
    this.#locks = new HealLocks(job)
    this.#guard = rangeLock(job, job.healDomain, 0n, 0n)
    this.#whole = [0n, METADATA_START].map(start => rangeLock(job, job.domain, start, 0n))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#copy?.close()
    await this.#locks.release()
  }

  /** Each repetition adds a brick to one of five collections, so their number is bounded. */
  async run(resolution: Resolution | undefined): Promise<Outcome> {
    const whole = this.#whole.map(lock => ({ lock }))
    let outcome = await this.#attempt(
      [{ lock: this.#guard, tieBreaker: true }, ...whole],
      resolution,
    )
    while (outcome === 'again') {
      this.#copy?.close()
      this.#copy = undefined
      this.#missing = NO_CHILDREN
      await this.#locks.release(this.#whole)
      outcome = await this.#attempt(whole, resolution)
    }
    return outcome
  }

  async #attempt(
    wanted: readonly Wanted[],
    resolution: Resolution | undefined,
  ): Promise<Outcome | 'again'> {
    const { set } = this.#job
    const taken = await this.#locks.take(wanted, [lookupStep(this.#job, requestChoice())])
    if ('ok' in taken) return lockFailed(taken.errno)
    const replicas = taken.map(replies => parseReplica(set, replies[0]))
    const missing = missingReplica(this.#job, replicas)
    if (missing !== undefined) return missing
    const plan = this.#choice.plan(replicas, resolution)
    if ('kind' in plan) return plan
    if (plan.sinks === NO_CHILDREN) return CLEAN
    const absent = absentToBlame(set, replicas, ChangeKind.DATA, plan.sinks)
    if (typeof absent !== 'number') return absent
    if (this.#choice.needsVerifying(replicas, plan)) {
      await this.#locks.release(this.#whole)
      const errno = await this.#choice.verify(plan.source)
      return errno === undefined ? 'again' : this.#unreadable(plan.source, errno)
    }
    const unblamed = without(unblamedSinks(set, replicas, plan), this.#preserved)
    if (unblamed !== NO_CHILDREN) return (await this.#preserve(plan, unblamed)) ?? 'again'
    const unfenced = { ...plan, sinks: without(plan.sinks, this.#fenced) }
    const { shifted, errno } = await shiftedSinks(this.#job, replicas, unfenced)
    if (errno !== undefined && !this.#choice.hasFallback(replicas, plan))
      return this.#unreadable(plan.source, errno)
    if (shifted !== NO_CHILDREN) return (await this.#fence(plan, shifted)) ?? 'again'
    const source = statOf(replicas, plan.source)
    const times = await this.#transfer(
      plan,
      replicas,
      source,
      this.#doubt(plan, replicas, resolution),
    )
    if ('kind' in times) return times
    const failing = where(set.count, sink => {
      const errno = this.#copy?.failures.get(sink)
      return errno !== undefined && causeOf('writev', errno) === 'disk'
    })
    const cut = await this.#fenceForCut(plan, replicas, without(failing, this.#cut))
    if (cut === NO_CHILDREN) return this.#finish(plan, replicas, times, absent)
    this.#cut |= cut
    return 'again'
  }

  /**
   * Returns those of `sinks` that may lose their last block. No brick need blame the sink of a dirty file,
   * so after a failed heal it could serve its zeros, or become the next source.
   */
  async #fenceForCut(plan: Plan, replicas: Replicas, sinks: ChildMask): Promise<ChildMask> {
    const { set, inode } = this.#job
    let fenced = NO_CHILDREN
    for (const sink of indices(sinks).map(only)) {
      const accusers = accusersOf(ChangeKind.DATA, logsOf(replicas), sink)
      // A blackout could keep the cut, and lose a blame that is not on the disks.
      const synced = await syncInode(set, accusers, inode)
      for (const index of indices(without(accusers & set.dataBricks, plan.sinks))) {
        const reply = synced[index]
        if (reply?.ok === false && mayLoseData('fsync', reply))
          this.#unsynced.set(index, reply.errno)
      }
      const durable = succeeded(synced)
      const isOutvoted = durable !== NO_CHILDREN && set.hasQuorum(durable)
      if (isOutvoted || (await this.#fence(plan, sink)) === undefined) fenced |= sink
    }
    return fenced
  }

  /**
   * Sets the data of unblamed sinks aside, and blames them: once their sizes are right, nothing else
   * would show that an interrupted heal is incomplete.
   */
  async #preserve(plan: Plan, sinks: ChildMask): Promise<Unhealed | undefined> {
    const { set, inode, members } = this.#job
    // The bricks that are down have a vote too.
    if (this.#job.isPartial) return waitsForAbsent(set, members)
    for (const sink of indices(sinks)) {
      const result = await setAside(this.#job, inode.gfid, sink)
      if (typeof result !== 'string') return result
    }
    this.#preserved |= sinks
    return this.#blame(sinks, without(members, plan.sinks))
  }

  /** A sink's own blame counts in a quorum without the source. GlusterFS's daemon needs the source's blame. */
  async #fence(plan: Plan, sinks: ChildMask): Promise<Unhealed | undefined> {
    this.#fenced |= sinks
    for (const sink of indices(sinks)) {
      const failed = await this.#blame(only(sink), only(sink))
      if (failed !== undefined) return failed
    }
    return this.#blame(sinks, without(this.#job.members, plan.sinks))
  }

  async #blame(sinks: ChildMask, on: ChildMask): Promise<Unhealed | undefined> {
    const { set, ctx, inode } = this.#job
    const fd = this.#job.fd(OpenFlag.RDONLY)
    const blame = blameStep(set, inode, sinks, countersOf(ChangeKind.DATA, 1))
    const steps: Step[] = [blame, { fop: 'fsync', args: { fd, datasync: false } }]
    const replies = await set.onAll(on, async child => {
      const reply = await child.compound(ctx, { steps })
      return reply.ok ? reply.replies.at(-1) : reply
    })
    fd.unref()
    const [failed] = failuresIn(replies)
    return failed && unhealed(failed.errno, `a brick cannot be blamed: ${errnoText(failed.errno)}`)
  }

  /** A reason to heal the whole file, whatever ranges the bricks have recorded. */
  #doubt({ sinks }: Plan, replicas: Replicas, resolution?: Resolution): string | undefined {
    const { set, members } = this.#job
    if (indices(sinks & set.dataBricks).some(sink => statOf(replicas, sink).size === 0))
      return 'a sink is empty'
    if (without(set.dataBricks, members) !== NO_CHILDREN) return 'a brick is down'
    if (resolution !== undefined) return 'it is in split-brain'
    const damaged = this.#cut | this.#preserved | marked(replicas)
    return damaged === NO_CHILDREN ? undefined : 'a replica is damaged'
  }

  /** Copies the data. Returns the source's final attributes, with the whole file locked again. */
  async #transfer(
    plan: Plan,
    replicas: Replicas,
    source: Iatt,
    doubt: string | undefined,
  ): Promise<Iatt | Unhealed> {
    const { set, inode, members } = this.#job
    const sizes = replicas.map(replica => (isReplica(replica) ? replica.stat.size : 0))
    if (plan.source === set.arbiter) return source
    // An arbiter stores no data: its file stays empty, and only gets the times.
    const sinks = plan.sinks & set.dataBricks
    const copy = new DataCopy(this.#job, {
      source: plan.source,
      spares: this.#choice.spares(replicas, plan),
      readsSuspects: this.#choice.readsSuspects,
      sinks: plan.sinks,
      sizes,
      sparse: isSparse(source),
      compare: this.#compares(sinks, sizes),
    })
    this.#copy = copy
    if (sinks === NO_CHILDREN) return source
    const units = set.options['data-self-heal-window-size']
    const window = units * limitOf(set.env, 'healWindowUnitBytes', source.size / units)
    const file = { set, gfid: inode.gfid, bricks: members & set.dataBricks, size: source.size }
    const scope = await chooseScope(file, doubt)
    await copy.resize(source.size, this.#cut)
    const keepsLock = source.size <= window
    if (!keepsLock) await this.#locks.release(this.#whole)
    const extents = scopedExtents(file, scope, copy.extentQuery(source, window))
    const problem = await this.#windows(extents, keepsLock ? undefined : replicas)
    if (problem !== undefined || keepsLock) return problem ?? source
    const now = await this.#lockAndLookUp(this.#whole)
    if ('kind' in now) return now
    this.#missing = where(now.length, index => this.#hasMissed(index, replicas, now))
    for (const used of copy.usedSources) if (has(this.#missing, used)) return this.#outdated(used)
    return statOf(now, plan.source)
  }

  /** Fails unless every replica is found, because any one may be alone to blame the source. */
  async #lockAndLookUp(locks: readonly Lock[]): Promise<Replicas | Unhealed> {
    const job = this.#job
    const taken = await this.#locks.take(
      locks.map(lock => ({ lock })),
      [lookupStep(job)],
    )
    if ('ok' in taken) return lockFailed(taken.errno)
    const replicas = taken.map(replies => parseReplica(job.set, replies[0]))
    return missingReplica(job, replicas) ?? replicas
  }

  /**
   * True if the source was blamed during the heal. A client that could not reach it wrote to the
   * sinks, and the copy would overwrite that. The sinks stay blamed; the next heal has a
   * better source.
   */
  #hasMissed(source: number, before: Replicas, now: Replicas): boolean {
    const blamed = (replica: Replicas[number]): number =>
      isReplica(replica) ? (pendingOf(replica.log, ChangeKind.DATA)[source] ?? 0) : 0
    return now.some((replica, index) => blamed(replica) > blamed(before[index]))
  }

  #outdated(index: number): Unhealed {
    const source = this.#job.brick(index)
    return unhealed(Errno.EAGAIN, `${source}, the source, missed a write during the heal`)
  }

  #compares(sinks: ChildMask, sizes: readonly number[]): boolean {
    const algorithm = this.#job.set.options['data-self-heal-algorithm']
    if (algorithm !== 'dynamic') return algorithm === 'diff'
    return indices(sinks).some(sink => (sizes[sink] ?? 0) > 0)
  }

  /** Locks each window, unless the whole file is locked. `before`: the replicas when that lock was released. */
  async #windows(extents: AsyncIterable<Extent>, before?: Replicas): Promise<Unhealed | undefined> {
    const copy = this.#copy as DataCopy
    for await (const extent of extents) {
      const { kind, offset, length } = extent
      if (copy.activeSinks === NO_CHILDREN) break
      if (kind === 'reserved') await copy.reserve(extent)
      if (kind !== 'data') continue
      const lock = rangeLock(this.#job, this.#job.domain, BigInt(offset), BigInt(length))
      const now = before && (await this.#lockAndLookUp([lock]))
      if (now !== undefined && 'kind' in now) return now
      if (before !== undefined && now !== undefined) {
        const outdated = where(now.length, index => this.#hasMissed(index, before, now))
        if (has(outdated, copy.source)) return this.#outdated(copy.source)
        copy.dropSpares(outdated)
      }
      const errno = await copy.window(offset, length)
      if (before !== undefined) await this.#locks.release([lock])
      if (errno !== undefined) return this.#unreadable(copy.source, errno)
    }
    return undefined
  }

  #unreadable(source: number, errno: Errno): Unhealed {
    return unhealed(errno, `${this.#job.brick(source)}, the source: ${errnoText(errno)}`)
  }

  /**
   * Gives the sinks the source's times, fsyncs them, and clears the blame. A good replica whose
   * fsync fails is blamed instead. `absent`: see `absentToBlame`.
   */
  async #finish(
    plan: Plan,
    replicas: Replicas,
    times: Iatt,
    absent: ChildMask,
  ): Promise<Outcome | 'again'> {
    const { set, inode, loc } = this.#job
    const setTimes: Step = { fop: 'setattr', args: { loc, stat: times, valid: TIMES } }
    const [unsynced = []] = await Promise.all([
      this.#copy?.syncOthers(plan.sinks),
      this.#copy?.onSinks(plan.sinks, fd => [
        setTimes,
        { fop: 'fsync', args: { fd, datasync: false } },
      ]),
    ])
    const earlier = [...this.#unsynced].filter(([index]) => !has(plan.sinks, index))
    const lost = new Map([...earlier, ...unsynced])
    const sinks = [...lost.keys()].reduce((all, index) => all | only(index), plan.sinks)
    let lostSources = NO_CHILDREN
    for (const [index, errno] of lost) {
      if (this.#copy?.usedSources.has(index) !== true) continue
      if (this.#job.isPartial || !mayLoseData('fsync', failure(errno)))
        return this.#unreadable(index, errno)
      lostSources |= only(index)
    }
    // Such a source may have served old data, so its copy counts only if no better replica exists.
    const hasBetter = lostSources !== NO_CHILDREN && without(set.dataBricks, sinks) !== NO_CHILDREN
    const filled = this.#copy?.activeSinks ?? plan.sinks
    // A sink that has missed a change cannot replace it. After a missed truncate, it lacks even older data.
    if (lostSources !== NO_CHILDREN && !hasBetter && (filled & this.#missing) !== NO_CHILDREN) {
      const source = indices(lostSources)[0] as number
      if (this.#unsynced.has(source)) return this.#unreadable(source, lost.get(source) as Errno)
      for (const [index, errno] of lost) this.#unsynced.set(index, errno)
      return 'again'
    }
    const healed = hasBetter ? NO_CHILDREN : filled
    const needed = lostSources === NO_CHILDREN ? set.all : set.dataBricks
    if (!hasBetter && (healed & needed) === NO_CHILDREN) return this.#sinkFailed()
    const on = without(this.#job.members, sinks) | healed
    const unrecorded = await blameAbsent(this.#job, replicas, ChangeKind.DATA, { absent, on })
    if (unrecorded !== undefined) return unrecorded
    const undone = { kind: ChangeKind.DATA, replicas, sinks, healed }
    // If the sources' blame went first, clients would take the blame of an outvoted sink for a split-brain.
    const outvoted = healed & accusersOf(ChangeKind.DATA, logsOf(replicas), only(plan.source))
    // Likewise, a source that becomes a sink must stop blaming before it is blamed.
    const first = lostSources === NO_CHILDREN || hasBetter ? outvoted : lostSources
    // `HEAL_COMPLETE` clears the records of changed ranges, which GlusterFS's bricks lack.
    const isComplete = !this.#job.isPartial && healed === sinks && set.areAshlar(set.all)
    const xdata = isComplete ? new Dict().setInt(HEAL_COMPLETE, 1) : undefined
    const undoOn =
      (bricks: ChildMask) =>
      (index: number): Step[] =>
        has(bricks, index) ? [undoStep(set, inode, undone, index, xdata)] : []
    const failed =
      (await this.#locks.finish([], undoOn(first))) ??
      (await this.#locks.finish([...this.#whole, this.#guard], undoOn(without(set.all, first))))
    if (healed !== plan.sinks && !hasBetter) return this.#sinkFailed()
    for (const [index, why] of lost)
      return unhealed(why, `${this.#job.brick(index)} cannot sync it: ${errnoText(why)}`)
    if (failed === undefined) return HEALED
    return unhealed(Errno.EIO, `${this.#job.brick(failed)} failed to clear the changelog`)
  }

  #sinkFailed(): Unhealed {
    const [sink, errno] = [...(this.#copy?.failures ?? [])][0] ?? [0, Errno.EIO]
    const text = errno === Errno.ENOSPC ? 'the brick is full' : errnoText(errno)
    return unhealed(errno, `${this.#job.brick(sink)} failed to write the data: ${text}`)
  }
}
