/**
 * Distribute's locks, which are the same that GlusterFS's clients take
 * (xlators/cluster/dht/src/dht-lock.c):
 *
 *   dht.layout.heal   inodelk on a directory: read lock to change its entries, write lock to change
 *                     its layout
 *   dht.entry.sync    entrylk on a name
 *   dht.file.migrate  inodelk on a file: excludes its migration
 *
 * GlusterFS lacks two more inodelks on a directory: `dht.mds.elect` for assigning or removing an MDS,
 * and `dht.xattr.change` for changing its xattrs.
 *
 * This file builds the requests; held-locks.ts acquires them.
 */

import {
  type Ctx,
  encodeName,
  EntrylkCommand,
  EntrylkType,
  type Loc,
  LockCommand,
  LockType,
  MIGRATE_DOMAIN,
  type Step,
  type Subvolume,
} from '@ashlar/core'

const LAYOUT_DOMAIN = 'dht.layout.heal'
const ENTRY_DOMAIN = 'dht.entry.sync'
const ELECTION_DOMAIN = 'dht.mds.elect'
const XATTR_DOMAIN = 'dht.xattr.change'

export type LockRequest =
  | {
      readonly kind: 'inode'
      readonly on: Subvolume
      readonly loc: Loc
      readonly domain: string
      readonly write: boolean
      readonly optional?: boolean
    }
  | { readonly kind: 'entry'; readonly on: Subvolume; readonly loc: Loc; readonly name: string }

/** The namespace locks: a read lock on the parent's layout, and the entry lock of the name. */
export function namespaceLocks(on: Subvolume, parent: Loc, name: string): LockRequest[] {
  return [layoutReadLock(on, parent), entryLock(on, parent, name)]
}

export function layoutReadLock(on: Subvolume, loc: Loc): LockRequest {
  return { kind: 'inode', on, loc, domain: LAYOUT_DOMAIN, write: false }
}

export function entryLock(on: Subvolume, parent: Loc, name: string): LockRequest {
  return { kind: 'entry', on, loc: parent, name }
}

export function migrateLock(on: Subvolume, loc: Loc, optional = false): LockRequest {
  return { kind: 'inode', on, loc, domain: MIGRATE_DOMAIN, write: true, optional }
}

export function layoutWriteLocks(subvolumes: readonly Subvolume[], loc: Loc): LockRequest[] {
  return writeLocks(subvolumes, loc, LAYOUT_DOMAIN)
}

/** Their holder takes no other lock of distribute, so any caller may wait for them. */
export function electionLocks(subvolumes: readonly Subvolume[], loc: Loc): LockRequest[] {
  return writeLocks(subvolumes, loc, ELECTION_DOMAIN)
}

/** Its holder takes no other lock of distribute. */
export function xattrLock(leader: Subvolume, loc: Loc): LockRequest {
  return { kind: 'inode', on: leader, loc, domain: XATTR_DOMAIN, write: true }
}

function writeLocks(subvolumes: readonly Subvolume[], loc: Loc, domain: string): LockRequest[] {
  return [...subvolumes]
    .sort((one, other) => Buffer.compare(Buffer.from(one.name), Buffer.from(other.name)))
    .map(on => ({ kind: 'inode', on, loc, domain, write: true }) as const)
}

/** The request as a compound step with `owner` as its lock owner. */
export function lockStep(owner: Ctx, request: LockRequest, how: 'try' | 'wait' | 'unlock'): Step {
  const { loc } = request
  if (request.kind === 'entry') {
    const command =
      how === 'try'
        ? EntrylkCommand.LOCK_NB
        : how === 'wait'
          ? EntrylkCommand.LOCK
          : EntrylkCommand.UNLOCK
    const { name } = request
    const type = EntrylkType.WRLCK
    return { fop: 'entrylk', args: { loc, domain: ENTRY_DOMAIN, name, command, type }, ctx: owner }
  }
  const type = how === 'unlock' ? LockType.UNLCK : request.write ? LockType.WRLCK : LockType.RDLCK
  const { pid, lkOwner } = owner
  const flock = { type, whence: 0, start: 0n, len: 0n, pid, lkOwner }
  const command = how === 'wait' ? LockCommand.SETLKW : LockCommand.SETLK
  const { domain } = request
  return { fop: 'inodelk', args: { loc, domain, command, flock }, ctx: owner }
}

/** The lock order of two names: by subvolume, then by parent gfid and name. */
export function namespaceOrder(
  one: { on: Subvolume; loc: Loc; name: string },
  other: { on: Subvolume; loc: Loc; name: string },
): number {
  const key = (each: { on: Subvolume; loc: Loc; name: string }): Buffer =>
    Buffer.concat([
      Buffer.from(`${each.on.name}\0`),
      Buffer.from(each.loc.gfid, 'latin1'),
      encodeName(each.name),
    ])
  return Buffer.compare(key(one), key(other))
}
