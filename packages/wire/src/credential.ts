/**
 * RPC credentials in the flavours that GlusterFS uses (rpc/rpc-lib auth-glusterfs.c). An unknown
 * flavour is not an error; it decodes with the fields of `NULL_CREDENTIAL`.
 */

import { longOf, setLong } from '@ashlar/core'
import { WireError } from './error.ts'
import type { Reader } from './reader.ts'
import type { Writer } from './writer.ts'

/** Flavour numbers (rpc/rpc-lib/src/xdr-rpc.h). */
export const AuthFlavor = {
  NULL: 0,
  UNIX: 1,
  GLUSTERFS: 5,
  GLUSTERFS_V2: 390_039,
  GLUSTERFS_V3: 390_040,
} as const

export interface Credential {
  readonly flavor: number
  readonly pid: number
  readonly uid: number
  readonly gid: number
  readonly groups: readonly number[]
  /** Bytes as a latin-1 string. */
  readonly lkOwner: string
  /** MDATA flags and the operation's time; version 3 only. */
  readonly flags: number
  readonly sec: number
  readonly nsec: number
}

/** Longest body of a credential (RFC 5531). */
const BODY_BYTES_MAX = 400
/** Limit on groups plus lock owner bytes (auth-glusterfs.c, `GF_AUTH_GLUSTERFS_MAX_*`). */
const V2_MEMBERS_MAX = 95
const V3_MEMBERS_MAX = 91
/** The fields that precede the groups: pid, uid and gid, and in version 3 also flags and time. */
const V2_FIXED_BYTES = 12
const V3_FIXED_BYTES = 28
const V1_GROUPS = 16
const LK_OWNER_BYTES_MAX = 90

const NO_GROUPS: readonly number[] = []

export const NULL_CREDENTIAL: Credential = {
  flavor: AuthFlavor.NULL,
  pid: 0,
  uid: 0,
  gid: 0,
  groups: NO_GROUPS,
  lkOwner: '',
  flags: 0,
  sec: 0,
  nsec: 0,
}

/** The credential of management traffic: root, lock owner of four zero bytes. */
export const MANAGEMENT_CREDENTIAL: Credential = {
  ...NULL_CREDENTIAL,
  flavor: AuthFlavor.GLUSTERFS_V2,
  lkOwner: '\0\0\0\0',
}

/** Flavour, length and body. Groups beyond what fits are left out, as the real client does. */
export function encodeCredential(w: Writer, credential: Credential): void {
  const { flavor, groups, lkOwner } = credential
  if (lkOwner.length > LK_OWNER_BYTES_MAX) {
    throw new WireError(`a lock owner of ${lkOwner.length} bytes`)
  }
  // The flavour and the length are both 0.
  if (flavor === AuthFlavor.NULL) return w.u64(0)
  const isV3 = flavor === AuthFlavor.GLUSTERFS_V3
  if (!isV3 && flavor !== AuthFlavor.GLUSTERFS_V2)
    throw new WireError(`credentials of flavour ${flavor} are never sent`)
  const count = Math.min(groups.length, (isV3 ? V3_MEMBERS_MAX : V2_MEMBERS_MAX) - lkOwner.length)
  const fixedBytes = isV3 ? V3_FIXED_BYTES : V2_FIXED_BYTES
  const bytesBeforeOwner = fixedBytes + 4 + 4 * count
  const at = w.reserve(8 + bytesBeforeOwner) + 8
  const { view } = w
  view.setUint32(at - 8, flavor)
  view.setUint32(at - 4, bytesBeforeOwner + 4 + ((lkOwner.length + 3) & ~3))
  view.setUint32(at, credential.pid)
  view.setUint32(at + 4, credential.uid)
  view.setUint32(at + 8, credential.gid)
  if (isV3) {
    view.setUint32(at + 12, credential.flags)
    view.setUint32(at + 16, credential.nsec)
    setLong(view, at + 20, credential.sec)
  }
  view.setUint32(at + fixedBytes, count)
  for (let i = 0; i < count; i++) view.setUint32(at + fixedBytes + 4 + 4 * i, groups[i] as number)
  w.latin1(lkOwner)
}

/** Throws WireError when the body does not fit its flavour. */
export function decodeCredential(r: Reader): Credential {
  const at = r.skip(8)
  const flavor = r.view.getUint32(at)
  const length = r.view.getUint32(at + 4)
  if (length > BODY_BYTES_MAX) throw new WireError(`a credential of ${length} bytes`)
  const { remaining } = r
  if (length > remaining) throw new WireError('a credential is cut')
  const end = remaining - ((length + 3) & ~3)
  const credential = decodeBody(r, flavor)
  const left = r.remaining - end
  if (left < 0) throw new WireError('a credential is longer than its length says')
  if (left > 0) r.skip(left)
  return credential
}

function decodeBody(r: Reader, flavor: number): Credential {
  switch (flavor) {
    case AuthFlavor.GLUSTERFS_V3: {
      const at = r.skip(V3_FIXED_BYTES)
      const { view } = r
      return {
        flavor,
        pid: view.getInt32(at),
        uid: view.getUint32(at + 4),
        gid: view.getUint32(at + 8),
        groups: readGroups(r),
        lkOwner: readOwner(r),
        flags: view.getUint32(at + 12),
        sec: longOf(view.getUint32(at + 20), view.getUint32(at + 24)),
        nsec: view.getUint32(at + 16),
      }
    }
    case AuthFlavor.GLUSTERFS_V2: {
      const pid = r.i32()
      const uid = r.u32()
      const gid = r.u32()
      const groups = readGroups(r)
      return { ...NULL_CREDENTIAL, flavor, pid, uid, gid, groups, lkOwner: readOwner(r) }
    }
    case AuthFlavor.GLUSTERFS:
      return decodeV1(r)
    case AuthFlavor.UNIX: {
      r.u32() // stamp
      r.string() // machine name
      const uid = r.u32()
      const gid = r.u32()
      return { ...NULL_CREDENTIAL, flavor, uid, gid, groups: readGroups(r) }
    }
    default:
      return { ...NULL_CREDENTIAL, flavor }
  }
}

function decodeV1(r: Reader): Credential {
  let owner = ''
  const bytes = r.fixed(8)
  for (let i = 7; i >= 0; i--) owner += String.fromCharCode(bytes[i] as number)
  const pid = r.i32()
  const uid = r.u32()
  const gid = r.u32()
  const count = r.u32()
  const groups: number[] = []
  for (let i = 0; i < V1_GROUPS; i++) {
    const group = r.u32()
    if (i < count) groups.push(group)
  }
  const flavor = AuthFlavor.GLUSTERFS
  return { ...NULL_CREDENTIAL, flavor, pid, uid, gid, groups, lkOwner: owner }
}

function readGroups(r: Reader): readonly number[] {
  const count = r.count(4)
  if (count === 0) return NO_GROUPS
  if (count > BODY_BYTES_MAX / 4) throw new WireError(`${count} groups`)
  const groups: number[] = []
  for (let i = 0; i < count; i++) groups.push(r.u32())
  return groups
}

function readOwner(r: Reader): string {
  const owner = r.latin1()
  if (owner.length > BODY_BYTES_MAX) throw new WireError(`a lock owner of ${owner.length} bytes`)
  return owner
}
