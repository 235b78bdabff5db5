/**
 * The lock of a migrating file whose size is an xattr. An inodelk does not migrate, so without this
 * one client could hold the lock on the source while another gets it on the destination.
 */

import { inodeLoc, LockCommand, LockType, type Reply } from '@ashlar/core'
import { sizeDomainOf } from '@ashlar/formats'
import { MigrationError, type Move, stepError } from './steps.ts'

/** The holder may itself be waiting for the migration lock, to unlink the file. */
const WAIT_MS_MAX = 3000

/** Takes the lock on the source. Returns a function that releases it. */
export async function excludeResizes({
  volume,
  ctx,
  source,
  inode,
}: Move): Promise<() => Promise<unknown>> {
  const { name, env } = volume.self
  const domain = sizeDomainOf(name)
  const inodelk = (command: number, type: number): Promise<Reply<'inodelk'>> => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner }
    return source.inodelk(ctx, { loc: inodeLoc(inode), domain, command, flock })
  }
  const release = (): Promise<unknown> => inodelk(LockCommand.SETLK, LockType.UNLCK)
  const locking = inodelk(LockCommand.SETLKW, LockType.WRLCK)
  const expiry = new Promise<undefined>(resolve => {
    const timer = env.clock.after(WAIT_MS_MAX, () => resolve(undefined))
    void locking.then(() => timer.cancel())
  })
  const reply = await Promise.race([locking, expiry])
  if (reply?.ok === true) return release
  if (reply !== undefined) throw stepError('locking the size', reply)
  void locking.then(release)
  throw new MigrationError('retry', 'a client holds the lock on its size')
}
