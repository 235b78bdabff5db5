/**
 * HealVolume: one volume in the self-heal daemon. Its graph follows the volfile: options are
 * applied in place, and a changed topology replaces the graph.
 */

import {
  type AnyXlatorDefinition,
  delay,
  type Env,
  type Graph,
  type GraphEvent,
  type Log,
  type TcpAddress,
  type Volfile,
} from '@ashlar/core'
import { type Healer, healerOf } from '@ashlar/xlators'
import { GraphHost } from './graph-host.ts'
import { removePidFile, writePidFile } from './pid-file.ts'
import { processInfo } from './process-environment.ts'
import { ServerVolfileSource } from './volfile-source.ts'

/** Pid in the calls of self-heal daemons (libglusterfs glusterfs.h, GF_CLIENT_PID_SELF_HEALD). */
export const HEAL_DAEMON_PID = -6

/** How long a new graph may take to connect to its bricks before it takes over. */
const SWITCH_MS_MAX = 3_000
/** How long a request waits for the current volfile from glusterd. */
const REFRESH_MS_MAX = 4_000

export interface HealVolumeOptions {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  /** `shd/VOLUME`. */
  readonly volfileId: string
  readonly pidFile?: string | undefined
  readonly xlatorOptions: readonly string[]
  readonly definitions?: (volfile: Volfile, log: Log) => ReadonlyMap<string, AnyXlatorDefinition>
}

export class HealVolume {
  readonly #options: HealVolumeOptions
  readonly #host: GraphHost
  readonly #source: ServerVolfileSource
  /** Resolves when the latest volfile has been applied. */
  #taken: Promise<void> = Promise.resolve()
  /** Graphs that have reported child-up or child-down. */
  readonly #settled = new WeakSet<Graph>()
  #graphSettled: () => void = () => {}

  constructor(options: HealVolumeOptions) {
    this.#options = options
    const { env, volfileId, volfileServers, xlatorOptions, definitions } = options
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: 'glustershd',
        volfileId,
        clientPid: HEAL_DAEMON_PID,
        newestVolfile: () => this.#source.newest(),
      }),
      xlatorOptions,
      onEvent: (event, graph) => this.#event(event, graph),
      onSwitch: next => this.#bricksOf(next),
      ...(definitions === undefined ? {} : { definitions }),
    })
    this.#source = new ServerVolfileSource({ env, servers: volfileServers, volfileId })
  }

  get name(): string {
    return this.#options.volfileId.replace(/^\/?shd\//, '')
  }

  get graph(): GraphHost['graph'] {
    return this.#host.graph
  }

  get rejection(): string | undefined {
    return this.#host.rejection
  }

  get healers(): Healer[] {
    const xlators = [...(this.#host.graph?.xlators() ?? [])]
    return xlators.flatMap(({ xlator }) => healerOf(xlator) ?? [])
  }

  /** Resolves when the volume's graph is running. Rejects if there is no usable volfile. */
  async start(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#source.start({
        volfile: text => {
          this.#taken = this.#host.apply(text)
          this.#taken.then(resolve, reject)
        },
        failed: (reason, final) => {
          this.#options.env.log.warning('no volfile', { reason })
          if (final) reject(new Error(reason))
        },
      })
    })
    writePidFile(this.#options.pidFile)
  }

  /**
   * Waits until the graph matches the current volfile, because an old graph cannot see what a new
   * brick lacks. Times out, since glusterd may be down.
   */
  async refresh(): Promise<void> {
    const current = this.#source.newest().then(() => this.#taken)
    await Promise.race([current, delay(this.#options.env.clock, REFRESH_MS_MAX)])
  }

  async stop(): Promise<void> {
    this.#source.stop()
    await this.#host.stop()
    removePidFile(this.#options.pidFile)
  }

  /** No files are open, so the next graph takes over as soon as it reports up or down. */
  async #bricksOf(next: Graph): Promise<void> {
    if (this.#settled.has(next)) return
    const settled = new Promise<void>(resolve => {
      this.#graphSettled = resolve
    })
    await Promise.race([settled, delay(this.#options.env.clock, SWITCH_MS_MAX)])
  }

  #event(event: GraphEvent, graph: Graph): void {
    if (event.kind !== 'child-up' && event.kind !== 'child-down') return
    this.#settled.add(graph)
    // Only an event of the next graph ends the wait.
    if (graph !== this.graph) this.#graphSettled()
  }
}
