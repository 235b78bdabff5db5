/**
 * The lock of a migrating file whose size is an xattr. An inodelk does not migrate, so without this
 * one client could hold the lock on the source while another gets it on the destination.
 */

import { inodeLoc } from '@ashlar/core'
import { sizeDomainOf } from '@ashlar/formats'
import { WholeInodeLock } from '../../shared/whole-inode-lock.ts'
import { MigrationError, type Move, stepError } from './steps.ts'

/** The holder may itself be waiting for the migration lock, to unlink the file. */
const WAIT_MS_MAX = 3000

/** Takes the lock on the source. The caller releases it. */
export async function excludeResizes({
  volume,
  ctx,
  source,
  inode,
}: Move): Promise<WholeInodeLock> {
  const { name, env } = volume.self
  const owner = { ...ctx, lkOwner: volume.transactionOwner() }
  const lock = new WholeInodeLock(owner, inodeLoc(inode), sizeDomainOf(name))
  const locking = lock.take(source)
  const expiry = new Promise<undefined>(resolve => {
    const timer = env.clock.after(WAIT_MS_MAX, () => resolve(undefined))
    void locking.then(() => timer.cancel())
  })
  const reply = await Promise.race([locking, expiry])
  if (reply?.ok === true) return lock
  if (reply !== undefined) throw stepError('locking the size', reply)
  void locking.then(() => lock.release())
  throw new MigrationError('retry', 'a client holds the lock on its size')
}
