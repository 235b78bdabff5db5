/** GraphProcess: one life of a simulated process. It runs its graph and follows its volfile as real ones do. */

import { Session } from '@ashlar/client'
import {
  type AnyXlatorDefinition,
  delay,
  type Env,
  gfidText,
  type Graph,
  type GraphEvent,
  type ProcessInfo,
  ROOT_CTX,
} from '@ashlar/core'
import { definitionsFor, GraphHost } from '@ashlar/host'
import { TestVolume } from '../test-volume.ts'

/** How long a new graph may take to come up before it takes over, as in the library. */
const UP_MS_MAX = 30_000

export interface GraphProcessOptions {
  readonly env: Env
  readonly process: Pick<ProcessInfo, 'name' | 'hostname'> & Partial<ProcessInfo>
  readonly xlatorOptions: readonly string[]
  /** Further translators, or replacements. */
  readonly definitions: readonly AnyXlatorDefinition[]
  readonly onEvent?: (event: GraphEvent) => void
  /** Moves the graph's user to the next graph, which is up. */
  readonly onSwitch?: (next: Graph) => Promise<void>
}

export class GraphProcess {
  readonly env: Env
  /** Its first volfile is in effect. */
  isServing = false
  readonly #options: GraphProcessOptions
  readonly #host: GraphHost
  readonly #up = new WeakMap<Graph, { readonly reached: Promise<void>; resolve(): void }>()
  #session: Session | undefined
  #volume: TestVolume | undefined

  constructor(options: GraphProcessOptions) {
    const { env, process, xlatorOptions, definitions } = options
    this.env = env
    this.#options = options
    this.#host = new GraphHost({
      env,
      process: { uuid: gfidText(env.random.uuid()), pid: 1, volfileId: 'gv0', ...process },
      xlatorOptions,
      definitions: ({ nodes }, log) => {
        const own = new Map(definitions.map(each => [each.type, each]))
        const others = nodes.filter(({ type }) => !own.has(type))
        return new Map([...definitionsFor({ nodes: others }, log), ...own])
      },
      onEvent: (event, graph) => {
        if (event.kind === 'child-up') this.#upOf(graph).resolve()
        options.onEvent?.(event)
      },
      ...(process.name !== 'brick' && {
        onSwitch: async next => {
          await this.whenUp(next)
          await (options.onSwitch?.(next) ?? this.#session?.switchTo(next))
        },
      }),
    })
  }

  get graph(): Graph {
    return this.#host.graph as Graph
  }

  /** The library's state, which moves open files to each new graph. */
  get session(): Session {
    const ctx = { ...ROOT_CTX, pid: 4711, lkOwner: this.#options.process.hostname }
    this.#session ??= new Session({ graph: this.graph, env: this.env, ctx, umask: 0o022 })
    return this.#session
  }

  /** Sends single fops to the current graph, for directed tests. */
  get volume(): TestVolume {
    if (this.#volume?.graph !== this.graph) {
      this.#volume = new TestVolume({ graph: this.graph, env: this.env })
      this.#volume.ctx = { ...this.#volume.ctx, lkOwner: this.#options.process.hostname }
    }
    return this.#volume
  }

  /** Resolves when the volfile is in effect. */
  async apply(volfile: string): Promise<void> {
    await this.#host.apply(volfile)
    this.isServing = true
  }

  /** Also resolves after a timeout. */
  whenUp(graph = this.graph): Promise<void> {
    return Promise.race([this.#upOf(graph).reached, delay(this.env.clock, UP_MS_MAX)])
  }

  stop(): Promise<void> {
    return this.#host.stop()
  }

  #upOf(graph: Graph): { readonly reached: Promise<void>; resolve(): void } {
    let state = this.#up.get(graph)
    if (state === undefined) {
      let resolve = (): void => {}
      const reached = new Promise<void>(done => (resolve = done))
      state = { reached, resolve }
      this.#up.set(graph, state)
    }
    return state
  }
}
