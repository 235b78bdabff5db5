/** Listing a directory: readdir and readdirp. Facts: `posix_do_readdir`, posix-inode-fd-ops.c. */

import {
  type Ctx,
  Dict,
  type Dirent,
  type DirentPlus,
  direntType,
  EMPTY_IATT,
  Errno,
  failure,
  type Failure,
  Fd,
  type FopArgs,
  gfidInode,
  hasDataXattr,
  type Iatt,
  isBrickEntry,
  NULL_GFID,
  type ReaddirpReply,
  type Reply,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { type Brick, buildIatt, type FdState, returning } from './brick.ts'
import { CONTENT_BYTES_MAX, isListed, TURN_MS, withContents } from './content.ts'
import { repairFileHandle } from './file-handle.ts'
import { answerAndMark } from './requested.ts'

const DT_DIR = 4
/** The bytes that an entry counts against the requested size, besides its name. */
const ENTRY_BYTES = 32
const ENTRY_PLUS_BYTES = 184
/** An entry that took longer than this may have been read from the disk. */
const SLOW_ENTRY_MS = 0.15
/** Such an entry counts as read even on a file system that charges no reads to the process. */
const SEEK_MS = 4
/** Entries whose attributes are prefetched in parallel. */
const WARM_ENTRIES = 64

export class Listing {
  readonly #brick: Brick
  readonly #reader = new sys.DirectoryReader()
  /** Attributes are currently coming from the disk, not from memory. */
  #cold = false
  #blocksRead = sys.blocksRead()

  constructor(brick: Brick) {
    this.#brick = brick
  }

  opendir(_ctx: Ctx, args: FopArgs['opendir']): Reply<'opendir'> {
    const brick = this.#brick
    const object = brick.object(args.loc.inode)
    if (typeof object === 'number') return failure(-object)
    const fd = sys.openat(
      sys.AT_FDCWD,
      object.path,
      sys.O.RDONLY | sys.O.DIRECTORY | sys.O.NOFOLLOW | brick.openFlags,
    )
    if (fd < 0) return failure(-fd)
    brick.state(args.loc.inode).directory = true
    brick.fds.set(args.fd, { fd, cookie: 0n })
    return { ok: true }
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Reply<'readdir'> {
    const listed = this.#list(args, ENTRY_BYTES)
    if (!('errno' in listed)) return { ok: true, ...listed }
    const fd = this.#recreated(args.fd, listed)
    if (fd === undefined) return listed
    const reply = this.readdir(ctx, { ...args, fd })
    fd.unref()
    return reply
  }

  /**
   * With a cold cache each entry's attributes cost one or two disk reads. Once an entry was slow,
   * the following ones are prefetched in parallel, off the event loop, however fast the disk.
   */
  async readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    for (let { offset } = args; ;) {
      const reply = await this.#describeFrom(ctx, args, offset)
      const fd = reply.ok ? undefined : this.#recreated(args.fd, reply)
      if (fd !== undefined) return this.readdirp(ctx, { ...args, fd }).finally(() => fd.unref())
      // An empty reply means the end of the directory, so continue if all entries were filtered
      // out.
      if (!reply.ok || reply.eof || reply.entries.length > 0) return reply
      offset = reply.next
    }
  }

  /** Distribute undoes a refused rmdir with a mkdir of the same gfid. Open descriptors still have the removed directory. */
  #recreated({ inode, anonymous, flags }: Fd, { errno }: Failure): Fd | undefined {
    if (errno !== Errno.ENOENT || anonymous || typeof this.#brick.object(inode) === 'number')
      return undefined
    return new Fd({ inode, flags, pid: 0, anonymous: true })
  }

  async #describeFrom(
    ctx: Ctx,
    asked: FopArgs['readdirp'],
    offset: bigint,
  ): Promise<(ReaddirpReply & { next: bigint }) | Failure> {
    const brick = this.#brick
    const args = { ...asked, offset }
    const listed = this.#list(args, ENTRY_PLUS_BYTES)
    if ('errno' in listed) return listed
    const open = brick.fds.get(args.fd)
    if (open === undefined) {
      // An anonymous fd. GlusterFS's features/shard lists its markers so, and needs their attributes.
      const borrowed = brick.borrow(args.fd, sys.O.RDONLY | sys.O.DIRECTORY)
      if (typeof borrowed === 'number') return failure(-borrowed)
      const entries = listed.entries.flatMap(entry => this.#describe(borrowed, entry, args) ?? [])
      borrowed.done()
      return { ok: true, entries, eof: listed.eof, next: listed.entries.at(-1)?.offset ?? offset }
    }
    const { clock } = brick.self.env
    const filter = args.xdata?.has('readdir-filter-directories') === true
    const entries: DirentPlus[] = []
    let { eof } = listed
    let next = offset
    /** Bytes of file content in the reply. */
    let content = 0
    let warm = 0
    this.#cold ||= brick.disk.slow
    let ahead: Promise<void> | undefined
    let turn = clock.monotonic()
    for (const [i, entry] of listed.entries.entries()) {
      if (this.#cold && i >= warm) {
        const present =
          (i === warm ? ahead : undefined) ??
          this.#warm(open, listed.entries.slice(i, i + WARM_ENTRIES))
        warm = i + WARM_ENTRIES
        // Prefetch the next group while this one is processed.
        const coming = listed.entries.slice(warm, warm + WARM_ENTRIES)
        ahead = coming.length === 0 ? undefined : this.#warm(open, coming)
        await present
        if (brick.fds.get(args.fd) !== open) return failure(Errno.EBADF)
        turn = clock.monotonic()
      }
      if (clock.monotonic() - turn > TURN_MS) {
        await sys.nextTurn()
        if (brick.fds.get(args.fd) !== open) return failure(Errno.EBADF)
        turn = clock.monotonic()
      }
      const start = clock.monotonic()
      const plus = this.#describe(open, entry, args)
      const tookMs = clock.monotonic() - start
      this.#cold ||= tookMs > SEEK_MS || (tookMs > SLOW_ENTRY_MS && this.#hasRead())
      if (this.#cold) brick.disk.called(start)
      next = entry.offset
      if (plus === undefined || (filter && plus.type === DT_DIR)) continue
      entries.push(plus)
      if (!isListed(ctx, args.xdata, plus.stat)) continue
      content += plus.stat.size
      if (content < CONTENT_BYTES_MAX || i === listed.entries.length - 1) continue
      // The reply is large enough. The descriptor is already further on, so the next call must
      // seek.
      eof = false
      open.cookie = -1n
      break
    }
    if (content === 0) return { ok: true, entries, eof, next }
    return { ok: true, entries: await withContents(brick, ctx, args.xdata, entries), eof, next }
  }

  async #warm(open: FdState, entries: readonly Dirent[]): Promise<void> {
    const before = sys.blocksRead()
    await sys.warmAttributes(entries.map(({ name }) => sys.pathAt(open.fd, name)))
    this.#blocksRead = sys.blocksRead()
    // It was all in memory: the disk is not cold any more.
    if (this.#blocksRead === before) this.#cold = false
  }

  /** A busy processor and unoptimized code make an entry slow too, and threads would add to that. */
  #hasRead(): boolean {
    const before = this.#blocksRead
    this.#blocksRead = sys.blocksRead()
    return this.#blocksRead !== before
  }

  /** Entries that fit `size`, and whether the directory ends with them. */
  #list(
    args: FopArgs['readdir'],
    overhead: number,
  ): { entries: Dirent[]; eof: boolean } | ReturnType<typeof failure> {
    const brick = this.#brick
    const borrowed = brick.borrow(args.fd, sys.O.RDONLY | sys.O.DIRECTORY)
    if (typeof borrowed === 'number') return failure(-borrowed)
    using _borrowed = returning(borrowed)
    const open = brick.fds.get(args.fd)
    if (open?.cookie !== args.offset || args.offset === 0n) {
      const result = sys.seekDirectory(borrowed.fd, args.offset)
      if (result < 0) return failure(-result)
    }
    const entries: Dirent[] = []
    let budget = args.size
    for (;;) {
      const read = this.#reader.read(borrowed.fd)
      if (typeof read === 'number') return failure(-read)
      if (read.length === 0) return this.#listed(open, entries, args.offset, true)
      for (const entry of read) {
        if (isBrickEntry(args.fd.inode.gfid, entry.name)) continue
        budget -= overhead + entry.name.length
        if (budget < 0 && entries.length > 0) {
          // The descriptor is already further on, so the next call must seek.
          if (open !== undefined) open.cookie = -1n
          return { entries, eof: false }
        }
        entries.push(entry)
      }
      if (open !== undefined) open.cookie = (read.at(-1) as Dirent).offset
    }
  }

  #listed(
    open: FdState | undefined,
    entries: Dirent[],
    offset: bigint,
    eof: boolean,
  ): { entries: Dirent[]; eof: boolean } {
    if (open !== undefined) open.cookie = entries.at(-1)?.offset ?? offset
    return { entries, eof }
  }

  /** Adds an entry's attributes; undefined if it has been deleted meanwhile. */
  #describe(
    open: Pick<FdState, 'fd'>,
    entry: Dirent,
    args: FopArgs['readdirp'],
  ): DirentPlus | undefined {
    const brick = this.#brick
    const found = sys.statat(open.fd, entry.name, brick.stat)
    // Without root, the directory's mode may let the brick read its names and no more.
    if (found < 0) return found === -Errno.ENOENT ? undefined : { stat: EMPTY_IATT, ...entry }
    if (entry.name === '.' || entry.name === '..') {
      // No gfid, but the type is needed: distribute lists each directory from one brick only.
      return { stat: buildIatt(brick.stat, NULL_GFID, null), ...entry }
    }
    const place = { directoryFd: open.fd, name: entry.name }
    const gfid = brick.storedGfid(place)
    // An entry without a gfid needs a lookup, which assigns one.
    if (gfid === NULL_GFID) return { stat: EMPTY_IATT, ...entry }
    // Only a lookup reads the handle of each linkto file.
    if (brick.stat.nlink === 1 && repairFileHandle(brick, gfid, place, brick.stat) < 0)
      return { stat: EMPTY_IATT, ...entry }
    const stat: Iatt = brick.iattOf(gfid, place)
    const inode = brick.self.inodes.find(gfid)
    // GlusterFS's features/shard cannot read a file whose entry came without a dict.
    const dict =
      answerAndMark(brick, args.xdata, { inode, gfid, subject: place, stat }) ??
      (hasDataXattr(args.xdata) ? new Dict() : undefined)
    if (typeof dict === 'number') return { stat: EMPTY_IATT, ...entry }
    return {
      name: entry.name,
      ino: gfidInode(gfid),
      offset: entry.offset,
      // Not every file system has the type in its directories.
      type: entry.type === 0 ? direntType(stat.mode) : entry.type,
      stat,
      dict,
    }
  }
}
