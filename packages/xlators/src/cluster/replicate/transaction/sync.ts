/**
 * An application's fsync and fsyncdir. A brick that misses a sync can lose changes in which it took
 * part, and for which no brick blames it. The others record that durably before the sync returns.
 *
 * That record lets them compare their files with the brick's when it returns. An arbiter has no data to
 * compare, so in its set each file that the absent brick may lose needs a blame.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  type FopArgs,
  isGone,
  mayLoseData,
  type Reply,
  S_IFREG,
  type Subvolume,
  SYNC_MOUNT,
  SYNC_WHOLE_BRICK,
  SYNC_WITHOUT,
} from '@ashlar/core'
import {
  accusersOf,
  ChangeKind,
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  reporters,
  setPeers,
  without,
} from '@ashlar/formats'
import { failuresIn, NO_QUORUM, succeeded, whose, worstOf } from '../../shared/replies.ts'
import type { IsCurrent } from '../../shared/unsynced-writes.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { DataTransactions } from './data.ts'
import { gfidLoc } from './lock-calls.ts'
import { judge } from './outcome.ts'
import { markStaleMembers } from './stale-members.ts'

export class Syncs {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #data: DataTransactions

  constructor(set: ReplicaSet, selector: ReadSelector, data: DataTransactions) {
    this.#set = set
    this.#selector = selector
    this.#data = data
  }

  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    return this.#set.unsynced.fsync(args.fd, () => this.#fsync(ctx, args), this.#isCurrent(ctx))
  }

  fsyncdir(ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    return this.#set.unsynced.fsyncdir(args, () => this.#fsyncdir(ctx, args), this.#isCurrent(ctx))
  }

  #isCurrent(ctx: Ctx): IsCurrent {
    return (gfid, bricks) =>
      this.#set.withInode(gfid, S_IFREG, inode =>
        this.#selector.hadGoodReplica(ctx, inode, 'data', bricks),
      )
  }

  async #fsync(
    ctx: Ctx,
    args: FopArgs['fsync'],
    members = this.#set.up,
    hasBlamed = false,
  ): Promise<Reply<'fsync'>> {
    const set = this.#set
    const { inode } = args.fd
    if (!set.hasQuorum(members)) return NO_QUORUM
    const unmarked = members === set.all ? undefined : await this.#markStale(args, members)
    if (unmarked !== undefined) return unmarked
    const unwitnessed = hasBlamed ? NO_CHILDREN : this.#unwitnessed(members)
    const lacksBlame =
      unwitnessed !== NO_CHILDREN &&
      inode.type === S_IFREG &&
      (await this.#lacksBlame(members, (child, xdata) => child.fstat(ctx, { fd: args.fd, xdata })))
    const synced = this.#data.lockOf(inode)?.syncing()
    const replies = await this.#send(members, args, (child, request) => child.fsync(ctx, request))
    const judged = judge('fsync', replies, members)
    if (judged.kind === 'refused') return judged.failure
    const { done, failed } = judged
    if (!set.hasQuorum(done)) return judged.failure ?? NO_QUORUM
    const data = done & set.dataBricks
    if (data === NO_CHILDREN) return NO_QUORUM
    if (failed !== NO_CHILDREN) {
      // Linux reports a failed writeback only once, so the post-op's fsync would succeed.
      const lossy = whose(replies, failed, reply => !reply.ok && mayLoseData('fsync', reply))
      const rest = lossy === NO_CHILDREN ? done : await this.#data.blameUnsynced(inode, lossy, done)
      return set.hasQuorum(rest) ? this.#fsync(ctx, args, rest) : (judged.failure ?? NO_QUORUM)
    }
    if (lacksBlame)
      return this.#fsync(ctx, args, await this.#data.blameUnsynced(inode, unwitnessed, done), true)
    if (members === set.up) synced?.()
    return this.#selector.reply<Reply<'fsync'>>(ctx, inode, { replies, done })
  }

  async #fsyncdir(
    ctx: Ctx,
    args: FopArgs['fsyncdir'],
    members = this.#set.up,
    hasBlamed = false,
  ): Promise<Reply<'fsyncdir'>> {
    const set = this.#set
    const unmarked = members === set.all ? undefined : await this.#markStale(args, members)
    if (unmarked !== undefined) return unmarked
    const coversFiles = !hasBlamed && args.xdata?.has(SYNC_MOUNT) === true
    const unwitnessed = coversFiles ? this.#unwitnessed(members) : NO_CHILDREN
    const files = unwitnessed === NO_CHILDREN ? [] : set.unsynced.filesAtRiskOn(unwitnessed)
    const replies = await this.#send(members, args, (child, request) =>
      child.fsyncdir(ctx, request),
    )
    const done = succeeded(replies)
    if (!set.hasQuorum(done)) return worstOf(failuresIn(replies))
    if (done !== members) return this.#fsyncdir(ctx, args, done)
    for (const gfid of files) {
      const recorded = await set.withInode(gfid, S_IFREG, async inode => {
        const loc = gfidLoc(inode)
        const lacksBlame = await this.#lacksBlame(done, (child, xdata) =>
          child.stat(ctx, { loc, xdata }),
        )
        return lacksBlame ? this.#data.blameUnsynced(inode, unwitnessed, done) : done
      })
      if (!set.hasQuorum(recorded)) return NO_QUORUM
    }
    return files.length === 0 ? { ok: true } : this.#fsyncdir(ctx, args, done, true)
  }

  /** A sync of whole bricks marks the inodes that this client has changed. */
  async #markStale(
    { fd, xdata }: FopArgs['fsync'],
    members: ChildMask,
  ): Promise<Failure | undefined> {
    const set = this.#set
    if (xdata?.has(SYNC_WHOLE_BRICK) !== true)
      return markStaleMembers(set, this.#selector, { inode: fd.inode, fd }, members)
    const written = set.unsynced.filesAtRiskOn(without(set.all, members))
    for (const gfid of new Set([...written, ...set.unsyncedBlame.atRiskOn(members)])) {
      const failed = await set.withInode(gfid, 0, inode =>
        markStaleMembers(set, this.#selector, { inode }, members),
      )
      if (failed !== undefined) return failed
    }
    return undefined
  }

  /** The absent data brick of an arbiter set, which can return while only the arbiter is up. */
  #unwitnessed(members: ChildMask): ChildMask {
    return this.#set.arbiter < 0 ? NO_CHILDREN : without(this.#set.dataBricks, members)
  }

  /** True if the remaining replica has changes that the absent brick may not have synced, and some member does not blame it. */
  async #lacksBlame(
    members: ChildMask,
    stat: (child: Subvolume, xdata: Dict) => Promise<Reply<'stat' | 'fstat'>>,
  ): Promise<boolean> {
    const set = this.#set
    const replies = await set.onAll(members, child => stat(child, set.requestChangelog()))
    if (!failuresIn(replies).every(isGone)) return true
    const logs = replies.map(reply => (reply?.ok === true ? set.changelog(reply.xdata) : undefined))
    const isDirty = indices(reporters(logs) & set.dataBricks).some(
      index => logs[index]?.dirty[ChangeKind.DATA] !== 0,
    )
    return (
      isDirty && accusersOf(ChangeKind.DATA, logs, this.#unwitnessed(members)) !== reporters(logs)
    )
  }

  #send<R>(
    members: ChildMask,
    args: FopArgs['fsync'],
    call: (child: Subvolume, args: FopArgs['fsync']) => Promise<R | Failure>,
  ): Promise<(R | Failure | undefined)[]> {
    const set = this.#set
    const absent = without(set.all, members)
    if (absent === NO_CHILDREN) return set.onAll(members, child => call(child, args))
    const keys = set.pendingKeys.filter((_, index) => has(absent, index))
    const xdata = setPeers(args.xdata?.clone() ?? new Dict(), SYNC_WITHOUT, keys)
    return set.onAll(members, child => call(child, { ...args, xdata }))
  }
}
