/**
 * The xattr that identifies a registered storage directory. When its disk is not mounted, the path
 * leads to a directory of the parent file system, which lacks the mark.
 */

import { stat } from 'node:fs/promises'
import { ManagementError } from '@ashlar/contract'
import { lgetxattr, lsetxattr } from '@ashlar/sys'
import { own } from '../../system/brick-directory.ts'
import { errnoText } from '../../system/errno-text.ts'
import type { Storage } from './storage-records.ts'

const MARK = own('trusted.ashlar.storage-id')

/** Returns the directory's mark. An existing mark stays, because a record may refer to it. */
export function markStorage(path: string, fresh: string): string {
  const existing = markOf(path)
  if (existing !== undefined) return existing
  const result = lsetxattr(path, MARK, Buffer.from(fresh))
  if (result >= 0) return fresh
  throw new ManagementError(
    'STORAGE_INVALID',
    `Cannot set ${MARK} on ${path}: ${errnoText(result)}`,
  )
}

/** getxattr would block the thread on a hung disk, so a mark that matches is read only once. */
export class MarkCheck {
  /** The inode on which each record's mark was found. */
  readonly #inodes = new WeakMap<Storage, string>()

  /** True for a record without a mark. */
  async matches(storage: Storage): Promise<boolean> {
    if (storage.mark === undefined) return true
    const stats = await stat(storage.path).catch(() => undefined)
    if (stats === undefined) return false
    const inode = [stats.dev, stats.ino, stats.birthtimeMs].join()
    if (this.#inodes.get(storage) === inode) return true
    if (markOf(storage.path) !== storage.mark) return false
    this.#inodes.set(storage, inode)
    return true
  }
}

function markOf(path: string): string | undefined {
  const value = lgetxattr(path, MARK)
  return typeof value === 'number' ? undefined : value.toString()
}
