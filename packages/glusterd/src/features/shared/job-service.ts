/** JobService: one process for each volume whose job this server has not finished. */

import { rmSync } from 'node:fs'
import type { JobProgress } from '@ashlar/contract'
import * as z from 'zod'
import type { Job } from '../../model/definition/job.ts'
import type { Instance, PassSteps, Service } from '../../services/service.ts'
import type { CommandContext } from './command-context.ts'
import { NO_PROGRESS } from './job-kind.ts'
import { JobProcesses } from './job-processes.ts'

export interface JobServiceSpec<J extends Job, P extends JobProgress> {
  /** The `--process-name`. */
  readonly process: string
  /** Of the job files, below the working directory. */
  readonly directory: string
  readonly progress: z.ZodType<P>
  /** Whether this service runs the job now. */
  runs(job: Job): job is J
  volfileId(volume: string): string
  /** What the process needs to know of this server's share. */
  share(job: J): unknown
}

interface WantedJob<J> extends Instance {
  readonly job: J
}

export class JobService<J extends Job, P extends JobProgress> implements Service<WantedJob<J>> {
  readonly title: string
  readonly restart = { healthyMs: 30_000, pauseMsMin: 500, pauseMsMax: 5_000, failuresMax: 10 }
  /** A rebalance rolls back the migrations that it has begun before it exits. */
  readonly exitMs = 20_000
  readonly #context: CommandContext
  readonly #spec: JobServiceSpec<J, P>
  readonly #processes: JobProcesses
  /** The jobs whose final state has been read. */
  readonly #finished = new WeakSet<Job>()

  constructor(context: CommandContext, spec: JobServiceSpec<J, P>) {
    this.title = `${spec.process} process`
    this.#spec = spec
    this.#processes = new JobProcesses(context, spec.process, spec.directory)
    this.#context = context
  }

  /** The jobs in which this server has a share, unless they are stopped. */
  wanted(): WantedJob<J>[] {
    const { state } = this.#context.pool
    return [...state.definition.jobs.values()]
      .filter(job => this.#spec.runs(job))
      .filter(job => !job.stopped && job.workers.includes(state.serverId))
      .filter(job => state.volume(job.volume)?.status === 'started')
      .map(job => {
        const { volume, id } = job
        const volfileId = this.#spec.volfileId(volume)
        return { ...this.#processes.instance(volume, id, { volume, volfileId }), job }
      })
  }

  found(): Instance[] {
    return this.#processes.found()
  }

  mayStart({ job }: WantedJob<J>): boolean {
    if (!this.#finished.has(job) && this.#saved(job).state !== 'running') this.#finished.add(job)
    return !this.#finished.has(job)
  }

  async start({ job, spec }: WantedJob<J>): Promise<void> {
    const { env } = this.#context.pool
    const { id, volume } = job
    this.#processes.writeJob(volume, id, this.#spec.share(job))
    await this.#context.launcher.launch(spec)
    env.log.info(`${this.title} started`, { volume, job: id })
  }

  cleanUp({ spec }: Instance): void {
    rmSync(spec.socket, { force: true })
  }

  /** Also deletes the files of volumes that no longer exist. */
  async aroundPass(steps: PassSteps<WantedJob<J>>): Promise<void> {
    await steps.start(await steps.stopUnwanted())
    this.#processes.prune(name => this.#context.pool.state.volume(name) !== undefined)
  }

  progress(job: Pick<Job, 'id' | 'volume'>): P | JobProgress {
    const saved = this.#saved(job)
    if (saved.state !== 'running') return saved
    const { supervisor } = this.#context
    const failure = supervisor.failure(job.id)
    if (failure?.step === 'abandoned') return { ...saved, state: 'failed', reason: failure.message }
    const isHung = supervisor
      .processes(service => service === this)
      .some(({ instance, hung }) => hung && instance.id === job.id)
    return isHung ? { ...saved, reason: `waiting: the ${this.title} does not reply` } : saved
  }

  #saved({ id, volume }: Pick<Job, 'id' | 'volume'>): P | JobProgress {
    const stateFile = z.object({ id: z.string(), progress: this.#spec.progress })
    const saved = this.#processes.saved(volume, stateFile)
    return saved?.id === id ? saved.progress : NO_PROGRESS
  }
}
