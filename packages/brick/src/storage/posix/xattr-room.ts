/**
 * Keeps users from filling an inode with xattrs. XFS and btrfs store any number, but Linux lists only
 * 64 KiB of names. Heals, snapshots and moves could not copy an inode with more. ext4 stores one block
 * of them, and a full one would refuse changelogs and the marks of a migration.
 */

import { type Dict, encodeName, Errno, SPARE_KEY } from '@ashlar/core'
import type { Subject, XattrSpace } from './xattr-space.ts'

/** Of the names outside `trusted.`, which are equal on all replicas. It leaves room for the records of 100 links. */
const USER_BYTES_MAX = 52 * 1024
/** Leaves room for changelogs and signatures, which must never be refused. */
const ALL_BYTES_MAX = 62 * 1024
/** With its NUL. */
const NAME_BYTES_MAX = 256
/** Enough for the changelogs, the signature and the marks of a migration that a file can still get. */
const SPARE = Buffer.alloc(512)
/** Up to this total of a user's names and values, every file system has the spare room. */
const UNCHECKED_BYTES_MAX = 384

/** Sets a user's xattr, unless that would take the room of internal ones. Returns 0 or −errno. */
export function setLeavingRoom(
  xattrs: XattrSpace,
  path: string,
  { name, value, flags }: { readonly name: string; readonly value: Buffer; readonly flags: number },
): number {
  if (!hasRoomFor(xattrs, path, name)) return -Errno.ENOSPC
  const old = xattrs.get(path, name)
  const grows = typeof old === 'number' || old.length < value.length
  if (!grows || staysSmall(xattrs, path, bytesOf([name]) + value.length))
    return xattrs.set(path, name, value, flags)
  // Only a trial tells, because the room depends on the sizes of inodes and blocks, and on `ea_inode`.
  const reserved = xattrs.set(path, SPARE_KEY, SPARE, 0)
  if (reserved < 0) return reserved
  const result = xattrs.set(path, name, value, flags)
  const released = xattrs.remove(path, SPARE_KEY)
  return result < 0 ? result : released
}

function staysSmall(xattrs: XattrSpace, path: string, added: number): boolean {
  const listed = xattrs.list(path)
  if (typeof listed === 'number') return false
  let bytes = added
  for (const name of listed.filter(isOfUser)) {
    if (bytes > UNCHECKED_BYTES_MAX) break
    const value = xattrs.get(path, name)
    if (typeof value === 'number') return false
    bytes += bytesOf([name]) + value.length
  }
  return bytes <= UNCHECKED_BYTES_MAX
}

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
