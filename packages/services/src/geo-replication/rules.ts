/** The entries, objects and xattrs that are replicated. The receiver refuses all others. */

import {
  type Gfid,
  isReservedEntry,
  nameByteLength,
  ROOT_GFID,
  SHARD_DIRECTORY_GFID,
  xattrRules,
} from '@ashlar/core'
import { SHARD_MARKER_DIRECTORY_GFID } from '@ashlar/formats'

const NAME_BYTES_MAX = 255
const XATTR_NAME = /^((user|trusted|security)\..+|system\.posix_acl_(access|default))$/s

export function isReplicatedName(directory: Gfid, name: string): boolean {
  if (name === '' || name === '.' || name === '..' || name.includes('/')) return false
  return nameByteLength(name) <= NAME_BYTES_MAX && !isReservedEntry(directory, name)
}

/** GlusterFS reserves the lowest gfids: for the root, for `.trashcan`, and for virtual directories. */
export function isReservedGfid(gfid: Gfid): boolean {
  return (
    gfid.startsWith(ROOT_GFID.slice(0, -1)) ||
    gfid === SHARD_DIRECTORY_GFID ||
    gfid === SHARD_MARKER_DIRECTORY_GFID
  )
}

export function isReplicatedXattr(name: string): boolean {
  const { migrated, hidden, interpreted, writer } = xattrRules(name)
  if (!migrated || hidden || interpreted === true || writer !== 'permitted') return false
  return XATTR_NAME.test(name) && name.length <= NAME_BYTES_MAX
}
