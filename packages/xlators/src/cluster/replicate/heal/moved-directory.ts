/**
 * Heals a directory that was renamed while a brick was down, by renaming it on that brick instead
 * of recreating and refilling it.
 */

import { entryLoc, type Failure, type Inode, S_IFDIR, type Subvolume } from '@ashlar/core'
import { namesOn, placeByNames } from '../../shared/paths-on-brick.ts'
import { HealLocks, nameLock } from './heal-locks.ts'
import { HealJob } from './job.ts'

/** Renames the directory `inode` to `name` in the job's directory, on one brick. */
export async function moveHere(
  job: HealJob,
  child: Subvolume,
  inode: Inode,
  name: string,
): Promise<Failure | undefined> {
  const old = await placeByNames(child, job.ctx, inode, await namesOn(child, job.ctx, inode))
  if ('errno' in old) return old
  if (old.parent === job.inode.gfid) return rename(job, child, job.inode, old.name, name)
  using other = new HealJob(job.set, old.parent, S_IFDIR, job.members)
  await using locks = new HealLocks(other)
  // Lock the old name, so that no operation in the old parent races with the rename.
  const lock = nameLock(other.inode, job.domain, old.name)
  const taken = await locks.take([{ lock, nested: true }])
  return 'ok' in taken ? taken : await rename(job, child, other.inode, old.name, name)
}

async function rename(
  job: HealJob,
  child: Subvolume,
  from: Inode,
  old: string,
  name: string,
): Promise<Failure | undefined> {
  const { inodes } = job.set.self
  const reply = await child.rename(job.ctx, {
    oldloc: entryLoc(from, old, inodes.create()),
    newloc: entryLoc(job.inode, name, inodes.create()),
  })
  return reply.ok ? undefined : reply
}
