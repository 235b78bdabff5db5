/**
 * Lock counts of an inode. They distinguish a transaction in flight from an interrupted one, and a
 * running heal from a pending one.
 * Source: xlators/features/locks/src/posix.c (multi-domain counts), afr-common.c.
 */

import { Dict } from '@ashlar/core'
import { ChangeKind, has, isZero } from '@ashlar/formats'
import { type Replicas, isReplica } from './replicas.ts'
import type { HealJob } from './job.ts'

const MULTI = 'glusterfs.multi-dom-lk-cnt-req'
const PREFIX = 'glusterfs.inodelk-dom-prefix:'

/** xdata that requests the lock counts of the transaction and self-heal domains. */
export function requestLockCounts(job: HealJob): Dict {
  return new Dict()
    .setInt(MULTI, 1)
    .setInt(`${PREFIX}${job.domain}`, 0)
    .setInt(`${PREFIX}${job.healDomain}`, 0)
}

function held(replicas: Replicas, domain: string): boolean {
  return replicas.some(
    replica => isReplica(replica) && (replica.xdata?.getNumber(`${PREFIX}${domain}`) ?? 0) > 0,
  )
}

/** True if a heal holds the file's lock. */
export function isBeingHealed(job: HealJob, replicas: Replicas): boolean {
  return held(replicas, job.healDomain)
}

/**
 * True if the inode is merely dirty from a transaction that still holds its lock, and whose post-op
 * will clear that. Only data transactions lock this domain, so any other counter is a leftover.
 */
export function isInTransaction(job: HealJob, replicas: Replicas): boolean {
  const found = replicas.filter(isReplica)
  const pending = found.some(({ log }) =>
    log.pending.some((counters, index) => has(job.members, index) && !isZero(counters)),
  )
  const dirty = found.some(replica => !isZero(replica.log.dirty))
  const leftover = found.some(replica =>
    replica.log.dirty.some((value, kind) => value > (kind === ChangeKind.DATA ? 1 : 0)),
  )
  return !pending && dirty && !leftover && held(replicas, job.domain)
}
