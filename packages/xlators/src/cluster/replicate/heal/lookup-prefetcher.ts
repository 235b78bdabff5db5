/**
 * LookupPrefetcher: looks up a list of inodes in batches, shortly ahead of their heals. A result
 * may be stale when it is used. It only decides whether a heal is needed; the heal repeats the
 * lookup under its locks.
 */

import type { Gfid } from '@ashlar/core'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, lookupReplicasOfAll } from './replicas.ts'
import { HealJob } from './job.ts'
import { requestLockCounts } from './lock-counts.ts'

/** Inodes in one batch. */
export const PREFETCH_BATCH = 16
/** Age at which a result is discarded, since heals of large files take long. */
const AGE_MS_MAX = 500

interface Prefetch {
  readonly all: readonly Replicas[]
  readonly takenAt: number
  /** The set's generation: the result is stale once a brick has gone up or down. */
  readonly generation: number
}

export class LookupPrefetcher {
  readonly #set: ReplicaSet
  readonly #gfids: readonly Gfid[]
  readonly #groups = new Map<number, Promise<Prefetch>>()

  constructor(set: ReplicaSet, gfids: readonly Gfid[]) {
    this.#set = set
    this.#gfids = gfids
  }

  /** The replicas of inode `n` of the list. The caller must repeat the lookup unless `isFresh`. */
  async at(n: number): Promise<{ readonly replicas: Replicas; isFresh(): boolean }> {
    const group = Math.floor(n / PREFETCH_BATCH)
    const prefetch = this.#prefetch(group)
    void this.#prefetch(group + 1)
    this.#groups.delete(group - 2)
    const { all, takenAt, generation } = await prefetch
    const set = this.#set
    return {
      replicas: all[n % PREFETCH_BATCH] as Replicas,
      isFresh: () =>
        generation === set.generation && set.env.clock.monotonic() - takenAt <= AGE_MS_MAX,
    }
  }

  #prefetch(group: number): Promise<Prefetch> {
    return this.#groups.getOrInsertComputed(group, () => this.#take(group * PREFETCH_BATCH))
  }

  async #take(from: number): Promise<Prefetch> {
    const { generation, env } = this.#set
    const takenAt = env.clock.monotonic()
    return {
      all: await lookupMany(this.#set, this.#gfids.slice(from, from + PREFETCH_BATCH)),
      takenAt,
      generation,
    }
  }
}

/** Looks up the replicas and lock counts of each inode, without taking locks. */
async function lookupMany(set: ReplicaSet, gfids: readonly Gfid[]): Promise<Replicas[]> {
  const jobs = gfids.map(gfid => new HealJob(set, gfid))
  try {
    return await lookupReplicasOfAll(set, jobs, requestLockCounts)
  } finally {
    for (const job of jobs) job.end()
  }
}
