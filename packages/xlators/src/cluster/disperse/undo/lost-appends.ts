/** Decides where a file ends after a power failure has interrupted an appending session. */

import { type Fd, limitOf } from '@ashlar/core'
import { CHUNK_BYTES, fragmentBytes, has, indices, NO_CHILDREN, only, size } from '@ashlar/formats'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'

/**
 * Returns the size up to which the good fragments are valid, after dropping the bricks that have lost
 * power if the others suffice. Undefined if the rest may have been synced on bricks that are absent.
 */
export async function validSize(
  set: DisperseSet,
  lock: InodeLock,
  fd: Fd,
): Promise<number | undefined> {
  const { undo } = lock
  const lost = undo.lost & lock.good
  const synced = undo.syncedSize(lost)
  if (lost === NO_CHILDREN || fragmentBytes(set, lock.size) <= fragmentBytes(set, synced))
    return lock.size
  if (set.hasQuorum(lock.good & ~lost)) {
    lock.drop(lost)
    return lock.size
  }
  // A brick drops a kept size only when the session ends, and every good brick has then flushed the file.
  const ended = undo.withoutSize & ~undo.withRecords & lock.good
  const hasEnded = ended !== NO_CHILDREN && (lost & ~undo.keepingSize) === NO_CHILDREN
  if (hasEnded && size(lock.good) <= set.dataCount) return lock.size
  // A sync within the session would have covered or outdated the lost bricks. A later one returns
  // only after a quorum has removed the xattr, and every quorum has one of these bricks.
  const marked = indices(undo.unsynced & lock.good).filter(
    index => undo.syncedSize(only(index)) === synced,
  )
  const neverSynced = marked.length > set.redundancy
  const agreed = await agreedSize(set, lock, fd, synced)
  const allRead = lock.present === set.all && lock.good === lock.initial.good
  return agreed === lock.size || neverSynced || allRead ? agreed : undefined
}

/** The end of the stripes after `synced` on which all good fragments agree, if they can be compared. */
async function agreedSize(
  set: DisperseSet,
  lock: InodeLock,
  fd: Fd,
  synced: number,
): Promise<number> {
  const end = fragmentBytes(set, lock.size)
  let agreed = synced
  const readBytes = limitOf(set.env, 'recoveryRunBytes')
  for (let offset = fragmentBytes(set, synced); offset < end; offset += readBytes) {
    if (size(lock.good) <= set.dataCount) break
    const args = { fd, offset, size: Math.min(readBytes, end - offset), flags: 0 }
    const replies = await set.onAll(lock.good, child => child.readv(lock.ctx, args))
    for (const [index, reply] of replies.entries()) if (reply?.ok === false) lock.drop(only(index))
    if (size(lock.good) <= set.dataCount) break
    const fragments = replies.map((reply, index) =>
      reply?.ok === true && has(lock.good, index) ? reply.data : undefined,
    )
    const bytes = agreedBytes(set, fragments)
    if (bytes > 0) agreed = Math.min(lock.size, (offset + bytes) * set.dataCount)
    if (bytes < args.size) break
  }
  return agreed
}

/** The length of the fragments' first chunks that all encode the same data. */
function agreedBytes(set: DisperseSet, read: readonly (Buffer | undefined)[]): number {
  const shortest = Math.min(...read.flatMap(each => each?.length ?? []))
  const length = shortest - (shortest % CHUNK_BYTES)
  if (length === 0) return 0
  const fragments = read.map(each => each?.subarray(0, length))
  const data = Buffer.allocUnsafe(length * set.dataCount)
  const expected = fragments.map(each => each && Buffer.allocUnsafe(length))
  set.codec.decode(fragments, data)
  set.codec.encode(data, expected)
  const differs = (at: number): boolean =>
    fragments.some(
      (each, index) =>
        each?.compare(expected[index] as Buffer, at, at + CHUNK_BYTES, at, at + CHUNK_BYTES) ?? 0,
    )
  let agreed = 0
  while (agreed < length && !differs(agreed)) agreed += CHUNK_BYTES
  return agreed
}
