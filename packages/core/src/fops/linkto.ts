/**
 * Linkto files: an empty file of mode 01000 on the hashed subvolume, whose xattr names the cached
 * subvolume. Distribute creates them; bricks and self-heal must distinguish them from user files.
 * Source: xlators/cluster/dht/src/dht-linkfile.c.
 */

import type { Dict } from '../base/dict.ts'
import { CONDITION, crossing, extensionKey } from '../base/extension-keys.ts'
import { S_IFMT, S_IFREG } from '../base/iatt.ts'

export const LINKTO_KEY = 'trusted.glusterfs.dht.linkto'
export const LINKTO_MODE = 0o1000
/**
 * Unlink xdata: fail with ENOENT if a linkto file has replaced the file. GlusterFS bricks ignore
 * the key.
 */
export const UNLINK_NO_LINKTO = extensionKey('unlink-no-linkto', CONDITION)
/** Unlink xdata: fail with ENOENT unless the entry has this gfid. */
export const UNLINK_GFID = extensionKey('unlink-gfid', CONDITION)
/** Unlink xdata: fail with EMLINK unless the entry is the file's last hard link. */
export const UNLINK_LAST = extensionKey('unlink-last', CONDITION)
/** The domain of the inodelk that excludes a file's migration. */
export const MIGRATE_DOMAIN = 'dht.file.migrate'
/** The mode bits that rebalance adds to a file while it copies it. */
export const COPYING_BITS = 0o3000
/**
 * Setattr xdata: fail with EBUSY if the file has a linkto xattr, and with `STUB` only if it also has a
 * stub's mode. A chmod would erase the marks of a migration, or be overwritten by them.
 */
export const KEEP_MARKS = extensionKey(
  'keep-marks',
  crossing('after a refusal the change is repeated on all pieces'),
)
export const KeepMarks = { STUB: 1, STUB_OR_COPYING: 2 } as const
/**
 * Xdata of an open or of a change of a file: the reply echoes the key if the file has a linkto xattr. The copy of
 * a migration has its final mode before the source is a stub, so its attributes do not reveal it.
 */
export const REPORT_LINKTO = extensionKey('report-linkto', crossing('each piece has the xattr'))
const PERMISSION_BITS = 0o7777

/** True for a linkto file's mode. A user file matches only if just its sticky bit is set. */
export function hasLinktoMode({ mode }: { readonly mode: number }): boolean {
  return (mode & S_IFMT) === S_IFREG && (mode & PERMISSION_BITS) === LINKTO_MODE
}

/** True if a request or a reply carries `REPORT_LINKTO`. */
export function reportsLinkto({ xdata }: { readonly xdata?: Dict | undefined }): boolean {
  return xdata?.has(REPORT_LINKTO) === true
}

/** True if `KEEP_MARKS` in `xdata` applies to a file like `stat`. The caller checks the xattr. */
export function keepsMarks(xdata: Dict | undefined, stat: { readonly mode: number }): boolean {
  const kept = xdata?.getNumber(KEEP_MARKS)
  if (kept === undefined) return false
  return kept === KeepMarks.STUB_OR_COPYING ? (stat.mode & S_IFMT) === S_IFREG : hasLinktoMode(stat)
}
