/**
 * Keeps an inode's xattrs listable. XFS and btrfs store any number, but Linux lists only 64 KiB of
 * names. Heals, snapshots and moves could not copy an inode with more.
 */

import { type Dict, encodeName } from '@ashlar/core'
import type { Subject, XattrSpace } from './xattr-space.ts'

/** Of the names outside `trusted.`, which are equal on all replicas. It leaves room for the records of 100 links. */
const USER_BYTES_MAX = 52 * 1024
/** Leaves room for changelogs and signatures, which must never be refused. */
const ALL_BYTES_MAX = 62 * 1024
/** With its NUL. */
const NAME_BYTES_MAX = 256

/** True if the inode has this xattr, or room for its name. */
export function hasRoomFor(xattrs: XattrSpace, subject: Subject, name: string): boolean {
  // Only a file that has just been created is known by its descriptor.
  if (typeof subject === 'number') return true
  const listed = xattrs.list(subject)
  // An inode that cannot be listed any more must stay usable, and the caller meets any other error.
  if (typeof listed === 'number' || listed.includes(name)) return true
  const names = [...listed, name]
  if (bytesOf(names) > ALL_BYTES_MAX) return false
  return !isOfUser(name) || bytesOf(names.filter(isOfUser)) <= USER_BYTES_MAX
}

/** True if a new inode has room for the keys of its creation's xdata. */
export function fitsNewInode(xdata: Dict | undefined): boolean {
  if (xdata === undefined || xdata.size * NAME_BYTES_MAX <= USER_BYTES_MAX) return true
  const names = [...xdata.keys()]
  return bytesOf(names) <= ALL_BYTES_MAX && bytesOf(names.filter(isOfUser)) <= USER_BYTES_MAX
}

export function isOfUser(name: string): boolean {
  return !name.startsWith('trusted.')
}

function bytesOf(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + encodeName(name).length + 1, 0)
}
