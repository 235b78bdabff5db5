/**
 * Data heal: copies a file's data from the heal source to the sinks. For a file larger than one
 * window only the current window is locked, so clients can read and write meanwhile. Their writes
 * go to the sinks too, and they blame a sink that fails one.
 * Source: xlators/cluster/afr/src/afr-self-heal-data.c.
 */

import { Errno, errnoText, type Iatt, SetAttr, type Step } from '@ashlar/core'
import { ChangeKind, pendingOf } from '../../../afr-changelog.ts'
import { isSparse } from '../../../extents.ts'
import { type ChildMask, indices, NO_CHILDREN, only, without } from '../../shared/child-mask.ts'
import type { Resolution } from '../../shared/heal/healer.ts'
import {
  lookupStep,
  type Replicas,
  isReplica,
  missingReplica,
  parseReplica,
  statOf,
} from './replicas.ts'
import { BLOCK_BYTES, DataCopy } from './data-copy.ts'
import { type Plan, planData } from './data-plan.ts'
import { HealLocks, type Lock, rangeLock } from './heal-locks.ts'
import { CLEAN, HEALED, type HealJob, type Outcome, type Unhealed, unhealed } from './job.ts'
import { absentToBlame } from './partial.ts'
import { blameAbsent, undoStep } from './undo.ts'

const NOT_LOST: ReadonlyMap<number, Errno> = new Map()

export const TIMES = SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME

export async function healData(job: HealJob, resolution?: Resolution): Promise<Outcome> {
  const heal = new DataHeal(job)
  try {
    return await heal.run(resolution)
  } finally {
    await heal.end()
  }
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
  readonly #whole: Lock
  #copy: DataCopy | undefined

  constructor(job: HealJob) {
    this.#job = job
    this.#locks = new HealLocks(job)
    this.#guard = rangeLock(job, job.healDomain, 0n, 0n)
    this.#whole = rangeLock(job, job.domain, 0n, 0n)
  }

  async end(): Promise<void> {
    this.#copy?.close()
    await this.#locks.release()
  }

  async run(resolution: Resolution | undefined): Promise<Outcome> {
    const { set } = this.#job
    const wanted = [{ lock: this.#guard, tieBreaker: true }, { lock: this.#whole }]
    const taken = await this.#locks.take(wanted, [lookupStep(this.#job)])
    if ('ok' in taken) return lockFailed(taken.errno)
    const replicas = taken.map(replies => parseReplica(set, replies[0]))
    const missing = missingReplica(this.#job, replicas)
    if (missing !== undefined) return missing
    const plan = planData(set, replicas, resolution)
    if ('kind' in plan) return plan
    if (plan.sinks === NO_CHILDREN) return CLEAN
    const absent = absentToBlame(set, replicas, ChangeKind.DATA, plan.sinks)
    if (typeof absent !== 'number') return absent
    const source = statOf(replicas, plan.source)
    const times = await this.#transfer(plan, replicas, source)
    return 'kind' in times ? times : this.#finish(plan, replicas, times, absent)
  }

  /** Copies the data. Returns the source's final attributes, with the whole file locked again. */
  async #transfer(plan: Plan, replicas: Replicas, source: Iatt): Promise<Iatt | Unhealed> {
    const { set } = this.#job
    const sizes = replicas.map(replica => (isReplica(replica) ? replica.stat.size : 0))
    if (plan.source === set.arbiter) return source
    // An arbiter stores no data: its file stays empty, and only gets the times.
    const sinks = plan.sinks & set.dataBricks
    const copy = new DataCopy(this.#job, {
      source: plan.source,
      sinks: plan.sinks,
      sizes,
      sparse: isSparse(source),
      compare: this.#compares(sinks, sizes),
    })
    this.#copy = copy
    if (sinks === NO_CHILDREN) return source
    const window = BLOCK_BYTES * set.options['data-self-heal-window-size']
    await copy.onSinks(plan.sinks, (fd, sink) =>
      sizes[sink] === source.size ? [] : [{ fop: 'ftruncate', args: { fd, offset: source.size } }],
    )
    const keepsLock = source.size <= window
    if (!keepsLock) await this.#locks.release([this.#whole])
    const problem = await this.#windows(plan, source, window, keepsLock)
    if (problem !== undefined || keepsLock) return problem ?? source
    const again = await this.#locks.take([{ lock: this.#whole }], [lookupStep(this.#job)])
    if ('ok' in again) return lockFailed(again.errno)
    const now = again.map(replies => parseReplica(set, replies[0]))
    const after = now[plan.source]
    if (!isReplica(after)) return this.#unreadable(plan, Errno.EIO)
    return this.#hasMissed(plan.source, replicas, now) ? this.#outdated(plan) : after.stat
  }

  /**
   * True if the source was blamed during the heal. A client that could not reach it wrote to the
   * sinks, and the copy may have overwritten that. The sinks stay blamed; the next heal has a
   * better source.
   */
  #hasMissed(source: number, before: Replicas, now: Replicas): boolean {
    const blamed = (replica: Replicas[number]): number =>
      isReplica(replica) ? (pendingOf(replica.log, ChangeKind.DATA)[source] ?? 0) : 0
    return now.some((replica, index) => blamed(replica) > blamed(before[index]))
  }

  #outdated(plan: Plan): Unhealed {
    const source = this.#job.brick(plan.source)
    return unhealed(Errno.EAGAIN, `${source}, the source, missed a write during the heal`)
  }

  #compares(sinks: ChildMask, sizes: readonly number[]): boolean {
    const algorithm = this.#job.set.options['data-self-heal-algorithm']
    if (algorithm !== 'dynamic') return algorithm === 'diff'
    return indices(sinks).some(sink => (sizes[sink] ?? 0) > 0)
  }

  /** Locks each window, unless the whole file is `locked`. */
  async #windows(
    plan: Plan,
    source: Iatt,
    window: number,
    locked: boolean,
  ): Promise<Unhealed | undefined> {
    const copy = this.#copy as DataCopy
    for await (const extent of copy.extents(source, window)) {
      const { kind, offset, length } = extent
      if (copy.activeSinks === NO_CHILDREN) break
      if (kind === 'reserved') await copy.reserve(extent)
      if (kind !== 'data') continue
      const lock = rangeLock(this.#job, this.#job.domain, BigInt(offset), BigInt(length))
      const taken = locked ? [] : await this.#locks.take([{ lock }])
      if ('ok' in taken) return lockFailed(taken.errno)
      const errno = await copy.window(offset, length)
      if (!locked) await this.#locks.release([lock])
      if (errno !== undefined) return this.#unreadable(plan, errno)
    }
    return undefined
  }

  #unreadable(plan: Plan, errno: Errno): Unhealed {
    return unhealed(errno, `${this.#job.brick(plan.source)}, the source: ${errnoText(errno)}`)
  }

  /**
   * Fsyncs the sinks, sets their times to the source's, and clears the blame. A good replica whose
   * fsync fails is blamed instead. `absent`: see `absentToBlame`.
   */
  async #finish(plan: Plan, replicas: Replicas, times: Iatt, absent: ChildMask): Promise<Outcome> {
    const { set, inode, loc } = this.#job
    const setTimes: Step = { fop: 'setattr', args: { loc, stat: times, valid: TIMES } }
    const [lost = NOT_LOST] = await Promise.all([
      this.#copy?.syncOthers(plan.sinks),
      this.#copy?.onSinks(plan.sinks, fd => [
        { fop: 'fsync', args: { fd, datasync: false } },
        setTimes,
      ]),
    ])
    const errno = lost.get(plan.source)
    if (errno !== undefined) return this.#unreadable(plan, errno)
    const healed = this.#copy === undefined ? plan.sinks : this.#copy.activeSinks
    if (healed === NO_CHILDREN) return this.#sinkFailed()
    const sinks = [...lost.keys()].reduce((all, index) => all | only(index), plan.sinks)
    const on = without(this.#job.members, sinks) | healed
    const unrecorded = await blameAbsent(this.#job, replicas, ChangeKind.DATA, { absent, on })
    if (unrecorded !== undefined) return unrecorded
    const undone = { kind: ChangeKind.DATA, replicas, sinks, healed }
    const failed = await this.#locks.finish([this.#whole, this.#guard], index => [
      undoStep(set, inode, undone, index),
    ])
    if (healed !== plan.sinks) return this.#sinkFailed()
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
