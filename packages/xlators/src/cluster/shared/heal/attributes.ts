/**
 * The metadata on which all bricks must agree: owner, mode and xattrs, except for the changelog and
 * other per-brick xattrs. Pure.
 * Source: xlators/cluster/afr/src/afr-self-heal-metadata.c, afr-self-heal-common.c.
 */

import { type Dict, type Iatt, isComparedXattr, xattrRules } from '@ashlar/core'
import { type ChildMask, groupBy, without } from '@ashlar/formats'

/** The reply to a lookup with LIST_XATTRS. */
interface Listed {
  readonly xdata?: Dict | undefined
}

/** The xdata key that makes a lookup return all xattrs. */
export const LIST_XATTRS = 'list-xattr'

/** The healable xattrs in the reply to a lookup with LIST_XATTRS. */
export function sharedXattrs(copy: Listed): Map<string, Buffer> {
  const found = new Map<string, Buffer>()
  for (const [name] of copy.xdata ?? []) {
    const value = xattrRules(name).healed ? copy.xdata?.getBytes(name) : undefined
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
  return !remove.some(isComparedXattr) && ![...set.keys()].some(isComparedXattr)
}

/** The members on which a regular file has another mtime than the most common one. */
export function withOtherMtime(members: ChildMask, statOf: (index: number) => Iatt): ChildMask {
  const [common = members] = groupBy(members, index => {
    const { isRegular, mtime, mtimeNsec } = statOf(index)
    return isRegular ? `${mtime} ${mtimeNsec}` : ''
  })
  return without(members, common)
}
