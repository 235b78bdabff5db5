/**
 * Data transactions: writes and the other fops that change a file's data, run under its eager lock.
 * An arbiter stores no data, and gets a one-byte placeholder for each write.
 */

import {
  type ChangeReply,
  type ContextKey,
  type CopyReply,
  type Ctx,
  EMPTY_IATT,
  Errno,
  exceeds,
  type Failure,
  failure,
  type FopArgs,
  type Inode,
  isAppend,
  limitOf,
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
import { CopySource } from './copy-source.ts'
import type { FollowUp } from './data-operation.ts'
import { EagerLock } from './eager-lock.ts'

/** The placeholder that an arbiter gets instead of the data, and discards. */
const ARBITER_DATA = Buffer.from([0xff])
const WHOLE: RangeClaim = { start: 0, end: Number.POSITIVE_INFINITY }

/** The kernel and other callers then copy by reads and writes, which report any lasting error. */
const FALL_BACK = failure(Errno.EXDEV)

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
    return this.#obtain(inode).blames.blameUnsynced(failed, synced)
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

  /** Each brick copies from its own replica of the source. A long range takes several calls. */
  async copy(ctx: Ctx, args: FopArgs['copy_file_range']): Promise<Reply<'copy_file_range'>> {
    const set = this.#set
    const { target, targetOffset } = args
    if (!this.#mayCopy(args)) return FALL_BACK
    const most = limitOf(set.env, 'brickCopyBytes', args.length)
    // A short remainder would go through the client.
    let length = exceeds(set.env, 'clientCopyBytes', args.length - most) ? most : args.length
    await this.lockOf(args.source.inode)?.released()
    const source = new CopySource(set, ctx, args.source)
    const token: Step = {
      fop: 'writev',
      args: { fd: target, data: ARBITER_DATA, offset: targetOffset, flags: 0 },
    }
    const copiedBy = (reply: CopyReply | WriteReply): number =>
      'copied' in reply ? reply.copied : length
    const reply = await this.#obtain(target.inode)
      .run<CopyReply | WriteReply>(source.lock.guard(ctx), {
        range: { start: targetOffset, end: targetOffset + length },
        admit: async members => {
          const size = members === set.all ? await source.acquire() : undefined
          if (size === undefined || size <= args.sourceOffset) return FALL_BACK
          length = Math.min(length, size - args.sourceOffset)
          return undefined
        },
        step: index =>
          index === set.arbiter ? token : { fop: 'copy_file_range', args: { ...args, length } },
        done: copiedBy,
        failsMidway: true,
        unstable: true,
        once: false,
      })
      .finally(() => source.release())
    return reply.ok ? { stat: EMPTY_IATT, ...reply, copied: copiedBy(reply) } : FALL_BACK
  }

  #mayCopy({ source, target, length }: FopArgs['copy_file_range']): boolean {
    const set = this.#set
    if (source.inode.gfid === target.inode.gfid || !exceeds(set.env, 'clientCopyBytes', length))
      return false
    if ((target.flags & (OpenFlag.APPEND | OpenFlag.SYNC | OpenFlag.DSYNC)) !== 0) return false
    // An Ashlar brick copies less than requested only at the source's end or on a full disk.
    // The count of a GlusterFS brick depends on its file system, so replicas could differ.
    return set.up === set.all && set.areAshlar(set.all)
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
