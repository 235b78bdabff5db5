/**
 * Entry heal: heals the names that the bricks have recorded, or else those on which their listings differ.
 * Clients send no entry operation to a stale brick, so the heal must then catch up with their changes,
 * and end under the lock. The bricks report the changed names (formats/src/entry-watch.ts); if one
 * cannot, the directory is listed again.
 */

import {
  BATCH_FILES_MAX,
  Errno,
  gfidText,
  type Inode,
  isAtLimit,
  isBrickEntry,
  limitOf,
  nameByteLength,
} from '@ashlar/core'
import {
  type ChildMask,
  entryWatchCall,
  indices,
  NO_CHILDREN,
  WATCHED_NAMES_MAX,
  WATCHED_NAMES_PER_REPLY,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { eachDifferingName } from '../../shared/heal/differing-names.ts'
import { syncBricks } from '../../shared/heal/sync.ts'
import { copyWholeFiles, offersBatches, withRoomFor } from '../../shared/heal/whole-files.ts'
import { succeeded } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'
import type { NameHealer } from './name.ts'
import { firstFailure, locked, STOPPED, unhealed, type Unhealed } from './outcome.ts'
import { copyRules } from './whole-files.ts'

/** Clients get the directory's lock again after this time at the latest. */
const BATCH_MS = 250
const PASSES_MAX = 8
/** NAME_MAX of limits.h. */
const NAME_BYTES_MAX = 255

export class EntryHeal {
  readonly #set: DisperseSet
  readonly #directory: Inode
  readonly #names: NameHealer
  readonly #stopped: () => boolean
  readonly #failures = new Map<string, Unhealed>()
  #bricks = NO_CHILDREN
  /** The bricks that have begun a watch. */
  #watching = NO_CHILDREN
  /** The watches have every name that can differ after the last pass. */
  #watched = false
  /** How long the last pass has spent on healing names. */
  #healingMs = 0
  /** The entries that the last comparison has read from all bricks, if there was one. */
  #listed = Number.POSITIVE_INFINITY

  constructor(set: DisperseSet, directory: Inode, names: NameHealer, stopped: () => boolean) {
    this.#set = set
    this.#directory = directory
    this.#names = names
    this.#stopped = stopped
  }

  /** The caller holds the directory's lock, and calls `end` later. */
  async begin(bricks: ChildMask): Promise<undefined> {
    this.#bricks = bricks
    // GlusterFS's bricks do not record the names that change during a heal.
    if (!this.#set.areAshlar(bricks)) return
    const begun = succeeded(await this.#send(bricks, 'begin'))
    this.#watching |= begun
    this.#watched = begun === bricks
  }

  async end(): Promise<void> {
    await this.#send(this.#watching, 'end')
  }

  /** Takes the lock for each batch, and repeats until little is left for `finish`. See `recordedNames`. */
  async run(recorded: readonly string[] | undefined): Promise<Unhealed | undefined> {
    const set = this.#set
    const { clock } = set.env
    for (let pass = 1; pass <= PASSES_MAX; pass++) {
      const began = clock.monotonic()
      const changed =
        pass === 1
          ? recorded?.filter(name => isEntryName(this.#directory, name))
          : await this.#changedNames()
      let failed: Unhealed | undefined
      if (pass > 1 && changed === undefined)
        failed = await locked(set, this.#directory, () => this.begin(this.#bricks))
      failed ??= await this.#pass(changed)
      // This shortens the sync under the lock.
      if ((pass === 1 || changed === undefined) && this.#healingMs >= BATCH_MS)
        failed ??= firstFailure(set, await syncBricks(set, this.#bricks, this.#directory), 'flush')
      // Without watches, a further pass would not shorten the listing.
      const tookMs = this.#watched ? clock.monotonic() - began : this.#healingMs
      if (failed !== undefined || tookMs < BATCH_MS) return failed
    }
    return undefined
  }

  /** Heals the entries that clients have changed since `run`. */
  async finish(held: InodeLock): Promise<Unhealed | undefined> {
    const changed = await this.#changedNames()
    // Temporary files can leave more changed names than the directory has entries.
    const lists =
      changed !== undefined && changed.length > limitOf(this.#set.env, 'healedNames') + this.#listed
    return this.#pass(lists ? undefined : changed, held)
  }

  #send(bricks: ChildMask, action: 'begin' | 'take' | 'end') {
    const request = { action, directory: gfidText(this.#directory.gfid) }
    return this.#set.onAll(bricks, child => entryWatchCall.send(child, HEAL_CTX, request))
  }

  /** Undefined if the bricks' record is incomplete. */
  async #changedNames(): Promise<string[] | undefined> {
    const names = new Set<string>()
    for (let n = 0; this.#watched && n <= WATCHED_NAMES_MAX; n += WATCHED_NAMES_PER_REPLY) {
      const replies = await this.#send(this.#bricks, 'take')
      if (succeeded(replies) !== this.#bricks) break
      const pages = replies.map(reply => (reply?.ok === true ? reply.result : []))
      for (const name of pages.flat()) if (isEntryName(this.#directory, name)) names.add(name)
      if (pages.every(page => page.length < WATCHED_NAMES_PER_REPLY)) return [...names]
    }
    this.#watched = false
    return undefined
  }

  /** Heals the `changed` names, or else those on which the listings differ. */
  async #pass(changed: string[] | undefined, held?: InodeLock): Promise<Unhealed | undefined> {
    this.#healingMs = 0
    return (
      (await (changed === undefined ? this.#healDiffering(held) : this.#heal(changed, held))) ??
      // The old name of a renamed file can be removed only once the new name exists.
      (await this.#heal([...this.#failures.keys(), ...this.#names.asides], held)) ??
      this.#failures.values().next().value
    )
  }

  async #healDiffering(held: InodeLock | undefined): Promise<Unhealed | undefined> {
    const [set, directory] = [this.#set, this.#directory]
    this.#listed = 0
    const ignores = (name: string): boolean => {
      this.#listed += 1
      return isBrickEntry(directory.gfid, name)
    }
    let failed: Unhealed | undefined
    const unlisted = await eachDifferingName(
      { set, ctx: HEAL_CTX, directory, bricks: indices(this.#bricks), ignores },
      async names => (failed = await this.#heal(names, held)) === undefined,
    )
    const replies = set.children.map((_, index) =>
      index === unlisted?.brick ? unlisted : undefined,
    )
    return failed ?? firstFailure(set, replies, 'list the directory')
  }

  /** Copies what batches can. Returns the other names. */
  async #copyWhole(names: readonly string[]): Promise<readonly string[]> {
    const [set, directory] = [this.#set, this.#directory]
    const copied = new Set<string>()
    const copy = async (lock: InodeLock, some: readonly string[]): Promise<number> => {
      const sinks = without(set.all, lock.good)
      if (lock.present !== set.all || sinks === NO_CHILDREN) return names.length
      const job = { set, lock: lock.handle, directory, sinks, rules: copyRules(set, sinks) }
      const done = await copyWholeFiles(job, some)
      for (const name of done.copied) copied.add(name)
      return done.tried
    }
    for (let at = 0; at < names.length && offersBatches(set) && !this.#stopped();) {
      const some = names.slice(at, at + BATCH_FILES_MAX)
      const tried = await withRoomFor(set, some.length, () =>
        locked(set, directory, lock => copy(lock, some)),
      )
      if (typeof tried !== 'number') break
      at += tried
    }
    for (const name of copied) this.#failures.delete(name)
    this.#names.progress ||= copied.size > 0
    return names.filter(name => !copied.has(name))
  }

  /** Returns the failure that ends the heal. Those of single names go to `#failures`. */
  async #heal(all: readonly string[], held: InodeLock | undefined): Promise<Unhealed | undefined> {
    const { clock } = this.#set.env
    const began = clock.monotonic()
    const names = (held === undefined ? await this.#copyWhole(all) : all).toReversed()
    const healBatch = async (lock: InodeLock): Promise<Unhealed | undefined> => {
      // A brick that has failed to lock would miss this batch, and still be promoted.
      if (without(this.#bricks, lock.present) !== NO_CHILDREN)
        return unhealed(Errno.ENOTCONN, 'a brick has failed to lock the directory')
      const deadline = clock.monotonic() + BATCH_MS
      for (
        let count = 0;
        names.length > 0 && !isAtLimit(this.#set.env, 'healedNames', count);
        count++
      ) {
        const name = names.pop() as string
        const failed = await this.#names.heal(lock, name)
        if (failed === undefined) this.#failures.delete(name)
        else this.#failures.set(name, failed)
        if (clock.monotonic() > deadline) break
      }
      return undefined
    }
    while (names.length > 0) {
      if (this.#stopped()) return STOPPED
      const failed = await (held === undefined
        ? locked(this.#set, this.#directory, healBatch)
        : healBatch(held))
      if (failed !== undefined) return failed
    }
    this.#healingMs += clock.monotonic() - began
    return undefined
  }
}

/** A brick also records the names of operations that it rejects. Their lookups would fail the heal. */
function isEntryName(directory: Inode, name: string): boolean {
  return nameByteLength(name) <= NAME_BYTES_MAX && !isBrickEntry(directory.gfid, name)
}
