/**
 * ChangingName: a one-record journal of the entry that is being created, or that a directory is being
 * renamed to. Both take several system calls. An interruption leaves an object without its owner and
 * gfid, or without a handle that leads to it, and a heal would then create a duplicate.
 *
 * Invariant: the brick serves no entry until it has completed or removed the recorded one.
 *
 * The record is an xattr, because a file system commits its metadata in order. A power failure that
 * keeps the entry therefore keeps its record, without a sync. btrfs's log is an exception (lost-handles.ts).
 */

import {
  decodeName,
  Errno,
  errnoText,
  failure,
  GFID_BYTES,
  gfidFromBytes,
  isDiskError,
  type Log,
  mayLoseData,
  NULL_GFID,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
  writeGfid,
  writeName,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { DirectoryHandle } from './handles.ts'
import type { Tree } from './tree.ts'
import type { Place } from './xattr-space.ts'

export const CHANGING_NAME_FILE = '.glusterfs/changing-name'
/** The parent's gfid, and the name. */
const RECORD_KEY = 'trusted.ashlar.entry'
/** One more than NAME_MAX (limits.h), so that a name that is too long stays so. */
const NAME_BYTES = 256

export class ChangingName {
  readonly #tree: Tree
  readonly #log: Log
  readonly #record = Buffer.alloc(GFID_BYTES + NAME_BYTES)
  #fd = -1
  /** −errno of the last repair, or 0. */
  #error = 0

  constructor(tree: Tree, log: Log) {
    this.#tree = tree
    this.#log = log
  }

  get isUnrepaired(): boolean {
    return this.#error < 0
  }

  /**
   * Call before a fop. Retries a failed repair, and returns false if the fop must fail with EIO.
   * A full disk goes on serving, so that deletions can make room.
   */
  mayServe(): boolean {
    return this.#error === 0 || !isDiskError('rmdir', this.repair())
  }

  /** Call before the first change. 0, or −errno if the operation must not begin. */
  record({ parent, name }: DirectoryHandle): number {
    writeGfid(parent, this.#record, 0)
    const record = this.#record.subarray(0, writeName(name, this.#record, GFID_BYTES))
    return this.#error || this.#tree.xattrs.set(this.#fd, RECORD_KEY, record, 0)
  }

  /** Keeps a repair away from an object of that name that was put on the brick directly. */
  clear(): void {
    if (this.#error === 0) this.#tree.xattrs.remove(this.#fd, RECORD_KEY)
  }

  /** Call at the start, and when an operation can neither finish nor roll back. 0 or −errno. */
  repair(): number {
    const entry = this.#read()
    const result = typeof entry === 'number' ? entry : this.#settle(entry)
    // Other errors mean that the entry is gone, or is not that of an interrupted operation.
    const isFault =
      this.#fd < 0 || result === -Errno.EROFS || mayLoseData('rmdir', failure(-result))
    const error = isFault ? result : 0
    if (error < 0 && error !== this.#error)
      this.#log.error('an interrupted create or rename cannot be repaired, so calls fail', {
        path:
          typeof entry === 'number'
            ? CHANGING_NAME_FILE
            : `${this.#tree.handles.path(entry.parent)}/${entry.name}`,
        error: errnoText(-error),
      })
    this.#error = error
    this.clear()
    if (error === 0) sys.ftruncate(this.#fd, 0)
    return error
  }

  close(): void {
    this.clear()
    sys.close(this.#fd)
    this.#fd = -1
    this.#error = 0
  }

  /** The last record, whether or not its operation completed. 0 if there is none, or −errno. */
  #read(): DirectoryHandle | number {
    const flags = sys.O.CREAT | sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC
    if (this.#fd < 0)
      this.#fd = sys.openat(this.#tree.handles.rootFd, CHANGING_NAME_FILE, flags, 0o600)
    let bytes = this.#fd < 0 ? this.#fd : this.#tree.xattrs.get(this.#fd, RECORD_KEY)
    if (bytes === -Errno.ENODATA) {
      // Up to 0.4.0 the record is the file's content, between another gfid and a NUL.
      const length = sys.pread(this.#fd, this.#record, GFID_BYTES)
      if (length < this.#record.length) return Math.min(length, 0)
      bytes = this.#record.subarray(0, this.#record.indexOf(0, GFID_BYTES))
    }
    if (typeof bytes === 'number') return bytes
    if (bytes.length <= GFID_BYTES || bytes.includes(0, GFID_BYTES)) return 0
    return { parent: gfidFromBytes(bytes), name: decodeName(bytes, GFID_BYTES, bytes.length) }
  }

  /** A create stores the gfid after the owner and the xattrs, so an object with a gfid lacks only its handle. */
  #settle({ parent, name }: DirectoryHandle): number {
    const { handles } = this.#tree
    const directoryFd = handles.directory(parent)
    if (directoryFd < 0) return directoryFd
    const [place, stat] = [{ directoryFd, name }, new sys.Stat()]
    const gfid = sys.statat(directoryFd, name, stat) || this.#tree.readGfid(place)
    if (typeof gfid === 'number') return gfid
    if (gfid === NULL_GFID) return removeUnfinished(this.#tree, place, stat)
    if ((stat.mode & S_IFMT) === S_IFDIR) return handles.repairDirectory(gfid, parent, name)
    return stat.nlink === 1 ? handles.linkFile(gfid, directoryFd, name) : 0
  }
}

/**
 * Removes an object that has no gfid, and whose create was therefore not acknowledged. 0 or −errno.
 * An object with content was put on the brick directly, and gives ENOTEMPTY.
 */
export function removeUnfinished(tree: Tree, place: Place, { mode, size }: sys.Stat): number {
  if ((mode & S_IFMT) === S_IFREG && size > 0) return -Errno.ENOTEMPTY
  tree.xattrs.forget(place)
  return sys.unlinkat(
    place.directoryFd,
    place.name,
    (mode & S_IFMT) === S_IFDIR ? sys.AT_REMOVEDIR : 0,
  )
}
