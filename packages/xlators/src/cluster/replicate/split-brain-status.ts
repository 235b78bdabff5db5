/**
 * The virtual xattr that reports whether a file is in split-brain, and between which bricks. It is
 * served even when reads of the file fail.
 * Source: xlators/cluster/afr/src/afr-common.c (`afr_get_split_brain_status`); texts as recorded.
 */

import { Dict, Errno, failure, type Failure, type Inode, type Reply } from '@ashlar/core'
import { ChangeKind, indices } from '@ashlar/formats'
import { directionOf, isAbsent, isReplica, lookupReplicas, present } from './heal/replicas.ts'
import { HealJob } from './heal/job.ts'
import type { ReplicaSet } from './replica-set.ts'

/** libglusterfs glusterfs.h, GF_AFR_SBRAIN_STATUS. */
export const SPLIT_BRAIN_STATUS = 'replica.split-brain-status'

const NOT_SPLIT = 'The file is not under data or metadata split-brain'

/** The kinds of split-brain that a file is in, and the names of the bricks that have it. */
export interface SplitKinds {
  readonly data: boolean
  readonly metadata: boolean
  readonly bricks: readonly string[]
}

/** Inspects all bricks that are up. ENOTCONN if none replies, ESTALE if none has the file. */
export async function splitKinds(set: ReplicaSet, inode: Inode): Promise<SplitKinds | Failure> {
  using job = new HealJob(set, inode.gfid, inode.type)
  const replicas = await lookupReplicas(job)
  const [one] = replicas.filter(isReplica)
  if (one === undefined) return failure(replicas.some(isAbsent) ? Errno.ESTALE : Errno.ENOTCONN)
  const split = (kind: ChangeKind): boolean => directionOf(set, replicas, kind).splitBrain
  return {
    data: !one.stat.isDirectory && split(ChangeKind.DATA),
    metadata: split(ChangeKind.METADATA),
    bricks: indices(present(replicas)).map(index => set.child(index).name),
  }
}

export async function splitBrainStatus(set: ReplicaSet, inode: Inode): Promise<Reply<'getxattr'>> {
  const split = await splitKinds(set, inode)
  if ('ok' in split) return split
  // The value includes the trailing NUL, as in GlusterFS.
  const text = Buffer.from(`${statusText(split)}\0`)
  return { ok: true, dict: new Dict().setBytes(SPLIT_BRAIN_STATUS, text) }
}

function statusText({ data, metadata, bricks }: SplitKinds): string {
  if (!data && !metadata) return NOT_SPLIT
  const word = (split: boolean): string => (split ? 'yes' : 'no')
  return [
    `data-split-brain:${word(data)}`,
    `metadata-split-brain:${word(metadata)}`,
    `Choices:${bricks.join(',')}`,
  ].join('    ')
}
