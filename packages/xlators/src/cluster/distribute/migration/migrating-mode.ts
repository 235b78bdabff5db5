/** The mode of a migrating file. Both its source and its copy show another one for a while. */

import { ACL_ACCESS_KEY, COPYING_BITS, type Dict, type Iatt, LINKTO_MODE } from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'

/** On the source: its permission bits in octal, since the marks overwrite two of them. */
export const MODE_KEY = 'trusted.ashlar.migration.mode'
export const PERMISSION_BITS = 0o7777

export function originalPermissions(stat: Iatt, xattrs: Dict): number {
  const permissions = stat.mode & PERMISSION_BITS
  if (markedPhase(stat) !== 'copying') return permissions
  const recorded = Number.parseInt(xattrs.getString(MODE_KEY) ?? '0', 8)
  return (permissions & ~COPYING_BITS) | (recorded & COPYING_BITS)
}

/** The copy has only the source's ACL so far. That sets the permission bits, and leaves the sticky bit of the linkto file. */
export function lacksMode(copy: Iatt, source: Iatt, sourceXattrs: Dict): boolean {
  const afterAcl = (source.mode & 0o777) | LINKTO_MODE
  return sourceXattrs.has(ACL_ACCESS_KEY) && (copy.mode & PERMISSION_BITS) === afterAcl
}
