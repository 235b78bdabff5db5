/** Files: opens, syncs, locks and closes. Facts: Linux fs/namei.c, fs/open.c and fs/fuse/file.c. */

import { Errno, type Flock, type FopArgs, LockCommand, OpenFlag, S_IFREG, Seek } from '@ashlar/core'
import {
  COPY_FILE_RANGE_IN,
  CREATE_IN,
  ENTRY_OUT,
  FALLOCATE_IN,
  FLUSH_IN,
  Fopen,
  FSYNC_FDATASYNC,
  FSYNC_IN,
  LK_IN,
  LK_OUT,
  LSEEK_IN,
  LSEEK_OUT,
  Opcode,
  OPEN_IN,
  OPEN_OUT,
  RELEASE_IN,
  WRITE_OUT,
} from '@ashlar/fuse'
import {
  FALLOC_FL_KEEP_SIZE,
  FALLOC_FL_PUNCH_HOLE,
  FALLOC_FL_ZERO_RANGE,
  SEEK_DATA,
  SEEK_HOLE,
} from '@ashlar/sys'
import type { InodeCache } from './cache.ts'
import { Attributes, type KernelFile, type KernelInode } from './inode.ts'
import { encode, entryOf, nameOf } from './messages.ts'
import { identityOf, type Names, UMASK } from './names.ts'
import { type Entry, fail, type SystemCall } from './process.ts'

const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL
const NEW_MODE = 0o666

export interface Allocation {
  readonly fop: 'fallocate' | 'discard' | 'zerofill'
  readonly offset: number
  readonly length: number
  /** Only `fallocate` takes them. */
  readonly flags: number
}

export type CopiedRange = Pick<
  FopArgs['copy_file_range'],
  'sourceOffset' | 'targetOffset' | 'length'
>

export class Files {
  readonly #cache: InodeCache
  readonly #names: Names

  constructor(cache: InodeCache, names: Names) {
    this.#cache = cache
    this.#names = names
  }

  async open(call: SystemCall, path: string, flags: number): Promise<KernelFile> {
    const found = await ((flags & OpenFlag.CREAT) === 0
      ? this.#names.resolve(call, path)
      : this.#findOrCreate(call, path, flags))
    return 'fh' in found ? found : this.#open(call, found, flags & ~ONCE_ONLY)
  }

  /** Every close sends a FLUSH. The last one of a file also sends its RELEASE, in the background. */
  async close(call: SystemCall, file: KernelFile): Promise<void> {
    const { inode, fh } = file
    try {
      if (inode.isDirectory) return
      await call.step({ fop: 'flush', on: file }, () =>
        this.#request(
          call,
          file,
          Opcode.FLUSH,
          encode(FLUSH_IN, { fh, lockOwner: call.process.owner }),
        ),
      )
    } finally {
      if (--file.references === 0) void this.#release(call.process.pid, file)
    }
  }

  async sync(call: SystemCall, file: KernelFile, datasync: boolean): Promise<void> {
    const { inode, fh } = file
    const [fop, opcode] = inode.isDirectory
      ? (['fsyncdir', Opcode.FSYNCDIR] as const)
      : (['fsync', Opcode.FSYNC] as const)
    using _ = await call.lock(inode)
    await call.step({ fop, on: file, args: { datasync } }, () =>
      this.#request(
        call,
        file,
        opcode,
        encode(FSYNC_IN, { fh, fsyncFlags: datasync ? FSYNC_FDATASYNC : 0 }),
      ),
    )
  }

  async allocate(call: SystemCall, file: KernelFile, { fop, ...args }: Allocation): Promise<void> {
    const { inode, fh } = file
    const { offset, length, flags } = args
    const mode = {
      fallocate: flags,
      discard: FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
      zerofill: FALLOC_FL_ZERO_RANGE,
    }[fop]
    using _ = await call.lock(inode)
    await call.step({ fop, on: file, args }, async () => {
      inode.isResizing = (mode & FALLOC_FL_KEEP_SIZE) === 0
      try {
        await this.#request(
          call,
          file,
          Opcode.FALLOCATE,
          encode(FALLOCATE_IN, { fh, offset, length, mode }),
        )
        if (inode.isResizing) {
          inode.stat.size = Math.max(inode.stat.size, offset + length)
          this.#cache.changed(inode, Attributes.SIZE)
        }
        if (fop !== 'fallocate') await call.wait('page', inode.dropPages())
        inode.invalid |= Attributes.SIZE
      } finally {
        inode.isResizing = false
      }
    })
  }

  /** Returns the number of bytes copied. The fallback to reads and writes is left to the caller. */
  async copy(
    call: SystemCall,
    source: KernelFile,
    file: KernelFile,
    range: CopiedRange,
  ): Promise<number> {
    const { inode } = file
    const { sourceOffset: offsetIn, targetOffset: offsetOut } = range
    const length = Math.min(range.length, source.inode.stat.size - offsetIn)
    if (length <= 0) return 0
    const head = encode(COPY_FILE_RANGE_IN, {
      fhIn: source.fh,
      offsetIn,
      fhOut: file.fh,
      offsetOut,
      length,
    })
    const args = { ...range, length, source: { inode: { gfid: source.inode.stat.gfid } } }
    using _ = await call.lock(inode)
    const reply = await call.step({ fop: 'copy_file_range', on: file, args }, async () => {
      inode.isResizing = offsetOut + length > inode.stat.size
      try {
        const { body } = await this.#request(call, source, Opcode.COPY_FILE_RANGE, head)
        const copied = WRITE_OUT.decode(body, 0).size
        await call.wait('page', inode.dropPages())
        if (copied > 0) inode.stat.size = Math.max(inode.stat.size, offsetOut + copied)
        this.#cache.changed(inode, Attributes.SIZE)
        return { copied }
      } finally {
        inode.isResizing = false
      }
    })
    return reply.copied
  }

  /** `what` is of `Seek`. */
  async seek(call: SystemCall, file: KernelFile, offset: number, what: number): Promise<number> {
    using _ = await call.lock(file.inode)
    const head = encode(LSEEK_IN, {
      fh: file.fh,
      offset,
      whence: what === Seek.DATA ? SEEK_DATA : SEEK_HOLE,
    })
    const reply = await call.step({ fop: 'seek', on: file, args: { offset, what } }, async () =>
      LSEEK_OUT.decode((await this.#request(call, file, Opcode.LSEEK, head)).body, 0),
    )
    return reply.offset
  }

  /** fcntl's locks. A query returns the type of a conflicting lock. */
  async lock(
    call: SystemCall,
    file: KernelFile,
    command: number,
    range: Pick<Flock, 'type' | 'start' | 'len'>,
  ): Promise<number> {
    const { type, start, len } = range
    const { pid, owner } = call.process
    const opcode =
      { [LockCommand.GETLK]: Opcode.GETLK, [LockCommand.SETLKW]: Opcode.SETLKW }[command] ??
      Opcode.SETLK
    const head = encode(LK_IN, { fh: file.fh, owner, start, end: start + len - 1n, type, pid })
    const args = { command, flock: { ...range, whence: 0, pid, lkOwner: owner } }
    const reply = await call.step({ fop: 'lk', on: file, args }, async () => {
      const { body } = await this.#request(call, file, opcode, head)
      return { flock: opcode === Opcode.GETLK ? LK_OUT.decode(body, 0) : range }
    })
    return reply.flock.type
  }

  async #findOrCreate(
    call: SystemCall,
    path: string,
    flags: number,
  ): Promise<KernelInode | KernelFile> {
    const entry = await this.#names.parentOf(call, path)
    const isExclusive = (flags & OpenFlag.EXCL) !== 0
    using _ = await call.lock(entry.directory)
    const inode = await this.#names.lookUp(call, entry, isExclusive ? 'target' : 'change')
    if (inode === undefined) return await this.#create(call, entry, flags)
    return isExclusive ? fail(Errno.EEXIST) : inode
  }

  async #create(call: SystemCall, entry: Entry, flags: number): Promise<KernelFile> {
    const cache = this.#cache
    const { directory, name } = entry
    if (directory.isDead) fail(Errno.ENOENT)
    const reply = await call.step(
      { fop: 'create', on: entry, args: { flags, mode: NEW_MODE & ~UMASK } },
      async () => {
        const head = encode(CREATE_IN, { flags, mode: S_IFREG | NEW_MODE, umask: UMASK })
        const body = await cache.connection.request(
          call,
          Opcode.CREATE,
          directory.nodeid,
          head,
          nameOf(name),
        )
        const inode = await cache.link(call, entry, entryOf(body))
        directory.entriesChanged()
        return {
          file: await this.#opened(call, inode, flags, body.subarray(ENTRY_OUT.size)),
          ...identityOf(inode),
        }
      },
    )
    return reply.file
  }

  async #open(call: SystemCall, inode: KernelInode, flags: number): Promise<KernelFile> {
    const cache = this.#cache
    const [fop, opcode] = inode.isDirectory
      ? (['opendir', Opcode.OPENDIR] as const)
      : (['open', Opcode.OPEN] as const)
    const reply = await call.step({ fop, on: inode, args: { flags } }, async () => {
      await cache.permit(call, inode)
      const body = await cache.connection.request(
        call,
        opcode,
        inode.nodeid,
        encode(OPEN_IN, { flags }),
      )
      return { file: await this.#opened(call, inode, flags, body) }
    })
    return reply.file
  }

  async #opened(
    call: SystemCall,
    inode: KernelInode,
    flags: number,
    body: Buffer,
  ): Promise<KernelFile> {
    const { fh, openFlags } = OPEN_OUT.decode(body, 0)
    const truncates = (flags & OpenFlag.TRUNC) !== 0
    if (truncates) {
      inode.stat.size = 0
      this.#cache.changed(inode, Attributes.SIZE)
    }
    if (truncates || (openFlags & Fopen.KEEP_CACHE) === 0)
      await call.wait('page', inode.dropPages())
    inode.references += 1
    return { inode, fh, openFlags, flags: flags & ~(ONCE_ONLY | OpenFlag.TRUNC), references: 0 }
  }

  async #release(pid: number, { inode, fh, flags, reading }: KernelFile): Promise<void> {
    await reading
    const opcode = inode.isDirectory ? Opcode.RELEASEDIR : Opcode.RELEASE
    await this.#cache.connection.background(
      pid,
      opcode,
      inode.nodeid,
      encode(RELEASE_IN, { fh, flags }),
    )
    this.#cache.release(inode)
  }

  async #request(
    call: SystemCall,
    { inode }: KernelFile,
    opcode: number,
    head: Buffer,
  ): Promise<{ body: Buffer }> {
    return { body: await this.#cache.connection.request(call, opcode, inode.nodeid, head) }
  }
}
