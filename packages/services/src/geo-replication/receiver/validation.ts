/** Checks a worker's commands, which come from another pool. Each function throws FopError. */

import {
  Errno,
  nameByteLength,
  type Gfid,
  S_IFBLK,
  S_IFCHR,
  S_IFDIR,
  S_IFIFO,
  S_IFLNK,
  S_IFMT,
  S_IFREG,
  S_IFSOCK,
} from '@ashlar/core'
import {
  type ArgsOf,
  DIGESTED_BYTES_MAX,
  type Entry,
  PAGE_BYTES,
  PieceKind,
  PIECES_MAX,
} from '../protocol.ts'
import { isReplicatedName, isReplicatedXattr, isReservedGfid } from '../rules.ts'
import { FopError } from '../volume.ts'

const TYPES = new Set([S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK, S_IFBLK, S_IFCHR])
const TARGET_BYTES_MAX = 4095
const XATTR_BYTES_MAX = 65_536
const XATTRS_MAX = 4096
const NANOSECONDS = 1e9

export function refuseUnless(valid: boolean, subject: string): void {
  if (!valid) throw new FopError(Errno.EPERM, `${subject} is refused`)
}

export function checkEntry(directory: Gfid, { name, object }: Entry): void {
  refuseUnless(isReplicatedName(directory, name), 'a reserved or invalid name')
  if (object === undefined) return
  refuseUnless(!isReservedGfid(object.gfid), 'a reserved gfid')
  refuseUnless(TYPES.has(object.mode & S_IFMT), 'an unknown file type')
  refuseUnless(nameByteLength(object.target) <= TARGET_BYTES_MAX, 'a link target of this length')
}

export function checkUpdate({ pieces, attributes }: ArgsOf<'update'>): void {
  refuseUnless(pieces.length <= PIECES_MAX, 'this number of pieces')
  for (const { kind, offset, length, data } of pieces) {
    const sized = data.length === (kind === PieceKind.DATA ? length : 0)
    refuseUnless(kind <= PieceKind.RESERVED && sized && isRange(offset, length), 'an invalid range')
  }
  if (attributes === undefined) return
  const { stamp, xattrs } = attributes
  const nanoseconds = Math.max(stamp.atimeNsec, stamp.mtimeNsec, stamp.ctimeNsec)
  refuseUnless(isRange(0, stamp.size) && nanoseconds < NANOSECONDS, 'an invalid size or time')
  refuseUnless(xattrs.length <= XATTRS_MAX, 'this number of xattrs')
  for (const { name, value } of xattrs)
    refuseUnless(isReplicatedXattr(name) && value.length <= XATTR_BYTES_MAX, `the xattr ${name}`)
}

export function checkDigests({ blockBytes, ranges }: ArgsOf<'digests'>): void {
  const bytes = ranges.reduce((sum, { length }) => sum + length, 0)
  const bounded = ranges.length <= PIECES_MAX && bytes <= DIGESTED_BYTES_MAX
  const valid = ranges.every(({ offset, length }) => isRange(offset, length))
  refuseUnless(bounded && valid && blockBytes >= PAGE_BYTES, 'an invalid range')
}

function isRange(offset: number, length: number): boolean {
  return offset >= 0 && length >= 0 && Number.isSafeInteger(offset + length)
}
