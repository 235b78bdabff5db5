/** Warmer: reads on threads the metadata that a fop will read on the event loop. Many such reads overlap. */

import { type Gfid, hasLinktoMode, NULL_GFID, S_IFDIR, S_IFMT } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Target } from './control.ts'
import type { Tree } from '../tree.ts'

/** Deeper chains of closed directories are left to the fop, which also detects loops. */
const DEPTH_MAX = 256

export class Warmer {
  readonly #tree: Tree
  readonly #timed: (read: Promise<void>) => Promise<void>
  readonly #stat = new sys.Stat()
  /** By path. A dentry is cached before the xattrs and the link target are. */
  readonly #reading = new Map<string, Promise<void>>()

  constructor(tree: Tree, timed: (read: Promise<void>) => Promise<void>) {
    this.#tree = tree
    this.#timed = timed
  }

  /** A directory's descriptor can be closed during any wait, so none is kept across one. */
  async warm({ gfid, name, withHandle = false, listsFrom }: Target): Promise<void> {
    const { handles } = this.#tree
    await this.#inode(gfid, 0)
    if (!handles.isOpen(gfid)) return
    if (listsFrom !== undefined) await sys.warmEntries(handles.directory(gfid), listsFrom)
    if (name === undefined) return
    await this.#read(handles.directory(gfid), name)
    const directoryFd = handles.directory(gfid)
    if (directoryFd < 0 || sys.statat(directoryFd, name, this.#stat) < 0) return
    // A lookup checks the handle of a directory or a linkto file.
    if (!withHandle && (this.#stat.mode & S_IFMT) !== S_IFDIR && !hasLinktoMode(this.#stat)) return
    const found = this.#tree.storedGfid({ directoryFd, name })
    if (found !== NULL_GFID) await this.#read(sys.AT_FDCWD, handles.path(found))
  }

  /** Also opens a directory, after its ancestors. */
  async #inode(gfid: Gfid, depth: number): Promise<void> {
    const { handles } = this.#tree
    if (handles.isOpen(gfid) || depth === DEPTH_MAX) return
    await this.#read(sys.AT_FDCWD, handles.path(gfid))
    const handle = handles.readDirectoryHandle(gfid)
    if (typeof handle === 'number') return
    await this.#inode(handle.parent, depth + 1)
    if (!handles.isOpen(handle.parent)) return
    await this.#read(handles.directory(handle.parent), handle.name)
    handles.directory(gfid)
  }

  #read(directoryFd: number, name: string): Promise<void> | undefined {
    const path = directoryFd === sys.AT_FDCWD ? name : sys.pathAt(directoryFd, name)
    const running = this.#reading.get(path)
    if (running !== undefined || sys.isCached(directoryFd, name)) return running
    const read = this.#timed(sys.warmObject(path)).finally(() => this.#reading.delete(path))
    this.#reading.set(path, read)
    return read
  }
}
