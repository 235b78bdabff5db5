/**
 * LookupPrefetcher: looks up a list of inodes in batches, shortly ahead of their heals. A result
 * may be stale when it is used. It only decides whether a heal is needed; the heal repeats the
 * lookup under its locks.
 */

import type { Gfid } from '@ashlar/core'
import type { ReplicaSet } from '../replica-set.ts'
import { type Copies, lookAtAllCopies } from './copies.ts'
import { HealJob } from './job.ts'
import { askLocks } from './lock-counts.ts'

/** Inodes in one batch. */
export const LOOKED_AT_ONCE = 16
/** Age at which a result is discarded, since heals of large files take long. */
const AGE_MS_MAX = 500

interface Look {
  readonly all: readonly Copies[]
  readonly takenAt: number
  /** The set's generation: the result is stale once a brick has gone up or down. */
  readonly generation: number
}

export class Looks {
  readonly #set: ReplicaSet
  readonly #gfids: readonly Gfid[]
  readonly #groups = new Map<number, Promise<Look>>()

  constructor(set: ReplicaSet, gfids: readonly Gfid[]) {
    this.#set = set
    this.#gfids = gfids
  }

  /** The replicas of inode `n` of the list. The caller must repeat the lookup unless `isFresh`. */
  async at(n: number): Promise<{ readonly copies: Copies; isFresh(): boolean }> {
    const group = Math.floor(n / LOOKED_AT_ONCE)
    const look = this.#look(group)
    void this.#look(group + 1)
    this.#groups.delete(group - 2)
    const { all, takenAt, generation } = await look
    const set = this.#set
    return {
      copies: all[n % LOOKED_AT_ONCE] as Copies,
      isFresh: () =>
        generation === set.generation && set.env.clock.monotonic() - takenAt <= AGE_MS_MAX,
    }
  }

  #look(group: number): Promise<Look> {
    const known = this.#groups.get(group)
    if (known !== undefined) return known
    const look = this.#take(group * LOOKED_AT_ONCE)
    this.#groups.set(group, look)
    return look
  }

  async #take(from: number): Promise<Look> {
    const { generation, env } = this.#set
    const takenAt = env.clock.monotonic()
    return {
      all: await lookAtMany(this.#set, this.#gfids.slice(from, from + LOOKED_AT_ONCE)),
      takenAt,
      generation,
    }
  }
}

/** Looks up the replicas and lock counts of each inode, without taking locks. */
async function lookAtMany(set: ReplicaSet, gfids: readonly Gfid[]): Promise<Copies[]> {
  const jobs = gfids.map(gfid => new HealJob(set, gfid))
  try {
    return await lookAtAllCopies(set, jobs, askLocks)
  } finally {
    for (const job of jobs) job.end()
  }
}
