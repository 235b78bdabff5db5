/**
 * Name heal: makes the bricks agree on one entry, after a lookup or a full crawl has found a
 * mismatch. The directory's changelog is left to the entry heal.
 * Source: xlators/cluster/afr/src/afr-self-heal-name.c.
 */

import { errnoText, failure, type Failure, type Gfid, S_IFDIR } from '@ashlar/core'
import { ChangeKind } from '@ashlar/formats'
import type { Resolution } from '../../shared/heal/healer.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { lookupStep, directionOf, missingReplica, present, parseReplica } from './replicas.ts'
import { lockFailed } from './data.ts'
import { HealLocks, nameLock } from './heal-locks.ts'
import { CLEAN, HEALED, HealJob, type Outcome, unhealed } from './job.ts'
import { planFor } from './name-lookup.ts'
import { entrySource } from './name-plan.ts'
import { canHealAmong, lacksSource, waitsForAbsent } from './partial.ts'
import { NameWorker } from './recreate.ts'

/** Like `healNameOutcome`, but returns only the failure, if any. */
export async function healName(
  set: ReplicaSet,
  parent: Gfid,
  name: string,
): Promise<Failure | undefined> {
  const outcome = await healNameOutcome(set, parent, name)
  return outcome.kind === 'failed' ? failure(outcome.errno) : undefined
}

export async function healNameOutcome(
  set: ReplicaSet,
  parent: Gfid,
  name: string,
  resolution?: Resolution,
): Promise<Outcome> {
  if (!canHealAmong(set, set.up)) return waitsForAbsent(set, set.up)
  const job = new HealJob(set, parent, S_IFDIR, set.up)
  const locks = new HealLocks(job)
  const worker = new NameWorker(job)
  try {
    const lock = nameLock(job.inode, job.domain, name)
    const taken = await locks.take([{ lock }], [lookupStep(job)])
    if ('ok' in taken) return lockFailed(taken.errno)
    const directory = taken.map(replies => parseReplica(set, replies[0]))
    const missing = missingReplica(job, directory) ?? lacksSource(set, directory, ChangeKind.ENTRY)
    if (missing !== undefined) return missing
    worker.begin(directory)
    const direction = directionOf(set, directory, ChangeKind.ENTRY)
    const at = entrySource(direction, present(directory))
    const { replicas, planned } = await planFor(job, name, at, resolution)
    if ('kind' in planned) return planned
    for (const action of planned) {
      const problem = await worker.perform(name, replicas, action)
      if (problem !== undefined) {
        const reason = `${job.brick(action.on)}: ${errnoText(problem.errno)}`
        return unhealed(problem.errno, reason)
      }
    }
    return planned.length === 0 ? CLEAN : HEALED
  } finally {
    await locks.release()
    await worker.end()
  }
}
