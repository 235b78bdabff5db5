/**
 * Repairs on the other children after an interrupted operation. None of them deletes anything: an
 * entry that looks like a leftover can be the only link to a piece of a renamed file.
 */

import {
  ACL_ACCESS_KEY,
  ACL_DEFAULT_KEY,
  type Ctx,
  Dict,
  entryLoc,
  type Failure,
  type Gfid,
  gfidText,
  internalFop,
  type Loc,
  type LookupReply,
  renameOnly,
  SetAttr,
  type Subvolume,
} from '@ashlar/core'
import { withNames, withPermissions } from './locks.ts'
import { asRoot, isAbsent, type StripeSet } from './stripe-set.ts'

/** Every child checks permissions itself, so these xattrs are stored on all. */
export const ACL_KEYS: readonly string[] = [ACL_ACCESS_KEY, ACL_DEFAULT_KEY]
const ACL_REQUEST = Dict.from(Object.fromEntries(ACL_KEYS.map(key => [key, 0])))
const DISPLACED_PREFIX = '.stripe-displaced-'
const NO_ACL = Buffer.alloc(0)

function sameAcl(one: LookupReply, other: LookupReply, key: string): boolean {
  return (one.xdata?.getBytes(key) ?? NO_ACL).equals(other.xdata?.getBytes(key) ?? NO_ACL)
}

export function samePermissions(one: LookupReply, other: LookupReply): boolean {
  const [a, b] = [one.stat, other.stat]
  const same = a.mode === b.mode && a.uid === b.uid && a.gid === b.gid
  return same && ACL_KEYS.every(key => sameAcl(one, other, key))
}

/** Copies owner, mode and ACLs from the first child. A failure is left to the next lookup. */
export async function repairPermissions(set: StripeSet, caller: Ctx, loc: Loc): Promise<void> {
  await withPermissions(set, asRoot(caller), loc, async ctx => {
    const source = await set.first.lookup(ctx, { loc, xdata: ACL_REQUEST })
    if (source.ok)
      await Promise.all(set.rest.map(child => copyPermissions(ctx, child, loc, source)))
  })
}

async function copyPermissions(
  ctx: Ctx,
  child: Subvolume,
  loc: Loc,
  source: LookupReply,
): Promise<void> {
  const present = await child.lookup(ctx, { loc, xdata: ACL_REQUEST })
  if (!present.ok || samePermissions(source, present)) return
  for (const name of ACL_KEYS.filter(key => !sameAcl(source, present, key))) {
    const acl = source.xdata?.getBytes(name)
    if (acl === undefined) await child.removexattr(ctx, { loc, name })
    else await child.setxattr(ctx, { loc, dict: new Dict().setBytes(name, acl), flags: 0 })
  }
  // chown clears the set-id bits, so the mode is set after it.
  await child.setattr(ctx, { loc, stat: source.stat, valid: SetAttr.UID | SetAttr.GID })
  await child.setattr(ctx, { loc, stat: source.stat, valid: SetAttr.MODE })
}

/**
 * Creates the directory `loc` on the children that lack it. A failure is left to the next lookup.
 */
export async function createDirectories(set: StripeSet, caller: Ctx, loc: Loc): Promise<void> {
  await withNames(set, asRoot(caller), [loc], async ctx => {
    const source = await set.first.lookup(ctx, { loc: set.nameLoc(loc), xdata: ACL_REQUEST })
    if (!source.ok || !source.stat.isDirectory) return
    const { gfid, mode } = source.stat
    for (const child of set.rest) {
      if (!isAbsent(await child.lookup(ctx, { loc: set.gfidLoc(gfid) }))) continue
      const other = await child.lookup(ctx, { loc: set.nameLoc(loc) })
      if (other.ok) await displace(set, ctx, child, loc, other.stat.gfid)
      const xdata = internalFop().setGfid('gfid-req', gfid)
      const made = await child.mkdir(ctx, { loc: set.nameLoc(loc), mode, umask: 0, xdata })
      if (made.ok) await copyPermissions(ctx, child, set.gfidLoc(gfid), source)
    }
  })
}

/**
 * Frees the name `loc` on a child other than the first by moving the object `gfid` to that child's
 * root, where no listing shows it. The name must be locked.
 */
export async function displace(
  set: StripeSet,
  ctx: Ctx,
  child: Subvolume,
  loc: Loc,
  gfid: Gfid,
): Promise<Failure | undefined> {
  const { inodes, env } = set.self
  const name = `${DISPLACED_PREFIX}${gfidText(env.random.uuid())}`
  const oldloc = { ...loc, gfid, inode: set.gfidLoc(gfid).inode }
  const newloc = entryLoc(inodes.root, name, inodes.create())
  const moved = await child.rename(asRoot(ctx), renameOnly({ oldloc, newloc }, gfid))
  if (!moved.ok) return isAbsent(moved) ? undefined : moved
  env.log.info('moved a leftover entry aside', { child: child.name, path: loc.path, to: name })
  return undefined
}
