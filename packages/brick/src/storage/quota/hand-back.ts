/**
 * HandBack: flags what Ashlar changes, so that GlusterFS can repair its own usage xattrs if it serves
 * the brick again. Ashlar never updates those xattrs.
 */

import type { Gfid } from '@ashlar/core'
import { LRUCache } from 'lru-cache'
import type { Brick } from '../posix/brick.ts'
import { contributionKey, DIRTY, DIRTY_KEY } from './format.ts'

/** A directory beyond this number is flagged again. */
const REMEMBERED_MAX = 65_536

export class HandBack {
  /** The quota version; 0 until the brick knows it. */
  version = 0
  readonly #brick: Brick
  readonly #flagged = new LRUCache<Gfid, true>({
    maxSize: REMEMBERED_MAX,
    sizeCalculation: () => 1,
  })

  constructor(brick: Brick) {
    this.#brick = brick
  }

  /** Call before a change of the directory's entries or files. */
  flag(directory: Gfid): void {
    if (this.#flagged.get(directory) === true) return
    const path = directoryPath(this.#brick, directory)
    if (path !== undefined && this.#brick.xattrs.set(path, DIRTY_KEY, DIRTY, 0) === 0)
      this.#flagged.set(directory, true)
  }

  forget(directory: Gfid): void {
    this.#flagged.delete(directory)
  }

  /** An inode has left `parent`. If it returned, GlusterFS would take it as counted already. */
  leave(gfid: Gfid, parent: Gfid): void {
    const object = this.#brick.object(this.#brick.self.inodes.obtain(gfid))
    if (typeof object === 'number') return
    this.#brick.xattrs.remove(object.path, contributionKey(parent, this.version))
  }
}

/** Undefined if the brick lacks the directory. Valid only until the next await. */
export function directoryPath({ handles }: Brick, gfid: Gfid): string | undefined {
  const fd = handles.directory(gfid)
  return fd < 0 ? undefined : handles.directoryPath(fd, gfid)
}
