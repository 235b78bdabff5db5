/**
 * Heals one inode: its data or entries, then its metadata, then the versions and dirty counters.
 * A lock in the domain `<name>:self-heal` excludes other healers, GlusterFS's included.
 */

import {
  Dict,
  Errno,
  errnoText,
  failure,
  type Gfid,
  type Inode,
  type LockHandle,
  S_IFDIR,
  S_IFREG,
} from '@ashlar/core'
import {
  type ChildMask,
  first,
  type FragmentState,
  has,
  HEAL_COMPLETE,
  NO_CHILDREN,
  only,
  pairDifference,
  where,
  WHOLE_FILE,
  withInitialState,
  ZERO_PAIR,
} from '@ashlar/formats'
import { HEAL_CTX, healLock } from '../../shared/heal/context.ts'
import { healNameless, type NamelessRules } from '../../shared/heal/nameless.ts'
import { syncBricks, syncInode } from '../../shared/heal/sync.ts'
import { LINKS_DIFFER } from '../../shared/link-changes.ts'
import { namesOn, placeByNames } from '../../shared/paths-on-brick.ts'
import { failuresIn, succeeded } from '../../shared/replies.ts'
import { lockStep } from '../acquire.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change, type InodeLock } from '../inode-lock.ts'
import { dataScope, dataSinks, prepareSinks, rebuild } from './data.ts'
import { EntryHeal } from './entry.ts'
import { healMetadata } from './metadata.ts'
import { NameHealer } from './name.ts'
import {
  brickNames,
  DISCONNECTED,
  firstFailure,
  locked,
  type Unhealed,
  unhealed,
} from './outcome.ts'
import { recordedNames } from './recorded-names.ts'
import { type Survey, survey } from './survey.ts'
import { isTorn } from '../undo/damage.ts'

export type Outcome =
  | { readonly kind: 'gone' | 'clean' | 'busy' | 'healed' }
  /** `progress`: a brick was changed, which may let other heals proceed. */
  | ({ readonly kind: 'failed'; readonly progress: boolean } & Unhealed)

export interface HealRequest {
  /** Compare the entries of a directory even if its xattrs show no damage. */
  readonly thorough: boolean
  /** An outdated brick stays so while its link count differs. */
  readonly awaitsLinks?: boolean
  readonly stopped: () => boolean
}

export function healInode(set: DisperseSet, gfid: Gfid, request: HealRequest): Promise<Outcome> {
  return set.withInode(gfid, 0, async inode => {
    let found = await survey(set, inode)
    if (found.missing !== NO_CHILDREN && found.stat?.nlink === 0) {
      const result = await healNameless(set, namelessRules(set), inode)
      if (result === 'gone') return { kind: 'gone' }
      if (typeof result === 'object')
        return {
          kind: 'failed',
          progress: false,
          ...unhealed(result.errno, errnoText(result.errno)),
        }
      found = await survey(set, inode)
    }
    if (found.kind === 'gone') return { kind: 'gone' }
    if (found.stat !== undefined) inode.table.link(inode, found.stat)
    const undamaged = found.kind !== 'damaged'
    if (found.kind !== 'damaged' && !(request.thorough && inode.isDirectory))
      return { kind: found.kind }
    if (request.awaitsLinks === true && found.lacksLinks === true)
      return { kind: 'failed', progress: false, ...unhealed(Errno.EAGAIN, LINKS_DIFFER) }
    const heal = new InodeHeal(set, inode, request)
    const failed = await heal.run(found)
    if (failed === BUSY) return { kind: 'busy' }
    if (failed !== undefined) return { kind: 'failed', progress: heal.progress, ...failed }
    return { kind: undamaged && !heal.progress ? 'clean' : 'healed' }
  })
}

export function namelessRules(set: DisperseSet): NamelessRules {
  return {
    async mark(inode, holders) {
      // Without a source, the empty fragments could form a quorum with those that have missed every write.
      if ((await survey(set, inode)).stale === undefined) return failure(Errno.EIO)
      return failuresIn(
        await set.addTo(holders, HEAL_CTX, inode, () => ({ dirty: Change.METADATA })),
      )[0]
    },
    emptyState: () => withInitialState(undefined, set.config),
  }
}

const BUSY = unhealed(Errno.EAGAIN, 'another process is healing it')

class InodeHeal {
  readonly #set: DisperseSet
  readonly #inode: Inode
  readonly #stopped: () => boolean
  readonly #thorough: boolean
  readonly #names: NameHealer
  readonly #entries: EntryHeal
  /** Of the lock in the self-heal domain. */
  readonly #guard: LockHandle
  #promoted = false

  constructor(set: DisperseSet, inode: Inode, { stopped, thorough }: HealRequest) {
    this.#thorough = thorough
    this.#set = set
    this.#inode = inode
    this.#stopped = stopped
    this.#names = new NameHealer(set)
    this.#entries = new EntryHeal(set, inode, this.#names, stopped)
    this.#guard = healLock(set)
  }

  get progress(): boolean {
    return this.#promoted || this.#names.progress
  }

  async run({ present, missing, stale, stat }: Survey): Promise<Unhealed | undefined> {
    const set = this.#set
    if (missing !== NO_CHILDREN && set.hasQuorum(present)) {
      const failed = await this.#healOwnEntry(present)
      if (failed !== undefined && stale === NO_CHILDREN) return failed
    } else if (set.up !== set.all && stale === NO_CHILDREN) {
      return this.#incomplete(set.up)
    }
    const ctx = this.#guard.owner
    const send = (bricks: ChildMask, how: 'try' | 'unlock') => {
      const { args } = lockStep(`${set.name}:self-heal`, ctx, this.#inode, how)
      return set.onAll(bricks, child => child.inodelk(ctx, args))
    }
    // The first brick breaks the tie, so that two healers do not both give up.
    const leader = present === NO_CHILDREN ? NO_CHILDREN : only(first(present))
    let held = NO_CHILDREN
    try {
      for (const bricks of [leader, set.up & ~leader]) {
        const replies = await send(bricks, 'try')
        held |= succeeded(replies)
        if (failuresIn(replies).some(({ errno }) => errno === Errno.EAGAIN)) return BUSY
      }
      if (!set.hasQuorum(held))
        return unhealed(Errno.EIO, `fewer than ${set.dataCount} bricks have it`)
      return await this.#heal(stat?.blocks ?? 0)
    } finally {
      await this.#entries.end()
      await send(held, 'unlock')
    }
  }

  /** The parent need not be in any index, for example if a brick's disk lost the file. */
  async #healOwnEntry(present: ChildMask): Promise<Unhealed | undefined> {
    const set = this.#set
    const child = set.child(first(present))
    const names = await namesOn(child, HEAL_CTX, this.#inode)
    const place = await placeByNames(child, HEAL_CTX, this.#inode, names)
    if ('ok' in place) return this.#incomplete(present)
    return set.withInode(place.parent, S_IFDIR, parent =>
      locked(set, parent, lock => this.#names.heal(lock, place.name)),
    )
  }

  async #heal(blocks: number): Promise<Unhealed | undefined> {
    const set = this.#set
    const inode = this.#inode
    const stopped = this.#stopped
    let sinks = NO_CHILDREN
    let scope = WHOLE_FILE
    let recorded: string[] | undefined
    const start = await locked(set, inode, async lock => {
      // The heal's own changes would spoil the logs, from which an absent brick lets the file be recovered.
      if (lock.undo.inherited === 'preserve' && lock.present !== set.all)
        return this.#incomplete(lock.present)
      if (lock.damage.awaitsRecovery && isTorn(lock.damage, set.dataCount, 0, lock.size))
        return unhealed(Errno.EIO, 'an interrupted write cannot be recovered yet')
      if (inode.isDirectory && !this.#thorough) recorded = await recordedNames(set, lock)
      await lock.level()
      if (inode.isDirectory) await this.#entries.begin(lock.present)
      if (inode.type !== S_IFREG) return lock
      sinks = dataSinks(set, lock)
      scope = await dataScope(set, lock, sinks)
      return (await prepareSinks(set, lock, sinks, scope)) ?? lock
    })
    if (!start.ok) return start
    const bricks = start.present
    let failed: Unhealed | undefined
    if (inode.isDirectory) failed = await this.#entries.run(recorded)
    else if (inode.type === S_IFREG && (sinks !== NO_CHILDREN || start.suspect))
      failed = await rebuild(set, { start, blocks, sinks, scope, stopped })
    if (failed !== undefined) return failed

    return locked(set, inode, async end => {
      if (inode.isDirectory) {
        // Clients do not send entry operations to a stale brick, so repeat with the lock held.
        if (end.initial.version[0] !== start.initial.version[0])
          failed = await this.#entries.finish(end)
        // The sources' marks of the new entries must be on the disks too.
        if (this.#names.progress)
          failed ??= firstFailure(set, await syncBricks(set, bricks, inode), 'flush')
      }
      return failed ?? this.#finish(start, end, sinks)
    })
  }

  /**
   * Gives the healed bricks the current version and size, and removes the dirty marks seen at the
   * start.
   */
  async #finish(start: InodeLock, end: InodeLock, sinks: ChildMask): Promise<Unhealed | undefined> {
    const set = this.#set
    const inode = this.#inode
    const before = (index: number): FragmentState => start.states[index] as FragmentState
    const now = (index: number): FragmentState => end.states[index] as FragmentState
    const target = end.initial
    const advance = target.version[0] - start.initial.version[0]
    // A brick that reconnected may have lost what was written to it.
    const steady =
      start.present & end.present & ~(set.lostBy(this.#guard) | set.lostBy(start.handle))
    const current = where(set.count, index => {
      if (!has(steady, index)) return false
      if (has(end.good, index) || inode.type !== S_IFREG) return true
      // A sink that missed a client's write has also missed a version update.
      if (has(sinks, index))
        return now(index).healing && now(index).version[0] - before(index).version[0] === advance
      return !has(dataSinks(set, end), index)
    })
    const unhealedMetadata = await healMetadata(set, end, current)
    if (unhealedMetadata !== undefined) return unhealedMetadata
    if (!end.handle.isIntact) return DISCONNECTED
    const promoted = await set.addTo(current & ~end.good, end.ctx, inode, index => ({
      version: pairDifference(target.version, now(index).version),
      healing: now(index).healing ? -1 : 0,
      size: inode.type === S_IFREG ? target.size - now(index).size : undefined,
    }))
    this.#promoted = succeeded(promoted) !== NO_CHILDREN
    const unpromoted = firstFailure(set, promoted, 'store the version')
    if (unpromoted !== undefined) return unpromoted
    const unsynced = firstFailure(set, await syncInode(set, current, inode), 'flush')
    if (unsynced !== undefined) return unsynced
    if (current !== set.all) return this.#incomplete(current)
    const hasRecords = inode.type === S_IFREG && set.areAshlar(set.all)
    const cleaned = await set.addTo(
      set.all,
      end.ctx,
      inode,
      index => ({ dirty: pairDifference(ZERO_PAIR, before(index).dirty) }),
      hasRecords ? new Dict().setInt(HEAL_COMPLETE, 1) : undefined,
    )
    return firstFailure(set, cleaned, 'clear the dirty mark')
  }

  #incomplete(healthy: ChildMask): Unhealed {
    const set = this.#set
    return unhealed(Errno.ENOTCONN, `waits for ${brickNames(set, set.all & ~healthy)}`)
  }
}
