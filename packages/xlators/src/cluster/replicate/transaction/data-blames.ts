/**
 * DataBlames: blames the bricks that lack one file's data, and flushes the file on the others.
 * None of this needs the file's lock. eager-lock.ts and sync.ts decide when it is due.
 */

import {
  assert,
  type Ctx,
  Dict,
  type Failure,
  type Inode,
  internalFop,
  isGone,
  type Reply,
  type Step,
  type Subvolume,
  SYNC_BATCHED,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  countersOf,
  indices,
  NO_CHILDREN,
  size,
  without,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import type { RangeClaim } from '../../shared/claims.ts'
import { NO_QUORUM, succeeded, whose } from '../../shared/replies.ts'
import { openFdOf, type ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { Acquisition } from './acquisition.ts'
import { shiftedReplicas } from './append-offsets.ts'
import { type ChangelogUpdate, changelogStep } from './changelog-update.ts'
import type { Attempt } from './data-verdict.ts'
import { gfidLoc } from './lock-calls.ts'
import { isRefusal } from './refusal.ts'
import { callStep } from './steps.ts'

export const DATA_ONCE = countersOf(ChangeKind.DATA, 1)

export class DataBlames {
  /** This client has synced the file, so a power failure cannot undo its creation. */
  isStored = false
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #inode: Inode
  readonly #owner: Ctx

  constructor(set: ReplicaSet, selector: ReadSelector, inode: Inode, owner: Ctx) {
    this.#set = set
    this.#selector = selector
    this.#inode = inode
    this.#owner = owner
  }

  /** A shifted replica also blames itself, because the others may be too few to be part of every quorum. */
  async blameShifted(
    ctx: Ctx,
    held: Acquisition,
    offsets: readonly ChildMask[],
    done: ChildMask,
  ): Promise<Failure | undefined> {
    const shifted = await shiftedReplicas(this.#selector, ctx, this.#inode, held, offsets)
    if (typeof shifted !== 'number') return shifted
    if (shifted === NO_CHILDREN) return undefined
    const { synced } = await this.#flush(without(done, shifted))
    if (!(await this.#selector.hadGoodReplica(ctx, this.#inode, 'data', synced))) return NO_QUORUM
    const recorded = await this.#record(shifted, done)
    return this.#set.hasQuorum(succeeded(await this.fsync(recorded))) ? undefined : NO_QUORUM
  }

  async judgeSources(
    ctx: Ctx,
    done: ChildMask,
    replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  ): Promise<Attempt['sources']> {
    if (await this.#overrule(ctx, done, replies)) return 'overruled'
    const sure = this.#mayLoseFile(done) ? (await this.#flush(done)).synced : done
    return (await this.#selector.hadGoodReplica(ctx, this.#inode, 'data', sure)) ? 'good' : 'stale'
  }

  /**
   * Blames the stale bricks that have accepted a change which a good one refuses. Returns true if
   * the fop must fail. A brick whose disk has become read-only cannot record the blame.
   */
  async #overrule(
    ctx: Ctx,
    done: ChildMask,
    replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  ): Promise<boolean> {
    const set = this.#set
    const refusing = whose(replies, set.all, isRefusal)
    if (done === NO_CHILDREN || refusing === NO_CHILDREN) return false
    const state = await this.#selector.refresh(ctx, this.#inode)
    if ('ok' in state || (refusing & state.data & state.metadata) === NO_CHILDREN) return false
    if (set.hasQuorum(done) && (done & state.metadata) !== NO_CHILDREN) return false
    if ((await this.blame(done, refusing)) !== NO_CHILDREN) return true
    await this.#selector.refresh(ctx, this.#inode)
    return false
  }

  /** Blames `failed` on the bricks `done`; returns the bricks that recorded it. */
  async blame(failed: ChildMask, done: ChildMask, missed?: RangeClaim): Promise<ChildMask> {
    assert((failed & done) === NO_CHILDREN, 'a brick does not blame itself for a failure')
    const sources = done & this.#set.dataBricks
    // If the other data brick has died too, an arbiter's blame would leave the file without a source.
    const later = sources === NO_CHILDREN ? NO_CHILDREN : without(done, sources)
    let recorded = await this.#record(failed, without(done, later), missed)
    if (recorded !== NO_CHILDREN && later !== NO_CHILDREN)
      recorded |= await this.#record(failed, later, missed)
    if (this.#set.hasQuorum(recorded)) this.#set.unsynced.blamed(this.#inode.gfid, failed)
    return recorded
  }

  async #record(failed: ChildMask, done: ChildMask, missed?: RangeClaim): Promise<ChildMask> {
    const update: ChangelogUpdate = {
      ...this.subject,
      missed,
      blamed: failed,
      blame: DATA_ONCE,
      dirty: ZERO_COUNTERS,
    }
    const step = changelogStep(this.#set, this.#owner, update) as Step
    const replies = await this.blaming(failed, done, child => callStep(child, this.#owner, step))
    return succeeded(replies)
  }

  /**
   * True if `members` must sync before they blame the other bricks. An arbiter's blame leaves one replica.
   * If a power failure undid the file's creation there, no brick could ever be the heal source.
   */
  #mayLoseFile(members: ChildMask): boolean {
    const { arbiter, dataBricks } = this.#set
    return arbiter >= 0 && !this.isStored && size(members & dataBricks) === 1
  }

  /**
   * Blames bricks that disconnected and may have lost unsynced writes, before any post-op. Returns
   * the bricks that recorded the blame, or none if they are no quorum. Dirty stays set on the
   * blamed bricks: without the lock, a decrement could repeat one that self-heal has made.
   */
  async blameDisconnected(doubtful: ChildMask, members: ChildMask): Promise<ChildMask> {
    const set = this.#set
    // Blame is recorded even without a quorum, or no brick would be known to have all writes. But
    // with no other replica to fall back on, those bricks must fsync first.
    const isSafe = set.hasQuorum(members) && !this.#mayLoseFile(members)
    const sure = isSafe ? members : (await this.#flush(members)).synced
    // If no other replica is good, the disconnected one is the best: it is not blamed, and all stay
    // dirty.
    if (!(await this.#selector.hadGoodReplica(this.#owner, this.#inode, 'data', sure)))
      return NO_CHILDREN
    this.#selector.blame(this.#inode, doubtful, 'data')
    const recorded = await this.blame(doubtful, sure)
    return set.hasQuorum(recorded) ? recorded : NO_CHILDREN
  }

  /**
   * Fsyncs the file and blames the bricks that fail to; returns the bricks that get the post-op.
   */
  async makeDurable(members: ChildMask): Promise<ChildMask> {
    const { synced, gone } = await this.#flush(members)
    // A deleted file needs no blame; the post-op lets its bricks drop it from the index.
    if (gone) return members
    return this.blameUnsynced(without(members, synced), synced)
  }

  /** Returns the bricks that recorded the blame: none if `synced` has no good replica. Needs no lock. */
  async blameUnsynced(failed: ChildMask, synced: ChildMask): Promise<ChildMask> {
    if (!(await this.#selector.hadGoodReplica(this.#owner, this.#inode, 'data', synced)))
      return NO_CHILDREN
    const recorded = await this.blame(failed, synced)
    this.#selector.blame(this.#inode, failed, 'data')
    return recorded
  }

  /** Returns the bricks that have synced the file. `gone`: it is deleted on all others, if any. */
  async #flush(members: ChildMask): Promise<{ synced: ChildMask; gone: boolean }> {
    const set = this.#set
    const replies = await this.fsync(members & set.dataBricks)
    const synced = succeeded(replies) | (members & ~set.dataBricks)
    const failed = indices(without(members, synced))
    return { synced, gone: failed.every(index => isGone(replies[index])) }
  }

  async fsync(bricks: ChildMask): Promise<(Reply<'fsync'> | undefined)[]> {
    const set = this.#set
    const fd = openFdOf(this.#inode)?.ref() ?? set.self.anonymousFd(this.#inode, 0)
    const xdata = internalFop(new Dict().setInt(SYNC_BATCHED, 1))
    const replies = await set.onAll(bricks, child =>
      child.fsync(this.#owner, { fd, datasync: true, xdata }),
    )
    fd.unref()
    return replies
  }

  /** Addresses the file. An unlinked file is reachable only through an open fd. */
  get subject(): Pick<ChangelogUpdate, 'loc' | 'fd'> {
    return { loc: gfidLoc(this.#inode), fd: openFdOf(this.#inode) }
  }

  /** Runs a call on `members` that blames `blamed`, and updates the file's cached state. */
  blaming<R>(
    blamed: ChildMask,
    members: ChildMask,
    call: (child: Subvolume, index: number) => Promise<R>,
  ): Promise<(R | undefined)[]> {
    if (blamed === NO_CHILDREN) return this.#set.onAll(members, call)
    return this.#selector.blaming({ blamed, of: [this.#inode], what: 'data' }, members, call)
  }
}
