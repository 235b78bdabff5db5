/**
 * Marks a brick as empty: the other bricks blame it for everything in the root. The entry heal of
 * each directory then blames it for the inodes that it creates there.
 * Source: xlators/cluster/afr/src/afr-inode-write.c (`afr_handle_empty_brick`).
 */

import { Errno, failure, type Failure, ROOT_GFID, S_IFDIR } from '@ashlar/core'
import { type Counters, only, size } from '@ashlar/formats'
import { syncBricks } from '../../shared/heal/sync.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { HealJob } from './job.ts'
import { blameStep } from './undo.ts'

/** A full entry heal of the root (the data counter), its metadata, and its entries. */
const EVERYTHING: Counters = [1, 1, 1]

export async function markEmpty(set: ReplicaSet, brick: string): Promise<Failure | undefined> {
  const index = set.children.findIndex(child => child.name === brick)
  if (index < 0) return failure(Errno.EINVAL)
  const others = set.up & ~only(index)
  if (size(others) === 0) return failure(Errno.ENOTCONN)
  using job = new HealJob(set, ROOT_GFID, S_IFDIR)
  const steps = [blameStep(set, job.inode, only(index), EVERYTHING)]
  const replies = await set.onAll(others, child => child.compound(job.ctx, { steps }))
  for (const reply of replies) {
    const last = reply?.ok === true ? reply.replies.at(-1) : reply
    if (last !== undefined && !last.ok) return last
  }
  return failuresIn(await syncBricks(set, others, job.inode))[0]
}
