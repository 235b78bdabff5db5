/**
 * A heal replaces an entry in two steps. If it is interrupted on an unblamed brick, that brick lacks the name. A quorum
 * in which it is the only current one would take that for a removal, and delete the file everywhere.
 */

import { Errno, type Failure } from '@ashlar/core'
import { type Counters, only, without } from '@ashlar/formats'
import { syncBricks, syncInode } from '../../shared/heal/sync.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { HealJob } from './job.ts'
import { blameStep } from './undo.ts'

type Action = () => Promise<Failure | undefined>

/** Blames the brick `on` for the job's directory while it may lack the name. */
export async function replaceOnCurrent(
  job: HealJob,
  on: number,
  { remove, create }: { readonly remove: Action; readonly create: Action },
): Promise<Failure | undefined> {
  const { set, inode, members } = job
  const unblamed =
    (await addBlame(job, on, 1)) ??
    failuresIn(await syncInode(set, without(members, only(on)), inode))[0]
  if (unblamed !== undefined) return unblamed
  const kept = await remove()
  // The entry is still there, and waits for another heal.
  if (kept?.errno === Errno.EAGAIN) return (await addBlame(job, on, -1)) ?? kept
  const failed = kept ?? (await create()) ?? failuresIn(await syncBricks(set, only(on), inode))[0]
  return failed ?? addBlame(job, on, -1)
}

async function addBlame(
  { set, ctx, inode, members }: HealJob,
  on: number,
  count: number,
): Promise<Failure | undefined> {
  // On a directory, the data counter requests a full entry heal.
  const counters: Counters = [set.options['granular-entry-heal'] ? count : 0, 0, count]
  const replies = await set.onAll(without(members, only(on)), child =>
    child.compound(ctx, { steps: [blameStep(set, inode, only(on), counters)] }),
  )
  return failuresIn(replies.map(reply => (reply?.ok === true ? reply.replies.at(-1) : reply)))[0]
}
