/** The entries, objects and xattrs that are replicated. The receiver refuses all others. */

import {
  type Gfid,
  isBrickEntry,
  isInternalEntry,
  nameByteLength,
  ROOT_GFID,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
  STAGING_DIRECTORY,
  xattrRules,
} from '@ashlar/core'
import { SHARD_MARKER_DIRECTORY_GFID } from '@ashlar/formats'

const NAME_BYTES_MAX = 255
/** Commands of GlusterFS's translators, and the form of `trusted.*` on a brick without root. */
const INTERNAL_XATTR =
  /^(user\.trusted\.|trusted\.(gfid|distribute\.|io-stats-dump|(add|replace)-brick|SGI_|glusterfs))/
const XATTR_NAME = /^((user|trusted|security)\..+|system\.posix_acl_(access|default))$/s

export function isReplicatedName(directory: Gfid, name: string): boolean {
  if (name === '' || name === '.' || name === '..' || name.includes('/')) return false
  if (nameByteLength(name) > NAME_BYTES_MAX || isBrickEntry(directory, name)) return false
  if (directory !== ROOT_GFID) return true
  return name !== SHARD_DIRECTORY && name !== STAGING_DIRECTORY && !isInternalEntry(name)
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
  const { migrated, hidden, writer } = xattrRules(name)
  if (!migrated || hidden || writer !== 'permitted') return false
  return XATTR_NAME.test(name) && !INTERNAL_XATTR.test(name) && name.length <= NAME_BYTES_MAX
}
