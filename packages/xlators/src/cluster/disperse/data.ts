/**
 * The fops on a file's data. A write that covers part of a stripe reads the stripe first. The last
 * stripe is padded with zeros, so extending a file never exposes old data.
 * Facts: xlators/cluster/ec/src/ec-inode-read.c, ec-inode-write.c.
 */

import {
  type ChangeReply,
  type Ctx,
  decodeRanges,
  type Dict,
  encodeRanges,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Inode,
  internalFop,
  isAppend,
  isInternal,
  KEEP_SIZE,
  mayLoseData,
  OpenFlag,
  type Reply,
  RESERVED_RANGES,
  Seek,
  type Subvolume,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { fragmentBytes, NO_CHILDREN } from '@ashlar/formats'
import { internalCtx } from '../shared/child-set.ts'
import { failuresIn, succeeded, whose, worstOf } from '../shared/replies.ts'
import { replyOf, type Success } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import type { Extent } from './eager-lock.ts'
import { Change, type InodeLock, type WriteFragment } from './inode-lock.ts'
import { readStripes, type StripeRequest, writeStripes } from './stripes.ts'
import { type Call, EVERYTHING, READ_ALL, type Transactions } from './transactions.ts'
import { SYNCHRONOUS } from './undo/appending.ts'
import { WriteWindow } from './undo/write-window.ts'

/** Offsets stay exact integers when rounded up to a stripe. */
const FILE_BYTES_MAX = Number.MAX_SAFE_INTEGER - 16_384

/** Sends a change to one brick, with the xdata that has the change's number. */
type Send = (child: Subvolume, ctx: Ctx, xdata: Dict | undefined) => Promise<ChangeReply | Failure>

interface Write {
  readonly fd: Fd
  readonly data: Buffer
  readonly offset: number
  readonly flags: number
  readonly xdata?: Dict | undefined
  readonly send?: WriteFragment
}

/** What a data change needs before it runs. */
interface Needs {
  /** The lowest offset that it can change, or SYNCHRONOUS. */
  readonly from: (lock: InodeLock) => number
  /** EVERYTHING by default. */
  readonly extent?: (lock: InodeLock) => Extent
}

/** The result of a change that must claim the whole file, and start again. */
const AGAIN = { ok: true } as const
/** The result of a write that has sent nothing, and must wait for room in the undo logs. */
const HELD: Failure = { ...failure(Errno.EAGAIN) }

export class DataFops {
  readonly #set: DisperseSet
  readonly #transactions: Transactions
  readonly #window: WriteWindow

  constructor(set: DisperseSet, transactions: Transactions) {
    this.#set = set
    this.#transactions = transactions
    this.#window = new WriteWindow(set.env, transactions)
  }

  readv(ctx: Ctx, { fd, offset, size, flags, xdata }: FopArgs['readv']): Promise<Reply<'readv'>> {
    const set = this.#set
    const extent = this.#extent(offset, size, false)
    return this.#transactions.run(ctx, fd.inode, Change.READ, extent, async lock => {
      const fileSize = lock.size
      const end = Math.min(offset + size, fileSize)
      if (end <= offset) {
        // Only for the attributes and the permission check. GlusterFS rejects a size of 0.
        const reply = await this.#transactions.fromOne('readv', fd.inode.gfid, lock.good, child =>
          child.readv(ctx, { fd, offset: fragmentBytes(set, fileSize), size: 1, flags }),
        )
        if (!reply.ok) return reply
        const stat = set.fileStat(reply.stat, fileSize)
        return { ok: true, data: Buffer.alloc(0), stat, eof: offset >= fileSize, done: undefined }
      }
      const { start } = extent
      const { bytes, release } = set.scratch(set.stripeCeiling(end) - start)
      const read = await readStripes(set, lock, {
        ctx,
        fd,
        offset: start,
        data: bytes,
        flags,
        xdata,
      })
      if (!read.ok) return read
      const data = bytes.subarray(offset - start, end - start)
      const stat = set.fileStat(read.stat, fileSize)
      return { ok: true, data, stat, eof: end === fileSize, done: release }
    })
  }

  writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const { fd, data, flags, xdata } = args
    const appends = isAppend(args)
    if (!appends && args.offset + data.length > FILE_BYTES_MAX) return tooLarge()
    const alone = appends || !this.#set.options['parallel-writes']
    const own = alone ? EVERYTHING : this.#extent(args.offset, data.length, true)
    // A partial stripe is read first. A write that overtook this one at the end of the file would
    // leave a hole if this one then failed with EDQUOT.
    const extent = (lock: InodeLock): Extent => {
      if (beginsAppending(lock) || isFirst(lock)) return EVERYTHING
      return own.end - own.start > data.length && args.offset + data.length > lock.size
        ? { ...own, end: EVERYTHING.end }
        : own
    }
    const synchronous = ((flags | fd.flags) & OpenFlag.DSYNC) !== 0
    const offsetIn = (lock: InodeLock): number => (appends ? lock.size : args.offset)
    const from = (lock: InodeLock): number => (synchronous ? SYNCHRONOUS : offsetIn(lock))
    const beginsAppending = (lock: InodeLock): boolean =>
      lock.undo.synced && lock.appending.pays(from(lock), offsetIn(lock) + data.length, lock.size)
    const isFirst = (lock: InodeLock): boolean =>
      from(lock) === 0 && data.length > 0 && lock.takesFirstWrite
    const body = async (lock: InodeLock, isAlone: boolean): Promise<Reply<'writev'>> => {
      const offset = offsetIn(lock)
      const { members } = lock
      const write = { fd, data, offset, flags, xdata }
      const begins = isAlone && beginsAppending(lock)
      lock.appending.wrote(!synchronous && offset + data.length > lock.size)
      let reply: Reply<'writev'>
      if (begins) reply = await this.#beginAppending(ctx, lock, write)
      else if (isAlone && isFirst(lock))
        reply = await lock.firstWrite(data.length, send =>
          this.#write(ctx, lock, { send, ...write }),
        )
      else reply = await this.#write(ctx, lock, write)
      if (!reply.ok) return reply
      const grows = data.length > 0 && offset + data.length > lock.size
      if (grows) lock.resize(offset + data.length)
      // The brick has synced the data, but not the size or the version that follows it.
      if ((grows || lock.members !== members) && synchronous) {
        const synced =
          (await lock.record()) ?? (await this.#sync(ctx, lock, { fd, datasync: false }))
        if (!synced.ok) return synced
      }
      return { ...reply, written: data.length }
    }
    const replaced = (lock: InodeLock): number =>
      Math.max(0, Math.min(data.length, lock.size - offsetIn(lock)))
    return this.#windowed(ctx, fd.inode, { from, extent }, replaced, body)
  }

  truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    return this.#transactions.at(args.loc, inode =>
      this.#resize(
        ctx,
        inode,
        args,
        offset => (child, guarded, xdata) => child.truncate(guarded, { ...args, offset, xdata }),
      ),
    )
  }

  ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    const cut =
      (offset: number): Send =>
      (child, guarded, xdata) =>
        child.ftruncate(guarded, { ...args, offset, xdata })
    return this.#resize(ctx, args.fd.inode, args, cut)
  }

  fallocate(ctx: Ctx, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
    const { fd, flags, offset, length } = args
    if ((flags & ~KEEP_SIZE) !== 0) return Promise.resolve(failure(Errno.EOPNOTSUPP))
    if (offset + length > FILE_BYTES_MAX) return tooLarge()
    const { start, end } = this.#extent(offset, length, true)
    return this.#change(ctx, fd.inode, { from: () => Number.MAX_SAFE_INTEGER }, async lock => {
      const request = { ...args, ...this.#onBricks(start, end) }
      const reply = await this.#apply(ctx, lock, undefined, (child, guarded) =>
        child.fallocate(guarded, request),
      )
      if (reply.ok && flags === 0) lock.resize(Math.max(lock.size, offset + length))
      return reply
    })
  }

  /** discard keeps the file's size; zerofill extends the file. */
  clear(
    fop: 'discard' | 'zerofill',
    ctx: Ctx,
    args: FopArgs['discard'],
  ): Promise<Reply<'discard'>> {
    const set = this.#set
    const { fd, offset } = args
    const end = offset + args.length
    if (fop === 'zerofill' && end > FILE_BYTES_MAX) return tooLarge()
    return this.#change(ctx, fd.inode, { from: () => offset }, async lock => {
      // Bytes past the end of the file are zero already, so a stripe counts as covered without
      // them.
      const start =
        set.stripeFloor(offset) >= lock.size ? set.stripeFloor(offset) : set.stripeCeiling(offset)
      const stop =
        end >= lock.size ? set.stripeCeiling(Math.min(end, FILE_BYTES_MAX)) : set.stripeFloor(end)
      const edges = [
        [offset, Math.min(start, end, lock.size)],
        [Math.max(start, stop), Math.min(end, lock.size)],
      ] as const
      let reply: Reply<'discard'> | undefined
      if (start < stop) {
        const request = { ...args, ...this.#onBricks(start, stop) }
        const send: Send = (child, guarded, xdata) => child[fop](guarded, { ...request, xdata })
        reply = (await lock.checkpoint()) ?? (await this.#apply(ctx, lock, args.xdata, send))
        if (reply.ok) reply = (await lock.checkpoint()) ?? reply
      }
      for (const [from, to] of edges) {
        if (from >= to || reply?.ok === false) continue
        const data = Buffer.alloc(to - from)
        reply = await this.#write(ctx, lock, {
          fd,
          data,
          offset: from,
          flags: 0,
          xdata: args.xdata,
        })
      }
      reply ??= await this.#write(ctx, lock, { fd, data: Buffer.alloc(0), offset: 0, flags: 0 })
      if (reply.ok && fop === 'zerofill') lock.resize(Math.max(lock.size, end))
      return reply
    })
  }

  /** Holes are found with the precision of a stripe, or of `dataCount` blocks of a brick. */
  seek(ctx: Ctx, args: FopArgs['seek']): Promise<Reply<'seek'>> {
    const set = this.#set
    const { fd, offset, what } = args
    return this.#transactions.run(ctx, fd.inode, Change.NONE, READ_ALL, async lock => {
      const listing = args.xdata?.has(RESERVED_RANGES) === true
      if (offset >= lock.size && !listing) return failure(Errno.ENXIO)
      const request = { ...args, offset: set.stripeFloor(offset) / set.dataCount }
      const reply = await this.#transactions.fromOne('seek', fd.inode.gfid, lock.good, child =>
        child.seek(ctx, request),
      )
      if (!reply.ok) return reply
      const scale = (bytes: number): number => bytes * set.dataCount
      const ranges = decodeRanges(reply.xdata)?.map(([at, n]) => [scale(at), scale(n)] as const)
      if (ranges !== undefined)
        return { ok: true, offset: scale(reply.offset), xdata: encodeRanges(ranges) }
      const found = Math.max(offset, scale(reply.offset))
      if (found >= lock.size && what !== Seek.HOLE) return failure(Errno.ENXIO)
      return { ok: true, offset: Math.min(found, lock.size) }
    })
  }

  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    return this.#transactions.run(ctx, args.fd.inode, Change.NONE, READ_ALL, async lock => {
      if (lock.damage.lostFrom !== undefined) return this.#set.noQuorum
      // The size is an xattr, which fdatasync need not flush.
      const reply = await this.#sync(ctx, lock, { ...args, datasync: false })
      return reply.ok ? this.#withSizes(reply, lock.size, lock.size) : reply
    })
  }

  async fsyncdir(ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    const isWhole = args.xdata?.has(SYNC_WHOLE_BRICK) === true
    const failed = isWhole ? await this.#transactions.endAppending() : undefined
    if (failed !== undefined) return failed
    return this.#transactions.run(ctx, args.fd.inode, Change.NONE, READ_ALL, lock =>
      this.#flush(lock, child => child.fsyncdir(lock.handle.guard(ctx), args)),
    )
  }

  async #sync(caller: Ctx, lock: InodeLock, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    // Recovery would cut the appends off if a brick that misses this sync passed for current.
    const misses = lock.appending.active && lock.good !== this.#set.all
    const failed = misses ? await lock.record() : undefined
    if (failed !== undefined) return failed
    const ctx = lock.handle.guard(caller)
    return this.#flush(lock, child => {
      lock.appending.syncing()
      return child.fsync(ctx, args)
    })
  }

  /** A brick that fails to flush has lost data, and is outdated like one that missed a write. */
  async #flush<R extends Success>(lock: InodeLock, call: Call<R>): Promise<R | Failure> {
    const set = this.#set
    const { members } = lock
    const synced = lock.syncing()
    const replies = await set.onAll(members, call)
    const done = succeeded(replies)
    if (!set.hasQuorum(done & lock.good)) {
      lock.interrupted()
      // After ENOTCONN the sync is repeated, and a disk reports its error only once.
      const failures = failuresIn(replies)
      return failures.length === 0 ? set.noQuorum : worstOf(failures)
    }
    synced()
    lock.drop(members & ~done)
    if (done === members) return replyOf(replies, done & lock.good)
    // The version that outdates the failed bricks must be on the disks too.
    return (await lock.prepare(Change.DATA)) ?? this.#flush(lock, call)
  }

  #extent(offset: number, length: number, exclusive: boolean): Extent {
    const set = this.#set
    return { start: set.stripeFloor(offset), end: set.stripeCeiling(offset + length), exclusive }
  }

  #onBricks(start: number, end: number): { offset: number; length: number } {
    const { dataCount } = this.#set
    return { offset: start / dataCount, length: (end - start) / dataCount }
  }

  #withSizes<R extends ChangeReply>(reply: R, before: number, after: number): R {
    const set = this.#set
    return {
      ...reply,
      prestat: set.fileStat(reply.prestat, before),
      poststat: set.fileStat(reply.poststat, after),
    }
  }

  /** A data transaction. `body` updates `lock.size`. `isAlone`: it has claimed the whole file. */
  async #change<R extends ChangeReply>(
    ctx: Ctx,
    inode: Inode,
    { from, extent }: Needs,
    body: (lock: InodeLock, isAlone: boolean) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const isForbidden = (lock: InodeLock): boolean =>
      lock.appending.forbids(lock.untrimmed ? Math.min(lock.size, from(lock)) : from(lock))
    let isAlone = false
    let resized: InodeLock | undefined
    const claim = (lock: InodeLock): Extent => {
      const whole = lock.untrimmed || isForbidden(lock) || lock.appending.expired
      const claimed = whole || extent === undefined ? EVERYTHING : extent(lock)
      isAlone = claimed === EVERYTHING
      return claimed
    }
    const run = async (lock: InodeLock): Promise<R | Failure | typeof AGAIN> => {
      if (isForbidden(lock) || (isAlone && lock.appending.expired)) {
        // The session has changed while this change waited for its claim.
        if (!isAlone) return AGAIN
        const failed = await lock.renewSession(false)
        if (failed !== undefined) return failed
      }
      if (lock.untrimmed && isAlone) {
        const failed = await this.#trim(ctx, lock)
        if (failed !== undefined) return failed
      }
      const before = lock.size
      const reply = await body(lock, isAlone)
      if (!reply.ok) return reply
      if (from(lock) !== SYNCHRONOUS) {
        lock.wrote()
        if (lock.size !== before) resized = lock
      }
      return this.#withSizes(reply, before, lock.size)
    }
    const reply = await this.#transactions.run(ctx, inode, Change.DATA, claim, run)
    // A flush of the whole bricks may have come between the data and its size.
    if (resized?.appending.active === false) resized.wrote()
    return reply === AGAIN ? this.#change(ctx, inode, { from }, body) : (reply as R | Failure)
  }

  /** A write within the `WriteWindow`. `replaced`: the bytes of the file that it overwrites. */
  async #windowed(
    ctx: Ctx,
    inode: Inode,
    needs: Needs,
    replaced: (lock: InodeLock) => number,
    body: (lock: InodeLock, isAlone: boolean) => Promise<Reply<'writev'>>,
  ): Promise<Reply<'writev'>> {
    const window = this.#window
    const ticket = window.ticket()
    const admitted: typeof body = async (lock, isAlone) => {
      const { undo } = lock
      if (undo.logging === NO_CHILDREN) return body(lock, isAlone)
      const bytes = fragmentBytes(this.#set, replaced(lock))
      const entered = window.enter(ticket, bytes)
      if (entered !== true && !(await entered)) return HELD
      try {
        // Another write may have been interrupted meanwhile. The next lock recovers it first.
        if (entered !== true && lock.recoverable) return HELD
        window.writing(inode)
        return await body(lock, isAlone)
      } finally {
        window.leave(bytes, undo.full)
        undo.full = false
      }
    }
    for (;;) {
      const reply = await this.#change(ctx, inode, needs, admitted)
      if (reply !== HELD) return reply
      await window.hold
    }
  }

  /** Fills the file's last stripe in the synced session, and writes the rest in an appending one. */
  async #beginAppending(ctx: Ctx, lock: InodeLock, write: Write): Promise<Reply<'writev'>> {
    const { data, offset } = write
    const filling = Math.max(0, this.#set.stripeCeiling(lock.size) - offset)
    if (filling > 0) {
      const filled = await this.#write(ctx, lock, { ...write, data: data.subarray(0, filling) })
      if (!filled.ok) return filled
    }
    const rest = { ...write, data: data.subarray(filling), offset: offset + filling }
    const reply = (await lock.renewSession(true)) ?? (await this.#write(ctx, lock, rest))
    // The padding of the last stripe holds data now.
    if (!reply.ok && filling > 0) lock.interrupted()
    return reply
  }

  /** Removes what an interrupted change has left past the end of the file. */
  async #trim(caller: Ctx, lock: InodeLock): Promise<Failure | undefined> {
    const set = this.#set
    const ctx = { ...internalCtx(caller, lock.ctx.lkOwner), time: caller.time }
    const fd = set.self.anonymousFd(lock.inode, OpenFlag.RDWR)
    if (lock.oversized) {
      const args = { fd, offset: fragmentBytes(set, lock.size) }
      const reply = await this.#apply(ctx, lock, undefined, (child, guarded, xdata) =>
        child.ftruncate(guarded, { ...args, xdata }),
      )
      if (!reply.ok) return reply
    }
    lock.trimmed()
    const offset = set.stripeFloor(lock.size)
    if (offset === lock.size) return undefined
    const data = Buffer.allocUnsafe(set.stripeBytes)
    const read = await readStripes(set, lock, { ctx, fd, offset, data })
    // An unreadable last stripe must not prevent the truncation or overwrite that repairs it.
    if (!read.ok || data.subarray(lock.size - offset).every(byte => byte === 0)) return undefined
    const reply = await this.#pad(caller, lock, offset, data)
    return reply.ok ? undefined : reply
  }

  #resize(
    ctx: Ctx,
    inode: Inode,
    { offset: size, xdata }: Pick<FopArgs['truncate'], 'offset' | 'xdata'>,
    cut: (fragmentBytes: number) => Send,
  ): Promise<Reply<'truncate'>> {
    const set = this.#set
    if (size > FILE_BYTES_MAX) return tooLarge()
    return this.#change(ctx, inode, { from: () => size }, async lock => {
      // When shrinking, this only lets the bricks check the caller's permission.
      const grown = await this.#apply(
        ctx,
        lock,
        xdata,
        cut(fragmentBytes(set, Math.max(size, lock.size))),
      )
      if (!grown.ok) return grown
      if (size >= lock.size) {
        lock.resize(size)
        return grown
      }
      const offset = set.stripeFloor(size)
      const data = Buffer.alloc(offset < size ? set.stripeBytes : 0)
      const unread = offset < size ? await this.#readStripe(ctx, lock, offset, data) : undefined
      const failed = unread ?? (await lock.checkpoint())
      if (failed !== undefined) return failed
      // The size is stored first: after a crash, a fragment may be too long but never too short.
      lock.resize(size)
      const reply =
        (await lock.record()) ??
        (await this.#apply(ctx, lock, xdata, cut(fragmentBytes(set, size))))
      const padded = reply.ok && offset < size ? await this.#pad(ctx, lock, offset, data) : reply
      if (!padded.ok) {
        lock.interrupted()
        return padded
      }
      // If the file grew again first, a blackout could leave fragments from before and after the cut within its size.
      return (await lock.checkpoint()) ?? { ...grown, poststat: padded.poststat }
    })
  }

  /** Writes the file's last stripe with zeros beyond its size. */
  #pad(caller: Ctx, lock: InodeLock, offset: number, data: Buffer): Promise<Reply<'writev'>> {
    const ctx = { ...internalCtx(caller, lock.ctx.lkOwner), time: caller.time }
    const fd = this.#set.self.anonymousFd(lock.inode, OpenFlag.RDWR)
    data.fill(0, lock.size - offset)
    return this.#write(ctx, lock, { fd, data, offset, flags: 0, xdata: internalFop() })
  }

  #apply(
    ctx: Ctx,
    lock: InodeLock,
    xdata: Dict | undefined,
    send: Send,
  ): Promise<ChangeReply | Failure> {
    lock.stripes.clear()
    return lock.undo.numbered(xdata, async tagged => {
      const reply = await this.#transactions.apply(ctx, [lock], (child, guarded) =>
        send(child, guarded, tagged),
      )
      if (!reply.ok && mayLoseData('writev', reply)) lock.interrupted()
      return reply
    })
  }

  /** Writes any range. The caller has claimed its stripes, and updates the size. */
  async #write(ctx: Ctx, lock: InodeLock, write: Write): Promise<Reply<'writev'>> {
    const set = this.#set
    const { stripeBytes } = set
    const { fd, offset, flags, xdata } = write
    const end = offset + write.data.length
    const start = set.stripeFloor(offset)
    const stop = end === offset ? start : set.stripeCeiling(end)
    const edges = new Set<number>()
    if (start < offset && start < stop) edges.add(start)
    if (end < stop) edges.add(stop - stripeBytes)

    const merged = edges.size === 0 ? undefined : set.scratch(stop - start)
    const data = merged?.bytes ?? write.data
    const stripeAt = (at: number): Buffer => data.subarray(at - start, at - start + stripeBytes)
    if (merged !== undefined) {
      const failures = await Promise.all(
        [...edges].map(async at => {
          // A stripe is not needed if the write replaces all of it that lies within the file.
          if (at < lock.size && (at < offset || end < lock.size))
            return this.#readStripe(ctx, lock, at, stripeAt(at))
          stripeAt(at).fill(0)
          return undefined
        }),
      )
      const failed = failures.find(each => each !== undefined)
      if (failed !== undefined) return failed
      write.data.copy(data, offset - start)
    }
    if (!set.hasWriteQuorum(lock.good)) return set.noQuorum

    for (const at of lock.stripes.keys()) if (at >= start && at < stop) lock.stripes.delete(at)
    const reply = await lock.undo.numbered(xdata, tagged =>
      this.#send(
        lock,
        {
          ctx: lock.handle.guard(ctx),
          fd,
          offset: start,
          data,
          flags,
          xdata: tagged,
        },
        write.send,
      ),
    )
    if (reply.ok && end < stop) this.#cache(lock, stop - stripeBytes, stripeAt(stop - stripeBytes))
    merged?.release?.()
    return reply
  }

  async #send(
    lock: InodeLock,
    request: StripeRequest,
    send?: WriteFragment,
  ): Promise<Reply<'writev'>> {
    const set = this.#set
    const { ctx, xdata } = request
    const replies = await writeStripes(set, lock.members, request, send)
    const reply = this.#transactions.settle([lock], replies)
    lock.undo.written(replies)
    if (!reply.ok && mayLoseData('writev', reply)) {
      lock.interrupted()
      // Only some bricks were full. They may use their reserve, or the stripes would be
      // undecodable.
      const full = whose(replies, lock.members, each => !each.ok && each.errno === Errno.ENOSPC)
      if ((succeeded(replies) & lock.good) !== NO_CHILDREN && !isInternal(ctx, xdata))
        await writeStripes(set, full, { ...request, xdata: internalFop(xdata?.clone()) })
    }
    return reply
  }

  /** Reads as root through an anonymous fd, because the caller's fd may be write-only. */
  async #readStripe(
    caller: Ctx,
    lock: InodeLock,
    offset: number,
    data: Buffer,
  ): Promise<Failure | undefined> {
    const set = this.#set
    if (lock.stripes.get(offset)?.copy(data) !== undefined) return undefined
    const ctx = internalCtx(caller, lock.ctx.lkOwner)
    const fd = set.self.anonymousFd(lock.inode, OpenFlag.RDWR)
    const read = await readStripes(set, lock, { ctx, fd, offset, data, xdata: internalFop() })
    return read.ok ? undefined : read
  }

  #cache({ stripes }: InodeLock, offset: number, stripe: Buffer): void {
    stripes.set(offset, Buffer.from(stripe))
    for (const oldest of stripes.keys())
      if (stripes.size > this.#set.options['stripe-cache']) stripes.delete(oldest)
  }
}

function tooLarge(): Promise<Failure> {
  return Promise.resolve(failure(Errno.EFBIG))
}
