/**
 * The metadata on which all bricks must agree: owner, mode and xattrs, except for the changelog and
 * other per-brick xattrs. Pure.
 * Source: xlators/cluster/afr/src/afr-self-heal-metadata.c, afr-self-heal-common.c.
 */

import type { Dict, Iatt } from '@ashlar/core'

/** The reply to a lookup with LIST_XATTRS. */
interface Listed {
  readonly xdata?: Dict | undefined
}

/** The xdata key that makes a lookup return all xattrs. */
export const LIST_XATTRS = 'list-xattr'

const NAMESPACES = ['user.', 'trusted.', 'security.', 'system.']
/** Per-brick xattrs, which are never healed. */
const OWN = new Set([
  'trusted.gfid',
  'trusted.glusterfs.volume-id',
  'trusted.glusterfs.mdata',
  'security.selinux',
  'trusted.bit-rot.version',
  'trusted.bit-rot.signature',
  'trusted.bit-rot.bad-file',
])
const OWN_PREFIXES = [
  'trusted.afr.',
  'trusted.gfid2path.',
  'trusted.pgfid.',
  'trusted.glusterfs.quota.size',
  'trusted.glusterfs.quota.limit-',
]
/** Times that geo-replication keeps on each brick. */
const OWN_PATTERN = /^trusted\.glusterfs\..*\.(xtime|stime|entry_stime)$/

export function isShared(name: string): boolean {
  if (!NAMESPACES.some(space => name.startsWith(space))) return false
  if (OWN.has(name) || OWN_PREFIXES.some(prefix => name.startsWith(prefix))) return false
  return !OWN_PATTERN.test(name)
}

/** The healable xattrs in the reply to a lookup with LIST_XATTRS. */
export function sharedXattrs(copy: Listed): Map<string, Buffer> {
  const found = new Map<string, Buffer>()
  for (const [name] of copy.xdata ?? []) {
    const value = isShared(name) ? copy.xdata?.getBytes(name) : undefined
    if (value !== undefined) found.set(name, value)
  }
  return found
}

export function sameStat(one: Iatt, other: Iatt): boolean {
  return (
    one.mode === other.mode &&
    one.uid === other.uid &&
    one.gid === other.gid &&
    (one.rdev === other.rdev || one.isRegular || one.isDirectory)
  )
}

export function sameTimes(one: Iatt, other: Iatt): boolean {
  return (
    one.mtime === other.mtime &&
    one.mtimeNsec === other.mtimeNsec &&
    one.atime === other.atime &&
    one.atimeNsec === other.atimeNsec
  )
}

export interface XattrChange {
  readonly remove: readonly string[]
  readonly set: ReadonlyMap<string, Buffer>
}

/** The changes that turn the xattrs `from` into `to`. */
export function xattrChange(
  from: ReadonlyMap<string, Buffer>,
  to: ReadonlyMap<string, Buffer>,
): XattrChange {
  const set = new Map<string, Buffer>()
  for (const [name, value] of to) if (from.get(name)?.equals(value) !== true) set.set(name, value)
  return { remove: [...from.keys()].filter(name => !to.has(name)), set }
}

export function sameXattrs(one: Listed, other: Listed): boolean {
  const { remove, set } = xattrChange(sharedXattrs(one), sharedXattrs(other))
  return remove.length === 0 && set.size === 0
}
