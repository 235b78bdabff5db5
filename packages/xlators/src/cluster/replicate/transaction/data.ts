/**
 * Data transactions: writes and the other fops that change a file's data, run under its eager lock.
 * An arbiter stores no data, and gets a one-byte placeholder for each write.
 */

import {
  type ChangeReply,
  type ContextKey,
  type Ctx,
  type Failure,
  type FopArgs,
  type Inode,
  isAppend,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  type Step,
  unsent,
  type WriteReply,
} from '@ashlar/core'
import type { ChildMask } from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import type { RangeClaim } from '../../shared/claims.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { FollowUp } from './data-operation.ts'
import { EagerLock } from './eager-lock.ts'

/** The placeholder that an arbiter gets instead of the data, and discards. */
const ARBITER_DATA = Buffer.from([0xff])
const WHOLE: RangeClaim = { start: 0, end: Number.POSITIVE_INFINITY }

export class DataTransactions {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #locks: ContextKey<EagerLock>

  constructor(set: ReplicaSet, selector: ReadSelector, locks: ContextKey<EagerLock>) {
    this.#set = set
    this.#selector = selector
    this.#locks = locks
  }

  /** The file's eager lock, if this client has created one. */
  lockOf(inode: Inode): EagerLock | undefined {
    return this.#locks.get(inode)
  }

  /** Blames the bricks whose fsync has failed on the bricks `synced`; returns those that recorded it. */
  blameUnsynced(inode: Inode, failed: ChildMask, synced: ChildMask): Promise<ChildMask> {
    return this.#obtain(inode).blameUnsynced(failed, synced)
  }

  #obtain(inode: Inode): EagerLock {
    return this.#locks.obtain(inode, () => {
      const owner = internalCtx(ROOT_CTX, this.#set.nextOwner())
      return new EagerLock(this.#set, this.#selector, inode, owner)
    })
  }

  writev(ctx: Ctx, args: FopArgs['writev'], followUp?: FollowUp): Promise<Reply<'writev'>> {
    const { arbiter } = this.#set
    const { length } = args.data
    const flags = args.fd.flags | args.flags
    const appends = isAppend(args)
    const step: Step = { fop: 'writev', args }
    const token: Step =
      arbiter < 0 ? step : { fop: 'writev', args: { ...args, data: ARBITER_DATA, loan: undefined } }
    let isSent = false
    const writing = this.#obtain(args.fd.inode).run<WriteReply>(ctx, {
      // Appends must reach all bricks in the same order, whatever their offsets.
      range: appends ? WHOLE : { start: args.offset, end: args.offset + length },
      step: index => {
        isSent = true
        return index === arbiter ? token : step
      },
      done: (each, index) => (index === arbiter ? length : each.written),
      unstable: (flags & (OpenFlag.SYNC | OpenFlag.DSYNC)) === 0,
      once: appends,
      followUp,
    })
    return appends ? writing.then(reply => (reply.ok || isSent ? reply : unsent(reply))) : writing
  }

  truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    return this.#change(ctx, args.loc.inode, fromOffset(args.offset), { fop: 'truncate', args })
  }

  ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    return this.#change(ctx, args.fd.inode, fromOffset(args.offset), { fop: 'ftruncate', args })
  }

  fallocate(ctx: Ctx, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
    return this.#change(ctx, args.fd.inode, rangeOf(args), { fop: 'fallocate', args })
  }

  discard(ctx: Ctx, args: FopArgs['discard']): Promise<Reply<'discard'>> {
    return this.#change(ctx, args.fd.inode, rangeOf(args), { fop: 'discard', args })
  }

  zerofill(ctx: Ctx, args: FopArgs['zerofill']): Promise<Reply<'zerofill'>> {
    return this.#change(ctx, args.fd.inode, rangeOf(args), { fop: 'zerofill', args })
  }

  #change(ctx: Ctx, inode: Inode, range: RangeClaim, step: Step): Promise<ChangeReply | Failure> {
    return this.#obtain(inode).run<ChangeReply>(ctx, {
      range,
      step: () => step,
      done: () => 0,
      unstable: true,
      once: false,
    })
  }
}

function fromOffset(start: number): RangeClaim {
  return { start, end: Number.POSITIVE_INFINITY }
}

function rangeOf(args: { offset: number; length: number }): RangeClaim {
  return { start: args.offset, end: args.offset + args.length }
}
