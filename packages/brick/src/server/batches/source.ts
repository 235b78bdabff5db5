/** The calls of a batch on a good brick: it locks and reads the files, and later releases them. */

import {
  BATCH_FILE_BYTES_MAX,
  type BatchRead,
  type BatchRelease,
  Dict,
  exceeds,
  forEachConcurrently,
  type Iatt,
  type Inode,
  inodeLoc,
  isAtLimit,
  LockType,
  NULL_GFID,
  SYNC_BATCHED,
  valueBytes,
  type WholeFile,
} from '@ashlar/core'
import { badEntry } from '../brick.ts'
import { type BatchRequest, isAbandoned, setLock, takingTurns } from './request.ts'

/** Clients wait for the locks, so a read returns what it has after this time. */
const READ_MS_MAX = 200
/** Files that are read at once, so that the reads of a cold disk overlap. */
const FILES_AT_ONCE = 8
const ANONYMOUS_FD = -2
const BATCHED = new Dict().setInt(SYNC_BATCHED, 1)
const EMPTY = Buffer.alloc(0)

export async function readBatch(
  request: BatchRequest,
  read: BatchRead,
): Promise<(WholeFile | undefined)[]> {
  const { env } = request.storage.self
  const { clock } = env
  const deadline = clock.monotonic() + READ_MS_MAX
  const turn = takingTurns(clock)
  const files: (WholeFile | undefined)[] = []
  let bytes = 0
  // Files begin in the order of their names, so those that are left out are the last.
  await forEachConcurrently(read.names, FILES_AT_ONCE, async (name, at) => {
    const isFull = isAtLimit(env, 'batchBytes', bytes) || (at > 0 && clock.monotonic() > deadline)
    if (isFull || isAbandoned(request)) return
    files.push(undefined)
    const file = await lockAndRead(request, read, name)
    files[at] = file
    if (file !== undefined) bytes += xattrBytes(file.xattrs)
    if (file !== undefined && file.stat.size <= BATCH_FILE_BYTES_MAX) bytes += file.stat.size
    await turn()
  })
  return files
}

async function lockAndRead(
  request: BatchRequest,
  read: BatchRead,
  name: string,
): Promise<WholeFile | undefined> {
  const { brick, storage, session } = request
  if (badEntry(read.directory, name) !== undefined) return undefined
  if (storage.disk.slow) await storage.disk.warm({ gfid: read.directory, name, withHandle: true })
  // Only a hint: the lookup under the lock decides.
  const directoryFd = storage.handles.directory(read.directory)
  const gfid = directoryFd < 0 ? NULL_GFID : storage.storedGfid({ directoryFd, name })
  const file = await brick.onLock(session, gfid, async ({ inode }) => {
    if (!(await setLock(request, inode, read.domain, LockType.WRLCK)).ok) return undefined
    const whole = await readLocked(request, read, name, inode)
    if (whole === undefined) await setLock(request, inode, read.domain, LockType.UNLCK)
    else request.healing(inode)
    return whole
  })
  return file === undefined || 'ok' in file ? undefined : file
}

async function readLocked(
  { brick, session, storage, ctx }: BatchRequest,
  { directory, xdata, sizeMax, withContent }: BatchRead,
  name: string,
  inode: Inode,
): Promise<WholeFile | undefined> {
  const found = await brick.onEntry(session, directory, name, loc =>
    brick.child.lookup(ctx, { loc, xdata }),
  )
  if (!found.ok || found.stat.gfid !== inode.gfid || !fits(found.stat, sizeMax)) return undefined
  const { stat, xdata: xattrs } = found
  if (withContent && exceeds(storage.self.env, 'batchFileBytes', stat.size)) return undefined
  if (xattrBytes(xattrs) > BATCH_FILE_BYTES_MAX) return undefined
  inode.type ||= stat.type
  if (!withContent) return { stat, xattrs, content: EMPTY }
  // A read, and not the content of the lookup: features/bitrot-stub verifies what a heal reads.
  // An empty file is read too, because damage may have emptied it.
  const reply = await brick.onFd(session, ANONYMOUS_FD, inode.gfid, fd =>
    brick.child.readv(ctx, { fd, size: stat.size || 1, offset: 0, flags: 0 }),
  )
  if (!reply.ok) return undefined
  const content = reply.done === undefined ? reply.data : Buffer.from(reply.data)
  reply.done?.()
  return content.length === stat.size ? { stat, xattrs, content } : undefined
}

function fits(stat: Iatt, sizeMax: number): boolean {
  return stat.isRegular && stat.nlink === 1 && stat.size <= sizeMax
}

/** XFS and btrfs store megabytes of xattrs for a file. An oversized reply would close the connection. */
function xattrBytes(xattrs: Dict | undefined): number {
  let bytes = 0
  for (const [name, value] of xattrs ?? []) bytes += name.length + (valueBytes(value)?.length ?? 0)
  return bytes
}

/** Returns an errno for each file, or 0. Every file is unlocked. */
export function releaseBatch(
  request: BatchRequest,
  { domain, op, files }: BatchRelease,
): Promise<number[]> {
  const { brick, session, ctx } = request
  const released = files.map(async ({ gfid, counters }) => {
    const reply = await brick.onFd(session, ANONYMOUS_FD, gfid, async fd => {
      try {
        if (counters === undefined) return { ok: true } as const
        // A good copy that a power failure cuts short must still be marked.
        const synced = await brick.child.fsync(ctx, { fd, datasync: false, xdata: BATCHED })
        if (!synced.ok) return synced
        return await brick.child.xattrop(ctx, { loc: inodeLoc(fd.inode), op, dict: counters })
      } finally {
        await setLock(request, fd.inode, domain, LockType.UNLCK)
      }
    })
    return reply.ok ? 0 : reply.errno
  })
  return Promise.all(released)
}
