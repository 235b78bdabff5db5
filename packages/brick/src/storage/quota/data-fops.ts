/** The fops that change a file's size or blocks. Only growth is charged, so overwrites always pass. */

import { type Ctx, Errno, failure, type Failure, type Iatt, type Inode } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { BrickQuota } from './brick-quota.ts'
import { isCharged } from './enforcer.ts'
import { wholeBlocks } from './ledger.ts'
import { bytesWithin, reservedRanges } from './reserved.ts'
import type { TrackedFile } from './tracked.ts'

export const OVER_QUOTA = failure(Errno.EDQUOT)
/** The offset of an append. */
export const AT_END = -1

type DataReply = Failure | { readonly ok: true; readonly poststat?: Iatt }

/** `length` is 0 for a fop that allocates nothing. Internal clients are never refused. */
export async function changeData<R extends DataReply>(
  quota: BrickQuota,
  ctx: Ctx,
  inode: Inode,
  offset: number,
  length: number,
  call: () => Promise<R>,
  isWrite = false,
): Promise<R | Failure> {
  const { ledger, enforcer, handBack } = quota
  const file = ledger.opened(inode)
  if (file === undefined) return call()
  for (const parent of file.parents) handBack.flag(parent)
  const accounts = quota.accounts.containing(file.parents)
  const charged = length > 0 && isCharged(ctx) && accounts.length > 0
  const start = offset === AT_END ? file.size : offset
  const growth = {
    bytes: charged ? growthOf(quota.brick.filePath(inode), file, start, length) : 0,
    files: 0,
    directories: 0,
  }
  const admit = (): boolean | Promise<boolean> => enforcer.admit(accounts, growth)
  const ordered = isWrite && offset !== AT_END && offset + length > file.size
  const admitted =
    growth.bytes === 0 ||
    (ordered ? quota.writeOrder.decide(file, ctx.client, offset, admit) : admit())
  if (admitted !== true && !(await admitted)) {
    ledger.closed(inode)
    return OVER_QUOTA
  }
  try {
    const reply = await call()
    const stat = reply.ok ? reply.poststat : undefined
    if (!isWrite) file.reserved = undefined
    // An arbiter replies with empty attributes.
    ledger.changed(file, stat?.isEmpty === false && stat.size >= file.size ? stat : undefined)
    return reply
  } finally {
    enforcer.release(accounts, growth)
    ledger.closed(inode)
  }
}

/** An upper bound of the bytes that a write to the range allocates. */
function growthOf(path: string, file: TrackedFile, offset: number, length: number): number {
  const end = wholeBlocks(offset + length)
  const start = Math.max(0, wholeBlocks(offset + 1) - wholeBlocks(1))
  const size = wholeBlocks(file.size)
  // The holes of a sparse file hide its reserved space from the block count.
  if (file.usage.bytes < size) file.reserved ??= reservedRanges(path, size, 0)
  const from = Math.max(start, size)
  const beyond = Math.max(0, end - from) - bytesWithin(file.reserved, from, end)
  const holes = Math.min(
    size + bytesWithin(file.reserved, size) - file.usage.bytes,
    Math.min(end, size) - start,
  )
  if (holes <= 0) return beyond
  return nextHole(path, offset) >= Math.min(offset + length, file.size) ? beyond : beyond + holes
}

/** The offset of the first hole from `offset` on, or −errno. */
function nextHole(path: string, offset: number): number {
  const flags = sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.NONBLOCK | sys.O.CLOEXEC
  const fd = sys.openat(sys.AT_FDCWD, path, flags)
  if (fd < 0) return fd
  const hole = sys.lseek(fd, offset, sys.SEEK_HOLE)
  sys.close(fd)
  return hole
}
