/** Copies a file's owner, xattrs, times and permissions to the destination. */

import {
  ACL_ACCESS_KEY,
  Dict,
  Errno,
  type Iatt,
  inodeLoc,
  internalFop,
  SetAttr,
  type Subvolume,
  xattrRules,
} from '@ashlar/core'
import { MigrationError, type Move, must, stepError, together } from './steps.ts'

/** A client may change the xattrs so often while they are copied. */
const ROUNDS_MAX = 10

export const OWNER = SetAttr.UID | SetAttr.GID
export const TIMES = SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME

/** All xattrs of the file on both subvolumes, as last read. */
export interface Xattrs {
  readonly source: Dict
  readonly destination: Dict
}

/**
 * Makes the user's xattrs equal, except the access ACL: that sets permission bits, and so belongs
 * to the commit. Every write is checked against the source after `fence`, as for data.
 */
export async function copyXattrs(move: Move, fence?: () => Promise<void>): Promise<Xattrs> {
  const { ctx, source, destination } = move
  const loc = inodeLoc(move.inode)
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const [wanted, stored] = await together([
      listXattrs(move, source),
      listXattrs(move, destination),
    ])
    const dict = new Dict()
    for (const key of userKeys(wanted)) {
      const value = wanted.getBytes(key) ?? Buffer.alloc(0)
      // A replica that still has an earlier copy of the file open reuses it, so one listing proves nothing at first.
      const isStored = round > 0 && stored.getBytes(key)?.equals(value) === true
      if (key !== ACL_ACCESS_KEY && !isStored) dict.setBytes(key, value)
    }
    // Among them is an ACL that the new file has inherited from its directory.
    const surplus = userKeys(stored).filter(key => !wanted.has(key))
    if (dict.size === 0 && surplus.length === 0) return { source: wanted, destination: stored }
    await removeXattrs(move, destination, surplus)
    if (dict.size > 0) await must('setxattr', destination.setxattr(ctx, { loc, dict, flags: 0 }))
    await fence?.()
  }
  throw new MigrationError('retry', 'the extended attributes keep changing')
}

export async function listXattrs({ ctx, inode }: Move, on: Subvolume): Promise<Dict> {
  const reply = await on.getxattr(ctx, { loc: inodeLoc(inode), name: '' })
  if (reply.ok) return reply.dict
  if (reply.errno === Errno.ENODATA) return new Dict()
  throw stepError('getxattr', reply)
}

export async function removeXattrs(move: Move, on: Subvolume, names: string[]): Promise<void> {
  const loc = inodeLoc(move.inode)
  for (const name of names) {
    const reply = await on.removexattr(move.ctx, { loc, name })
    if (!reply.ok && reply.errno !== Errno.ENODATA) throw stepError('removexattr', reply)
  }
}

/** Gives the destination the source's access ACL, if it has one. */
export async function copyAcl({ ctx, inode, destination }: Move, xattrs: Dict): Promise<void> {
  const acl = xattrs.getBytes(ACL_ACCESS_KEY)
  if (acl === undefined) return
  const args = { loc: inodeLoc(inode), dict: new Dict().setBytes(ACL_ACCESS_KEY, acl), flags: 0 }
  await must('setting the ACL', destination.setxattr(ctx, args))
}

/** Sets the `valid` attributes of `like`. Returns the attributes that the file had before. */
export async function setAttributes(
  { ctx, inode }: Move,
  on: Subvolume,
  like: Iatt,
  valid: number,
): Promise<Iatt> {
  const args = { loc: inodeLoc(inode), stat: like, valid, xdata: internalFop() }
  return (await must('setattr', on.setattr(ctx, args))).prestat
}

/** `stat` with other permission bits. */
export function withPermissions(stat: Iatt, permissions: number): Iatt {
  const copy = stat.clone()
  copy.mode = stat.type | permissions
  return copy
}

export function userKeys(xattrs: Dict): string[] {
  return [...xattrs.keys()].filter(key => xattrRules(key).migrated)
}
