/**
 * Completions: records VOLUME_REBALANCE_COMPLETE when every server has completed its share of a
 * migration. The job's first server does so. It queries the others, so it is not a part of the
 * Observer, whose events a slow server must not delay.
 */

import type { JobState } from '@ashlar/contract'
import { isMigration, type Job } from '../../model/definition/job.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { collectProgress } from '../shared/jobs.ts'
import { occurrence } from './catalog.ts'
import type { Journal } from './journal.ts'

const EVENT = 'VOLUME_REBALANCE_COMPLETE'
const POLL_MS = 1_000

/** Every server has the event, so this needs none of the job's servers. */
export function hasCompleted(journal: Pick<Journal, 'includes'>, jobId: string): boolean {
  return journal.includes(({ event, message }) => event === EVENT && message['job'] === jobId)
}

export class Completions {
  readonly #context: CommandContext
  readonly #journal: Journal
  readonly #task: Periodic
  /** Ids of the jobs that have ended. */
  #ended = new Set<string>()
  /** Ids of the jobs from before glusterd's start that it has not seen running. They cause no event. */
  #inherited = new Set<string>()

  constructor(context: CommandContext, journal: Journal) {
    this.#context = context
    this.#journal = journal
    this.#task = new Periodic(context.pool.env, 'following jobs', POLL_MS, () => this.poll())
  }

  start(): void {
    this.#inherited = new Set(this.#context.pool.state.definition.jobs.keys())
    this.#task.wake(POLL_MS)
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  async poll(): Promise<void> {
    const { definition, serverId } = this.#context.pool.state
    const isMember = (uuid: string): boolean => uuid === serverId || definition.peers.has(uuid)
    this.#ended = new Set([...this.#ended].filter(id => definition.jobs.has(id)))
    for (const job of [...definition.jobs.values()].filter(isMigration)) {
      const { id, kind, volume, stopped, workers } = job
      if (stopped || this.#ended.has(id) || workers.find(isMember) !== serverId) continue
      const state = await this.#stateOf(job)
      const inherited = this.#inherited.delete(id)
      if (state !== 'completed' && state !== 'failed') continue
      this.#ended.add(id)
      if (state === 'failed' || inherited) continue
      // After a restart, a completed job seems to run while one of its servers is unreachable.
      if (hasCompleted(this.#journal, id)) continue
      this.#journal.record([occurrence(EVENT, volume, { volume, job: id, kind })])
    }
  }

  /** The other servers are queried only when this one has completed its share. */
  async #stateOf(job: Job): Promise<JobState> {
    const { state } = await this.#context.jobs.kind(job.kind).progress(job)
    if (state !== 'completed') return state
    return (await collectProgress(this.#context, undefined, job)).state
  }
}
