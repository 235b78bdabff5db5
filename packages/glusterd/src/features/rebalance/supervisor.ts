/**
 * RebalanceSupervisor: runs one rebalance process for each volume whose job this server has not
 * finished, and restarts it when it dies. The process reads `jobs/VOL.job` in the working directory
 * and writes its progress and checkpoint to `jobs/VOL.state`, so both survive a reboot.
 */

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type JobProgress, jobProgress } from '@ashlar/contract'
import { delay, type Env, GLUSTERD_PORT, Mutex } from '@ashlar/core'
import { JOB_FILE_OPTION, REBALANCE_PROCESS, type RebalanceJobFile } from '@ashlar/host'
import { z } from 'zod'
import type { Launcher, ProcessSpec } from '../../system/launcher.ts'
import { Periodic } from '../../system/periodic.ts'
import { ownHost, type Settings } from '../../system/settings.ts'
import { readIfPresent, updateFile } from '../../system/files.ts'
import { type Job, workersOf } from '../../model/definition/job.ts'
import type { LocalState } from '../../store/local-state.ts'

const WATCH_MS = 1_000
/** A process that keeps dying is restarted later and later, and then given up. */
const SHORT_LIFE_MS = 30_000
const SHORT_LIVES_MAX = 10
/** A process rolls back the migrations that it has begun before it exits. */
const EXIT_MS_MAX = 20_000
const POLL_MS = 20

const NO_PROGRESS: JobProgress = {
  state: 'running',
  files: 0,
  bytes: 0,
  filesLeft: null,
  bytesLeft: null,
  scanned: 0,
  failures: 0,
  skipped: 0,
  seconds: 0,
  secondsLeft: null,
  problems: [],
}
const stateFile = z.object({ id: z.string(), progress: jobProgress })

export interface RebalanceSupervisorDeps {
  readonly settings: Settings
  readonly env: Env
  readonly state: LocalState
  readonly launcher: Launcher
}

interface Launches {
  readonly id: string
  readonly shortLives: number
  readonly at: number
}

export class RebalanceSupervisor {
  readonly #deps: RebalanceSupervisorDeps
  readonly #mutex = new Mutex()
  readonly #watch: Periodic
  /** By volume. */
  readonly #launches = new Map<string, Launches>()
  /** Ids of the jobs whose final state has been read. */
  #finished = new Set<string>()

  constructor(deps: RebalanceSupervisorDeps) {
    this.#deps = deps
    this.#watch = new Periodic(deps.env, 'supervising rebalance', WATCH_MS, () => this.#reconcile())
  }

  /** Resolves when the processes match the definition. */
  async follow(): Promise<void> {
    await this.#reconcile().catch((error: unknown) => {
      this.#deps.env.log.error('supervising rebalance failed', { reason: String(error) })
    })
    this.#watch.wake(WATCH_MS)
  }

  /** The processes keep running. */
  stop(): Promise<void> {
    return this.#watch.stop()
  }

  progress(volume: string, id: string): JobProgress {
    const saved = this.#saved(volume, id) ?? NO_PROGRESS
    const launches = this.#launches.get(volume)
    const givenUp = launches?.id === id && launches.shortLives >= SHORT_LIVES_MAX
    if (!givenUp || saved.state !== 'running') return saved
    const reason = `the rebalance process keeps exiting; see ${this.#logFile(volume)}`
    return { ...saved, state: 'failed', reason }
  }

  #saved(volume: string, id: string): JobProgress | undefined {
    try {
      const saved = stateFile.parse(JSON.parse(readIfPresent(this.#file(volume, 'state')) ?? ''))
      return saved.id === id ? saved.progress : undefined
    } catch {
      // The process replaces a missing or damaged file, and starts from the beginning.
      return undefined
    }
  }

  #reconcile(): Promise<void> {
    return this.#mutex.run(async () => {
      const { launcher, state } = this.#deps
      const { jobs, volumes } = state.definition
      this.#finished = new Set([...jobs.values()].map(j => j.id).filter(j => this.#finished.has(j)))
      const directory = this.#pidDirectory()
      const pidFiles = existsSync(directory) ? readdirSync(directory) : []
      for (const name of new Set([...jobs.keys(), ...pidFiles.map(f => basename(f, '.pid'))])) {
        const job = this.#assigned(name)
        let pid = launcher.running(this.#spec(name, ''))
        const current = pid !== undefined && launcher.commandLine(pid)?.includes(jobWord(job?.id))
        if (pid !== undefined && current !== true) {
          await this.#terminate(name, pid)
          pid = undefined
        }
        if (pid === undefined && job !== undefined) await this.#resume(name, job)
        if (volumes.has(name)) continue
        for (const kind of ['job', 'state'] as const)
          rmSync(this.#file(name, kind), { force: true })
      }
    })
  }

  /** The job in which this server has a share, unless it is stopped. */
  #assigned(name: string): Job | undefined {
    const { state } = this.#deps
    const job = state.definition.jobs.get(name)
    if (job === undefined || job.stopped || job.kind === 'replace-brick') return undefined
    const started = state.volume(name)?.status === 'started'
    return started && workersOf(job).includes(state.serverId) ? job : undefined
  }

  async #resume(name: string, job: Job): Promise<void> {
    const { env, launcher, state, settings } = this.#deps
    const { id, kind, force, commitHash } = job
    if (this.#finished.has(id) || kind === 'replace-brick') return
    if (this.progress(name, id).state !== 'running') return void this.#finished.add(id)
    const now = env.clock.monotonic()
    const last = this.#launches.get(name)
    if (last?.id === id && now < last.at + last.shortLives * WATCH_MS) return
    const shortLives = last?.id === id && now < last.at + SHORT_LIFE_MS ? last.shortLives + 1 : 0
    this.#launches.set(name, { id, shortLives, at: now })
    if (shortLives >= SHORT_LIVES_MAX) return
    const shares = job.workers.flatMap((servers, subvolume) => {
      const part = servers.indexOf(state.serverId)
      return part < 0 ? [] : [{ subvolume, part, parts: servers.length }]
    })
    const file: RebalanceJobFile = {
      id,
      job: { kind, force, commitHash, shares },
      stateFile: this.#file(name, 'state'),
    }
    mkdirSync(join(settings.workDirectory, 'jobs'), { recursive: true, mode: 0o700 })
    updateFile(this.#file(name, 'job'), JSON.stringify(file))
    await launcher.launch(this.#spec(name, id))
    env.log.info('rebalance process started', { volume: name, job: id })
  }

  async #terminate(name: string, pid: number): Promise<void> {
    const { env, launcher } = this.#deps
    const spec = this.#spec(name, '')
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      if (launcher.running(spec) === undefined) break
      launcher.signal(pid, signal)
      const deadline = env.clock.monotonic() + EXIT_MS_MAX
      while (launcher.running(spec) !== undefined && env.clock.monotonic() < deadline) {
        await delay(env.clock, POLL_MS)
      }
    }
    env.log.info('rebalance process stopped', { volume: name, pid })
  }

  #spec(name: string, id: string): ProcessSpec {
    const { settings } = this.#deps
    const pidFile = join(this.#pidDirectory(), `${name}.pid`)
    const logFile = this.#logFile(name)
    const volfileId = `${REBALANCE_PROCESS}/${name}`
    const words = ['-s', ownHost(settings)]
    if (settings.port !== GLUSTERD_PORT) words.push('--volfile-server-port', String(settings.port))
    words.push('--volfile-id', volfileId, '--process-name', REBALANCE_PROCESS)
    words.push('--xlator-option', `${JOB_FILE_OPTION}=${this.#file(name, 'job')}`)
    words.push('--xlator-option', jobWord(id), '-p', pidFile, '-l', logFile)
    // It has no control socket.
    return { program: 'client', sign: volfileId, pidFile, socket: pidFile, logFile, words }
  }

  #pidDirectory(): string {
    return join(this.#deps.settings.runDirectory, 'rebalance')
  }

  #logFile(name: string): string {
    return join(this.#deps.settings.logDirectory, `${name}-rebalance.log`)
  }

  #file(name: string, kind: 'job' | 'state'): string {
    return join(this.#deps.settings.workDirectory, 'jobs', `${name}.${kind}`)
  }
}

/** The argument that tells which job a running process has. */
function jobWord(id: string | undefined): string {
  return `rebalance.job-id=${id}`
}
