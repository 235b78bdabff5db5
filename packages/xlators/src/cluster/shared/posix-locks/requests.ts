/** Single requests to a brick for a lock that is in the record, or must leave the brick. */

import {
  Dict,
  Errno,
  failure,
  type Fd,
  type Flock,
  LockCommand,
  type Reply,
  ROOT_CTX,
  undoOfGrant,
} from '@ashlar/core'
import {
  type ChildMask,
  LOCK_CLAIMANT,
  LOCK_MOVABLE,
  LOCK_RECLAIM,
  only,
  without,
} from '@ashlar/formats'
import type { LockBricks } from './lock-bricks.ts'
import type { Held, LockedFile } from './locked-file.ts'

export function withClaimant(bricks: LockBricks, { lkOwner }: Flock, xdata?: Dict): Dict {
  const name = `${bricks.set.self.graph.process.uuid} ${Buffer.from(lkOwner, 'latin1').toString('hex', 0, 32)}`
  return (xdata?.clone() ?? new Dict()).setString(LOCK_CLAIMANT, name)
}

/** Sends a request as the owner of `flock`. Fails with EBADF if the fd has been released. */
export async function sendAsOwner(
  bricks: LockBricks,
  index: number,
  fd: Fd,
  { type, start, len, pid, lkOwner }: Flock,
  command: number = LockCommand.SETLK,
  xdata?: Dict,
): Promise<Reply<'lk'>> {
  if (fd.references === 0) return failure(Errno.EBADF)
  const flock = { type, whence: 0, start, len, pid, lkOwner }
  fd.ref()
  try {
    return await bricks
      .child(index)
      .lk({ ...ROOT_CTX, pid, lkOwner }, { fd, command, flock, xdata })
  } finally {
    fd.unref()
  }
}

export function reclaim(bricks: LockBricks, index: number, lock: Held): Promise<Reply<'lk'>> {
  const xdata = withClaimant(bricks, lock).setInt(LOCK_RECLAIM, 1).setInt(LOCK_MOVABLE, 1)
  return sendAsOwner(bricks, index, lock.fd, lock, LockCommand.SETLK, xdata)
}

/** Undoes a grant of `range` that is not in the record: `members` get back the owner's recorded locks there. */
export async function rollBack(
  file: LockedFile,
  members: ChildMask,
  fd: Fd,
  range: Flock,
): Promise<void> {
  const { bricks } = file
  const { replaced, unlocks } = undoOfGrant(file.locks, range)
  await bricks.onAll(members, async index => {
    for (const lock of replaced) {
      const reply = await reclaim(bricks, index, lock)
      if (reply.ok || reply.errno === Errno.ENOTCONN) continue
      lock.cover.placed = without(lock.cover.placed, only(index))
      lock.cover.unbroken = without(lock.cover.unbroken, only(index))
    }
    for (const part of unlocks) await sendAsOwner(bricks, index, fd, part)
  })
}
