/**
 * Volume: a connected volume with the interface of node:fs/promises. Paths are resolved here, from
 * the volume's root. Failures are thrown as FsError.
 */

import { constants } from 'node:fs'
import {
  Dict,
  Errno,
  type Failure,
  failure,
  type Graph,
  Iatt,
  inodeLoc,
  OpenFlag,
  type Reply,
  SetAttr,
} from '@ashlar/core'
import { encoded, type EncodingOption, type WholeData, writable } from './bytes.ts'
import { copy, type CopyOptions } from './copy.ts'
import { Dir, Listing } from './dir.ts'
import { abortable, checkSignal, FsError, hasCode, type Operation } from './errors.ts'
import { FileHandle } from './file-handle.ts'
import { openFlags } from './flags.ts'
import { OpenFile } from './open-file.ts'
import {
  linkInode,
  newEntry,
  type PathLike,
  pathText,
  type Place,
  placeInode,
  placeLoc,
  walk,
  type WalkOptions,
} from './path-walk.ts'
import { checkReadBuffer, type ReadFileOptions } from './read-buffer.ts'
import type { Session } from './session.ts'
import {
  type BigIntStatOptions,
  type BigIntStats,
  type Dirent,
  type NumberStatOptions,
  type StatFs,
  statFs,
  type StatOptions,
  type Stats,
  statsOf,
  withBigInts,
} from './stats.ts'
import {
  ReadStream,
  type ReadStreamOptions,
  readStreamOptions,
  WriteStream,
  type WriteStreamOptions,
  writeStreamOptions,
} from './streams.ts'
import { owner, type TimeLike, timesOf } from './attributes.ts'
import { type TemporaryDirectory, type TemporaryFile, withFreeName } from './temporary.ts'
import * as tree from './tree.ts'
import { type ConnectObserver, Watcher, type WatcherDeps, type WatchOptions } from './watch.ts'
import { Xattrs } from './xattrs.ts'
import {
  boolean,
  integer,
  invalidType,
  lengthOf,
  modeBits,
  modeOf,
  optionsOf,
  UINT32_MAX,
  invalidValue,
  object,
  signalOf,
} from './arguments.ts'

/** Flags of `copyFile`, as node:fs has them. */
const COPYFILE_EXCL = 1
/** access(2)'s bit for writing. */
const W_OK = 2
/** Maximum number of times a path is resolved while other clients keep replacing its target. */
const ATTEMPTS_MAX = 10

/** One attempt to resolve a path. */
interface Attempt {
  /** Ignore the dentries in the inode table. */
  readonly fresh: boolean
  readonly last: boolean
}

type Mode = number | string
interface StreamFile {
  readonly flags?: string | number
  readonly mode?: Mode
  readonly fd?: FileHandle | null
}
export type OpenOptions = ReadStreamOptions & StreamFile
type OptionBag = Extract<EncodingOption, object> & {
  flag?: string | number | undefined
  mode?: Mode | undefined
  flush?: boolean
}
export type FileOptions = EncodingOption | OptionBag
type EntryOptions = { readonly throwIfNoEntry?: boolean }
type Throwing = { readonly throwIfNoEntry?: true }
type NameOptions = BufferEncoding | { readonly encoding?: BufferEncoding | null } | null
type BufferOptions = 'buffer' | { readonly encoding: 'buffer' }

export interface VolumeParts {
  readonly session: Session
  /** Ends the connection. */
  readonly disconnect: () => Promise<void>
  /** Without it, `watch` fails with ENOSYS. */
  readonly connectObserver?: ConnectObserver
}

interface ReaddirOptions {
  readonly encoding?: BufferEncoding | 'buffer' | null | undefined
  readonly recursive?: boolean
  readonly withFileTypes?: boolean
}

export class Volume implements AsyncDisposable {
  readonly #session: Session
  readonly #disconnect: () => Promise<void>
  readonly #watchers: WatcherDeps
  /** The constants of node:fs. */
  readonly constants: typeof constants = constants
  /** Extended attributes. */
  readonly xattrs: Xattrs

  constructor(parts: VolumeParts) {
    this.#session = parts.session
    this.#disconnect = parts.disconnect
    this.xattrs = new Xattrs(parts.session, (operation, path, options, work) =>
      this.#at(operation, path, options, work),
    )
    const unsupported = (): never => {
      throw new FsError(Errno.ENOSYS, { syscall: 'watch' })
    }
    const { connectObserver: connect = unsupported, session } = parts
    this.#watchers = { connect, clock: session.env.clock, active: new Set() }
    bindMethods(this, Volume.prototype)
  }

  // Files

  async open(
    path: PathLike,
    flags?: string | number | null,
    mode?: Mode | null,
  ): Promise<FileHandle> {
    const text = pathText(path)
    const wanted = openFlags(flags, 'r')
    const permissions = modeOf(mode, 0o666)
    const exclusive = (wanted & OpenFlag.CREAT) !== 0 && (wanted & OpenFlag.EXCL) !== 0
    const follow = !exclusive && (wanted & OpenFlag.NOFOLLOW) === 0
    const mayMiss = (wanted & OpenFlag.CREAT) !== 0
    const options = { follow, mayMiss, creates: mayMiss }
    const file = await this.#at('open', text, options, async (graph, place) => {
      if (place.inode === undefined) {
        const made = await this.#create(graph, place, wanted, permissions, text)
        // Another client won the race to create it: resolve again and open that file.
        if (!('ok' in made) || made.errno !== Errno.EEXIST || exclusive) return made
        return failure(Errno.ESTALE)
      }
      if (exclusive) return failure(Errno.EEXIST)
      if (place.stat?.isSymlink === true) return failure(Errno.ELOOP)
      const changes = OpenFlag.ACCMODE | OpenFlag.CREAT | OpenFlag.TRUNC
      if (place.inode.isDirectory && (wanted & changes) !== 0) return failure(Errno.EISDIR)
      if (!place.inode.isDirectory && (wanted & OpenFlag.DIRECTORY) !== 0)
        return failure(Errno.ENOTDIR)
      return this.#open(graph, place, wanted, text)
    })
    return new FileHandle(file)
  }

  readFile(
    path: PathLike | FileHandle,
    options?: (ReadFileOptions & { readonly encoding?: null; flag?: string }) | null,
  ): Promise<Buffer>
  readFile(
    path: PathLike | FileHandle,
    options:
      | BufferEncoding
      | (ReadFileOptions & { readonly encoding: BufferEncoding; flag?: string }),
  ): Promise<string>
  async readFile(path: PathLike | FileHandle, options?: FileOptions): Promise<Buffer | string> {
    const { flag, signal, encoding, buffer } = optionsOf<OptionBag & ReadFileOptions>(options)
    checkReadBuffer(buffer)
    checkSignal(signal)
    await using opened = path instanceof FileHandle ? undefined : await this.open(path, flag || 'r')
    const content = await (opened ?? (path as FileHandle)).readFile({ signal, buffer })
    return encoding ? content.toString(encoding as BufferEncoding) : content
  }

  async writeFile(
    path: PathLike | FileHandle,
    data: WholeData,
    options?: FileOptions,
  ): Promise<void> {
    await this.#writeWhole(path, data, options, 'w')
  }

  async appendFile(
    path: PathLike | FileHandle,
    data: WholeData,
    options?: FileOptions,
  ): Promise<void> {
    await this.#writeWhole(path, data, options, 'a')
  }

  async #writeWhole(
    path: PathLike | FileHandle,
    data: WholeData,
    given: FileOptions,
    defaultFlag: string,
  ): Promise<void> {
    const options = optionsOf<OptionBag>(given)
    boolean('options.flush', options.flush ?? false)
    const whole = writable(data, options.encoding ?? undefined)
    checkSignal(options.signal)
    if (path instanceof FileHandle) return path.writeFile(whole, options as OptionBag)
    const handle = await this.open(path, options.flag || defaultFlag, options.mode)
    await finishing(handle, () => handle.writeFile(whole, options as OptionBag))
  }

  createReadStream(path: PathLike, given?: OpenOptions | BufferEncoding): ReadStream {
    const options = readStreamOptions<OpenOptions>(given)
    return new ReadStream(
      this.#openForStream(path, options, 'r'),
      options,
      options.fd ? undefined : path,
    )
  }

  createWriteStream(
    path: PathLike,
    given?: (WriteStreamOptions & StreamFile) | BufferEncoding,
  ): WriteStream {
    const options = writeStreamOptions<WriteStreamOptions & StreamFile>(given)
    return new WriteStream(
      this.#openForStream(path, options, 'w'),
      options,
      options.fd ? undefined : path,
    )
  }

  /** With `fd` the path is ignored. A descriptor number would name a local file, and is rejected. */
  #openForStream(
    path: PathLike,
    { fd, flags, mode }: StreamFile,
    defaultFlags: string,
  ): Promise<FileHandle> {
    if (fd instanceof FileHandle) return Promise.resolve(fd)
    if (fd !== undefined && fd !== null)
      throw invalidType('options.fd', 'a FileHandle of a volume', fd)
    return this.open(pathText(path), flags === undefined ? defaultFlags : flags, mode)
  }

  async truncate(path: PathLike, length = 0): Promise<void> {
    const offset = lengthOf(length)
    await this.#at('truncate', path, { follow: true }, (graph, place) =>
      graph.top.truncate(this.#session.ctx, { loc: placeInode(place), offset }),
    )
  }

  /** Copies inside the volume; the data passes through here. */
  async copyFile(source: PathLike, target: PathLike, mode = 0): Promise<void> {
    const names = { syscall: 'copyfile', path: pathText(source), dest: pathText(target) }
    const bits = modeBits(mode)
    if ((bits & constants.COPYFILE_FICLONE_FORCE) !== 0) throw new FsError(Errno.EOPNOTSUPP, names)
    const renamed = (error: FsError): never => {
      throw new FsError(-error.errno, names)
    }
    await using from = await this.open(source).catch(renamed)
    const stats = await from.stat()
    if (stats.isDirectory()) throw new FsError(Errno.EISDIR, names)
    const permissions = stats.mode & 0o7777
    const exclusive = (bits & COPYFILE_EXCL) === 0 ? 0 : constants.O_EXCL
    const flags = constants.O_WRONLY | constants.O_CREAT | exclusive
    const to = await this.open(target, flags, permissions).catch(renamed)
    await finishing(to, async () => {
      const there = await to.stat()
      // Source and target are the same file; truncating it would lose the data.
      if (there.gfid === stats.gfid) return
      if (there.size > 0) await to.truncate()
      if ((there.mode & 0o7777) !== permissions) await to.chmod(permissions)
      await to.writeFile(from.createReadStream({ autoClose: false }))
    })
  }

  /** Copies a file, a symbolic link or, with `recursive`, a tree. */
  async cp(source: PathLike, destination: PathLike, options?: CopyOptions): Promise<void> {
    await copy(this, pathText(source), pathText(destination), options)
  }

  watch(
    path: PathLike,
    options: 'buffer' | (WatchOptions & { readonly encoding: 'buffer' }),
  ): Watcher<Buffer>
  watch(path: PathLike, options?: WatchOptions | BufferEncoding): Watcher
  /** Reports the changes that any client makes to a file, or to the entries of a directory. */
  watch(path: PathLike, options?: WatchOptions | string): Watcher<string | Buffer> {
    if (this.#session.closed) throw new FsError(Errno.EBADF, { syscall: 'volume' })
    return new Watcher(this.#watchers, pathText(path), options)
  }

  // Entries

  /** With `recursive`, returns the first directory created, or undefined if all existed. */
  async mkdir(
    path: PathLike,
    options?: Mode | { readonly recursive?: boolean; readonly mode?: Mode } | null,
  ): Promise<string | undefined> {
    const asked =
      typeof options === 'number' || typeof options === 'string' ? { mode: options } : options
    const { recursive = false, mode }: { recursive?: boolean; mode?: Mode } = asked ?? {}
    boolean('options.recursive', recursive)
    const permissions = modeOf(mode, 0o777)
    const make = (each: string): Promise<void> => this.#mkdir(each, permissions)
    if (recursive) return tree.makeDirectories(this, pathText(path), make)
    await make(pathText(path))
    return undefined
  }

  mkdtemp(prefix: PathLike, options?: NameOptions): Promise<string>
  mkdtemp(prefix: PathLike, options: BufferOptions): Promise<Buffer>
  async mkdtemp(prefix: PathLike, options?: NameOptions | BufferOptions): Promise<string | Buffer> {
    const { encoding } = optionsOf(options)
    return withFreeName(this.#session.env, prefix, async path => {
      await this.#mkdir(path, 0o700)
      return encoded(path, encoding)
    })
  }

  mkdtempDisposable(prefix: PathLike, options?: NameOptions): Promise<TemporaryDirectory>
  mkdtempDisposable(prefix: PathLike, options: BufferOptions): Promise<TemporaryDirectory<Buffer>>
  async mkdtempDisposable(
    prefix: PathLike,
    options?: NameOptions | BufferOptions,
  ): Promise<TemporaryDirectory<string | Buffer>> {
    const { encoding } = optionsOf(options)
    return withFreeName(this.#session.env, prefix, async path => {
      await this.#mkdir(path, 0o700)
      const remove = (): Promise<void> => this.rm(path, { recursive: true, force: true })
      return { path: encoded(path, encoding), remove, [Symbol.asyncDispose]: remove }
    })
  }

  mkstemp(prefix: string | URL, options?: NameOptions): Promise<TemporaryFile>
  mkstemp(prefix: PathLike, options: BufferOptions): Promise<TemporaryFile<Buffer>>
  mkstemp(prefix: Buffer, options?: NameOptions): Promise<TemporaryFile<Buffer>>
  async mkstemp(
    prefix: PathLike,
    options?: NameOptions | BufferOptions,
  ): Promise<TemporaryFile<string | Buffer>> {
    const { encoding } = optionsOf(options)
    return withFreeName(this.#session.env, prefix, async path => ({
      handle: await this.open(path, 'wx+', 0o600),
      path: encoded(path, Buffer.isBuffer(prefix) ? 'buffer' : encoding),
    }))
  }

  readdir(
    path: PathLike,
    options?:
      | {
          readonly encoding?: BufferEncoding | null
          readonly recursive?: boolean
          readonly withFileTypes?: false
        }
      | BufferEncoding
      | null,
  ): Promise<string[]>
  readdir(
    path: PathLike,
    options:
      | 'buffer'
      | {
          readonly encoding: 'buffer'
          readonly recursive?: boolean
          readonly withFileTypes?: false
        },
  ): Promise<Buffer[]>
  readdir(
    path: PathLike,
    options: {
      readonly encoding?: BufferEncoding | null
      readonly recursive?: boolean
      readonly withFileTypes: true
    },
  ): Promise<Dirent[]>
  async readdir(
    path: PathLike,
    options?: ReaddirOptions | BufferEncoding | 'buffer' | null,
  ): Promise<string[] | Buffer[] | Dirent[]> {
    const {
      recursive = false,
      withFileTypes = false,
      encoding,
    } = optionsOf<ReaddirOptions>(options)
    const text = pathText(path)
    const entries: Dirent[] = []
    for await (const entry of tree.entries(this, text, recursive)) entries.push(entry)
    if (withFileTypes)
      return entries.map(entry => Object.assign(entry, { name: encoded(entry.name, encoding) }))
    const names = entries.map(entry => tree.relativeName(text, entry))
    return names.map(name => encoded(name, encoding)) as string[] | Buffer[]
  }

  async opendir(
    path: PathLike,
    options?: {
      readonly recursive?: boolean
      readonly encoding?: BufferEncoding
      readonly bufferSize?: number
    },
  ): Promise<Dir> {
    const { recursive, encoding, bufferSize = 1 } = optionsOf(options)
    integer('options.bufferSize', bufferSize, 1, UINT32_MAX)
    const descend = recursive ? (below: string) => this.opendir(below, options) : undefined
    return this.#opendir('opendir', pathText(path), descend, encoding)
  }

  /** As `opendir`, with the name that readdir has in errors. @internal */
  async scandir(path: string): Promise<Dir> {
    return this.#opendir('scandir', path)
  }

  async #opendir(
    syscall: string,
    text: string,
    descend?: (path: string) => Promise<Dir>,
    encoding?: BufferEncoding | 'buffer' | null,
  ): Promise<Dir> {
    const listing = await this.#at(syscall, text, { follow: true }, (graph, place) =>
      Listing.open(this.#session, graph, place),
    )
    return new Dir(this.#session, listing, text, descend, encoding)
  }

  async rename(from: PathLike, to: PathLike): Promise<void> {
    await this.#pair(
      'rename',
      from,
      to,
      { mayMiss: true, entry: true },
      async (graph, source, target) => {
        if (source.name === '' || target.name === '') return failure(Errno.EBUSY)
        if ((source.slash || target.slash) && source.inode?.isDirectory !== true)
          return failure(Errno.ENOTDIR)
        // For a mount the kernel checks these cases. A GlusterFS brick would lose the gfid handle.
        if (source.parent === target.parent && source.name === target.name) return true
        if (target.above.some(({ inode }) => inode === source.inode)) return failure(Errno.EINVAL)
        if (source.above.some(({ inode }) => inode === target.inode))
          return failure(Errno.ENOTEMPTY)
        const { inodes } = graph
        const oldloc = placeLoc(source)
        const newloc = target.inode === undefined ? newEntry(graph, target) : placeLoc(target)
        const reply = await graph.top.rename(this.#session.ctx, { oldloc, newloc })
        if (reply.ok) inodes.rename(source.parent, source.name, target.parent, target.name)
        return reply
      },
    )
  }

  /** A hard link. */
  async link(existing: PathLike, path: PathLike): Promise<void> {
    await this.#pair('link', existing, path, { mayMiss: true }, async (graph, source, target) => {
      if (target.inode !== undefined) return failure(Errno.EEXIST)
      const oldloc = placeInode(source)
      if (oldloc.inode.isDirectory) return failure(Errno.EPERM)
      const newloc = { ...newEntry(graph, target), inode: oldloc.inode, gfid: oldloc.gfid }
      const reply = await graph.top.link(this.#session.ctx, { oldloc, newloc })
      if (reply.ok) graph.inodes.unref(linkInode(graph, newloc, reply.stat))
      return reply
    })
  }

  async symlink(target: PathLike, path: PathLike, type?: string | null): Promise<void> {
    if (typeof type === 'string' && !['dir', 'file', 'junction'].includes(type)) {
      const message = `Symlink type must be one of "dir", "file", or "junction". Received "${type}"`
      throw Object.assign(new Error(message), { code: 'ERR_FS_INVALID_SYMLINK_TYPE' })
    }
    const operation = { syscall: 'symlink', path: pathText(target), dest: pathText(path) }
    await this.#at(operation, path, { mayMiss: true }, async (graph, place) => {
      if (place.inode !== undefined) return failure(Errno.EEXIST)
      const loc = newEntry(graph, place)
      const reply = await graph.top.symlink(this.#session.ctx, {
        loc,
        target: pathText(target),
        umask: 0,
        xdata: this.#session.identity(),
      })
      if (reply.ok) graph.inodes.unref(linkInode(graph, loc, reply.stat))
      return reply
    })
  }

  readlink(path: PathLike, options?: NameOptions): Promise<string>
  readlink(path: PathLike, options: BufferOptions): Promise<Buffer>
  async readlink(path: PathLike, options?: NameOptions | BufferOptions): Promise<string | Buffer> {
    const { encoding } = optionsOf(options)
    const reply = await this.#at('readlink', path, {}, async (graph, place) => {
      if (place.stat?.isSymlink !== true) return failure(Errno.EINVAL)
      return graph.top.readlink(this.#session.ctx, { loc: placeInode(place), size: 4096 })
    })
    return encoded(reply.target, encoding)
  }

  async unlink(path: PathLike): Promise<void> {
    await this.#at('unlink', path, { entry: true }, async (graph, place) => {
      if (place.inode?.isDirectory !== false) return failure(Errno.EISDIR)
      const loc = placeLoc(place)
      const reply = await graph.top.unlink(this.#session.ctx, { loc, xflags: 0 })
      if (reply.ok) graph.inodes.unlink(place.parent, place.name)
      return reply
    })
  }

  /** As in node:fs, the option `recursive` is an error. `rm` removes a tree. */
  async rmdir(path: PathLike, options: object = {}): Promise<void> {
    object('options', options)
    const { recursive } = options as tree.RemoveOptions
    if (recursive !== undefined)
      throw invalidValue('options.recursive', 'is no longer supported', recursive)
    await this.#at('rmdir', path, { entry: true }, async (graph, place) => {
      if (place.inode?.isDirectory !== true) return failure(Errno.ENOTDIR)
      const dots = /(?:^|\/)(\.\.?)\/*$/.exec(pathText(path))?.[1]
      if (dots !== undefined) return failure(dots === '.' ? Errno.EINVAL : Errno.ENOTEMPTY)
      if (place.name === '') return failure(Errno.EBUSY)
      const loc = placeLoc(place)
      const reply = await graph.top.rmdir(this.#session.ctx, { loc, xflags: 0 })
      if (reply.ok) graph.inodes.unlink(place.parent, place.name)
      return reply
    })
  }

  /** Removes a file or, with `recursive`, a tree. With `force` a missing path is not an error. */
  async rm(path: PathLike, options?: tree.RemoveOptions): Promise<void> {
    await tree.remove(this, pathText(path), tree.removeOptions(options))
  }

  realpath(path: PathLike, options?: NameOptions): Promise<string>
  realpath(path: PathLike, options: BufferOptions): Promise<Buffer>
  async realpath(path: PathLike, options?: NameOptions | BufferOptions): Promise<string | Buffer> {
    const { encoding } = optionsOf(options)
    const real = await this.#at('realpath', path, { follow: true }, (_graph, place) =>
      Promise.resolve(place.path),
    )
    return encoded(real, encoding)
  }

  // Attributes

  stat(path: PathLike, options?: NumberStatOptions & Throwing): Promise<Stats>
  stat(path: PathLike, options: BigIntStatOptions & Throwing): Promise<BigIntStats>
  stat(path: PathLike, options: NumberStatOptions & EntryOptions): Promise<Stats | undefined>
  stat(path: PathLike, options: BigIntStatOptions & EntryOptions): Promise<BigIntStats | undefined>
  async stat(
    path: PathLike,
    options?: StatOptions & EntryOptions,
  ): Promise<Stats | BigIntStats | undefined> {
    try {
      const stat = await abortable(signalOf(options), () => this.#stat('stat', path, true))
      return statsOf(stat, options)
    } catch (error) {
      const isAbsent = hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')
      if (isAbsent && options?.throwIfNoEntry === false) return undefined
      throw error
    }
  }

  /** Describes a symbolic link itself. As in node:fs/promises, `throwIfNoEntry` has no effect. */
  lstat(path: PathLike, options?: NumberStatOptions): Promise<Stats>
  lstat(path: PathLike, options: BigIntStatOptions): Promise<BigIntStats>
  async lstat(path: PathLike, options?: StatOptions): Promise<Stats | BigIntStats> {
    const stat = await abortable(signalOf(options), () => this.#stat('lstat', path, false))
    return statsOf(stat, options)
  }

  async chmod(path: PathLike, mode: Mode): Promise<void> {
    const stat = new Iatt()
    stat.mode = modeOf(mode)
    await this.#setattr('chmod', path, true, stat, SetAttr.MODE)
  }

  /** Fails with EOPNOTSUPP for a symbolic link, whose mode Linux cannot change. */
  async lchmod(path: PathLike, mode: Mode): Promise<void> {
    const stat = new Iatt()
    stat.mode = modeOf(mode)
    await this.#at('lchmod', path, {}, async (graph, place) => {
      if (place.stat?.isSymlink === true) return failure(Errno.EOPNOTSUPP)
      const loc = placeInode(place)
      return graph.top.setattr(this.#session.ctx, { loc, stat, valid: SetAttr.MODE })
    })
  }

  async chown(path: PathLike, uid: number, gid: number): Promise<void> {
    await this.#setattr('chown', path, true, ...owner(uid, gid))
  }

  async lchown(path: PathLike, uid: number, gid: number): Promise<void> {
    await this.#setattr('lchown', path, false, ...owner(uid, gid))
  }

  async utimes(path: PathLike, atime: TimeLike, mtime: TimeLike): Promise<void> {
    const times = timesOf(atime, mtime, this.#session.env.clock, {
      syscall: 'utime',
      path: pathText(path),
    })
    await this.#setattr('utime', path, true, times, SetAttr.ATIME | SetAttr.MTIME)
  }

  async lutimes(path: PathLike, atime: TimeLike, mtime: TimeLike): Promise<void> {
    const times = timesOf(atime, mtime, this.#session.env.clock, {
      syscall: 'lutime',
      path: pathText(path),
    })
    await this.#setattr('lutime', path, false, times, SetAttr.ATIME | SetAttr.MTIME)
  }

  /** Rejects with EACCES if the access is denied. The mode is a mask of `constants.R_OK` etc. */
  async access(path: PathLike, given?: number): Promise<void> {
    const mode = modeBits(given)
    await this.#at('access', path, { follow: true }, async (graph, place) => {
      const { ctx } = this.#session
      if (mode === 0) return true
      const reply = await graph.top.access(ctx, { loc: placeInode(place), mask: mode })
      if (!reply.ok && reply.errno === Errno.EROFS && (mode & W_OK) === 0) return true
      return reply
    })
  }

  statfs(path?: PathLike, options?: { readonly bigint?: false }): Promise<StatFs>
  statfs(path: PathLike, options: { readonly bigint: true }): Promise<Record<keyof StatFs, bigint>>
  async statfs(
    path: PathLike = '/',
    options?: StatOptions,
  ): Promise<StatFs | Record<string, bigint>> {
    const reply = await this.#at('statfs', path, { follow: true }, (graph, place) =>
      graph.top.statfs(this.#session.ctx, { loc: placeInode(place) }),
    )
    return options?.bigint === true ? withBigInts(statFs(reply.statfs)) : statFs(reply.statfs)
  }

  /** Closes what is open, syncs, and ends the connection. Rejects with EIO if some writes may be lost. */
  async unmount(): Promise<void> {
    if (this.#session.closed) return
    await Promise.all([...this.#watchers.active].map(watcher => watcher.close()))
    const isSynced = await this.#session.close()
    await this.#disconnect()
    if (!isSynced) throw new FsError(Errno.EIO, { syscall: 'umount' })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.unmount()
  }

  async #stat(syscall: string, path: PathLike, follow: boolean): Promise<Iatt> {
    const stat = await this.#at(syscall, path, { follow }, async (graph, place) => {
      if (place.stat !== undefined && !place.stat.isEmpty) return { found: place.stat }
      const reply = await graph.top.stat(this.#session.ctx, { loc: placeInode(place) })
      return reply.ok ? { found: reply.stat } : reply
    })
    return stat.found
  }

  async #setattr(
    syscall: string,
    path: PathLike,
    follow: boolean,
    stat: Iatt,
    valid: number,
  ): Promise<void> {
    await this.#at(syscall, path, { follow }, (graph, place) =>
      graph.top.setattr(this.#session.ctx, { loc: placeInode(place), stat, valid }),
    )
  }

  async #mkdir(path: string, mode: number): Promise<void> {
    const { ctx, umask } = this.#session
    await this.#at('mkdir', path, { mayMiss: true }, async (graph, place) => {
      if (place.inode !== undefined) return failure(Errno.EEXIST)
      const loc = newEntry(graph, place)
      const xdata = this.#session.identity()
      const reply = await graph.top.mkdir(ctx, { loc, mode: mode & ~umask, umask, xdata })
      if (reply.ok) graph.inodes.unref(linkInode(graph, loc, reply.stat))
      return reply
    })
  }

  async #create(
    graph: Graph,
    place: Place,
    flags: number,
    mode: number,
    path: string,
  ): Promise<OpenFile | Failure> {
    const { ctx, umask } = this.#session
    const loc = newEntry(graph, place)
    const fd = graph.openFd(loc.inode, { flags, pid: ctx.pid })
    const xdata: Dict = this.#session.identity()
    const args = { loc, fd, flags, mode: mode & ~umask, umask, xdata }
    const reply = await graph.top.create(ctx, args)
    if (!reply.ok) {
      fd.unref()
      return reply
    }
    const inode = linkInode(graph, loc, reply.stat)
    if (fd.inode !== inode) fd.moveTo(inode)
    fd.bind()
    graph.inodes.unref(inode)
    return new OpenFile(this.#session, graph, fd, path)
  }

  async #open(
    graph: Graph,
    place: Place,
    flags: number,
    path: string,
  ): Promise<OpenFile | Failure> {
    const { ctx } = this.#session
    const { inode } = place
    if (inode === undefined) return failure(Errno.ENOENT)
    const fd = graph.openFd(inode, { flags, pid: ctx.pid })
    const loc = inodeLoc(inode)
    // open(2) allows a directory to be opened read-only.
    const reply: Reply<'open'> = inode.isDirectory
      ? await graph.top.opendir(ctx, { loc, fd })
      : await graph.top.open(ctx, { loc, fd, flags: flags & ~(OpenFlag.CREAT | OpenFlag.EXCL) })
    if (reply.ok) return new OpenFile(this.#session, graph, fd.bind(), path)
    fd.unref()
    return reply
  }

  /**
   * Resolves `path` and runs `work` on it. If another client has deleted or replaced the object
   * meanwhile, it retries with fresh lookups.
   */
  async #at<T>(
    operation: string | Operation,
    path: PathLike,
    options: WalkOptions,
    work: (graph: Graph, place: Place) => Promise<T | Failure>,
  ): Promise<T> {
    const text = pathText(path)
    const result = await this.#retryStale(({ fresh, last }) =>
      this.#session.run(async graph => {
        const place = await walk(this.#session, graph, text, { ...options, fresh })
        if ('ok' in place) return place
        try {
          return missingAsStale(await work(graph, place), last)
        } finally {
          place.release()
        }
      }),
    )
    if (!isFailure(result)) return result
    const named = typeof operation === 'string' ? { syscall: operation, path: text } : operation
    throw new FsError(result.errno, named)
  }

  /** The same with two paths; `options` are for the second. */
  async #pair(
    syscall: string,
    first: PathLike,
    second: PathLike,
    options: WalkOptions,
    work: (
      graph: Graph,
      first: Place,
      second: Place,
    ) => Promise<true | { readonly ok: true } | Failure>,
  ): Promise<void> {
    const path = pathText(first)
    const dest = pathText(second)
    const result = await this.#retryStale(({ fresh, last }) =>
      this.#session.run(async graph => {
        const one = await walk(this.#session, graph, path, { fresh, entry: options.entry === true })
        if ('ok' in one) return one
        using _one = { [Symbol.dispose]: () => one.release() }
        const two = await walk(this.#session, graph, dest, { ...options, fresh })
        if ('ok' in two) return two
        using _two = { [Symbol.dispose]: () => two.release() }
        return missingAsStale(await work(graph, one, two), last)
      }),
    )
    if (isFailure(result)) throw new FsError(result.errno, { syscall, path, dest })
  }

  /** Retries `attempt` after ESTALE, up to `ATTEMPTS_MAX` attempts in all. */
  async #retryStale<T>(attempt: (options: Attempt) => Promise<T | Failure>): Promise<T | Failure> {
    let result = await attempt({ fresh: false, last: false })
    for (let attempts = 2; isStale(result) && attempts <= ATTEMPTS_MAX; attempts++)
      result = await attempt({ fresh: true, last: attempts === ATTEMPTS_MAX })
    return result
  }
}

/** Lets methods be called without their object, as the functions of node:fs/promises can. */
function bindMethods(instance: object, prototype: object): void {
  for (const name of Object.getOwnPropertyNames(prototype)) {
    const method: unknown = Reflect.get(instance, name)
    if (name !== 'constructor' && typeof method === 'function')
      Reflect.set(instance, name, method.bind(instance))
  }
}

function isFailure(value: unknown): value is Failure {
  return typeof value === 'object' && value !== null && 'ok' in value && value.ok === false
}

function isStale(value: unknown): boolean {
  return isFailure(value) && value.errno === Errno.ESTALE
}

/**
 * Turns ENOENT for a resolved object into ESTALE, unless this is the last attempt. GlusterFS bricks
 * return ENOENT for a missing gfid too.
 */
function missingAsStale<T>(result: T | Failure, last: boolean): T | Failure {
  return !last && isFailure(result) && result.errno === Errno.ENOENT
    ? failure(Errno.ESTALE)
    : result
}

/**
 * Runs `work` and closes the handle. A failed close is reported unless `work` has already failed.
 */
async function finishing(handle: FileHandle, work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    await handle.close().catch(() => undefined)
    throw error
  }
  await handle.close()
}
