/**
 * Brick: the exported directory, as all fops of storage/posix use it. Resolves inodes and entries
 * to objects on disk, builds their attributes for clients, and maintains their times.
 */

import {
  type ContextKey,
  type Ctx,
  Errno,
  errnoText,
  failure,
  type Fd,
  type FopArgs,
  type Gfid,
  gfidText,
  hasLinktoMode,
  Iatt,
  IATT_FLAGS_STAT,
  type Inode,
  isAppend,
  isBrickEntry,
  type Loc,
  mayLoseData,
  type Mdata,
  NULL_GFID,
  OpenFlag,
  ROOT_GFID,
  S_IFDIR,
  S_IFLNK,
  S_IFMT,
  S_IFREG,
} from '@ashlar/core'
import { EC_CONFIG_KEY } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { Throttle } from '../../throttle.ts'
import { BatchSync } from './batch-sync.ts'
import { NamelessFiles } from './nameless-files.ts'
import { ChangingName } from './changing-name.ts'
import { Custody } from './custody.ts'
import { Disk } from './disk/index.ts'
import type { OpenedBrick } from './handles.ts'
import { restoreLostHandles } from './lost-handles.ts'
import {
  applyTouch,
  coarsened,
  freshMdata,
  hasTime,
  isChangedLater,
  MDATA_KEY,
  mdataOf,
  parseMdata,
  printMdata,
  type Touch,
  touchOf,
} from './mdata.ts'
import type { Self } from './options.ts'
import { RecentRemovals } from './recent-removals.ts'
import { RemovedFiles } from './removed-files.ts'
import { Tree } from './tree.ts'
import { UnstoredTimes } from './unstored-times.ts'
import { UnsyncedFiles } from './unsynced-files.ts'
import { WritebackErrors } from './writeback-errors.ts'
import { isReadError, type Place, type Subject } from './xattr-space.ts'

/** glusterd kills a brick 10 s after it has asked it to stop, and the clients may take 2 s of those. */
const STOP_SYNC_MS_MAX = 7000

/** The brick's context of an inode. */
export interface InodeState {
  /** The cached mdata xattr; null if there is none, so that the file system's times apply. */
  mdata: Mdata | null | undefined
  /** Times have changed and are not stored yet. */
  mdataDirty: boolean
  /** The file is unlinked, and stays in `.glusterfs/unlink` until its last fd is closed. */
  unlinked: boolean
  /** Descriptors open on it through this brick. */
  openFds: number
  /** The last write in the inode's queue for worker threads. */
  writing: Promise<unknown> | undefined
  /** Whether it is a directory; undefined until the first stat. */
  directory: boolean | undefined
}

function unknownInode(): InodeState {
  return {
    mdata: undefined,
    mdataDirty: false,
    unlinked: false,
    openFds: 0,
    writing: undefined,
    directory: undefined,
  }
}

/** The brick's context of an open fd. */
export interface FdState {
  readonly fd: number
  /** Directories: the descriptor's current offset. */
  cookie: bigint
  /** A create's fd is bound to its inode only after the reply. Until then the table could evict it, with `openFds`. */
  readonly held?: Inode
  /** Another file has got its gfid; see `disownDescriptors`. */
  isDisowned?: boolean
}

/** An entry of a directory, as system calls take it. */
export interface Entry extends Place {
  readonly parent: Gfid
}

/** An object by itself, as system calls take it. */
export interface ObjectPath {
  /** Safe for every system call: it never ends in a symbolic link that must be followed. */
  readonly path: string
  readonly directory: boolean
}

const MDATA_DELAY_MS = 1000

/** True if the disk has failed or is full. Times need not be stored if their object is deleted or immutable. */
function isUnstored(result: number): boolean {
  return result < 0 && mayLoseData('setxattr', failure(-result))
}

export class Brick extends Tree {
  readonly self: Self
  readonly inodes: ContextKey<InodeState>
  readonly fds: ContextKey<FdState>
  readonly readOnly: boolean
  /** Added to every open of a file or directory. */
  readonly openFlags: number
  /** Set when the disk is fuller than the reserve allows. */
  reserveReached = false
  /** Set by protocol/server: the volume's growth, as the brick has announced it to its clients. */
  growth: () => number = () => 0
  /** Scratch buffers, valid only within one synchronous section. */
  readonly stat = new sys.Stat()
  readonly #directoryStat = new sys.Stat()
  readonly removed: RemovedFiles
  readonly removals: RecentRemovals
  readonly #dirty = new Map<Gfid, Inode>()
  readonly changing: ChangingName
  readonly custody: Custody
  readonly writebacks: WritebackErrors
  readonly nameless: NamelessFiles
  readonly syncs: BatchSync
  readonly unsynced: UnsyncedFiles
  readonly disk: Disk
  readonly throttle: Throttle
  readonly #unstored: UnstoredTimes
  #flushTimer: { cancel(): void } | undefined

  constructor(self: Self, opened: OpenedBrick, throttle: Throttle) {
    super(opened)
    this.self = self
    this.throttle = throttle
    this.disk = new Disk(this, self.env)
    this.syncs = new BatchSync(self.env.clock, () => super.syncAll())
    this.readOnly = opened.readOnly
    this.openFlags = sys.O.CLOEXEC | (opened.readOnly ? sys.O.NOATIME : 0)
    this.inodes = self.contextKey<InodeState>()
    this.fds = self.contextKey<FdState>()
    this.nameless = new NamelessFiles(this)
    this.removals = new RecentRemovals(self.env)
    this.removed = new RemovedFiles(self.env.clock)
    this.custody = new Custody(opened.root, self.env.random, opened.readOnly)
    this.writebacks = new WritebackErrors(self, this.custody)
    const restored = this.custody.behind ? restoreLostHandles(this, this.custody) : 0
    if (restored < 0)
      self.env.log.warning("gfid handles may be missing: run 'volume check'", {
        error: errnoText(-restored),
      })
    this.unsynced = new UnsyncedFiles(this, self.env, this.syncs)
    if (!opened.readOnly) this.unsynced.recover()
    this.changing = new ChangingName(this, self.env.log)
    if (!opened.readOnly) this.changing.repair()
    this.#unstored = new UnstoredTimes(opened.root, opened.readOnly)
    this.#recoverTimes()
  }

  override syncAll(): Promise<number> {
    return this.syncs.whole()
  }

  /** An orderly stop. Unless the sync succeeds in time, the next start takes it for a crash. */
  async stop(): Promise<void> {
    this.#flushTimer?.cancel()
    this.unsynced.stop()
    this.removed.freeNow()
    this.storeAllTimes()
    this.#unstored.close()
    this.changing.close()
    const isSynced = this.readOnly || (await this.#syncInTime())
    this.close()
    if (isSynced) this.custody.close()
    else this.self.env.log.warning('the brick stops, but its file system has not been synced')
  }

  #syncInTime(): Promise<boolean> {
    return new Promise(resolve => {
      const timer = this.self.env.clock.after(STOP_SYNC_MS_MAX, () => resolve(false))
      void this.syncAll().then(result => {
        timer.cancel()
        resolve(result === 0)
      })
    })
  }

  state(inode: Inode): InodeState {
    return this.inodes.obtain(inode, unknownInode)
  }

  /** Resolves a name in its directory; −ESTALE when the directory is unknown here. */
  entry(loc: Loc): Entry | number {
    if (loc.name.includes('/') || loc.name === '') return -Errno.EINVAL
    if (isBrickEntry(loc.pargfid, loc.name)) return -Errno.EPERM
    const directoryFd = this.handles.directory(loc.pargfid)
    if (directoryFd < 0) return directoryFd
    return { parent: loc.pargfid, directoryFd, name: loc.name }
  }

  /**
   * Resolves an inode to its path, and leaves its attributes in `stat`. −ESTALE or −ENOENT if it is
   * deleted.
   */
  object(inode: Inode): ObjectPath | number {
    const state = this.state(inode)
    if (inode.gfid === NULL_GFID) return -Errno.EINVAL
    if (inode.gfid === ROOT_GFID || state.directory === true) return this.#directoryObject(inode)
    const path = this.filePath(inode)
    const result = sys.statat(sys.AT_FDCWD, path, this.stat)
    if (result < 0) return result === -Errno.ENOENT ? this.#unlinkedObject(inode) : result
    if (state.directory === undefined && (this.stat.mode & S_IFMT) === S_IFLNK) {
      const handle = this.handles.readDirectoryHandle(inode.gfid)
      if (typeof handle === 'number' && handle !== -Errno.ENOTDIR) return handle
      state.directory = typeof handle !== 'number'
      if (state.directory) return this.#directoryObject(inode)
    }
    state.directory = false
    return { path, directory: false }
  }

  /** Of an inode that is not a directory. */
  filePath(inode: Inode): string {
    const { handles } = this
    return this.state(inode).unlinked ? handles.unlinkedPath(inode.gfid) : handles.path(inode.gfid)
  }

  #directoryObject(inode: Inode): ObjectPath | number {
    const { gfid } = inode
    // The translators above need the type, and a lookup by name does not record it.
    inode.type ||= S_IFDIR
    let fd = this.handles.directory(gfid)
    if (fd < 0) return fd
    let result = sys.fstat(fd, this.stat)
    if (result === 0 && this.stat.nlink === 0) {
      // Removed directly on the brick: the cached descriptor would keep it visible for ever.
      this.handles.dropDirectory(gfid)
      fd = this.handles.directory(gfid)
      if (fd < 0) return fd
      result = sys.fstat(fd, this.stat)
    }
    if (result < 0) return result
    return { path: this.handles.directoryPath(fd, gfid), directory: true }
  }

  /** A file without a handle may still be open, in `unlink/`. */
  #unlinkedObject(inode: Inode): ObjectPath | number {
    const path = this.handles.unlinkedPath(inode.gfid)
    const result = sys.statat(sys.AT_FDCWD, path, this.stat)
    if (result < 0) return result === -Errno.ENOENT ? -Errno.ESTALE : result
    this.state(inode).unlinked = true
    return { path, directory: false }
  }

  /**
   * Builds a client's attributes from `stat`. The mdata is read from `subject` unless it is cached.
   */
  iatt(inode: Inode, subject?: Subject, stat: sys.Stat = this.stat): Iatt {
    return buildIatt(stat, inode.gfid, this.mdata(inode, subject))
  }

  /** Attributes of an object that may have no inode in the table. */
  iattOf(gfid: Gfid, subject: Subject, stat: sys.Stat = this.stat): Iatt {
    const inode = this.self.inodes.find(gfid)
    if (inode !== undefined) return this.iatt(inode, subject, stat)
    return buildIatt(stat, gfid, this.#readMdata(subject) ?? null)
  }

  /**
   * The stored times of an inode, cached once the disk has returned them. Without `subject`, they
   * are read from the file's handle, whose path is then built only if they are not cached.
   */
  mdata(inode: Inode, subject?: Subject): Mdata | null {
    if (!this.self.options.ctime) return null
    const state = this.state(inode)
    if (state.mdata === undefined) state.mdata = this.#readMdata(subject ?? this.filePath(inode))
    return state.mdata ?? null
  }

  /** Null if the object has no stored times, and undefined if they cannot be read now. */
  #readMdata(subject: Subject): Mdata | null | undefined {
    if (!this.self.options.ctime) return null
    const value = this.xattrs.get(subject, MDATA_KEY)
    if (typeof value !== 'number') return parseMdata(value) ?? null
    return value === -Errno.ENODATA ? null : undefined
  }

  /** A directory's attributes by gfid; empty if it is deleted. */
  directoryIatt(gfid: Gfid): Iatt {
    const fd = this.handles.directory(gfid)
    const stat = this.#directoryStat
    if (fd < 0 || sys.fstat(fd, stat) < 0) return new Iatt()
    return buildIatt(stat, gfid, this.#directoryTimes(this.self.inodes.obtain(gfid), fd))
  }

  #directoryTimes(inode: Inode, fd: number): Mdata | null {
    const known = this.self.options.ctime ? this.state(inode).mdata : null
    return known === undefined
      ? this.mdata(inode, this.handles.directoryPath(fd, inode.gfid))
      : known
  }

  /**
   * Initializes a new object's times. For an open file, storing them is deferred: it is about to be
   * written, and each xattr change may cost a disk block.
   */
  createTimes(ctx: Ctx, inode: Inode, subject: Subject, open: boolean): void {
    if (!this.self.options.ctime) return
    const given = ctx.time
    const now = given === undefined || given.sec === 0 ? this.self.env.clock.wall() : given
    const mdata = freshMdata(now)
    const state = this.state(inode)
    state.mdata = mdata
    if (open || this.#store(inode.gfid, subject, mdata) < 0) this.#markDirty(inode, state, mdata)
  }

  /** Updates the times of an inode whose attributes are in `stat`. Storing them is deferred. */
  touch(
    ctx: Ctx,
    inode: Inode,
    subject: Subject | undefined,
    implied: number,
    parent = false,
  ): void {
    if (!this.self.options.ctime) return
    const touch = touchOf(this.self.env.clock, ctx, implied, parent)
    if (touch === undefined) return
    const stored = this.mdata(inode, subject)
    // GlusterFS's client sends no time with a discard. If each brick used its exact clock, the
    // fragments' times would differ, and clients would report different mtimes.
    const coarse =
      touch.mtime &&
      !hasTime(ctx) &&
      stored !== null &&
      this.#isFragment(subject ?? this.filePath(inode)) === true
    this.#touchTimes(inode, stored, coarse ? coarsened(stored, touch) : touch)
  }

  /**
   * True if the write ignores its offset, or −errno if the disk cannot tell.
   *
   * O_APPEND in the write's own flags makes an append even if the fd was opened without it: fcntl
   * can set it later, and GlusterFS's replicate uses an anonymous fd on a brick that was down.
   * Fragments are the exception: GlusterFS's disperse forwards the flag with writes that rewrite
   * the last stripe.
   */
  appends(write: Pick<FopArgs['writev'], 'fd' | 'flags'>): boolean | number {
    const { fd } = write
    if (!isAppend(write)) return false
    if (!fd.anonymous && (fd.flags & OpenFlag.APPEND) !== 0) return true
    const isFragment = this.#isFragment(this.filePath(fd.inode))
    return typeof isFragment === 'number' ? isFragment : !isFragment
  }

  /** −errno if the xattr may exist, but cannot be read. */
  #isFragment(subject: Subject): boolean | number {
    const config = this.xattrs.get(subject, EC_CONFIG_KEY)
    if (typeof config !== 'number') return true
    return isReadError(config) || config === -Errno.ENOMEM ? config : false
  }

  applyTouch(inode: Inode, subject: Subject, touch: Touch): void {
    this.#touchTimes(inode, this.mdata(inode, subject), touch)
  }

  /**
   * Without `stored` times, starts from those in `stat`. The root starts from the client's time:
   * each brick's root has its own age, and GlusterFS's disperse heal needs identical xattrs.
   */
  #touchTimes(inode: Inode, stored: Mdata | null, touch: Touch): void {
    const state = this.state(inode)
    state.mdata = stored ?? (inode.isRoot ? freshMdata(touch) : mdataOf(this.stat))
    // `stat` can already show this change at the brick's own time, which would win and differ among replicas.
    if (stored === null && !inode.isRoot) {
      for (const time of ['atime', 'mtime', 'ctime'] as const)
        if (touch[time]) state.mdata[time] = 0
    }
    if (applyTouch(state.mdata, touch, this.self.env.clock.wall().sec))
      this.#markDirty(inode, state, state.mdata)
  }

  /**
   * Updates the times of a directory in which an entry was created or removed. Returns true if they are
   * yet to be stored.
   */
  touchParent(ctx: Ctx, gfid: Gfid, implied: number): boolean {
    if (!this.self.options.ctime) return false
    const touch = touchOf(this.self.env.clock, ctx, implied, true)
    if (touch === undefined) return false
    const fd = this.handles.directory(gfid)
    if (fd < 0) return false
    const inode = this.self.inodes.obtain(gfid)
    this.state(inode).directory = true
    const stored = this.#directoryTimes(inode, fd)
    if (stored !== null || sys.fstat(fd, this.stat) === 0) this.#touchTimes(inode, stored, touch)
    return this.state(inode).mdataDirty
  }

  /** Replaces an inode's times (utimes, heal) and stores them immediately. */
  setTimes(inode: Inode, subject: Subject, mdata: Mdata): number {
    const state = this.state(inode)
    state.mdata = mdata
    state.mdataDirty = false
    this.#dirty.delete(inode.gfid)
    return this.#store(inode.gfid, subject, mdata)
  }

  #store(gfid: Gfid, subject: Subject, mdata: Mdata): number {
    this.#unstored.amend(gfid, mdata)
    return this.xattrs.set(subject, MDATA_KEY, printMdata(mdata), 0)
  }

  /**
   * Crash recovery of times that were acknowledged but not stored, so that they match the other
   * replicas.
   */
  #recoverTimes(): void {
    for (const { gfid, mdata } of this.#unstored.read()) {
      const directory = typeof this.handles.readDirectoryHandle(gfid) !== 'number'
      const path =
        directory || gfid === ROOT_GFID
          ? this.#timesPath(gfid, { ...unknownInode(), directory })
          : this.handles.currentPath(gfid)
      if (typeof path === 'number') continue
      const stored = this.#readMdata(path) ?? null
      if (stored !== null && !isChangedLater(mdata, stored)) continue
      const result = this.xattrs.set(path, MDATA_KEY, printMdata(mdata), 0)
      if (isUnstored(result)) this.#reportLostTimes(gfid, result)
    }
    this.#unstored.clear()
  }

  #markDirty(inode: Inode, state: InodeState, mdata: Mdata): void {
    this.#unstored.note(inode.gfid, mdata)
    if (state.mdataDirty) return
    state.mdataDirty = true
    this.#dirty.set(inode.gfid, inode)
    this.#scheduleStore()
  }

  #scheduleStore(): void {
    this.#flushTimer ??= this.disk.writeClock.after(MDATA_DELAY_MS, () => {
      this.#flushTimer = undefined
      this.storeAllTimes()
      if (this.#dirty.size > 0) this.#scheduleStore()
    })
  }

  /**
   * Stores an inode's times now, if they have changed. 0, or −errno if the disk has failed or is full:
   * the timer then retries every second.
   */
  storeTimes(inode: Inode): number {
    const state = this.inodes.get(inode)
    if (state?.mdataDirty === true && state.mdata !== undefined && state.mdata !== null) {
      const path = this.#timesPath(inode.gfid, state)
      const result =
        typeof path === 'number'
          ? path
          : this.xattrs.set(path, MDATA_KEY, printMdata(state.mdata), 0)
      if (isUnstored(result)) return result
    }
    this.forgetTimes(inode)
    return 0
  }

  /**
   * Serializes a file's writes on worker threads. The kernel admits one at a time anyway, and a
   * thread that waits for the inode lock spins on a core that others need.
   */
  async writeInTurn(inode: Inode, write: () => Promise<number>): Promise<number> {
    const state = this.state(inode)
    const turn = (state.writing ?? Promise.resolve()).then(write)
    state.writing = turn
    const written = await turn
    this.disk.completed += 1
    if (state.writing === turn) state.writing = undefined
    return written
  }

  /** The last attempt to store the times of an inode that leaves the inode table. */
  evict(inode: Inode): void {
    this.writebacks.evict(inode)
    const result = this.storeTimes(inode)
    if (result < 0) this.#reportLostTimes(inode.gfid, result)
    this.forgetTimes(inode)
  }

  #reportLostTimes(gfid: Gfid, result: number): void {
    const fields = { gfid: gfidText(gfid), error: errnoText(-result) }
    this.self.env.log.warning('the times of an object cannot be stored', fields)
  }

  storeTimesOf(gfid: Gfid): void {
    const inode = this.#dirty.get(gfid)
    if (inode !== undefined) this.storeTimes(inode)
  }

  storeAllTimes(): void {
    for (const inode of this.#dirty.values()) this.storeTimes(inode)
    if (this.#dirty.size === 0) this.#unstored.clear()
  }

  #timesPath(gfid: Gfid, state: InodeState): string | number {
    if (gfid === ROOT_GFID || state.directory === true) {
      const fd = this.handles.directory(gfid)
      return fd < 0 ? fd : this.handles.directoryPath(fd, gfid)
    }
    return state.unlinked ? this.handles.unlinkedPath(gfid) : this.handles.path(gfid)
  }

  /** Drops the deferred times of a deleted inode. */
  forgetTimes(inode: Inode): void {
    this.#dirty.delete(inode.gfid)
    const state = this.inodes.get(inode)
    if (state !== undefined) state.mdataDirty = false
  }

  /**
   * Call when a new file has got this gfid. A repair or an operator may have removed an open replica, whose descriptors
   * would accept writes that the new one misses. They now fail, so that clients blame the brick. The mode of a linkto
   * file already sends its clients elsewhere.
   */
  disownDescriptors(inode: Inode): void {
    this.state(inode).openFds = 0
    for (const fd of inode.fds) {
      const open = this.fds.get(fd)
      if (open === undefined) continue
      if (sys.fstat(open.fd, this.stat) < 0 || !hasLinktoMode(this.stat)) open.isDisowned = true
      else this.state(inode).openFds += 1
    }
  }

  /**
   * Removes an object's last link now, and frees its space on a worker thread. When space is short it
   * is freed immediately, since a client may be waiting for it.
   */
  freeingLater(last: Place, remove: () => number): number {
    const held = this.reserveReached
      ? -1
      : sys.openat(last.directoryFd, last.name, sys.O.PATH | sys.O.NOFOLLOW | sys.O.CLOEXEC)
    const removed = remove()
    if (held >= 0) this.removed.free(held)
    return removed
  }

  /** The descriptor of an open fd; opened for this one request when the fd is anonymous. */
  borrow(fd: Fd, flags: number): Borrowed | number {
    const open = this.fds.get(fd)
    if (open?.isDisowned === true) return -Errno.EBADF
    if (open !== undefined) return { fd: open.fd, done: () => {} }
    const object = this.object(fd.inode)
    if (typeof object === 'number') {
      // For an anonymous fd, ESTALE is kept: replicate must learn that the file is missing.
      return object === -Errno.ESTALE && !fd.anonymous ? -Errno.EBADF : object
    }
    if (!object.directory && !isRegular(this.stat.mode)) return -notOpened(this.stat.mode)
    const opened = sys.openat(
      sys.AT_FDCWD,
      object.path,
      flags | this.openFlags | (object.directory ? 0 : sys.O.NOFOLLOW),
    )
    if (opened < 0) return opened
    return { fd: opened, done: () => sys.close(opened) }
  }

  /** A descriptor that has O_APPEND if and only if `append` is set, however `fd` was opened. */
  borrowWritable(fd: Fd, append: boolean): Borrowed | number {
    const wanted = append ? sys.O.APPEND : 0
    const open = this.fds.get(fd)
    if (open === undefined || open.isDisowned === true || (fd.flags & OpenFlag.APPEND) === wanted)
      return this.borrow(fd, sys.O.RDWR | wanted)
    if ((fd.flags & OpenFlag.ACCMODE) === OpenFlag.RDONLY) return -Errno.EBADF
    const flags = sys.O.WRONLY | sys.O.CLOEXEC | wanted | (fd.flags & OpenFlag.SYNC)
    const opened = sys.openat(sys.AT_FDCWD, `/proc/self/fd/${open.fd}`, flags)
    return opened < 0 ? opened : { fd: opened, done: () => sys.close(opened) }
  }
}

export function isRegular(mode: number): boolean {
  return (mode & S_IFMT) === S_IFREG
}

/**
 * The errno for opening anything but a regular file. A fifo would block the whole brick until its
 * other end is opened, and a device would be the server's. Clients open both themselves.
 */
export function notOpened(mode: number): Errno {
  return (mode & S_IFMT) === S_IFLNK ? Errno.ELOOP : Errno.EINVAL
}

/** A borrowed descriptor; call `done` after use. */
export interface Borrowed {
  readonly fd: number
  readonly done: () => void
}

/** For `using`. Reads and writes call `done` in a `finally` block, which is cheaper. */
export function returning({ done }: Borrowed): Disposable {
  return { [Symbol.dispose]: done }
}

/** Attributes as clients see them: the handle's link is not counted, times are the clients'. */
export function buildIatt(stat: sys.Stat, gfid: Gfid, mdata: Mdata | null): Iatt {
  const iatt = new Iatt()
  iatt.gfid = gfid
  iatt.flags = IATT_FLAGS_STAT
  iatt.dev = stat.dev
  iatt.rdev = stat.rdev
  iatt.size = stat.size
  iatt.blocks = stat.blocks
  iatt.blksize = stat.blksize
  iatt.mode = stat.mode
  iatt.uid = stat.uid
  iatt.gid = stat.gid
  iatt.nlink = (stat.mode & S_IFMT) === S_IFDIR ? stat.nlink : Math.max(0, stat.nlink - 1)
  const times = mdata ?? stat
  iatt.atime = times.atime
  iatt.atimeNsec = times.atimeNsec
  iatt.mtime = times.mtime
  iatt.mtimeNsec = times.mtimeNsec
  iatt.ctime = times.ctime
  iatt.ctimeNsec = times.ctimeNsec
  return iatt
}
