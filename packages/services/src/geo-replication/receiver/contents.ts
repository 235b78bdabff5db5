/** Writes the data and the attributes of one object of the secondary. */

import { type Ctx, Dict, Errno, type Fd, Iatt, OpenFlag, reserve, SetAttr } from '@ashlar/core'
import { type ArgsOf, type Attributes, type Piece, PieceKind } from '../protocol.ts'
import {
  FopError,
  type Found,
  GEO_CTX,
  type GfidVolume,
  isRetention,
  succeeded,
} from '../volume.ts'
import { hasPiece } from './retention.ts'

/** A write sets the times, so that a file whose update is interrupted does not look complete. */
const WRITE_CTX: Ctx = { ...GEO_CTX, time: undefined }
const WRITE_BYTES_MAX = 1024 * 1024
const OWNER = SetAttr.UID | SetAttr.GID
const TIMES = SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME

/**
 * `ownXattrs` are the secondary's own, and are neither set nor removed. `willResize` runs between the
 * data and the final size, and gets a function that syncs the file.
 */
export async function update(
  volume: GfidVolume,
  object: Found,
  { pieces, attributes }: ArgsOf<'update'>,
  ownXattrs: readonly string[],
  willResize?: (attributes: Attributes, sync: () => Promise<void>) => Promise<void>,
): Promise<void> {
  if (!object.stat.isRegular) {
    if (pieces.length > 0) throw new FopError(Errno.EINVAL, 'only a regular file has data')
    if (attributes !== undefined) await setAttributes(volume, object, attributes, ownXattrs)
    return
  }
  await volume.withFd(object, OpenFlag.RDWR, async fd => {
    const { top } = volume
    let { size } = object.stat
    for (const piece of pieces) {
      try {
        size = await writePiece(volume, fd, piece, size)
      } catch (error) {
        if (!isRetention(error) || !(await hasPiece(volume, object, fd, piece))) throw error
      }
    }
    if (attributes === undefined) return
    const sync = async (): Promise<void> =>
      void succeeded(await top.fsync(GEO_CTX, { fd, datasync: false }), 'sync the file')
    await willResize?.(attributes, sync)
    const offset = attributes.stamp.size
    if (size !== offset) succeeded(await top.ftruncate(WRITE_CTX, { fd, offset }), 'set the size')
    await setAttributes(volume, object, attributes, ownXattrs)
    await sync()
  })
}

/** Returns the new size of the file. */
async function writePiece(volume: GfidVolume, fd: Fd, piece: Piece, size: number): Promise<number> {
  const { top } = volume
  const { kind, offset, length, data } = piece
  if (kind === PieceKind.RESERVED) {
    const failed = await reserve(top, WRITE_CTX, fd, { kind: 'reserved', offset, length })
    if (failed !== undefined) succeeded(failed, 'preallocate')
    return size
  }
  if (kind === PieceKind.HOLE) {
    const args = { fd, offset, length: Math.min(length, size - offset) }
    if (args.length > 0) succeeded(await top.discard(WRITE_CTX, args), 'punch a hole')
    return size
  }
  await writeFully(volume, fd, data, offset)
  return Math.max(size, offset + data.length)
}

export async function writeFully(
  { top }: GfidVolume,
  fd: Fd,
  data: Buffer,
  offset: number,
): Promise<void> {
  for (let done = 0; done < data.length;) {
    const args = {
      fd,
      data: data.subarray(done, done + WRITE_BYTES_MAX),
      offset: offset + done,
      flags: 0,
    }
    const { written } = succeeded(await top.writev(WRITE_CTX, args), 'write the file')
    if (written === 0) throw new FopError(Errno.EIO, 'cannot write the file: nothing was written')
    done += written
  }
}

/**
 * The owner is set only before the xattrs, because every chown removes `security.capability`. A
 * change of the xattrs can change the mode and the times, so these are set again.
 */
async function setAttributes(
  volume: GfidVolume,
  object: Found,
  { stamp, xattrs }: Attributes,
  ownXattrs: readonly string[],
): Promise<void> {
  const { top } = volume
  const { loc } = object
  const stat = Object.assign(new Iatt(), stamp)
  const modeAndTimes = TIMES | (object.stat.isSymlink ? 0 : SetAttr.MODE)
  const setattr = async (valid: number): Promise<unknown> =>
    succeeded(await top.setattr(GEO_CTX, { loc, stat, valid }), 'set the attributes')
  await setattr(OWNER | modeAndTimes)
  const present = new Map((await volume.xattrs(object)).map(({ name, value }) => [name, value]))
  const differing = xattrs.filter(
    ({ name, value }) => !ownXattrs.includes(name) && present.get(name)?.equals(value) !== true,
  )
  for (const name of ownXattrs) present.delete(name)
  for (const { name } of xattrs) present.delete(name)
  for (const name of present.keys())
    succeeded(await top.removexattr(GEO_CTX, { loc, name }), `remove the xattr ${name}`)
  for (const { name, value } of differing) {
    const dict = new Dict().setBytes(name, value)
    succeeded(await top.setxattr(GEO_CTX, { loc, dict, flags: 0 }), `set the xattr ${name}`)
  }
  if (present.size + differing.length > 0) await setattr(modeAndTimes)
}
