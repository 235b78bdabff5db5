/** The user and group databases, through the C library: LDAP and SSSD apply. */

import { addressOf, native, outcomeLater } from './ffi.ts'

const getpwuidCall = native('int getpwuid_r(uint, void *, void *, size_t, void *)')
const getgrouplistCall = native('int getgrouplist(void *, uint, void *, void *)')

/** `struct passwd` on 64 bits; the name's address is its first member. */
const PASSWD_BYTES = 48
const PASSWD_GID_OFFSET = 20
/** Space for the strings of one user's record. */
const STRINGS_BYTES = 64 * 1024
/** NGROUPS_MAX. */
const GROUPS_MAX = 65_536

/**
 * The primary and supplementary groups of a user; undefined for an unknown uid. Rejects if the
 * database fails. Runs on worker threads, because a directory server can be slow.
 */
export async function groupsOfUser(uid: number): Promise<number[] | undefined> {
  const passwd = Buffer.alloc(PASSWD_BYTES)
  const strings = Buffer.alloc(STRINGS_BYTES)
  const found = Buffer.alloc(8)
  const errno = await outcomeLater(getpwuidCall, uid, passwd, strings, STRINGS_BYTES, found)
  if (errno !== 0) throw new Error(`getpwuid_r failed with errno ${errno}`)
  if (found.readBigUInt64LE() === 0n) return undefined
  const name = strings.subarray(Number(passwd.readBigUInt64LE() - addressOf(strings)))
  const groups = Buffer.alloc(GROUPS_MAX * 4)
  const count = Buffer.alloc(4)
  count.writeInt32LE(GROUPS_MAX)
  await outcomeLater(getgrouplistCall, name, passwd.readUInt32LE(PASSWD_GID_OFFSET), groups, count)
  const length = Math.min(count.readInt32LE(), GROUPS_MAX)
  return Array.from({ length }, (_, i) => groups.readUInt32LE(i * 4))
}
