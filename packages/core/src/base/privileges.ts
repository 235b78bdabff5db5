/**
 * Privileges: the Linux capabilities with which a caller other than root passes permission checks.
 * Any user can have all of them in a user namespace, so each applies only to the files whose owner
 * and group that namespace maps. Facts: capabilities(7), user_namespaces(7).
 */

/** Bits of a capability set (linux/capability.h). */
export const Privilege = {
  CHOWN: 1,
  DAC_OVERRIDE: 2,
  DAC_READ_SEARCH: 4,
  FOWNER: 8,
  SETFCAP: 0x8000_0000,
} as const

/** Of uids, and of gids. They share a request's credential with the caller's groups. */
export const ID_RANGES_MAX = 8

export type IdRange = readonly [first: number, count: number]

export interface Privileges {
  /** Bits of `Privilege`. */
  readonly effective: number
  readonly uids: readonly IdRange[]
  readonly gids: readonly IdRange[]
}

/** True if the caller has `privilege` over a file of this owner. Without `gid`, any group will do. */
export function hasPrivilege(
  { privileges }: { readonly privileges?: Privileges | undefined },
  privilege: number,
  { uid, gid }: { readonly uid: number; readonly gid?: number },
): boolean {
  if (privileges === undefined || (privileges.effective & privilege) === 0) return false
  return isMapped(privileges.uids, uid) && (gid === undefined || isMapped(privileges.gids, gid))
}

/** For the key of a cache of permission checks. */
export function privilegesKey(privileges: Privileges | undefined): string {
  return privileges === undefined ? '' : JSON.stringify(privileges)
}

function isMapped(ranges: readonly IdRange[], id: number): boolean {
  return ranges.some(([first, count]) => id >= first && id < first + count)
}
