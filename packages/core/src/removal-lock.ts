/**
 * The lock that a brick of ours takes by itself for an rmdir: keys in its xdata. The brick locks all names in the
 * directory without waiting, removes it, and unlocks; EAGAIN: somebody has one of them locked, and nothing was done.
 * Bricks of GlusterFS would ignore the keys, and are not sent them.
 */

import { Dict } from './dict.ts'
import type { Gfid } from './gfid.ts'

const DOMAIN_KEY = 'ashlar.lock-domain'
const DIRECTORY_KEY = 'ashlar.lock-directory'

/** An entrylk of a whole directory. */
export interface RemovalLock {
  readonly domain: string
  readonly directory: Gfid
}

/** A copy of an rmdir's xdata that asks for the lock. */
export function withRemovalLock(xdata: Dict | undefined, lock: RemovalLock): Dict {
  return (xdata?.clone() ?? new Dict())
    .setString(DOMAIN_KEY, lock.domain)
    .setGfid(DIRECTORY_KEY, lock.directory)
}

/** The lock that an rmdir's xdata asks for, if any. */
export function removalLockIn(xdata: Dict | undefined): RemovalLock | undefined {
  const domain = xdata?.getString(DOMAIN_KEY)
  const directory = xdata?.getGfid(DIRECTORY_KEY)
  return domain === undefined || directory === undefined ? undefined : { domain, directory }
}
