/**
 * Lock counts of an inode. They distinguish a transaction in flight from an interrupted one, and a
 * running heal from a pending one.
 * Source: xlators/features/locks/src/posix.c (multi-domain counts), afr-common.c.
 */

import { Dict } from '@ashlar/core'
import { isZero } from '../../../afr-changelog.ts'
import { type Copies, isCopy } from './copies.ts'
import type { HealJob } from './job.ts'

const MULTI = 'glusterfs.multi-dom-lk-cnt-req'
const PREFIX = 'glusterfs.inodelk-dom-prefix:'

/** xdata that requests the lock counts of the transaction and self-heal domains. */
export function askLocks(job: HealJob): Dict {
  return new Dict()
    .setInt(MULTI, 1)
    .setInt(`${PREFIX}${job.domain}`, 0)
    .setInt(`${PREFIX}${job.healDomain}`, 0)
}

function held(copies: Copies, domain: string): boolean {
  return copies.some(copy => isCopy(copy) && (copy.xdata?.getNumber(`${PREFIX}${domain}`) ?? 0) > 0)
}

/** True if a heal holds the file's lock. */
export function isBeingHealed(job: HealJob, copies: Copies): boolean {
  return held(copies, job.healDomain)
}

/**
 * True if the inode is merely dirty from a transaction that still holds its lock, and whose post-op
 * will clear that.
 */
export function isUnderWay(job: HealJob, copies: Copies): boolean {
  const found = copies.filter(isCopy)
  const pending = found.some(copy => !copy.log.pending.every(isZero))
  const dirty = found.some(copy => !isZero(copy.log.dirty))
  const twice = found.some(copy => copy.log.dirty.some(value => value > 1))
  return !pending && dirty && !twice && held(copies, job.domain)
}
