/** Reads and writes whole stripes of a locked file. Offsets and lengths are those of the file. */

import {
  assert,
  type Ctx,
  type Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  gfidText,
  type Iatt,
  inPlace,
  type Loan,
  type ReadReply,
  type Reply,
} from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, size } from '@ashlar/formats'
import { whose } from '../shared/replies.ts'
import { decodeVerified } from './code/verify.ts'
import { vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import type { InodeLock, WriteFragment } from './inode-lock.ts'
import { isTorn } from './undo/damage.ts'

export interface StripeRequest {
  readonly ctx: Ctx
  readonly fd: Fd
  readonly offset: number
  /** Whole stripes. */
  readonly data: Buffer
  readonly flags?: number
  readonly xdata?: Dict | undefined
}

export interface StripesRead {
  readonly ok: true
  /** Of one fragment. */
  readonly stat: Iatt
  /** Good bricks whose fragment failed verification or could not be read. */
  readonly damaged: ChildMask
}

/** Fills `data`, which must not extend past the file's last stripe. A suspect file is verified. */
export async function readStripes(
  set: DisperseSet,
  lock: InodeLock,
  { ctx, fd, offset, data, flags = 0, xdata }: StripeRequest,
): Promise<StripesRead | Failure> {
  const { dataCount, codec } = set
  assert(offset % set.stripeBytes === 0, 'unaligned read of stripes')
  const args = { fd, offset: offset / dataCount, size: data.length / dataCount, flags, xdata }
  const candidates = set.readOrder(lock.good, lock.inode.gfid)
  const wanted = lock.suspect ? candidates.length : dataCount
  const readFrom = async (index: number): Promise<Reply<'readv'>> => {
    const reply = await set.child(index).readv(ctx, args)
    return reply.ok && reply.data.length !== args.size ? failure(Errno.EIO) : reply
  }
  const replies = await set.late.some(candidates, wanted, readFrom, reply => reply.ok)
  const read = replies.filter(reply => reply?.ok === true)
  let damaged = whose(replies, set.all, reply => !reply.ok)
  // A brick that disconnected has lost the lock, and another client may have written to it since.
  const fragments = replies.map((reply, index) =>
    reply?.ok === true && has(lock.good, index)
      ? (lock.damage.overlay?.(index, args.offset, reply.data) ?? reply.data)
      : undefined,
  )
  if (fragments.filter(Boolean).length < dataCount) {
    if (read.length >= dataCount && size(lock.good) >= dataCount)
      return readStripes(set, lock, { ctx, fd, offset, data, flags, xdata })
    const { reply, agreeing } = vote(set, replies, set.all)
    return reply.ok || agreeing === NO_CHILDREN ? set.noQuorum : reply
  }
  const end = offset + data.length
  const { damage } = lock
  const unverifiable =
    (isTorn(damage, dataCount, offset, end) || end > (damage.lostFrom ?? end)) &&
    fragments.filter(Boolean).length === dataCount
  const outliers = unverifiable
    ? undefined
    : (decodeVerified(codec, fragments, data) ?? decodeMarked(set, lock, fragments, data))
  for (const reply of read) reply.done?.()
  if (outliers === undefined) {
    set.env.log.error('fragments do not match after an interrupted write', {
      gfid: gfidText(lock.inode.gfid),
      offset,
      length: data.length,
    })
    return failure(Errno.EIO)
  }
  for (const index of outliers) damaged |= only(index)
  return { ok: true, stat: (read[0] as ReadReply).stat, damaged }
}

/**
 * Decodes without the bricks that lack the dirty mark of the others: they lost power, and with it
 * the mark and unsynced writes. Returns the bricks left out or in disagreement.
 */
function decodeMarked(
  set: DisperseSet,
  lock: InodeLock,
  fragments: readonly (Buffer | undefined)[],
  data: Buffer,
): number[] | undefined {
  const unmarked = indices(lock.good).filter(index => lock.states[index]?.dirty[0] === 0)
  const marked = fragments.map((each, index) => (unmarked.includes(index) ? undefined : each))
  if (unmarked.length === 0 || marked.filter(Boolean).length < set.dataCount) return undefined
  const outliers = decodeVerified(set.codec, marked, data)
  return outliers && [...unmarked, ...outliers]
}

/** Encodes `data` and writes the fragments of `bricks`. A short write is returned as ENOSPC. */
export async function writeStripes(
  set: DisperseSet,
  bricks: ChildMask,
  { ctx, fd, offset, data, flags = 0, xdata }: StripeRequest,
  write: WriteFragment = (child, caller, args) => child.writev(caller, args),
): Promise<(Reply<'writev'> | undefined)[]> {
  assert(offset % set.stripeBytes === 0, 'unaligned write of stripes')
  const length = data.length / set.dataCount
  const { bytes, release } = set.scratch(length * size(bricks))
  let used = 0
  const fragments = set.children.map((_, index) =>
    has(bricks, index) ? bytes.subarray(used, (used += length)) : undefined,
  )
  set.codec.encode(data, fragments)
  let references = 1
  const loan: Loan = {
    keep: () => void (references += 1),
    release: () => void (--references === 0 && release?.()),
  }
  const replies = await set.onAll(bricks, async (child, index) => {
    const reply = await write(child, ctx, {
      fd,
      data: fragments[index] as Buffer,
      offset: offset / set.dataCount,
      flags: inPlace(flags),
      xdata,
      loan,
    })
    return reply.ok && reply.written !== length ? failure(Errno.ENOSPC) : reply
  })
  // A connection that failed may still refer to its fragment.
  if (replies.every(reply => reply?.ok !== false)) loan.release()
  return replies
}
