/**
 * A caller's privileges on the wire. The credential has no field for them, so they precede its groups:
 * `[NO_GID, effective, number of uid ranges, number of gid ranges, ...ranges, ...groups]`. With uid 0,
 * that first value marks an internal fop instead (delegation.ts).
 */

import { ID_RANGES_MAX, type IdRange, type Privileges } from '@ashlar/core'
import { type Identity, NO_GID } from './delegation.ts'

const HEADER_LENGTH = 4

export function privilegedGroups(
  { effective, uids, gids }: Privileges,
  groups: readonly number[],
): readonly number[] {
  return [NO_GID, effective, uids.length, gids.length, ...uids.flat(), ...gids.flat(), ...groups]
}

/** Separates the privileges from the groups. A malformed list grants neither. */
export function decodePrivileges(request: Identity): Identity {
  const { uid, gid, groups } = request
  if (uid === 0 || groups[0] !== NO_GID) return request
  const [, effective = 0, uidCount = 0, gidCount = 0] = groups
  const end = HEADER_LENGTH + 2 * (uidCount + gidCount)
  if (Math.max(uidCount, gidCount) > ID_RANGES_MAX || end > groups.length)
    return { uid, gid, groups: [] }
  const ranges: IdRange[] = []
  for (let at = HEADER_LENGTH; at < end; at += 2)
    ranges.push([groups[at] as number, groups[at + 1] as number])
  const privileges = { effective, uids: ranges.slice(0, uidCount), gids: ranges.slice(uidCount) }
  return { uid, gid, groups: groups.slice(end), privileges }
}
