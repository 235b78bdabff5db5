/**
 * Entry heal: gives a directory the same entries on all bricks. Without a heal source, nothing is
 * removed (conservative merge).
 *
 * Names are healed in batches, concurrently, with the whole directory locked. Creations run before
 * removals, so that a renamed file or directory keeps its data.
 * Source: xlators/cluster/afr/src/afr-self-heal-entry.c.
 */

import { BATCH_FILES_MAX, Dict, Errno, errnoText, limitOf, S_IFDIR, type Step } from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  first,
  has,
  NO_CHILDREN,
  only,
  pendingOf,
  without,
} from '@ashlar/formats'
import { syncBricks } from '../../shared/heal/sync.ts'
import { type CopiedNames, copyWholeFiles, withRoomFor } from '../../shared/heal/whole-files.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  lookupStep,
  type Replicas,
  type Replica,
  directionOf,
  isReplica,
  missingReplica,
  present,
  parseReplica,
  statOf,
} from './replicas.ts'
import { lockFailed, TIMES } from './data.ts'
import { type EntryNames, entryNames } from './entry-names.ts'
import { HealLocks, type Lock, nameLock } from './heal-locks.ts'
import { CLEAN, HEALED, type HealJob, type Outcome, type Unhealed, unhealed } from './job.ts'
import { planFor } from './name-lookup.ts'
import { type EntrySource, entrySource, type NameAction } from './name-plan.ts'
import { needsOf } from './needs.ts'
import { createOpenInodes } from './open-inodes.ts'
import { absentToBlame, lacksSource } from './partial.ts'
import { NameWorker } from './recreate.ts'
import { ctimeOf, greatest } from './split-brain.ts'
import { blameAbsent, syncFailure, undoStep } from './undo.ts'
import { copyRules } from './whole-files.ts'

const PURGE = 'glusterfs.xattrop-purge-index'

export async function healEntries(job: HealJob): Promise<Outcome> {
  job.inode.type ||= S_IFDIR
  await using heal = new EntryHeal(job)
  return await heal.run()
}

class EntryHeal {
  readonly #job: HealJob
  readonly #set: ReplicaSet
  readonly #locks: HealLocks
  readonly #guard: Lock
  readonly #whole: Lock
  readonly #worker: NameWorker
  /** The first failure. */
  #failed: Unhealed | undefined
  /** The bricks that may still lack a change. */
  #failing: ChildMask = NO_CHILDREN
  #names: EntryNames | undefined

  constructor(job: HealJob) {
    this.#job = job
    this.#set = job.set
    this.#locks = new HealLocks(job)
    this.#guard = nameLock(job.inode, job.healDomain, undefined)
    this.#whole = nameLock(job.inode, job.domain, undefined)
    this.#worker = new NameWorker(job)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#locks.release()
    await this.#worker.end()
  }

  async run(): Promise<Outcome> {
    const wanted = [{ lock: this.#guard, tieBreaker: true }, { lock: this.#whole }]
    const taken = await this.#locks.take(wanted, [lookupStep(this.#job)])
    if ('ok' in taken) return lockFailed(taken.errno)
    const replicas = taken.map(replies => parseReplica(this.#set, replies[0]))
    await this.#locks.release([this.#whole])
    const missing = this.#obstacle(replicas)
    if (missing !== undefined) return missing
    // Another daemon has healed the directory since the caller's lookup.
    if (replicas.every(isReplica) && !needsOf(this.#set, replicas).entry) return CLEAN
    if (this.#job.inode.isRoot) {
      const { hasOldClients, failed } = await createOpenInodes(this.#set, replicas)
      if (hasOldClients) return unhealed(Errno.EAGAIN, 'a client still has the old volfile')
      // A client without the password gets EPERM.
      if (failed?.errno === Errno.ENOTCONN || failed?.errno === Errno.EPERM)
        return unhealed(failed.errno, errnoText(failed.errno))
      // One damaged file must not keep the volume off the new bricks. But without their blame, they would prove it gone.
      if (failed !== undefined)
        this.#fail('an open file', unhealed(failed.errno, errnoText(failed.errno)))
    }
    this.#worker.begin(replicas)
    const at = this.#sourceOf(replicas)
    const absent = absentToBlame(this.#set, replicas, ChangeKind.ENTRY, at.sinks)
    if (typeof absent !== 'number') return absent
    const names = entryNames(this.#job, replicas, at)
    this.#names = names
    const unread = await names.each(
      copyRules(this.#job, at) === undefined
        ? limitOf(this.#set.env, 'healedNames')
        : BATCH_FILES_MAX,
      group => this.#healGroup(group, at),
    )
    if (unread !== undefined) return unread
    return this.#finish(replicas, at, names.full, absent)
  }

  #obstacle(replicas: Replicas): Unhealed | undefined {
    return missingReplica(this.#job, replicas) ?? lacksSource(this.#set, replicas, ChangeKind.ENTRY)
  }

  #sourceOf(replicas: Replicas): EntrySource {
    return entrySource(directionOf(this.#set, replicas, ChangeKind.ENTRY), present(replicas))
  }

  /** Copies what batches can, and then heals the other names. Returns false to abort the heal. */
  async #healGroup(names: readonly string[], initial: EntrySource): Promise<boolean> {
    let untried = copyRules(this.#job, initial) === undefined ? [] : names
    let left = names
    const healSome = (at: EntrySource): Promise<void> => {
      const some = left.slice(0, limitOf(this.#set.env, 'healedNames', left.length))
      left = left.slice(some.length)
      return this.#healNames(some, at)
    }
    const copySome = async (at: EntrySource): Promise<void> => {
      const { tried, copied } = await this.#copy(untried, at)
      untried = untried.slice(tried)
      left = left.filter(name => !copied.has(name))
      // This saves the next lock.
      if (untried.length === 0) await healSome(at)
    }
    let going = true
    while (going && untried.length > 0)
      going = await withRoomFor(this.#set, untried.length, () => this.#locked(copySome))
    while (going && left.length > 0) going = await this.#locked(healSome)
    return going
  }

  /** Runs `action` under the directory's lock. Returns false to abort the heal. */
  async #locked(action: (at: EntrySource) => Promise<void>): Promise<boolean> {
    const taken = await this.#locks.take([{ lock: this.#whole }], [lookupStep(this.#job)])
    if ('ok' in taken) {
      this.#abort(lockFailed(taken.errno))
      return false
    }
    try {
      const replicas = taken.map(replies => parseReplica(this.#set, replies[0]))
      const missing = this.#obstacle(replicas)
      if (missing !== undefined) this.#abort(missing)
      else await action(this.#sourceOf(replicas))
      return missing === undefined
    } finally {
      await this.#locks.release([this.#whole])
    }
  }

  async #copy(names: readonly string[], at: EntrySource): Promise<CopiedNames> {
    const { set, lock, inode: directory } = this.#job
    const rules = copyRules(this.#job, at)
    if (rules === undefined) return { tried: names.length, copied: new Set() }
    const done = await copyWholeFiles({ set, lock, directory, sinks: at.sinks, rules }, names)
    this.#names?.done([...done.copied])
    return done
  }

  async #healNames(names: readonly string[], at: EntrySource): Promise<void> {
    const plans = await Promise.all(names.map(name => this.#plan(name, at)))
    const kinds: NameAction['kind'][] = ['create', 'replace', 'remove']
    for (const kind of kinds) {
      await Promise.all(
        plans.flatMap(plan =>
          plan.actions
            .filter(action => action.kind === kind)
            .map(action => this.#perform(plan, action)),
        ),
      )
    }
    this.#names?.done(plans.filter(plan => !plan.failed).map(plan => plan.name))
  }

  async #plan(name: string, at: EntrySource): Promise<NamePlan> {
    const { replicas, planned } = await planFor(this.#job, name, at)
    if ('kind' in planned) {
      this.#fail(name, planned)
      return { name, replicas, actions: [], failed: true }
    }
    return { name, replicas, actions: planned, failed: false }
  }

  async #perform(plan: NamePlan, action: NameAction): Promise<void> {
    const problem = await this.#worker.perform(plan.name, plan.replicas, action)
    if (problem === undefined) return
    plan.failed = true
    const text = problem.errno === Errno.ENOSPC ? 'the brick is full' : errnoText(problem.errno)
    this.#fail(
      plan.name,
      unhealed(problem.errno, `${this.#job.brick(action.on)}: ${text}`),
      only(action.on),
    )
  }

  #abort(why: Unhealed): void {
    this.#failed ??= why
    this.#failing = this.#job.members
  }

  #fail(name: string, why: Unhealed, bricks = this.#job.members): void {
    this.#failing |= bricks
    if (this.#failed !== undefined && !(why.splitBrain && !this.#failed.splitBrain)) return
    this.#failed = { ...why, reason: `${name}: ${why.reason}` }
  }

  async #finish(
    replicas: Replicas,
    at: EntrySource,
    full: boolean,
    absent: ChildMask,
  ): Promise<Outcome> {
    const healed = this.#healedSinks(at)
    // Before the lock, so that clients do not wait for it. An interrupted heal or a lookup may have
    // changed a sink, even if this heal has not.
    const synced = await syncBricks(this.#set, this.#job.members, this.#job.inode)
    const unsynced = syncFailure(this.#job, synced)
    if (unsynced !== undefined) return this.#failed ?? unsynced
    if (healed === NO_CHILDREN) {
      await this.#pruneGranularIndex(replicas)
      return this.#failed ?? unhealed(Errno.EIO, 'nothing could be healed')
    }
    const taken = await this.#locks.take([{ lock: this.#whole }], [lookupStep(this.#job)])
    if ('ok' in taken) return lockFailed(taken.errno)
    const now = taken.map(replies => parseReplica(this.#set, replies[0]))
    const on = without(this.#job.members, at.sinks) | healed
    // A source's granular index has the names that the bricks which it blames have missed.
    const indexed = at.source >= 0 ? without(at.sources, at.sinks) : NO_CHILDREN
    const unrecorded = await blameAbsent(this.#job, replicas, ChangeKind.ENTRY, {
      absent,
      on: without(on, indexed),
    })
    if (unrecorded !== undefined) return unrecorded
    const undone = { kind: ChangeKind.ENTRY, replicas, sinks: at.sinks, healed, full }
    const granular = this.#set.options['granular-entry-heal']
    const purge = granular && !this.#job.isPartial ? new Dict().setInt(PURGE, 1) : undefined
    const failed = await this.#locks.finish([this.#whole, this.#guard], index => [
      ...this.#times(now, at, index),
      undoStep(this.#set, this.#job.inode, undone, index, purge),
    ])
    if (this.#failed !== undefined) return this.#failed
    if (failed === undefined) return HEALED
    return unhealed(Errno.EIO, 'a brick failed to clear the changelog')
  }

  /**
   * After an incomplete heal, removes the healed names from the granular index. Not if the
   * changelog has changed meanwhile: a healed name may be pending again. Nor in a partial heal: the
   * absent bricks may have missed it too.
   */
  async #pruneGranularIndex(before: Replicas): Promise<void> {
    if (this.#job.isPartial) return
    const taken = await this.#locks.take([{ lock: this.#whole }], [lookupStep(this.#job)])
    if ('ok' in taken) return
    try {
      const now = taken.map(replies => parseReplica(this.#set, replies[0]))
      if (now.every((replica, index) => sameEntryCounters(replica, before[index])))
        await this.#names?.removeHealed()
    } finally {
      await this.#locks.release([this.#whole])
    }
  }

  /**
   * The sinks whose blame may be cleared. A name that could not be planned holds back all sinks; a
   * failed action holds back only its brick.
   */
  #healedSinks(at: EntrySource): ChildMask {
    if (this.#failed === undefined) return at.sinks
    if (at.source < 0) return NO_CHILDREN
    return without(at.sinks, this.#failing)
  }

  /** Healing entries changes the directory's times: these steps reset them to the source's. */
  #times(replicas: Replicas, at: EntrySource, index: number): Step[] {
    if (present(replicas) !== this.#job.members) return []
    const from = at.source >= 0 ? at.source : first(greatest(replicas, present(replicas), ctimeOf))
    const targets = at.source >= 0 ? at.sinks : without(present(replicas), only(from))
    if (!has(targets, index)) return []
    const { loc } = this.#job
    return [{ fop: 'setattr', args: { loc, stat: statOf(replicas, from), valid: TIMES } }]
  }
}

/** True if a brick's entry counters are unchanged. */
function sameEntryCounters(now: Replicas[number], before: Replicas[number]): boolean {
  if (!isReplica(now) || !isReplica(before)) return false
  const notes = ({ log }: Replica): number[] => [
    log.dirty[ChangeKind.ENTRY],
    ...pendingOf(log, ChangeKind.ENTRY),
  ]
  const then = notes(before)
  return notes(now).every((value, index) => value === then[index])
}

interface NamePlan {
  readonly name: string
  readonly replicas: Replicas
  readonly actions: readonly NameAction[]
  failed: boolean
}
