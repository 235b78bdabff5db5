/**
 * Heals an indexed inode that a brick lacks although its parent has nothing pending, so that no
 * entry heal would create it. (A GlusterFS client causes this when it removes a directory with a
 * stale brick.) Each name of its path is healed from the root down, as a lookup of the path would
 * do.
 */

import {
  ANONYMOUS_INODE_PREFIX,
  Dict,
  Errno,
  errnoText,
  failure,
  type Gfid,
  ROOT_GFID,
  S_IFDIR,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  encodeCounters,
  first,
  indices,
  judgeReplicas,
  NO_CHILDREN,
  only,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { NamelessRules } from '../../shared/heal/nameless.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { newObjectBlame } from '../transaction/changelog-update.ts'
import { callStep } from '../transaction/steps.ts'
import { type Replicas, isAbsent, isReplica, logsOf, lookupReplicas, present } from './replicas.ts'
import { CLEAN, HEALED, HealJob, type Outcome, unhealed } from './job.ts'
import { lookupName } from './name-lookup.ts'
import { healNameOutcome } from './name.ts'
import { pathOf } from './paths.ts'
import { blameStep } from './undo.ts'

export function namelessRules(set: ReplicaSet): NamelessRules {
  const counters = newObjectBlame(set, 'file')
  return {
    async mark(inode, holders, sinks) {
      // If the brick with the data has freed it, the heal would take the empty replicas for an empty file.
      const logs = logsOf(await replicasOf(set, inode.gfid))
      if (judgeReplicas(set, ChangeKind.DATA, logs).contentSources === NO_CHILDREN)
        return failure(Errno.EIO)
      const step = blameStep(set, inode, sinks, counters)
      return failuresIn(await set.onAll(holders, child => callStep(child, HEAL_CTX, step)))[0]
    },
    emptyState: sink =>
      new Dict().setBytes(set.pendingKeys[sink] as string, encodeCounters(counters)),
  }
}

/** Returns `clean` if all bricks already have every name of the path. */
export async function healMissingReplica(set: ReplicaSet, gfid: Gfid): Promise<Outcome> {
  using job = new HealJob(set, gfid)
  for (const index of indices(present(await lookupReplicas(job)))) {
    const names = (await pathOf(job, only(index)))?.split('/').slice(1) ?? []
    // An inode in the anonymous directory may be missing elsewhere because it was deleted.
    const isNamed = names.length > 0 && names[0]?.startsWith(ANONYMOUS_INODE_PREFIX) !== true
    if (isNamed) return await healNames(set, names)
  }
  return unhealed(Errno.ENOENT, 'no brick reports a path for it')
}

export function replicasOf(set: ReplicaSet, gfid: Gfid): Promise<Replicas> {
  const job = new HealJob(set, gfid, 0, set.up)
  return lookupReplicas(job).finally(() => job.end())
}

/**
 * True if each of `lacking` is stale for some directory above the inode, so that it cannot testify to its removal. A heal
 * blames a brick for a subdirectory before it clears its parent, so a walk from the root misses no blame.
 */
export async function awaitsEntryHeal(
  set: ReplicaSet,
  gfid: Gfid,
  holders: ChildMask,
  lacking: ChildMask,
): Promise<boolean> {
  const job = new HealJob(set, gfid)
  const path = await pathOf(job, only(first(holders))).finally(() => job.end())
  let witnesses = lacking
  let directory: Gfid | undefined = ROOT_GFID
  for (const name of (path ?? '/').split('/').slice(1)) {
    const { stale, current } = judgeReplicas(
      set,
      ChangeKind.ENTRY,
      logsOf(await replicasOf(set, directory)),
    )
    if ((current & holders) === holders) witnesses = without(witnesses, stale)
    if (witnesses === NO_CHILDREN) return true
    directory =
      name === '' ? undefined : (await lookupEntry(set, directory, name)).find(isReplica)?.stat.gfid
    if (directory === undefined) break
  }
  return false
}

async function healNames(set: ReplicaSet, names: readonly string[]): Promise<Outcome> {
  let parent: Gfid = ROOT_GFID
  let healed = false
  for (const [depth, name] of names.entries()) {
    let replicas = await lookupEntry(set, parent, name)
    if (replicas.some(isAbsent) || differ(replicas)) {
      const outcome = await healNameOutcome(set, parent, name)
      if (outcome.kind === 'failed' && (replicas.some(isAbsent) || !outcome.splitBrain))
        return outcome
      healed ||= outcome.kind === 'healed'
      replicas = await lookupEntry(set, parent, name)
    }
    if (replicas.every(isReplica) && differ(replicas)) {
      const path = `/${names.slice(0, depth + 1).join('/')}`
      return unhealed(Errno.EIO, `split-brain: the bricks have different gfids at ${path}`)
    }
    const [one] = replicas
    if (!replicas.every(isReplica) || !isReplica(one))
      return unhealed(Errno.EIO, errnoText(Errno.EIO))
    parent = one.stat.gfid
  }
  return healed ? HEALED : CLEAN
}

/** True for a gfid mismatch among the bricks that have the name. */
function differ(replicas: Replicas): boolean {
  return new Set(replicas.filter(isReplica).map(replica => replica.stat.gfid)).size > 1
}

/** The replies of the bricks that are up, in no particular order. */
async function lookupEntry(set: ReplicaSet, parent: Gfid, name: string): Promise<Replicas> {
  using job = new HealJob(set, parent, S_IFDIR, set.up)
  return (await lookupName(job, name)).filter(replica => replica !== undefined)
}
