/**
 * The names that an entry heal inspects: those in the granular entry indices, or all names on which
 * the bricks' listings differ. Source: xlators/cluster/afr/src/afr-self-heal-entry.c.
 */

import { Errno, errnoText, type Failure, isInternalEntry } from '@ashlar/core'
import { ChangeKind, indices, without } from '@ashlar/formats'
import { eachDifferingName } from '../../shared/heal/differing-names.ts'
import { IndexView } from '../../shared/heal/index-view.ts'
import { type Replicas, isReplica } from './replicas.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import type { EntrySource } from './name-plan.ts'

/** Names of one directory that are held in memory. */
const NAMES_MAX = 65_536

export interface EntryNames {
  /** A full entry heal: all names are inspected, not only the indexed ones. */
  readonly full: boolean
  /** Calls `heal` with up to `size` names at a time until it returns false. */
  each(
    size: number,
    heal: (names: readonly string[]) => Promise<boolean>,
  ): Promise<Unhealed | undefined>
  /** Records that these names are healed. */
  done(names: readonly string[]): void
  /** After an incomplete heal: removes the healed names from the index, and leaves the rest. */
  removeHealed(): Promise<void>
}

export function entryNames(job: HealJob, replicas: Replicas, at: EntrySource): EntryNames {
  const granular = job.set.options['granular-entry-heal'] && !needsFullHeal(replicas)
  return granular ? new GranularNames(job, at) : new AllNames(job)
}

/** On a directory, the data counters request a full entry heal. No index has the names of an interrupted change. */
function needsFullHeal(replicas: Replicas): boolean {
  return replicas.some(
    replica =>
      isReplica(replica) &&
      (replica.log.dirty[ChangeKind.ENTRY] !== 0 ||
        replica.log.pending.some(counters => counters[ChangeKind.DATA] !== 0)),
  )
}

/** True for the internal entries of the root. */
function isOwn(job: HealJob, name: string): boolean {
  return job.inode.isRoot && isInternalEntry(name)
}

function unread(job: HealJob, index: number, failure: Failure): Unhealed {
  return unhealed(
    failure.errno,
    `${job.brick(index)} cannot be listed: ${errnoText(failure.errno)}`,
  )
}

/** Passes names on in batches, without duplicates up to `NAMES_MAX` names. */
class Batches {
  readonly #size: number
  readonly #heal: (names: readonly string[]) => Promise<boolean>
  readonly #seen = new Set<string>()
  #waiting: string[] = []
  #going = true

  constructor(size: number, heal: (names: readonly string[]) => Promise<boolean>) {
    this.#size = size
    this.#heal = heal
  }

  get count(): number {
    return this.#seen.size
  }

  async add(names: Iterable<string>): Promise<boolean> {
    for (const name of names) {
      if (this.#seen.has(name)) continue
      if (this.#seen.size < NAMES_MAX) this.#seen.add(name)
      this.#waiting.push(name)
      if (this.#waiting.length >= this.#size) await this.flush()
      if (!this.#going) break
    }
    return this.#going
  }

  async flush(): Promise<void> {
    const names = this.#waiting
    this.#waiting = []
    if (names.length > 0 && this.#going) this.#going = await this.#heal(names)
  }
}

class AllNames implements EntryNames {
  readonly full = true
  readonly #job: HealJob

  constructor(job: HealJob) {
    this.#job = job
  }

  /** No lock is needed: a concurrent change reaches all bricks, or is recorded in the changelog. */
  async each(
    size: number,
    heal: (names: readonly string[]) => Promise<boolean>,
  ): Promise<Unhealed | undefined> {
    const job = this.#job
    const { set, ctx, inode: directory } = job
    const batches = new Batches(size, heal)
    const unlisted = await eachDifferingName(
      { set, ctx, directory, bricks: indices(job.members), ignores: name => isOwn(job, name) },
      names => batches.add(names),
    )
    if (unlisted !== undefined) return unread(job, unlisted.brick, unlisted)
    await batches.flush()
    return undefined
  }

  done(): void {}

  async removeHealed(): Promise<void> {}
}

class GranularNames implements EntryNames {
  #full = false
  readonly #job: HealJob
  readonly #at: EntrySource
  readonly #done: string[] = []

  constructor(job: HealJob, at: EntrySource) {
    this.#job = job
    this.#at = at
  }

  get full(): boolean {
    return this.#full
  }

  async each(
    size: number,
    heal: (names: readonly string[]) => Promise<boolean>,
  ): Promise<Unhealed | undefined> {
    const batches = new Batches(size, heal)
    // Read the sinks' indices too: a source that was once a sink has blamed others for names that
    // it has not indexed.
    const { sinks, sources } = this.#at
    for (const index of [...indices(sinks), ...indices(without(sources, sinks))]) {
      const failed = await this.#view(index).eachName(this.#job.inode.gfid, names =>
        batches.add(names),
      )
      if (failed !== undefined) return unread(this.#job, index, failed)
    }
    await batches.flush()
    if (batches.count > 0) return undefined
    // Pending counters without an indexed name come from a client without granular entry heal.
    this.#full = true
    return new AllNames(this.#job).each(size, heal)
  }

  done(names: readonly string[]): void {
    if (this.#done.length < NAMES_MAX) this.#done.push(...names)
  }

  async removeHealed(): Promise<void> {
    const { set, inode } = this.#job
    const failed = await Promise.all(
      indices(set.all).map(index => this.#view(index).removeNames(inode.gfid, this.#done)),
    )
    for (const each of failed) {
      if (each !== undefined && each.errno !== Errno.ENOENT)
        set.env.log.debug('cannot remove healed names from the granular entry index', {
          errno: each.errno,
        })
    }
  }

  #view(index: number): IndexView {
    return new IndexView(this.#job.set, index, this.#job.ctx)
  }
}
