/** Space: fallocate, discard, zerofill, seek, copy_file_range, and checksums of ranges. */

import { createHash } from 'node:crypto'
import {
  type Ctx,
  Dict,
  encodeRanges,
  Errno,
  failure,
  type FopArgs,
  Iatt,
  type Inode,
  isDiskError,
  MdataFlag,
  type Reply,
  RESERVED_RANGES,
  Seek,
} from '@ashlar/core'
import { FROM_DISK } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { type Brick, returning } from './brick.ts'
import { isReserveReached } from './create.ts'
import { isBeyond, within } from './extent.ts'
import { guardOverwrite } from './overwrite-guard.ts'
import { needsRewrite, readCached, readStored, rewriteUnstored } from './page-cache.ts'

const DATA_TOUCH = MdataFlag.MTIME | MdataFlag.CTIME
const ZEROS_BYTES = 128 * 1024
/** Longest range of one checksum; heals request at most a mebibyte. */
const CHECKSUM_BYTES_MAX = 64 * 1024 * 1024

/** Runs a change of a file's allocation on a worker thread. */
async function changeSpace(
  brick: Brick,
  ctx: Ctx,
  { fd, offset, length, xdata }: FopArgs['discard'],
  change: (descriptor: number) => Promise<number>,
): Promise<Reply<'fallocate'>> {
  if (isBeyond(offset, length)) return failure(Errno.EFBIG)
  const borrowed = brick.borrowWritable(fd, false)
  if (typeof borrowed === 'number') return failure(-borrowed)
  using _borrowed = returning(borrowed)
  const { inode } = fd
  const path = brick.filePath(inode)
  let result = sys.fstat(borrowed.fd, brick.stat)
  if (result < 0) return failure(-result)
  const prestat = brick.iatt(inode, path)
  const refused = guardOverwrite(brick, inode, xdata)
  if (refused !== undefined) return refused
  result = await brick.writebacks.during(inode, ctx.client, change(borrowed.fd))
  if (result < 0) return failure(-result)
  result = sys.fstat(borrowed.fd, brick.stat)
  if (result < 0) return failure(-result)
  brick.touch(ctx, inode, path, DATA_TOUCH)
  return { ok: true, prestat, poststat: brick.iatt(inode, path) }
}

export async function fallocate(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['fallocate'],
): Promise<Reply<'fallocate'>> {
  if (isReserveReached(brick, ctx, args.xdata)) return failure(Errno.ENOSPC)
  return changeSpace(brick, ctx, args, fd =>
    sys.fallocateAsync(fd, args.flags, args.offset, args.length),
  )
}

export function discard(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['discard'],
): Promise<Reply<'discard'>> {
  const mode = sys.FALLOC_FL_PUNCH_HOLE | sys.FALLOC_FL_KEEP_SIZE
  return changeSpace(brick, ctx, args, fd => sys.fallocateAsync(fd, mode, args.offset, args.length))
}

/** Zeros a range; the file grows to hold it. */
export async function zerofill(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['zerofill'],
): Promise<Reply<'zerofill'>> {
  if (isReserveReached(brick, ctx, args.xdata)) return failure(Errno.ENOSPC)
  const obstacle = (): Errno | undefined =>
    ctx.signal?.aborted === true
      ? Errno.ENOTCONN
      : isReserveReached(brick, ctx, args.xdata)
        ? Errno.ENOSPC
        : undefined
  return changeSpace(brick, ctx, args, async fd => {
    const result = await sys.fallocateAsync(fd, sys.FALLOC_FL_ZERO_RANGE, args.offset, args.length)
    return result === -Errno.EOPNOTSUPP ? writeZeros(fd, args, obstacle) : result
  })
}

/**
 * Fallback for file systems without ZERO_RANGE. Stops when the disk is full or the client
 * disconnects.
 */
async function writeZeros(
  fd: number,
  { offset, length }: { readonly offset: number; readonly length: number },
  obstacle: () => Errno | undefined,
): Promise<number> {
  const zeros = Buffer.alloc(Math.min(length, ZEROS_BYTES))
  for (let done = 0; done < length;) {
    const errno = obstacle()
    if (errno !== undefined) return -errno
    const written = await sys.pwriteAsync(
      fd,
      zeros.subarray(0, Math.min(zeros.length, length - done)),
      offset + done,
    )
    if (written <= 0) return written < 0 ? written : -Errno.ENOSPC
    done += written
  }
  return 0
}

export async function seek(brick: Brick, _ctx: Ctx, args: FopArgs['seek']): Promise<Reply<'seek'>> {
  if (isBeyond(args.offset)) return failure(Errno.ENXIO)
  const borrowed = brick.borrow(args.fd, sys.O.RDONLY)
  if (typeof borrowed === 'number') return failure(-borrowed)
  using _borrowed = returning(borrowed)
  return await seekIn(borrowed.fd, args)
}

/** A seek on an open descriptor. It runs on a thread, because ZFS first writes the file's dirty data out. */
export async function seekIn(
  fd: number,
  args: Omit<FopArgs['seek'], 'fd'>,
): Promise<Reply<'seek'>> {
  const map = args.xdata?.has(RESERVED_RANGES) === true && sys.unwrittenRanges(fd, args.offset)
  if (typeof map === 'object')
    return { ok: true, offset: map.next, xdata: encodeRanges(map.ranges) }
  const offset = await sys.lseekAsync(
    fd,
    args.offset,
    args.what === Seek.DATA ? sys.SEEK_DATA : sys.SEEK_HOLE,
  )
  if (offset < 0) return failure(-offset)
  // On a directory, lseek may return 2^63 − 1.
  return isBeyond(offset) ? failure(Errno.EOVERFLOW) : { ok: true, offset }
}

export async function copyFileRange(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['copy_file_range'],
): Promise<Reply<'copy_file_range'>> {
  if (isReserveReached(brick, ctx, args.xdata)) return failure(Errno.ENOSPC)
  const farthest = Math.max(args.sourceOffset, args.targetOffset)
  if (isBeyond(farthest)) return failure(Errno.EFBIG)
  const source = brick.borrow(args.source, sys.O.RDONLY)
  if (typeof source === 'number') return failure(-source)
  using _source = returning(source)
  const target = brick.borrowWritable(args.target, false)
  if (typeof target === 'number') return failure(-target)
  using _target = returning(target)
  const before = attributes(brick, args.target.inode, target.fd)
  const copying = copyFully({
    source: source.fd,
    sourceOffset: args.sourceOffset,
    target: target.fd,
    targetOffset: args.targetOffset,
    length: within(farthest, args.length).length,
  })
  const copied = await brick.writebacks.during(args.target.inode, ctx.client, copying)
  if (copied < 0) return failure(-copied)
  const statted = sys.fstat(target.fd, brick.stat)
  if (statted < 0) return failure(-statted)
  brick.touch(ctx, args.target.inode, brick.filePath(args.target.inode), DATA_TOUCH)
  const poststat = brick.iatt(args.target.inode, brick.filePath(args.target.inode))
  return {
    ok: true,
    copied,
    stat: attributes(brick, args.source.inode, source.fd),
    prestat: before,
    poststat,
  }
}

/** File systems end a copy at different lengths, and replicate would blame the brick with the shorter one. */
async function copyFully(range: sys.CopyRange): Promise<number> {
  let done = 0
  do {
    const count = await sys.copyFileRangeAsync({
      ...range,
      sourceOffset: range.sourceOffset + done,
      targetOffset: range.targetOffset + done,
      length: range.length - done,
    })
    if (count <= 0) return done === 0 || isDiskError('copy_file_range', count) ? count : done
    done += count
  } while (done < range.length)
  return done
}

/** Empty if the disk fails. */
function attributes(brick: Brick, inode: Inode, fd: number): Iatt {
  if (sys.fstat(fd, brick.stat) < 0) return new Iatt()
  return brick.iatt(inode, brick.filePath(inode))
}

/** Weak and strong checksums of a range, which a diff heal compares. */
export async function rchecksum(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['rchecksum'],
): Promise<Reply<'rchecksum'>> {
  const borrowed = brick.borrow(args.fd, sys.O.RDONLY)
  if (typeof borrowed === 'number') return failure(-borrowed)
  using _borrowed = returning(borrowed)
  if (args.length > CHECKSUM_BYTES_MAX || isBeyond(args.offset, args.length))
    return failure(Errno.EINVAL)
  const read = args.xdata?.has(FROM_DISK) === true ? readStored : readCached
  const data = await read(borrowed.fd, args.offset, args.length)
  if (typeof data === 'number') return failure(-data)
  if (read === readCached && needsRewrite(brick, ctx))
    await rewriteUnstored(brick, { inode: args.fd.inode, fd: borrowed.fd }, args.offset, data)
  const fips = brick.self.options['fips-mode-rchecksum']
  const strong = Buffer.alloc(32)
  createHash(fips ? 'sha256' : 'md5')
    .update(data)
    .digest()
    .copy(strong)
  const xdata = new Dict()
  if (fips) xdata.setInt('fips-mode-rchecksum', 1)
  if (args.xdata?.has('check-zero-filled') === true)
    xdata.setUint('buf-has-zeroes', data.every(byte => byte === 0) ? 1 : 0)
  return { ok: true, flags: fips ? 1 : 0, weak: weakChecksum(data), strong, xdata }
}

/** rsync's rolling sum over signed bytes: two 16-bit halves. */
export function weakChecksum(data: Buffer): number {
  let low = 0
  let high = 0
  for (let i = 0; i < data.length; i++) {
    low = (low + data.readInt8(i)) | 0
    high = (high + low) | 0
  }
  return ((low & 0xffff) + (high << 16)) >>> 0
}
