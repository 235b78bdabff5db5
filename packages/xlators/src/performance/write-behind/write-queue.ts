/**
 * WriteQueue: the writes of one inode, from their arrival until the brick replies.
 *
 *   arrive ─▶ open for merging ─▶ closed ─▶ blocked by overlap or append? ─▶ in flight ─▶ done
 *
 * A write may be acknowledged before it is done. Every later fop that could observe it then waits
 * for it (`settle`). A write that is still unacknowledged when another request arrives is
 * concurrent with it, and has no defined order here or on the brick.
 *
 * While the queue is `holding`, its last write stays open, and can take changes of attributes. Such a
 * write conflicts with every other, since a write changes the mtime and may depend on the mode.
 *
 * Invariants, checked by assertions:
 *
 * - A write is sent once, after it is closed and every earlier conflicting write is done.
 * - Data is never merged into a write that has been sent.
 * - A write that must not be acknowledged early is acknowledged only by the brick's reply.
 * - The oldest write is in flight or still open for merging, so the queue cannot stall.
 * - The counters of acknowledged bytes and of writes in flight stay within their bounds.
 */

import {
  assert,
  BufferPool,
  type Ctx,
  type Dict,
  Errno,
  exceeds,
  type Failure,
  failure,
  type Fd,
  isAtLimit,
  type Limited,
  type Loan,
  type Reply,
} from '@ashlar/core'
import { type Below, deliver, deliverWithAttributes, early } from './delivery.ts'
import { type AttributeChange, merged } from './new-file.ts'

/** End of a range that reaches to the end of the file, wherever that is. */
export const TO_END = Number.MAX_SAFE_INTEGER

/** The reply to a caller that is killed while it waits behind other writes. */
export const GIVEN_UP: Failure = Object.freeze(failure(Errno.EINTR))

const NO_DATA = Buffer.alloc(0)
const joined = new BufferPool()

/** How the writes of all queues are treated; it may change at any time. */
export interface Policy extends Limited {
  /** Maximum bytes acknowledged but not written. One write may overshoot. */
  readonly window: number
  /** Merged writes grow up to this. */
  readonly aggregate: number
  /** Send a write immediately if none is in flight. */
  readonly trickling: boolean
  /** Every write waits for the one before. */
  readonly ordered: boolean
}

export interface NewWrite {
  readonly ctx: Ctx
  readonly fd: Fd
  readonly data: Buffer
  readonly offset: number
  readonly flags: number
  readonly xdata: Dict | undefined
  readonly append: boolean
  readonly loan: Loan | undefined
  /** May be acknowledged before it is done. */
  readonly early: boolean
}

/** Waits until `left` writes are done. */
class Waiter {
  left: number
  readonly resolve: () => void

  constructor(left: number, resolve: () => void) {
    this.left = left
    this.resolve = resolve
  }
}

class Write {
  readonly ctx: Ctx
  readonly fd: Fd
  readonly start: number
  readonly flags: number
  readonly xdata: Dict | undefined
  readonly append: boolean
  readonly early: boolean
  readonly parts: Buffer[]
  /** Held until the data is on the brick. */
  loans: Loan[] | undefined
  size: number
  /** Further writes may be merged into this one. */
  open: boolean
  sent = false
  /** Its caller has got `GIVEN_UP`. It keeps its place in the order, but reaches no brick. */
  withdrawn = false
  /** The brick has replied, and the caller will get that reply instead of an early one. */
  replied = false
  /** Set after the data is written. */
  attributes: AttributeChange | undefined
  /** Earlier writes that must be done first. */
  blockers = 0
  /** Writes and requests that wait for this one. */
  readonly blocked: Write[] = []
  readonly waiters: Waiter[] = []
  /** Replies to the caller. Undefined once the write has been acknowledged. */
  answer: ((reply: Reply<'writev'>) => void) | undefined

  constructor(write: NewWrite, answer: ((reply: Reply<'writev'>) => void) | undefined) {
    this.ctx = write.ctx
    this.fd = write.fd.ref()
    this.start = write.offset
    this.flags = write.flags
    this.xdata = write.xdata
    this.append = write.append
    this.early = write.early
    this.parts = [write.data]
    if (write.loan !== undefined) this.lend(write.loan)
    this.size = write.data.length
    this.open = write.early && write.xdata === undefined
    this.answer = answer
  }

  lend(loan: Loan): void {
    loan.keep()
    if (this.loans === undefined) this.loans = [loan]
    else this.loans.push(loan)
  }

  /** Returns the parts as one buffer. */
  takeData(env: Limited): Buffer {
    const parts = this.parts.splice(0)
    if (parts.length === 1) return parts[0] as Buffer
    if (!exceeds(env, 'unpooledWriteBytes', this.size)) return Buffer.concat(parts, this.size)
    const whole = joined.join(parts, this.size)
    for (const loan of this.loans ?? []) loan.release()
    this.loans = [whole]
    return whole.data
  }

  /** True if the write may overlap the range. An append may land anywhere. */
  conflicts(start: number, end: number): boolean {
    if (this.append || this.attributes !== undefined) return true
    return start < this.start + this.size && this.start < end
  }
}

export class WriteQueue {
  readonly #below: Below
  readonly #policy: Policy
  /** Called when the queue becomes busy or idle. */
  readonly #activity: (queue: WriteQueue, busy: boolean) => void
  /** Called when an acknowledged write fails. */
  readonly #failed: (fd: Fd, error: Failure) => void
  /** Not done, in order of arrival. */
  #writes: Write[] = []
  #inFlight = 0
  /** Bytes acknowledged but not yet written. */
  #acknowledged = 0
  /** A lock has been requested on the inode. */
  locked = false
  #holding = false

  constructor(
    below: Below,
    policy: Policy,
    activity: (queue: WriteQueue, busy: boolean) => void,
    failed: (fd: Fd, error: Failure) => void,
  ) {
    this.#failed = failed
    this.#below = below
    this.#policy = policy
    this.#activity = activity
  }

  get idle(): boolean {
    return this.#writes.length === 0
  }

  get acknowledged(): number {
    return this.#acknowledged
  }

  /** True if acknowledged changes of attributes have not reached the bricks. */
  get changesAttributes(): boolean {
    return this.#writes.some(write => write.attributes !== undefined)
  }

  /** Starts or ends holding back the last write, for more data and attributes. */
  hold(holding: boolean): void {
    this.#holding = holding
    this.#dispatch()
  }

  /** Queues an acknowledged change of attributes behind all writes. The queue must be holding. */
  change(fd: Fd, change: AttributeChange): void {
    assert(this.#holding, 'a change of attributes would be sent immediately')
    const last = this.#writes.at(-1)
    if (last?.open === true && last.fd === fd) {
      if (last.attributes !== undefined) {
        last.attributes = merged(last.attributes, change)
        return
      }
      if (this.#writes.length === 1 && last.answer === undefined) {
        last.attributes = change
        return
      }
    }
    const { ctx } = change
    const empty = { ctx, fd, data: NO_DATA, offset: 0, flags: 0, xdata: undefined, loan: undefined }
    const write = new Write({ ...empty, append: false, early: true }, undefined)
    write.attributes = change
    this.#add(write)
    this.#sendReady()
  }

  /** Queues a write, and acknowledges it immediately if the window has room. */
  write(write: NewWrite): Reply<'writev'> | Promise<Reply<'writev'>> {
    const size = write.data.length
    const room = write.early && this.#hasRoom()
    if (room && this.#merge(write)) {
      this.#acknowledged += size
      this.#dispatch()
      return early(size)
    }
    let reply: Reply<'writev'> | Promise<Reply<'writev'>>
    if (room) {
      this.#acknowledged += size
      this.#add(new Write(write, undefined))
      reply = early(size)
    } else {
      reply = new Promise(resolve => {
        this.#add(new Write(write, resolve))
      })
    }
    this.#dispatch()
    return reply
  }

  /**
   * Replies to the writes of killed callers. One that is not sent fails. One that was sent without its caller
   * cannot be recalled, and is acknowledged beyond the window.
   */
  withdraw(hasGivenUp: (ctx: Ctx) => boolean): void {
    const killed = new Map<number, boolean>()
    for (const write of this.#writes) {
      const { ctx, answer } = write
      if ((write.sent && !write.early) || write.replied || answer === undefined) continue
      if (!killed.has(ctx.pid)) killed.set(ctx.pid, hasGivenUp(ctx))
      if (killed.get(ctx.pid) !== true) continue
      if (write.sent) {
        this.#acknowledge(write)
        continue
      }
      write.withdrawn = write.replied = true
      write.parts.splice(0, write.parts.length, NO_DATA)
      write.loans = undefined
      answer(GIVEN_UP)
    }
  }

  hasWriteFrom(offset: number): boolean {
    for (const write of this.#writes) if (write.conflicts(offset, TO_END)) return true
    return false
  }

  /**
   * Waits for the queued writes that overlap [start, end). Returns undefined if there are none, so
   * that the caller can continue synchronously.
   */
  settle(start: number, end: number): Promise<void> | undefined {
    const writes = this.#writes
    let left = 0
    for (const write of writes) if (write.conflicts(start, end)) left += 1
    if (left === 0) return undefined
    return new Promise(resolve => {
      const waiter = new Waiter(left, resolve)
      for (const write of writes) {
        if (!write.conflicts(start, end)) continue
        write.waiters.push(waiter)
        write.open = false
      }
      this.#sendReady()
    })
  }

  /**
   * Appends a write to the last one, if they are adjacent and have the same fd, flags and caller.
   */
  #merge(write: NewWrite): boolean {
    const last = this.#writes.at(-1)
    if (last === undefined || !last.open || write.xdata !== undefined) return false
    // Its caller still waits, and would be told that it had written the merged data too.
    if (last.answer !== undefined || last.attributes !== undefined) return false
    const size = write.data.length
    const fits =
      last.fd === write.fd &&
      last.start + last.size === write.offset &&
      last.flags === write.flags &&
      last.ctx.lkOwner === write.ctx.lkOwner &&
      last.ctx.uid === write.ctx.uid &&
      last.ctx.gid === write.ctx.gid &&
      last.size + size <= this.#policy.aggregate
    if (!fits) return false
    if (!last.append && this.#writes.length > 1) {
      const end = write.offset + size
      for (const other of this.#writes)
        if (other !== last && other.conflicts(write.offset, end)) return false
    }
    assert(!last.sent, 'data was merged into a write that has been sent')
    last.parts.push(write.data)
    if (write.loan !== undefined) last.lend(write.loan)
    last.size += size
    return true
  }

  #add(write: Write): void {
    const writes = this.#writes
    const before = writes.at(-1)
    if (before === undefined) this.#activity(this, true)
    else before.open = false
    const end = write.start + write.size
    const afterAll = this.#policy.ordered || write.append || write.attributes !== undefined
    for (const other of writes) {
      if (afterAll || other.conflicts(write.start, end)) {
        other.blocked.push(write)
        write.blockers += 1
      }
    }
    writes.push(write)
  }

  /** Decides whether the last write goes on waiting for more data, and sends what may be sent. */
  #dispatch(): void {
    const last = this.#writes.at(-1)
    if (last?.open === true && !this.#isHeld(last)) {
      const full = last.size >= this.#policy.aggregate
      const nothingElse = this.#policy.trickling && this.#inFlight === 0
      const complete = full || last.attributes !== undefined
      if (complete || (nothingElse && last.blockers === 0)) last.open = false
    }
    this.#sendReady()
  }

  #isHeld(write: Write): boolean {
    return (
      this.#holding &&
      write.answer === undefined &&
      !exceeds(this.#policy, 'heldWriteBytes', write.size)
    )
  }

  #sendReady(): void {
    const writes = this.#writes
    // The unsent writes are usually the last ones of up to `LIMITS.pendingWrites`.
    let at = writes.length
    for (let unsent = at - this.#inFlight; unsent > 0;)
      if (!(writes[--at] as Write).sent) unsent -= 1
    for (; at < writes.length; at++) {
      const write = writes[at] as Write
      if (!write.sent && !write.open && write.blockers === 0) this.#transmit(write)
    }
    const oldest = this.#writes[0]
    assert(oldest === undefined || oldest.sent || oldest.open, 'the oldest write is stalled')
  }

  #transmit(write: Write): void {
    assert(
      !this.#hasEarlierConflict(write),
      'a write would overtake an earlier one that it overlaps',
    )
    const data = write.takeData(this.#policy)
    write.sent = true
    this.#inFlight += 1
    if (write.withdrawn) return void Promise.resolve().then(() => this.#done(write, GIVEN_UP))
    const { fd, flags, xdata, attributes } = write
    // The window may open, and acknowledge the write, while it is in transit.
    const ctx = write.early ? withoutCaller(write.ctx) : write.ctx
    const args = { fd, data, offset: write.start, flags, xdata }
    const acknowledged = (): boolean => {
      write.replied = write.answer !== undefined
      return !write.replied
    }
    const delivery =
      attributes === undefined
        ? deliver(this.#below, ctx, args, acknowledged)
        : deliverWithAttributes(this.#below, ctx, args, {
            ...attributes,
            ctx: withoutCaller(attributes.ctx),
          })
    delivery.then(
      reply => this.#done(write, reply),
      // A bug in a lower layer. The data was not written, so an error must be reported.
      () => this.#done(write, failure(Errno.EIO)),
    )
  }

  #hasEarlierConflict(write: Write): boolean {
    for (const other of this.#writes) {
      if (other === write) break
      if (write.append || other.conflicts(write.start, write.start + write.size)) return true
    }
    return false
  }

  #done(write: Write, reply: Reply<'writev'>): void {
    this.#inFlight -= 1
    const at = this.#writes.indexOf(write)
    assert(at !== -1, 'a write is done once')
    this.#writes.splice(at, 1)
    assert(
      this.#inFlight >= 0 && this.#inFlight <= this.#writes.length,
      'the count of writes in flight is wrong',
    )
    const { answer } = write
    if (answer === undefined) {
      assert(write.early, 'a synchronous write was acknowledged before it was done')
      assert(this.#acknowledged >= write.size, 'the count of acknowledged bytes is wrong')
      this.#acknowledged -= write.size
      if (!reply.ok) this.#failed(write.fd, reply)
    } else {
      write.answer = undefined
      answer(reply)
    }
    // Not released after a failure: a broken connection may still be reading the buffer.
    if (write.loans !== undefined && reply.ok) for (const loan of write.loans) loan.release()
    for (const blocked of write.blocked) blocked.blockers -= 1
    for (const waiter of write.waiters) {
      waiter.left -= 1
      if (waiter.left === 0) waiter.resolve()
    }
    // With nothing in flight, waiting for more data to merge gains nothing.
    const last = this.#writes.at(-1)
    if (last !== undefined && this.#inFlight === 0 && last.blockers === 0 && !this.#isHeld(last))
      last.open = false
    this.#sendReady()
    this.#openWindow()
    if (this.#writes.length === 0) this.#activity(this, false)
    write.fd.unref()
  }

  /** Acknowledges the oldest waiting writes while the window has room. */
  #openWindow(): void {
    for (const write of this.#writes) {
      if (!write.early || write.replied || write.answer === undefined) continue
      if (!this.#hasRoom()) return
      this.#acknowledge(write)
    }
  }

  #acknowledge(write: Write): void {
    const { answer } = write
    write.answer = undefined
    this.#acknowledged += write.size
    answer?.(early(write.size))
  }

  #hasRoom(): boolean {
    return (
      this.#acknowledged <= this.#policy.window &&
      !isAtLimit(this.#policy, 'pendingWrites', this.#writes.length)
    )
  }
}

/** An acknowledged change must go on waiting for its brick when its program is killed. Pid 0 is that of the kernel's write-back. */
function withoutCaller(ctx: Ctx): Ctx {
  return ctx.pid > 0 ? { ...ctx, pid: 0 } : ctx
}
