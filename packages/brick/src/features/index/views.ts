/**
 * The index as clients see it: virtual directories outside the volume's tree, whose gfids are new
 * at each start of the brick. Self-heal lists them, and unlinks the entries that it has healed.
 */

import {
  type ContextKey,
  type Dirent,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Gfid,
  Iatt,
  type Inode,
  type InodeTable,
  inodeLoc,
  parseGfid,
  type Random,
  type Reply,
  ROOT_CTX,
  S_IFDIR,
  S_IFREG,
  type Subvolume,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { IndexStore } from './index-store.ts'
import type { LinkDirectory } from './link-directory.ts'
import { Watch } from './watch-list.ts'

/** The virtual xattrs that return those gfids. */
export const VIEW_NAMES = {
  'glusterfs.xattrop_index_gfid': 'pending',
  'glusterfs.xattrop_dirty_gfid': 'dirty',
  'glusterfs.xattrop_entry_changes_gfid': 'entryChanges',
} as const

/** Inode number of everything that is not in the volume's tree. */
const NO_INODE = 0xffff_ffff_ffff_ffffn
const ENTRY_BYTES = 32
/** Lookups of indexed inodes before clients get the event loop again. Each can read the disk. */
const LOOKUPS_PER_TICK = 32
/** Granular indices that stay in the inode table after their lookup. A heal that loses its index fails, and is repeated. */
const HELD_MAX = 1024

type Kind = 'pending' | 'dirty' | 'entryChanges'

/** A virtual directory: one of the three indices, or the granular entries of one directory. */
export interface View {
  readonly kind: Kind
  /** Below `entry-changes`: gfid text of the directory whose names these are. */
  readonly directory?: string | undefined
}

export class Views {
  readonly #store: IndexStore
  readonly #random: Random
  readonly #inodes: InodeTable
  readonly #child: Subvolume
  readonly #named: ContextKey<View>
  readonly #descriptors: ContextKey<number>
  /** True for a file that is in the dirty index only because it is locked; listings hide it. */
  readonly #isOnlyLocked: (gfid: Gfid) => boolean
  readonly #gfids: Readonly<Record<Kind, Gfid>>
  readonly #byGfid: ReadonlyMap<Gfid, View>
  readonly #reader = new sys.DirectoryReader()
  /** The granular indices that were looked up last, oldest first. */
  readonly #held: Inode[] = []
  /** Some client has read a view's gfid. Until then no request can refer to a view. */
  #exposed = false

  constructor(options: {
    store: IndexStore
    random: Random
    inodes: InodeTable
    child: Subvolume
    named: ContextKey<View>
    descriptors: ContextKey<number>
    isOnlyLocked: (gfid: Gfid) => boolean
  }) {
    this.#store = options.store
    this.#random = options.random
    this.#inodes = options.inodes
    this.#child = options.child
    this.#named = options.named
    this.#descriptors = options.descriptors
    this.#isOnlyLocked = options.isOnlyLocked
    const { random } = options
    this.#gfids = { pending: random.uuid(), dirty: random.uuid(), entryChanges: random.uuid() }
    this.#byGfid = new Map(
      (Object.keys(this.#gfids) as Kind[]).map(kind => [this.#gfids[kind], { kind }]),
    )
  }

  gfid(kind: Kind): Gfid {
    this.#exposed = true
    return this.#gfids[kind]
  }

  /** The view under a gfid; undefined for everything in the volume. */
  find(gfid: Gfid): View | undefined {
    if (!this.#exposed) return undefined
    const view = this.#byGfid.get(gfid)
    if (view !== undefined) return view
    const inode = this.#inodes.find(gfid)
    return inode === undefined ? undefined : this.#named.get(inode)
  }

  lookup(view: View, gfid: Gfid): Reply<'lookup'> {
    const stat = attributes(this.#path(view), gfid)
    return 'errno' in stat ? stat : { ok: true, stat, postparent: stat.clone() }
  }

  /**
   * Looks up an entry of a view: an indexed gfid, a directory's granular index, or a name in it.
   */
  lookupEntry(view: View, name: string): Reply<'lookup'> {
    const path = this.#entryPath(view, name)
    if (path === undefined) return failure(Errno.ENOENT)
    const gfid = this.#random.uuid()
    const stat = attributes(path, gfid)
    if ('errno' in stat) return stat
    if (stat.isDirectory) this.#hold(gfid, { kind: 'entryChanges', directory: name })
    const parent = attributes(this.#path(view), gfid)
    return { ok: true, stat, postparent: 'errno' in parent ? new Iatt() : parent }
  }

  unlink(view: View, name: string): Reply<'unlink'> {
    if (this.#entryPath(view, name) === undefined) return failure(Errno.EINVAL)
    return this.#change(view, () => {
      if (view.kind !== 'entryChanges') {
        const gfid = parseGfid(name)
        const inode = gfid === undefined ? undefined : this.#inodes.find(gfid)
        return this.#store.removeNamed(
          view.kind === 'pending' ? Watch.PENDING : Watch.DIRTY,
          name,
          inode,
        )
      }
      return view.directory === undefined
        ? -Errno.EISDIR
        : this.#store.removeName(view.directory, name)
    })
  }

  /** Removes a directory's granular index; if it is not empty, only with `xflags`. */
  rmdir(view: View, name: string, xflags: number): Reply<'rmdir'> {
    const path = this.#entryPath(view, name)
    if (path === undefined || view.kind !== 'entryChanges' || view.directory !== undefined)
      return failure(Errno.ENOTDIR)
    return this.#change(view, () =>
      xflags === 0
        ? sys.unlinkat(sys.AT_FDCWD, path, sys.AT_REMOVEDIR)
        : this.#store.purgeNames(name),
    )
  }

  async readdir(view: View, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    const fd = this.#open(view, args.fd)
    if (fd < 0) return failure(-fd)
    const listed = this.#list(view, fd, args)
    if (args.fd.anonymous) sys.close(fd)
    if (!listed.ok || args.xdata?.has('get-gfid-type') !== true) return listed
    const entries: Dirent[] = []
    for (const entry of listed.entries) {
      entries.push({ ...entry, type: await this.#typeOf(entry.name) })
      if (entries.length % LOOKUPS_PER_TICK === 0) await sys.nextTurn()
    }
    return { ...listed, entries }
  }

  release(fd: Fd): void {
    const descriptor = this.#descriptors.get(fd)
    if (descriptor !== undefined) sys.close(descriptor)
    this.#descriptors.set(fd, undefined)
  }

  #open(view: View, fd: Fd): number {
    const open = this.#descriptors.get(fd)
    if (open !== undefined) return open
    const descriptor = sys.openat(
      sys.AT_FDCWD,
      this.#path(view),
      sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC,
    )
    if (descriptor >= 0 && !fd.anonymous) this.#descriptors.set(fd, descriptor)
    return descriptor
  }

  #list(view: View, fd: number, args: FopArgs['readdir']): Reply<'readdir'> {
    const seek = sys.seekDirectory(fd, args.offset)
    if (seek < 0) return failure(-seek)
    const directory = this.#directory(view)
    const entries: Dirent[] = []
    let room = args.size
    for (;;) {
      const read = this.#reader.read(fd)
      if (typeof read === 'number') return failure(-read)
      if (read.length === 0) return { ok: true, entries, eof: true }
      for (const entry of read) {
        const hidden =
          view.directory === undefined
            ? !directory.keep(entry) || (view.kind === 'dirty' && this.#isLocked(entry.name))
            : entry.name === '.' || entry.name === '..'
        if (hidden) continue
        room -= ENTRY_BYTES + entry.name.length
        if (room < 0 && entries.length > 0) return { ok: true, entries, eof: false }
        entries.push(entry)
      }
    }
  }

  #isLocked(name: string): boolean {
    const gfid = parseGfid(name)
    return gfid !== undefined && this.#isOnlyLocked(gfid)
  }

  /** The dirent type of an indexed gfid; 0 if the inode does not exist. */
  async #typeOf(name: string): Promise<number> {
    const gfid = parseGfid(name)
    if (gfid === undefined) return 0
    const found = await this.#child.lookup(ROOT_CTX, {
      loc: inodeLoc(this.#inodes.obtain(gfid)),
    })
    return found.ok ? found.stat.type >> 12 : 0
  }

  /** Only the inode table knows such a gfid, so an eviction before the client's listing would make it stale. */
  #hold(gfid: Gfid, view: View): void {
    const inode = this.#inodes.ref(this.#inodes.obtain(gfid))
    this.#named.set(inode, view)
    if (this.#held.push(inode) > HELD_MAX) this.#inodes.unref(this.#held.shift() as Inode)
  }

  #change(view: View, action: () => number): Reply<'unlink'> {
    const preparent = attributes(this.#path(view), this.#gfids[view.kind])
    if ('errno' in preparent) return preparent
    const result = action()
    if (result < 0) return failure(-result)
    const postparent = attributes(this.#path(view), this.#gfids[view.kind])
    return {
      ok: true,
      preparent,
      postparent: 'errno' in postparent ? preparent.clone() : postparent,
    }
  }

  #directory(view: View): LinkDirectory {
    return this.#store[view.kind]
  }

  #path(view: View): string {
    const { path } = this.#directory(view)
    return view.directory === undefined ? path : `${path}/${view.directory}`
  }

  /** Undefined for names that are no entries. */
  #entryPath(view: View, name: string): string | undefined {
    if (!isPlainName(name)) return undefined
    if (view.directory === undefined && parseGfid(name) === undefined) return undefined
    return `${this.#path(view)}/${name}`
  }
}

/** A name that stays within its directory. */
export function isPlainName(name: string): boolean {
  return name !== '' && name !== '.' && name !== '..' && !/[/\0]/.test(name)
}

function attributes(path: string, gfid: Gfid): Iatt | Failure {
  const stat = new sys.Stat()
  const result = sys.statat(sys.AT_FDCWD, path, stat)
  if (result < 0) return failure(-result)
  const iatt = new Iatt()
  iatt.gfid = gfid
  iatt.ino = NO_INODE
  iatt.flags = 0x17ff
  iatt.mode = (stat.mode & S_IFDIR) === S_IFDIR ? stat.mode : S_IFREG | (stat.mode & 0o7777)
  iatt.nlink = stat.nlink
  iatt.uid = stat.uid
  iatt.gid = stat.gid
  iatt.size = stat.size
  iatt.blocks = stat.blocks
  iatt.blksize = stat.blksize
  iatt.atime = stat.atime
  iatt.mtime = stat.mtime
  iatt.ctime = stat.ctime
  return iatt
}
