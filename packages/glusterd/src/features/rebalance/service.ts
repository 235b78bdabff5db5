/**
 * RebalanceService: one rebalance process for each volume whose job this server has not finished.
 * The process reads `jobs/VOL.job` in the working directory and writes its progress and checkpoint to
 * `jobs/VOL.state`, so both survive a reboot.
 */

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type JobProgress, jobProgress } from '@ashlar/contract'
import { JOB_FILE_OPTION, REBALANCE_PROCESS, type RebalanceJobFile } from '@ashlar/host'
import { z } from 'zod'
import { isMigration, type Job, type MigrationJob } from '../../model/definition/job.ts'
import type { Instance, PassSteps, Service } from '../../services/service.ts'
import { readIfPresent, updateFile } from '../../system/files.ts'
import { pidIn, volfileArguments } from '../../system/launcher.ts'
import { ownHost } from '../../system/settings.ts'
import { CommandContext } from '../shared/command-context.ts'
import { NO_PROGRESS } from '../shared/job-kind.ts'

const JOB_ID_OPTION = 'rebalance.job-id='

const stateFile = z.object({ id: z.string(), progress: jobProgress })

interface WantedRebalance extends Instance {
  readonly job: MigrationJob
}

export class RebalanceService implements Service<WantedRebalance> {
  readonly title = 'rebalance process'
  readonly restart = { healthyMs: 30_000, pauseMsMin: 500, pauseMsMax: 5_000, failuresMax: 10 }
  /** The process rolls back the migrations that it has begun before it exits. */
  readonly exitMs = 20_000
  readonly #context: CommandContext
  /** The jobs whose final state has been read. */
  readonly #finished = new WeakSet<Job>()

  constructor(context: CommandContext) {
    this.#context = context
  }

  /** The jobs in which this server has a share, unless they are stopped. */
  wanted(): WantedRebalance[] {
    const { state } = this.#context.pool
    return [...state.definition.jobs.values()]
      .filter(isMigration)
      .filter(job => !job.stopped && job.workers.includes(state.serverId))
      .filter(job => state.volume(job.volume)?.status === 'started')
      .map(job => ({ ...this.#instance(job.volume, job.id), job }))
  }

  found(): Instance[] {
    const { launcher } = this.#context
    return namesIn(this.#pidDirectory(), '.pid').flatMap(name => {
      const pid = pidIn(join(this.#pidDirectory(), `${name}.pid`))
      const commandLine = pid === undefined ? undefined : launcher.commandLine(pid)
      const id = commandLine
        ?.find(each => each.startsWith(JOB_ID_OPTION))
        ?.slice(JOB_ID_OPTION.length)
      return id === undefined ? [] : [this.#instance(name, id)]
    })
  }

  mayStart({ job }: WantedRebalance): boolean {
    if (!this.#finished.has(job) && this.#saved(job).state !== 'running') this.#finished.add(job)
    return !this.#finished.has(job)
  }

  async start({ job, spec }: WantedRebalance): Promise<void> {
    const { env, state } = this.#context.pool
    const { id, kind, volume } = job
    const { force, commitHash } = job.parameters
    const shares = job.parameters.shares.flatMap((servers, subvolume) => {
      const part = servers.indexOf(state.serverId)
      return part < 0 ? [] : [{ subvolume, part, parts: servers.length }]
    })
    const file: RebalanceJobFile = {
      id,
      job: { kind, force, commitHash, shares },
      stateFile: this.#file(volume, 'state'),
    }
    mkdirSync(this.#jobDirectory(), { recursive: true, mode: 0o700 })
    updateFile(this.#file(volume, 'job'), JSON.stringify(file))
    await this.#context.launcher.launch(spec)
    env.log.info('rebalance process started', { volume, job: id })
  }

  cleanUp({ spec }: Instance): void {
    rmSync(spec.socket, { force: true })
  }

  /** Also deletes the files of volumes that no longer exist. */
  async aroundPass(steps: PassSteps<WantedRebalance>): Promise<void> {
    await steps.start(await steps.stopUnwanted())
    for (const name of namesIn(this.#jobDirectory(), '.job')) {
      if (this.#context.pool.state.volume(name) !== undefined) continue
      for (const kind of ['state', 'job'] as const) rmSync(this.#file(name, kind), { force: true })
    }
  }

  progress(job: Pick<Job, 'id' | 'volume'>): JobProgress {
    const saved = this.#saved(job)
    const failure = this.#context.supervisor.failure(job.id)
    if (failure?.step !== 'abandoned' || saved.state !== 'running') return saved
    return { ...saved, state: 'failed', reason: failure.message }
  }

  #saved({ id, volume }: Pick<Job, 'id' | 'volume'>): JobProgress {
    try {
      const saved = stateFile.parse(JSON.parse(readIfPresent(this.#file(volume, 'state')) ?? ''))
      return saved.id === id ? saved.progress : NO_PROGRESS
    } catch {
      // The process replaces a missing or damaged file, and starts from the beginning.
      return NO_PROGRESS
    }
  }

  #instance(name: string, id: string): Instance {
    const { pool, nameSocket } = this.#context
    const { settings } = pool
    const pidFile = join(this.#pidDirectory(), `${name}.pid`)
    const logFile = join(settings.logDirectory, `${name}-rebalance.log`)
    const socket = join(settings.runDirectory, nameSocket(pidFile))
    const sign = `${JOB_ID_OPTION}${id}`
    const words = volfileArguments(settings, ownHost(settings), `${REBALANCE_PROCESS}/${name}`)
    words.push('--process-name', REBALANCE_PROCESS)
    words.push('--xlator-option', `${JOB_FILE_OPTION}=${this.#file(name, 'job')}`)
    words.push('--xlator-option', sign, '-p', pidFile, '-l', logFile, '-S', socket)
    return {
      id,
      volumes: [name],
      spec: { program: 'client', sign, pidFile, socket, logFile, words },
    }
  }

  #pidDirectory(): string {
    return join(this.#context.pool.settings.runDirectory, 'rebalance')
  }

  #jobDirectory(): string {
    return join(this.#context.pool.settings.workDirectory, 'jobs')
  }

  #file(name: string, kind: 'job' | 'state'): string {
    return join(this.#jobDirectory(), `${name}.${kind}`)
  }
}

function namesIn(directory: string, suffix: string): string[] {
  const files = existsSync(directory) ? readdirSync(directory) : []
  return files.filter(file => file.endsWith(suffix)).map(file => basename(file, suffix))
}
