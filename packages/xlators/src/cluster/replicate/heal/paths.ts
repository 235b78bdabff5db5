/** Resolves a gfid to a path in the volume, and a path to its replicas. */

import { Errno, type Failure, failure, type Gfid, ROOT_GFID, S_IFDIR } from '@ashlar/core'
import { type ChildMask, indices } from '@ashlar/formats'
import { namesOn } from '../../shared/paths-on-brick.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, isAbsent, isReplica } from './replicas.ts'
import { HealJob } from './job.ts'
import { lookupName } from './name-lookup.ts'

/** A path of the inode from the first of `members` that returns one. */
export async function pathOf(job: HealJob, members: ChildMask): Promise<string | undefined> {
  if (job.inode.isRoot) return '/'
  for (const index of indices(members)) {
    const names = await namesOn(job.set.child(index), job.ctx, job.inode)
    if (names !== undefined && names.length > 0) return `/${names.join('/')}`
  }
  return undefined
}

/** A resolved path: its parent directory, its last component, and each brick's lookup of that. */
export interface Place {
  readonly parent: Gfid
  /** '' for the root itself. */
  readonly name: string
  readonly replicas: Replicas
}

/** Walks down a path. ENOENT if no brick has it, EIO for a gfid mismatch in an ancestor. */
export async function placeOf(set: ReplicaSet, path: string): Promise<Place | Failure> {
  const names = path.split('/').filter(name => name !== '')
  let place: Place = { parent: ROOT_GFID, name: '', replicas: [] }
  let parent: Gfid = ROOT_GFID
  for (const [depth, name] of names.entries()) {
    const job = new HealJob(set, parent, S_IFDIR)
    const replicas = await lookupName(job, name)
    job.end()
    const found = replicas.filter(isReplica)
    const [one] = found
    if (one === undefined) {
      const other = replicas.find(
        replica => replica !== undefined && !isReplica(replica) && !isAbsent(replica),
      )
      return failure(other !== undefined && !isReplica(other) ? other.errno : Errno.ENOENT)
    }
    place = { parent, name, replicas }
    const agreed = found.every(replica => replica.stat.gfid === one.stat.gfid)
    if (!agreed && depth < names.length - 1) return failure(Errno.EIO)
    parent = one.stat.gfid
  }
  return place
}
