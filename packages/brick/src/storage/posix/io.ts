/**
 * The data path: open, read, write and fsync. Reads come from the page cache if possible, else from
 * a worker thread. Large writes go to a thread, and all writes do while the disk is slow, so that a
 * stalled disk blocks only the requests that need it.
 */

import {
  assert,
  BufferPool,
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  exceeds,
  failure,
  type FopArgs,
  type Iatt,
  type Inode,
  isDiskError,
  mayLoseData,
  MdataFlag,
  OpenFlag,
  type Reply,
  SYNC_BATCHED,
  OWES_ERRORS,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { BatchSync } from './batch-sync.ts'
import { type Borrowed, type Brick, isRegular, notOpened } from './brick.ts'
import { isReserveReached } from './create.ts'
import { isBeyond, within } from './extent.ts'
import { guardOverwrite } from './overwrite-guard.ts'
import { needsRewrite, rewriteUnstored } from './page-cache.ts'

const WRITE_TOUCH = MdataFlag.MTIME | MdataFlag.CTIME
/** Reads of this size or more use pooled buffers. */
const POOLED_BYTES = 4096
/** Longest read; a larger request gets a short reply. */
const READ_BYTES_MAX = 64 * 1024 * 1024
/** A synchronous write that takes longer than this marks the disk as slow. */
const SLOW_WRITE_MS = 10
/** How long the disk then counts as slow. */
const SLOW_FOR_MS = 1000
const NOT_FOR_BACKEND = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.NOCTTY | OpenFlag.DIRECT

export class DataPath {
  readonly #brick: Brick
  readonly #batch: BatchSync
  readonly #pool = new BufferPool()
  #slowUntil = Number.NEGATIVE_INFINITY

  constructor(brick: Brick) {
    this.#brick = brick
    this.#batch = brick.syncs
  }

  open(ctx: Ctx, args: FopArgs['open']): Reply<'open'> {
    const brick = this.#brick
    const { inode } = args.loc
    const object = brick.object(inode)
    if (typeof object === 'number') return failure(-object)
    if (object.directory && (args.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY)
      return failure(Errno.EISDIR)
    if (!object.directory && !isRegular(brick.stat.mode)) return failure(notOpened(brick.stat.mode))
    const isNameless = !object.directory && brick.stat.nlink === 1
    const flags =
      (args.flags & ~NOT_FOR_BACKEND) | brick.openFlags | (object.directory ? 0 : sys.O.NOFOLLOW)
    const fd = sys.openat(sys.AT_FDCWD, object.path, flags)
    if (fd < 0) return failure(-fd)
    brick.fds.set(args.fd, { fd, cookie: 0n })
    const state = brick.state(inode)
    state.openFds += 1
    if ((args.flags & OpenFlag.TRUNC) !== 0) brick.touch(ctx, inode, object.path, WRITE_TOUCH)
    else if (stampsAtime(ctx)) brick.touch(ctx, inode, object.path, MdataFlag.ATIME)
    // A crash has interrupted the file's removal, and its client is back.
    if (isNameless && !state.unlinked && !brick.readOnly && ctx.pid >= 0) {
      brick.nameless.keep(inode.gfid)
      brick.nameless.retireHandle(inode)
    }
    return { ok: true }
  }

  release(fd: FopArgs['flush']['fd']): void {
    const brick = this.#brick
    const open = brick.fds.get(fd)
    if (open === undefined) return
    brick.fds.set(fd, undefined)
    sys.close(open.fd)
    if (open.isDisowned !== true) this.#closed(fd)
    if (open.held !== undefined) brick.self.inodes.unref(open.held)
  }

  #closed(fd: FopArgs['flush']['fd']): void {
    const brick = this.#brick
    const state = brick.state(fd.inode)
    if (state.directory === true) return
    state.openFds = Math.max(0, state.openFds - 1)
    if (state.openFds > 0) return
    if (!state.unlinked) return this.#storeWrittenTimes(fd)
    if (!brick.nameless.isNeeded(fd.inode)) brick.nameless.release(fd.inode)
  }

  async readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    if (isBeyond(args.offset, args.size)) return this.#readTo(ctx, args)
    const brick = this.#brick
    const borrowed = brick.borrow(args.fd, sys.O.RDONLY)
    if (typeof borrowed === 'number') return failure(-borrowed)
    try {
      const size = this.#readable(borrowed.fd, args)
      if (size < 0) return failure(-size)
      const memory = this.#memory(size)
      const buffer = memory.length === size ? memory : memory.subarray(0, size)
      let length = await this.#read(borrowed.fd, buffer, args.offset)
      if (length < 0) return failure(-length)
      let result = sys.fstat(borrowed.fd, brick.stat)
      // Clients take a short reply for the end of the file, but a read may be short anywhere: on
      // Linux 5.9 and 5.10, RWF_NOWAIT even returns 0.
      if (result === 0 && length < size && args.offset + length < brick.stat.size) {
        const rest = await sys.preadFully(
          borrowed.fd,
          buffer.subarray(length),
          args.offset + length,
        )
        if (rest < 0) return failure(-rest)
        length += rest
        result = sys.fstat(borrowed.fd, brick.stat)
      }
      if (result < 0) return failure(-result)
      const { inode } = args.fd
      if (stampsAtime(ctx)) brick.touch(ctx, inode, brick.filePath(inode), MdataFlag.ATIME)
      const stat = this.#iatt(inode)
      const data = length === size ? buffer : buffer.subarray(0, length)
      if (needsRewrite(brick, ctx))
        await rewriteUnstored(brick, { inode, fd: borrowed.fd }, args.offset, data)
      return {
        ok: true,
        data,
        stat,
        eof: args.offset + length >= stat.size,
        done: size < POOLED_BYTES ? undefined : () => this.#pool.give(memory),
      }
    } finally {
      borrowed.done()
    }
  }

  /** A read that is clamped to the limit on file sizes. */
  async #readTo(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const { offset, length } = within(args.offset, args.size)
    const reply = await this.readv(ctx, { ...args, offset, size: length })
    return reply.ok && isBeyond(reply.stat.size) ? failure(Errno.EOVERFLOW) : reply
  }

  #memory(size: number): Buffer {
    return size < POOLED_BYTES ? Buffer.allocUnsafeSlow(size) : this.#pool.take(size)
  }

  /** Reads what the page cache has on the event loop, and the rest on a worker thread. */
  #read(fd: number, buffer: Buffer, offset: number): number | Promise<number> {
    const cached = sys.preadv2(fd, buffer, offset, sys.RWF_NOWAIT)
    if (cached === 0 || cached === buffer.length) return cached
    const done = Math.max(0, cached)
    return sys.preadAsync(fd, buffer.subarray(done), offset + done).then(read => {
      if (read >= 0) return done + read
      return done > 0 ? done : read
    })
  }

  /** The buffer size for a read, or −errno. A large request is clamped to the file's size. */
  #readable(fd: number, args: FopArgs['readv']): number {
    if (!exceeds(this.#brick.self.env, 'uncheckedReadBytes', args.size)) return args.size
    const result = sys.fstat(fd, this.#brick.stat)
    if (result < 0) return result
    const there = Math.max(0, this.#brick.stat.size - args.offset)
    return Math.min(args.size, there, READ_BYTES_MAX)
  }

  async writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const brick = this.#brick
    if (isReserveReached(brick, ctx, args.xdata)) return failure(Errno.ENOSPC)
    if (isBeyond(args.offset, args.data.length)) return failure(Errno.EFBIG)
    const appends = brick.appends(args)
    if (typeof appends === 'number') return failure(-appends)
    const borrowed = brick.borrowWritable(args.fd, appends)
    if (typeof borrowed === 'number') return failure(-borrowed)
    try {
      const { inode } = args.fd
      // The size in prestat must be the offset of an append: distribute repeats the write there.
      const state = brick.state(inode)
      while (appends && state.writing !== undefined) await state.writing
      let result = sys.fstat(borrowed.fd, brick.stat)
      if (result < 0) return failure(-result)
      const refused = guardOverwrite(brick, inode, args.xdata)
      if (refused !== undefined) return refused
      const prestat = this.#iatt(inode)
      const isSynchronous = (args.flags & OpenFlag.SYNC) !== 0
      if (!isSynchronous) brick.writebacks.wrote(inode, ctx.client)
      const writing = this.#write(inode, borrowed.fd, args.data, args.offset)
      const written = typeof writing === 'number' ? writing : await writing
      if (written < 0) {
        // On such a descriptor the kernel syncs within the write.
        if ((args.fd.flags & OpenFlag.SYNC) !== 0 && isDiskError('writev', written))
          brick.writebacks.failed(inode)
        return failure(-written)
      }
      assert(written <= args.data.length, 'a write reports more bytes than it was given')
      if (isSynchronous) {
        const synced = await this.#sync(borrowed, true)
        if (synced < 0 && mayLoseData('fsync', failure(-synced))) brick.writebacks.failed(inode)
        if (synced < 0) return failure(-synced)
      } else if (typeof writing !== 'number') brick.writebacks.wrote(inode, ctx.client)
      result = sys.fstat(borrowed.fd, brick.stat)
      if (result < 0) return failure(-result)
      brick.touch(ctx, inode, undefined, WRITE_TOUCH)
      return {
        ok: true,
        written,
        prestat,
        poststat: this.#iatt(inode),
        xdata: this.#writeAnswer(args, appends || args.offset === prestat.size),
      }
    } finally {
      borrowed.done()
    }
  }

  #write(inode: Inode, fd: number, data: Buffer, offset: number): number | Promise<number> {
    const { clock } = this.#brick.self.env
    const start = clock.monotonic()
    if (exceeds(this.#brick.self.env, 'inlineWriteBytes', data.length) || start < this.#slowUntil) {
      return this.#brick.writeInTurn(inode, () => writeWhole(fd, data, offset))
    }
    const written = sys.pwrite(fd, data, offset)
    if (clock.monotonic() - start > SLOW_WRITE_MS) this.#slowUntil = clock.monotonic() + SLOW_FOR_MS
    return written >= 0 && written < data.length
      ? continueWrite(fd, data, offset, written)
      : written
  }

  #writeAnswer(args: FopArgs['writev'], atEnd: boolean): Dict | undefined {
    const { xdata } = args
    if (xdata === undefined) return undefined
    const reply = new Dict()
    if (xdata.has('glusterfs.write-is-append'))
      reply.setUint('glusterfs.write-is-append', atEnd ? 1 : 0)
    for (const key of ['glusterfs.open-fd-count', 'glusterfs.open-active-fd-count']) {
      if (xdata.has(key)) reply.setUint(key, this.#brick.state(args.fd.inode).openFds)
    }
    return reply.size === 0 ? undefined : reply
  }

  flush(_ctx: Ctx, args: FopArgs['flush']): Reply<'flush'> {
    this.#storeWrittenTimes(args.fd)
    return { ok: true }
  }

  /** A close must not block on a file system that may be frozen. The brick's timer then stores the times. */
  #storeWrittenTimes({ inode }: FopArgs['flush']['fd']): void {
    if (!this.#brick.disk.mayBeFrozen) this.#brick.storeTimes(inode)
  }

  async fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const brick = this.#brick
    if (args.xdata?.has(SYNC_WHOLE_BRICK) === true) return this.#syncBrick()
    const borrowed = brick.borrow(args.fd, sys.O.RDONLY)
    if (typeof borrowed === 'number') return failure(-borrowed)
    try {
      const { inode } = args.fd
      const untimed = this.#storeSyncedTimes(args)
      if (untimed < 0) return failure(-untimed)
      let result = sys.fstat(borrowed.fd, brick.stat)
      if (result < 0) return failure(-result)
      const prestat = this.#iatt(inode)
      // On ext4, fdatasync stores a new file's gfid and xattrs only with a later change of its size.
      const datasync = args.datasync && brick.stat.size > 0
      const flush = (): Promise<number> => this.#sync(borrowed, datasync)
      const isBatched = args.xdata?.has(SYNC_BATCHED) === true
      const sync = isBatched ? (): Promise<number> => this.#batch.file(flush) : flush
      result = await brick.writebacks.sync(inode, ctx.client, sync)
      if (result < 0) return failure(-result)
      result = sys.fstat(borrowed.fd, brick.stat)
      if (result < 0) return failure(-result)
      const xdata = brick.nameless.migrated(inode, args.xdata)
      return { ok: true, prestat, poststat: this.#iatt(inode), xdata }
    } finally {
      borrowed.done()
    }
  }

  /** Syncs the brick's whole file system. */
  async #syncBrick(): Promise<Reply<'fsync'>> {
    const result = await this.#batch.whole()
    if (result < 0) return failure(-result)
    // The value 0 makes a caller that has written data sync each file too, to learn of errors.
    const echo = this.#brick.writebacks.owesErrors()
      ? OWES_ERRORS
      : Number(this.#batch.reportsErrors)
    const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, echo)
    return { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, xdata }
  }

  async fsyncdir(_ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    if (args.xdata?.has(SYNC_WHOLE_BRICK) === true) {
      if (!this.#brick.disk.mayBeFrozen) this.#brick.storeAllTimes()
      return this.#syncBrick()
    }
    const borrowed = this.#brick.borrow(args.fd, sys.O.RDONLY | sys.O.DIRECTORY)
    if (typeof borrowed === 'number') return failure(-borrowed)
    try {
      // Always in full, because the entries are of no use without their gfids (create.ts).
      const result = this.#storeSyncedTimes(args) || (await this.#sync(borrowed, false))
      return result < 0 ? failure(-result) : { ok: true }
    } finally {
      borrowed.done()
    }
  }

  /** 0 or −errno. A lack of space fails no sync: an inode that has no room for its times would never sync. */
  #storeSyncedTimes({ fd, datasync }: FopArgs['fsync']): number {
    const result = this.#brick.storeTimes(fd.inode)
    return !datasync && isDiskError('setxattr', result) ? result : 0
  }

  async #sync({ fd }: Borrowed, datasync: boolean): Promise<number> {
    const result = await (datasync ? sys.fdatasyncAsync(fd) : sys.fsyncAsync(fd))
    this.#brick.disk.completed += 1
    return result
  }

  #iatt(inode: Inode): Iatt {
    const brick = this.#brick
    const state = brick.state(inode)
    const iatt = brick.iatt(inode, state.directory === true ? brick.root : undefined)
    if (state.unlinked) iatt.nlink = 0
    return iatt
  }
}

async function writeWhole(fd: number, data: Buffer, offset: number): Promise<number> {
  const written = await sys.pwriteAsync(fd, data, offset)
  return written >= 0 && written < data.length ? continueWrite(fd, data, offset, written) : written
}

/** Continues a short write until it is complete or fails. */
async function continueWrite(
  fd: number,
  data: Buffer,
  offset: number,
  done: number,
): Promise<number> {
  let written = done
  while (written < data.length) {
    const more = await sys.pwriteAsync(fd, data.subarray(written), offset + written)
    if (more <= 0) return written
    written += more
  }
  return written
}

/** Clients stamp opens and reads only with `ctime.noatime off`. */
function stampsAtime(ctx: Ctx): boolean {
  return ctx.time?.flags === MdataFlag.ATIME
}
