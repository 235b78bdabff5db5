/**
 * Where the page cache and the disk differ. After a failed writeback, Linux can keep the pages as clean ones: reads
 * return them and later syncs succeed, but the disk never gets their data.
 */

import { claimsToHeal, type Ctx, Errno, type Inode } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { fdPath } from '../disk.ts'
import { ALIGN_BYTES } from '../file-reader.ts'
import type { Brick } from './brick.ts'

export async function readCached(
  fd: number,
  offset: number,
  length: number,
): Promise<Buffer | number> {
  const buffer = Buffer.alloc(length)
  const count = await sys.preadFully(fd, buffer, offset)
  return count < 0 ? count : buffer.subarray(0, count)
}

/** Reads the disk, and evicts the cached pages, which may differ from it. Eviction alone can skip pages. */
export async function readStored(
  fd: number,
  offset: number,
  length: number,
): Promise<Buffer | number> {
  sys.dropCachedPages(fd, offset, length)
  return (await readDirectly(fd, offset, length)) ?? readCached(fd, offset, length)
}

/** Undefined if the file system refuses direct I/O. */
async function readDirectly(
  fd: number,
  offset: number,
  length: number,
): Promise<Buffer | number | undefined> {
  const direct = sys.openat(sys.AT_FDCWD, fdPath(fd), sys.O.RDONLY | sys.O.DIRECT | sys.O.CLOEXEC)
  if (direct < 0) return undefined
  const skipped = offset % ALIGN_BYTES
  const end = skipped + length
  const buffer = sys.alignedBuffer(Math.ceil(end / ALIGN_BYTES) * ALIGN_BYTES, ALIGN_BYTES)
  const count = await sys.preadAsync(direct, buffer, offset - skipped)
  sys.close(direct)
  if (count === -Errno.EINVAL) return undefined
  return count < 0 ? count : buffer.subarray(skipped, Math.min(count, end))
}

/** True if a heal is about to vouch for data that may be only in the cache. */
export function needsRewrite(brick: Brick, ctx: Ctx): boolean {
  return claimsToHeal(ctx) && brick.custody.hasFailedWriteback
}

/**
 * Writes those blocks of `cached` again that the disk lacks, so that the heal's sync stores them or fails. Returns
 * 0 or −errno. A heal's read succeeds in any case, because this may be the only copy.
 */
export async function rewriteUnstored(
  brick: Brick,
  { inode, fd }: { readonly inode: Inode; readonly fd: number },
  offset: number,
  cached: Buffer,
): Promise<number> {
  const stored = await readDirectly(fd, offset, cached.length)
  const blocks = new Map<number, Buffer>()
  for (let at = 0; at < cached.length; at += ALIGN_BYTES) {
    const block = cached.subarray(at, at + ALIGN_BYTES)
    if (typeof stored !== 'object' || !block.equals(stored.subarray(at, at + ALIGN_BYTES)))
      blocks.set(offset + at, block)
  }
  if (blocks.size === 0) return 0
  const result = await brick.writeInTurn(inode, async () => rewrite(fd, blocks))
  if (result < 0) brick.writebacks.reportAtNextSync(inode)
  return result
}

/** 0 or −errno. Changes neither the content nor the mtime. */
function rewrite(reader: number, blocks: ReadonlyMap<number, Buffer>): number {
  const fd = sys.openat(sys.AT_FDCWD, fdPath(reader), sys.O.RDWR | sys.O.CLOEXEC)
  if (fd < 0) return fd
  using _fd = closing(fd)
  const stat = new sys.Stat()
  const found = sys.fstat(fd, stat)
  if (found < 0) return found
  for (const [offset, block] of blocks) {
    // The page may have been evicted or overwritten since the read.
    const now = Buffer.alloc(block.length)
    const isSame = sys.preadv2(fd, now, offset, 0) === now.length && now.equals(block)
    if (!isSame || sys.pwrite(fd, block, offset) !== block.length) return -Errno.EIO
  }
  return sys.futimens(fd, stat)
}
