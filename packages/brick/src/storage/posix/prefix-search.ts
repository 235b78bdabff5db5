/** Finds gfids by their prefix, for the file handles of a mount with `export`. */

import {
  Dict,
  Errno,
  failure,
  GFID_PREFIXES,
  GFIDS_BY_PREFIX,
  gfidPrefix,
  gfidToBytes,
  parseGfid,
  prefixDigits,
  type Reply,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import type { Brick } from './brick.ts'

/** Lists the one directory of handles that the prefix selects. */
export function gfidsByPrefix(brick: Brick, xdata: Dict | undefined): Reply<'getxattr'> {
  const prefix = xdata?.getNumber(GFIDS_BY_PREFIX) ?? -1
  if (!Number.isInteger(prefix) || prefix < 0 || prefix >= GFID_PREFIXES)
    return failure(Errno.EINVAL)
  const digits = prefixDigits(prefix)
  const start = digits.slice(0, 8)
  const path = `${brick.root}/.glusterfs/${digits.slice(0, 2)}/${digits.slice(2, 4)}`
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.DIRECTORY | brick.openFlags)
  if (fd < 0) return failure(fd === -Errno.ENOENT ? Errno.ENODATA : -fd)
  const found: Buffer[] = []
  using _fd = closing(fd)
  const reader = new sys.DirectoryReader()
  for (;;) {
    const entries = reader.read(fd)
    if (typeof entries === 'number') return failure(-entries)
    if (entries.length === 0) break
    for (const { name } of entries) {
      const gfid = name.startsWith(start) ? parseGfid(name) : undefined
      if (gfid !== undefined && gfidPrefix(gfid) === prefix) found.push(gfidToBytes(gfid))
    }
  }
  if (found.length === 0) return failure(Errno.ENODATA)
  return { ok: true, dict: new Dict().setBytes(GFIDS_BY_PREFIX, Buffer.concat(found)) }
}
