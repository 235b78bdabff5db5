/**
 * JobProcess: a client without a mount that runs this server's share of a job. glusterd writes the
 * job file and reads the state file; the process needs it only for the volfile.
 */

import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { Dict, type Env, type Graph, type TcpAddress, type Timer } from '@ashlar/core'
import { type IncomingCall, RpcServer } from '@ashlar/transport'
import { AcceptStatus, brickProgram } from '@ashlar/wire'
import type { RebalanceProgress } from '@ashlar/xlators'
import { listenForControl } from './control-socket.ts'
import { GraphHost, type GraphHostOptions } from './graph-host.ts'
import { processInfo } from './process-environment.ts'
import { addRejection } from './rejections.ts'
import { ServerVolfileSource, type ServiceGraph } from './volfile-source.ts'

/** The `--xlator-option` that names the job file. */
export function jobFileOption(processName: string): string {
  return `${processName}.job-file`
}

/** The most progress that a crash loses. */
const SAVE_MS = 500
/** A crawl visits each inode once, so a larger cache would only cost memory. */
const LRU_LIMIT = 1024

export interface JobWorker {
  readonly progress: Pick<RebalanceProgress, 'state'> & Partial<RebalanceProgress>
  readonly checkpoint: unknown
  /** Runs before the process reports that it is ready. */
  start?(): Promise<void>
  /** Resolves when the job has ended or is stopped. */
  run(): Promise<void>
  stop(): void
}

export interface JobProgram {
  readonly name: string
  readonly clientPid: number
  readonly graph?: ServiceGraph
  readonly definitions?: GraphHostOptions['definitions']
  /** Throws if the graph cannot run the job. */
  worker(graph: Graph, job: never, checkpoint: never, process: JobSurroundings): JobWorker
}

export interface JobSurroundings {
  readonly env: Env
  /** Returns the job as it is now, and how long glusterd has not touched its file. */
  readonly reread: () => { readonly job: unknown; readonly unchangedMs: number }
}

export interface JobFile {
  readonly id: string
  readonly job: unknown
  readonly stateFile: string
}

interface SavedState {
  readonly id: string
  readonly progress: JobWorker['progress']
  /** Absent once the job is complete. */
  readonly checkpoint?: unknown
}

export interface JobProcessOptions {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  readonly volfileId: string
  readonly xlatorOptions: readonly string[]
  /** It serves only glusterd's probes. */
  readonly controlSocket?: string | undefined
}

export class JobProcess {
  readonly #env: Env
  readonly #program: JobProgram
  readonly #path: string
  #file: JobFile
  #touched = { mtimeMs: 0, ino: 0, at: 0 }
  #savedText = ''
  readonly #host: GraphHost
  readonly #source: ServerVolfileSource
  readonly #socket: string | undefined
  readonly #control: RpcServer
  #worker: JobWorker | undefined
  #timer: Timer | undefined

  /** Throws if the job file cannot be read. */
  constructor(program: JobProgram, options: JobProcessOptions) {
    this.#program = program
    const key = jobFileOption(program.name)
    const { env, volfileServers, volfileId, xlatorOptions } = options
    this.#socket = options.controlSocket
    this.#control = new RpcServer({
      env,
      programs: [{ program: brickProgram, handle: call => this.#operate(call) }],
    })
    const option = xlatorOptions.find(each => each.startsWith(`${key}=`))
    if (option === undefined) throw new Error(`the option ${key} is missing`)
    this.#path = option.slice(key.length + 1)
    const text = readFileSync(this.#path, 'utf8')
    this.#env = env
    this.#file = JSON.parse(text) as JobFile
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: program.name,
        volfileId,
        clientPid: program.clientPid,
      }),
      lruLimit: LRU_LIMIT,
      ...(program.definitions && { definitions: program.definitions }),
    })
    this.#source = new ServerVolfileSource({
      env,
      servers: volfileServers,
      volfileId,
      graph: program.graph,
      serverProcess: true,
    })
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
    const graph = this.#host.graph as Graph
    this.#worker = this.#program.worker(
      graph,
      this.#file.job as never,
      this.#savedCheckpoint() as never,
      { env: this.#env, reread: () => this.#reread() },
    )
    await this.#worker.start?.()
    if (this.#socket !== undefined) await listenForControl(this.#control, this.#socket)
  }

  /** Resolves when the job has ended or is stopped. */
  async run(): Promise<void> {
    const worker = this.#worker as JobWorker
    const { id } = this.#file
    this.#env.log.info('job running', { id })
    const tick = (): void => {
      this.#save(worker)
      this.#timer = this.#env.clock.after(SAVE_MS, tick)
    }
    this.#timer = this.#env.clock.after(SAVE_MS, tick)
    await worker.run()
    this.#timer?.cancel()
    this.#source.stop()
    // Stopping the graph sends the pending unlocks and post-ops.
    await this.#host.stop()
    this.#save(worker)
    await this.#control.close()
    const { state, files = 0, bytes = 0, failures = 0, skipped = 0, reason = '' } = worker.progress
    this.#env.log.info(`job ${state}`, { id, files, bytes, failures, skipped, reason })
  }

  stop(): void {
    this.#worker?.stop()
  }

  #operate(call: IncomingCall): void {
    if (call.row !== brickProgram.procedures.NODE_STATUS)
      return call.refuse(AcceptStatus.PROC_UNAVAIL)
    const output = addRejection(new Dict(), '', this.#host.rejection)
    call.reply({ ret: 0, errno: 0, output, errstr: '' })
  }

  #reread(): ReturnType<JobSurroundings['reread']> {
    const now = this.#env.clock.monotonic()
    try {
      const { mtimeMs, ino } = statSync(this.#path)
      if (mtimeMs !== this.#touched.mtimeMs || ino !== this.#touched.ino) {
        this.#file = JSON.parse(readFileSync(this.#path, 'utf8')) as JobFile
        this.#touched = { mtimeMs, ino, at: now }
      }
    } catch {
      // glusterd deletes the file only after it has stopped the process.
    }
    return { job: this.#file.job, unchangedMs: now - this.#touched.at }
  }

  #savedCheckpoint(): unknown {
    try {
      return (JSON.parse(readFileSync(this.#file.stateFile, 'utf8')) as SavedState).checkpoint
    } catch {
      // A job can always start from the beginning.
      return undefined
    }
  }

  #save({ progress, checkpoint }: JobWorker): void {
    const { id, stateFile } = this.#file
    const saved: SavedState = {
      id,
      // Only the definition says whether a job is stopped: a shutdown sends SIGTERM too.
      progress: progress.state === 'stopped' ? { ...progress, state: 'running' } : progress,
      checkpoint: progress.state === 'completed' ? undefined : checkpoint,
    }
    const text = JSON.stringify(saved)
    if (text === this.#savedText) return
    try {
      writeFileSync(`${stateFile}.tmp`, text, { mode: 0o600, flush: true })
      renameSync(`${stateFile}.tmp`, stateFile)
      this.#savedText = text
    } catch (error) {
      this.#env.log.warning('the progress cannot be saved', { reason: (error as Error).message })
    }
  }
}
