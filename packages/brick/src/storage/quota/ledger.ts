/**
 * Ledger: keeps the accounts in step with the fops. A file is tracked before a fop changes it, and
 * afterwards the difference to its last recorded state is booked. Concurrent changes of one file
 * therefore need no serialization.
 */

import {
  type ContextKey,
  type Gfid,
  hasLinktoMode,
  type Inode,
  LINKTO_KEY,
  type Loc,
  NULL_GFID,
  parseGfid,
  S_IFMT,
  S_IFREG,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { gfidFrom, isDirectory, placesOf } from '../disk.ts'
import type { Brick } from '../posix/brick.ts'
import type { Place } from '../posix/xattr-space.ts'
import { Accounts } from './accounts.ts'
import { isOpen } from './deleted-files.ts'
import type { HandBack } from './hand-back.ts'
import { noUsage, type Usage } from './protocol.ts'
import { bytesWithin, reservedRanges } from './reserved.ts'
import { ONE_DIRECTORY } from './scan.ts'
import type { Tracked, TrackedFile } from './tracked.ts'

const BLOCK_BYTES = 4096
const PARENT_PREFIX = 'trusted.pgfid.'

type Attributes = Pick<sys.Stat, 'mode' | 'size' | 'blocks'>

export function wholeBlocks(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES
}

export class Ledger {
  readonly accounts: Accounts
  readonly #brick: Brick
  readonly #handBack: HandBack
  readonly #key: ContextKey<TrackedFile>
  /** For scans, which know only inode numbers. */
  readonly #files = new Map<number | bigint, TrackedFile>()
  readonly #stat = new sys.Stat()

  constructor(brick: Brick, handBack: HandBack, key: ContextKey<TrackedFile>) {
    this.#brick = brick
    this.#handBack = handBack
    this.#key = key
    this.accounts = new Accounts(
      brick,
      (place, stat) => this.#files.get(stat.ino)?.usage ?? this.#usageOf(place, stat),
    )
  }

  /** Undefined for a directory, and for an inode that the brick lacks. */
  file(inode: Inode): TrackedFile | undefined {
    const known = this.#key.get(inode)
    if (known !== undefined && this.#files.get(known.ino) === known) return known
    const object = this.#brick.object(inode)
    if (typeof object === 'number' || object.directory) return undefined
    if (this.#brick.state(inode).unlinked) return undefined
    const { stat } = this.#brick
    return this.#track(inode, stat, this.#parentsOf(object.path, stat.nlink - 1))
  }

  /** Like `file`, but also begins to charge a deleted file. The caller ends with `closed`. */
  opened(inode: Inode): TrackedFile | undefined {
    const { deleted } = this.accounts
    const { gfid } = inode
    const known = deleted.get(gfid) ?? this.file(inode)
    if (known !== undefined || !this.#brick.state(inode).unlinked) return known
    const path = this.#brick.handles.unlinkedPath(gfid)
    const stat = this.#stat
    if (sys.statat(sys.AT_FDCWD, path, stat) < 0) return undefined
    const file = this.#read(gfid, path, stat, [deleted.directoryOf(gfid, this.#parentsOf(path, 1))])
    deleted.charge(file)
    return file
  }

  /** Stops charging a deleted file, unless a client has it open. */
  closed(inode: Inode): void {
    const { deleted } = this.accounts
    if (deleted.get(inode.gfid) !== undefined && !isOpen(inode)) deleted.drop(inode.gfid)
  }

  /** The object behind an entry. The caller holds a reference on a file's inode during the fop. */
  entry(loc: Loc): Tracked | undefined {
    const brick = this.#brick
    const stat = this.#stat
    const entry = brick.entry(loc)
    if (typeof entry === 'number' || sys.statat(entry.directoryFd, entry.name, stat) < 0)
      return undefined
    const gfid = brick.storedGfid(entry)
    if (gfid === NULL_GFID) return undefined
    const { parent } = entry
    if (isDirectory(stat.mode)) return { kind: 'directory', gfid, ino: stat.ino, parent }
    const inode = brick.self.inodes.obtain(gfid)
    const file =
      stat.nlink > 2 || this.#files.has(stat.ino)
        ? this.file(inode)
        : this.#track(inode, stat, [parent])
    // The link has no name record, but a scan has counted it.
    if (file !== undefined && !file.parents.includes(parent))
      file.parents = [...file.parents, parent]
    return file
  }

  forget(inode: Inode): void {
    const file = this.#key.get(inode)
    if (file === undefined || this.#files.get(file.ino) !== file) return
    // XFS adds to a preallocated file without a fop. The next tracking starts from the disk's state.
    if (file.reserved !== undefined) this.changed(file)
    this.#files.delete(file.ino)
  }

  /** Books the object that a fop has created. */
  created(loc: Loc): void {
    const made = this.entry(loc)
    if (made === undefined) return
    // A heal or a migration can give a deleted file an entry again.
    this.accounts.deleted.drop(made.gfid)
    const usage = made.kind === 'file' ? made.usage : ONE_DIRECTORY
    if (made.kind === 'directory') this.accounts.forgetDirectory(made.gfid)
    for (const account of this.accounts.above(made.kind === 'file' ? loc.pargfid : made.gfid))
      account.change(made.ino, undefined, usage)
  }

  /** Books a change of a file's data or mode. Without `attributes` the disk is read. */
  changed(file: TrackedFile, attributes?: Attributes): void {
    const { handles } = this.#brick
    const { deleted } = this.accounts
    const isDeleted = deleted.get(file.gfid) === file
    const path = isDeleted ? handles.unlinkedPath(file.gfid) : handles.path(file.gfid)
    if (attributes === undefined && sys.statat(sys.AT_FDCWD, path, this.#stat) < 0) return
    if (attributes === undefined) file.reserved = undefined
    const stat = attributes ?? this.#stat
    file.size = stat.size
    const usage = this.#usageOf(path, stat, file)
    if (isDeleted) deleted.charge(Object.assign(file, { usage }))
    else this.#book(file, file.parents, usage)
  }

  /** Books a file's new entry in `to`, and the removal of its entry in `from`. */
  relinked(file: TrackedFile, from: Gfid | undefined, to: Gfid | undefined): void {
    const at = from === undefined ? -1 : file.parents.indexOf(from)
    let parents = at < 0 ? [...file.parents] : file.parents.toSpliced(at, 1)
    if (to !== undefined) parents.push(to)
    const links = this.#restat(file) ? this.#stat.nlink - 1 : 0
    // A translator below can move a file instead of deleting it.
    if (links !== parents.length)
      parents = links === 0 ? [] : this.#parentsOf(this.#brick.handles.path(file.gfid), links)
    if (links > 0 && from !== undefined && !parents.includes(from))
      this.#handBack.leave(file.gfid, from)
    this.#book(file, parents, file.usage)
    if (links === 0 && this.#files.get(file.ino) === file) this.#files.delete(file.ino)
    if (links === 0 && from !== undefined && isOpen(this.#brick.self.inodes.find(file.gfid))) {
      file.parents = [from]
      this.accounts.deleted.charge(file)
    }
    for (const account of links > 1 ? this.accounts.containing(parents) : []) {
      account.hasLinks = true
      if (account.scan !== undefined) account.scan.hasLinks = true
    }
  }

  /** Books the removal of an entry of `parent`. */
  removed(object: Tracked, parent: Gfid): void {
    if (object.kind === 'file') return this.relinked(object, parent, undefined)
    const own = this.accounts.get(object.gfid)
    for (const account of [...(own === undefined ? [] : [own]), ...this.accounts.above(parent)])
      account.change(object.ino, ONE_DIRECTORY, undefined)
    this.accounts.forgetDirectory(object.gfid)
    this.accounts.deleted.bequeath(parent, directory => directory === object.gfid)
    this.#handBack.forget(object.gfid)
  }

  moved(object: Tracked, from: Gfid, to: Gfid): void {
    if (object.kind === 'file') return this.relinked(object, from, to)
    if (from !== to) this.#handBack.leave(object.gfid, from)
    this.accounts.moveDirectory(object.gfid, object.ino, from, to)
  }

  #book(file: TrackedFile, parents: readonly Gfid[], usage: Usage): void {
    const before = this.accounts.containing(file.parents)
    const after = parents === file.parents ? before : this.accounts.containing(parents)
    for (const account of before)
      account.change(file.ino, file.usage, after.includes(account) ? usage : undefined)
    for (const account of after)
      if (!before.includes(account)) account.change(file.ino, undefined, usage)
    file.parents = parents
    file.usage = usage
  }

  #restat({ gfid }: TrackedFile): boolean {
    return sys.statat(sys.AT_FDCWD, this.#brick.handles.path(gfid), this.#stat) === 0
  }

  #track(inode: Inode, stat: sys.Stat, parents: readonly Gfid[]): TrackedFile {
    const file = this.#read(inode.gfid, this.#brick.handles.path(inode.gfid), stat, parents)
    this.#key.set(inode, file)
    this.#files.set(file.ino, file)
    return file
  }

  #read(gfid: Gfid, path: string, stat: sys.Stat, parents: readonly Gfid[]): TrackedFile {
    const { ino, size } = stat
    const file: TrackedFile = {
      kind: 'file',
      gfid,
      ino,
      parents,
      size,
      usage: noUsage(),
      reserved: undefined,
    }
    file.usage = this.#usageOf(path, stat, file)
    return file
  }

  /**
   * Blocks beyond the size count only if fallocate has reserved them. The others hold xattrs or XFS's
   * speculative preallocation, and change without a fop.
   */
  #usageOf(subject: Place | string, stat: Attributes, file?: TrackedFile): Usage {
    if (hasLinktoMode(stat) && typeof this.#brick.xattrs.get(subject, LINKTO_KEY) !== 'number')
      return noUsage()
    const allocated = stat.blocks * 512
    let most = wholeBlocks(stat.size)
    // Most files on ext4 have one block of xattrs, which is not worth reading the extent map for.
    if (allocated > most + BLOCK_BYTES && (stat.mode & S_IFMT) === S_IFREG) {
      const reserved = file?.reserved ?? reservedRanges(subject, most, allocated - most)
      if (file !== undefined) file.reserved = reserved
      most += bytesWithin(reserved, most)
    }
    return { bytes: Math.min(allocated, most), files: 1, directories: 0 }
  }

  /** From the gfid2path xattrs, or from the pgfid xattrs if those are incomplete. */
  #parentsOf(path: string, links: number): Gfid[] {
    const parents = placesOf(this.#brick, path).map(({ directory }) => gfidFrom(directory))
    const names = parents.length < links ? this.#brick.xattrs.list(path) : []
    for (const name of typeof names === 'number' ? [] : names) {
      const gfid = name.startsWith(PARENT_PREFIX)
        ? parseGfid(name.slice(PARENT_PREFIX.length))
        : undefined
      if (gfid !== undefined && !parents.includes(gfid)) parents.push(gfid)
    }
    return parents
  }
}
