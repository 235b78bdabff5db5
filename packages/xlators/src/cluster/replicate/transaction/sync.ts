/**
 * An application's fsync and fsyncdir. A brick that misses a sync can lose changes in which it took
 * part, and for which no brick blames it. The others record that durably before the sync returns.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  type FopArgs,
  mayLoseData,
  type Reply,
  S_IFREG,
  type Subvolume,
  SYNC_WITHOUT,
} from '@ashlar/core'
import { type ChildMask, has, NO_CHILDREN, setPeers, without } from '@ashlar/formats'
import { failuresIn, NO_QUORUM, succeeded, whose, worstOf } from '../../shared/replies.ts'
import type { IsCurrent } from '../../shared/unsynced-writes.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { DataTransactions } from './data.ts'
import { judge } from './outcome.ts'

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

  async #fsync(ctx: Ctx, args: FopArgs['fsync'], members = this.#set.up): Promise<Reply<'fsync'>> {
    const set = this.#set
    const { inode } = args.fd
    if (!set.hasQuorum(members)) return NO_QUORUM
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
    if (members === set.up) synced?.()
    return this.#selector.reply<Reply<'fsync'>>(ctx, inode, { replies, done })
  }

  async #fsyncdir(
    ctx: Ctx,
    args: FopArgs['fsyncdir'],
    members = this.#set.up,
  ): Promise<Reply<'fsyncdir'>> {
    const replies = await this.#send(members, args, (child, request) =>
      child.fsyncdir(ctx, request),
    )
    const done = succeeded(replies)
    if (!this.#set.hasQuorum(done)) return worstOf(failuresIn(replies))
    return done === members ? { ok: true } : this.#fsyncdir(ctx, args, done)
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
