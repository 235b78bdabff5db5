/** The migrator's part in moving a file's POSIX locks (formats/src/lock-transfer.ts). */

import {
  delay,
  Dict,
  Errno,
  type Fd,
  LockCommand,
  LockType,
  OpenFlag,
  type Reply,
} from '@ashlar/core'
import { LOCK_FREEZE, LOCK_GRACE, LOCK_MOVABLE, LOCK_MOVED } from '@ashlar/formats'
import { MigrationError, type Move, must, stepError, throwIfStopped } from './steps.ts'

/**
 * The time that holders get in each freeze. A request that a freeze has stopped on only some bricks of
 * a set cannot be confirmed, and completes before the next one.
 */
const FREEZES_MS = [100, 100, 200, 200, 400, 1000, 4000]
const POLL_MS = 20

function lk(
  { ctx, source }: Pick<Move, 'ctx' | 'source'>,
  fd: Fd,
  command: number,
  type: number,
  xdata?: Dict,
): Promise<Reply<'lk'>> {
  const flock = { type, whence: 0, start: 0n, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner }
  return source.lk(ctx, { fd, command, flock, xdata })
}

/**
 * A brick that has just started delays a freeze for up to 30 s. The migrator waits for that before it takes its
 * locks, which block closes and renames of the file. A failure here recurs in the next step.
 */
export async function awaitGrace(
  move: Pick<Move, 'volume' | 'ctx' | 'source' | 'inode'>,
): Promise<void> {
  const fd = move.volume.self.anonymousFd(move.inode, OpenFlag.RDWR)
  const xdata = new Dict().setString(LOCK_FREEZE, move.source.name).setInt(LOCK_GRACE, 1)
  await lk(move, fd, LockCommand.SETLK, LockType.UNLCK, xdata).finally(() => fd.unref())
}

/** Throws if the file has a lock of a client, or on a brick, that cannot move it. */
export async function requireMovableLocks(move: Move): Promise<void> {
  const fd = move.volume.self.anonymousFd(move.inode, OpenFlag.RDWR)
  const query = lk(move, fd, LockCommand.GETLK, LockType.WRLCK, new Dict().setInt(LOCK_MOVABLE, 1))
  const { flock } = await must(
    'querying the locks',
    query.finally(() => fd.unref()),
  )
  if (flock.type !== LockType.UNLCK)
    throw new MigrationError('skipped', 'a client holds a POSIX lock on it')
}

/**
 * Returns once the destination has every lock of the source: true if there are any. Further requests
 * wait until the source's `fd` is closed, and then find the stub.
 */
export async function freezeLocks(move: Move, fd: Fd): Promise<boolean> {
  const { clock } = move.volume.self.env
  const xdata = new Dict().setString(LOCK_FREEZE, move.destination.name)
  let locked = false
  for (const ms of FREEZES_MS) {
    for (let waited = 0; waited < ms; waited += POLL_MS) {
      const reply = await lk(move, fd, LockCommand.SETLK, LockType.WRLCK, xdata)
      if (reply.ok) return locked
      if (reply.errno !== Errno.EAGAIN) throw stepError('locking', reply)
      locked = true
      throwIfStopped(move)
      await delay(clock, POLL_MS)
    }
    await must('unlocking', lk(move, fd, LockCommand.SETLK, LockType.UNLCK))
    await requireMovableLocks(move)
  }
  throw new MigrationError('skipped', 'a client has not moved its POSIX lock')
}

/** GlusterFS's clients would lock the stub through their open fds. A brick that is down has none. */
export async function redirectLocks(move: Move, fd: Fd): Promise<void> {
  await lk(move, fd, LockCommand.SETLK, LockType.UNLCK, new Dict().setInt(LOCK_MOVED, 1))
}
