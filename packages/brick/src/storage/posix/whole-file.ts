/** Fills a file that a batch creates, before it gets its gfid: no client ever sees it incomplete. */

import { ACL_ACCESS_KEY, Errno, type Inode, valueBytes, type WholeFile } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick, Entry } from './brick.ts'
import { mdataOf } from './mdata.ts'

const PERMISSION_BITS = 0o7777
const NO_ACL: ReadonlySet<number> = new Set([0, -Errno.ENODATA, -Errno.EOPNOTSUPP])

export interface EmptyFile {
  readonly entry: Entry
  readonly inode: Inode
  readonly fd: number
}

/** 0 or −errno. The order matters: a write or a chown drops set-id bits and capabilities. */
export function fillWhole(brick: Brick, file: EmptyFile, whole: WholeFile): number {
  const { entry, inode, fd } = file
  const { stat, xattrs, content } = whole
  const written = content.length === 0 ? 0 : sys.pwrite(fd, content, 0)
  if (written !== content.length) return written < 0 ? written : -Errno.ENOSPC
  const owned = sys.fchown(fd, stat.uid, stat.gid)
  if (owned < 0) return owned
  // The directory may have got its default ACL after the original was created.
  const inherited = brick.xattrs.remove(fd, ACL_ACCESS_KEY)
  if (!NO_ACL.has(inherited)) return inherited
  const permitted = sys.fchmod(fd, stat.mode & PERMISSION_BITS)
  if (permitted < 0) return permitted
  for (const [name, value] of xattrs ?? []) {
    const bytes = valueBytes(value)
    const stored = bytes === undefined ? -Errno.EINVAL : brick.xattrs.set(fd, name, bytes, 0)
    if (stored < 0) return stored
  }
  const timed = sys.utimensat(entry.directoryFd, entry.name, stat)
  return timed < 0 || !brick.self.options.ctime ? timed : brick.setTimes(inode, fd, mdataOf(stat))
}
