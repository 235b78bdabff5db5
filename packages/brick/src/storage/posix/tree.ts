/** Tree: a brick directory on disk, without the state of a running translator. */

import {
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  hasLinktoMode,
  LINKTO_KEY,
  NULL_GFID,
  writeGfid,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { syncfsReportsErrors } from './batch-sync.ts'
import { GFID_KEY, Handles, type OpenedBrick } from './handles.ts'
import { isReadError, evictingNameRecords, type Subject, type XattrSpace } from './xattr-space.ts'

export class Tree {
  readonly handles: Handles
  readonly xattrs: XattrSpace
  readonly root: string
  readonly isRoot: boolean
  /** After a power failure on btrfs: the objects that its log may have replayed (lost-handles.ts). */
  readonly replayed: Gfid[] = []
  readonly #gfidBytes = Buffer.alloc(GFID_BYTES)

  constructor(opened: OpenedBrick) {
    this.root = opened.root
    this.xattrs = evictingNameRecords(opened.xattrs)
    this.isRoot = opened.isRoot
    this.handles = new Handles(opened)
  }

  close(): void {
    this.handles.close()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /** Flushes the tree's file system. 0 or −errno. */
  async syncAll(): Promise<number> {
    const result = await sys.syncfsAsync(this.handles.rootFd)
    // On an old kernel, fsync at least reports a file system whose journal has failed.
    return result < 0 || syncfsReportsErrors() ? result : sys.fsyncAsync(this.handles.rootFd)
  }

  /** Blocks, so it is only for rare repairs. Uses its own descriptor, so that `BatchSync` also gets a writeback error. */
  syncAllNow(): number {
    const fd = sys.openat(this.handles.rootFd, '.', sys.O.RDONLY | sys.O.CLOEXEC)
    if (fd < 0) return fd
    const result = sys.syncfs(fd)
    sys.close(fd)
    return result
  }

  /** The gfid stored with an object; NULL_GFID when it has none, or the disk fails to read it. */
  storedGfid(subject: Subject): Gfid {
    const gfid = this.readGfid(subject)
    return typeof gfid === 'number' ? NULL_GFID : gfid
  }

  /** Like `storedGfid`, but returns the disk's −errno. For fops that treat an object without a gfid apart. */
  readGfid(subject: Subject): Gfid | number {
    const value = this.xattrs.get(subject, GFID_KEY)
    if (isReadError(value)) return value
    return typeof value === 'number' || value.length < 16 ? NULL_GFID : gfidFromBytes(value)
  }

  isLinkto(subject: Subject, stat: sys.Stat): boolean {
    return hasLinktoMode(stat) && typeof this.xattrs.get(subject, LINKTO_KEY) !== 'number'
  }

  storeGfid(subject: Subject, gfid: Gfid): number {
    writeGfid(gfid, this.#gfidBytes, 0)
    return this.xattrs.set(subject, GFID_KEY, this.#gfidBytes, sys.XATTR_CREATE)
  }
}
