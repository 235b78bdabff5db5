/**
 * RebalanceProcess: a client without a mount that runs this server's share of a job. glusterd
 * writes the job file and reads the state file; the process needs it only for the volfile.
 */

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { type Env, SpecialPid, type TcpAddress, type Timer } from '@ashlar/core'
import { RpcServer } from '@ashlar/transport'
import {
  type Checkpoint,
  type RebalanceJob,
  type RebalanceProgress,
  type Rebalancer,
  rebalancerOf,
} from '@ashlar/xlators'
import { listenForControl } from './control-socket.ts'
import { GraphHost } from './graph-host.ts'
import { processInfo } from './process-environment.ts'
import { ServerVolfileSource } from './volfile-source.ts'

/** The value of `--process-name`. */
export const REBALANCE_PROCESS = 'rebalance'
/** The `--xlator-option` that names the job file. */
export const JOB_FILE_OPTION = 'rebalance.job-file'

/** The most progress that a crash loses. */
const SAVE_MS = 500
/** A crawl visits each inode once, so a larger cache would only cost memory. */
const LRU_LIMIT = 1024

export interface RebalanceJobFile {
  readonly id: string
  readonly job: RebalanceJob
  readonly stateFile: string
}

interface SavedState {
  readonly id: string
  readonly progress: RebalanceProgress
  /** Absent once the job is complete. */
  readonly checkpoint?: Checkpoint | undefined
}

export interface RebalanceProcessOptions {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  readonly volfileId: string
  readonly xlatorOptions: readonly string[]
  /** It serves only glusterd's pings. */
  readonly controlSocket?: string | undefined
}

export class RebalanceProcess {
  readonly #env: Env
  readonly #file: RebalanceJobFile
  readonly #host: GraphHost
  readonly #source: ServerVolfileSource
  readonly #socket: string | undefined
  readonly #control: RpcServer
  #rebalancer: Rebalancer | undefined
  #timer: Timer | undefined

  /** Throws if the job file cannot be read. */
  constructor(options: RebalanceProcessOptions) {
    const { env, volfileServers, volfileId, xlatorOptions } = options
    this.#socket = options.controlSocket
    this.#control = new RpcServer({ env, programs: [] })
    const option = xlatorOptions.find(each => each.startsWith(`${JOB_FILE_OPTION}=`))
    if (option === undefined) throw new Error(`the option ${JOB_FILE_OPTION} is missing`)
    const text = readFileSync(option.slice(JOB_FILE_OPTION.length + 1), 'utf8')
    this.#env = env
    this.#file = JSON.parse(text) as RebalanceJobFile
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: REBALANCE_PROCESS,
        volfileId,
        clientPid: SpecialPid.DEFRAG,
      }),
      lruLimit: LRU_LIMIT,
    })
    this.#source = new ServerVolfileSource({ env, servers: volfileServers, volfileId })
  }

  get graph(): GraphHost['graph'] {
    return this.#host.graph
  }

  /** Resolves when the graph is built. Rejects if there is no usable volfile. */
  async start(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#source.start({
        volfile: text => void this.#host.apply(text).then(resolve, reject),
        failed: (reason, final) => {
          this.#env.log.warning('no volfile', { reason })
          if (final) reject(new Error(reason))
        },
      })
    })
    const { graph } = this.#host
    this.#rebalancer = graph && rebalancerOf(graph, this.#file.job, this.#savedCheckpoint())
    if (this.#rebalancer === undefined) throw new Error('the volume does not distribute')
    if (this.#socket !== undefined) await listenForControl(this.#control, this.#socket)
  }

  /** Resolves when the job has ended or is stopped. */
  async run(): Promise<void> {
    const rebalancer = this.#rebalancer as Rebalancer
    const { id, job } = this.#file
    this.#env.log.info('job running', { id, kind: job.kind, pass: rebalancer.checkpoint.pass })
    const tick = (): void => {
      this.#save(rebalancer)
      this.#timer = this.#env.clock.after(SAVE_MS, tick)
    }
    this.#timer = this.#env.clock.after(SAVE_MS, tick)
    await rebalancer.run()
    this.#timer?.cancel()
    this.#source.stop()
    // Stopping the graph sends the pending unlocks and post-ops.
    await this.#host.stop()
    this.#save(rebalancer)
    await this.#control.close()
    const { state, files, bytes, failures, skipped, reason = '' } = rebalancer.progress
    this.#env.log.info(`job ${state}`, { id, files, bytes, failures, skipped, reason })
  }

  stop(): void {
    this.#rebalancer?.stop()
  }

  #savedCheckpoint(): Checkpoint | undefined {
    try {
      return (JSON.parse(readFileSync(this.#file.stateFile, 'utf8')) as SavedState).checkpoint
    } catch {
      // A job can always start from the beginning.
      return undefined
    }
  }

  #save({ progress, checkpoint }: Rebalancer): void {
    const { id, stateFile } = this.#file
    const saved: SavedState = {
      id,
      // Only the definition says whether a job is stopped: a shutdown sends SIGTERM too.
      progress: progress.state === 'stopped' ? { ...progress, state: 'running' } : progress,
      checkpoint: progress.state === 'completed' ? undefined : checkpoint,
    }
    try {
      writeFileSync(`${stateFile}.tmp`, JSON.stringify(saved), { mode: 0o600, flush: true })
      renameSync(`${stateFile}.tmp`, stateFile)
    } catch (error) {
      this.#env.log.warning('the progress cannot be saved', { reason: (error as Error).message })
    }
  }
}
