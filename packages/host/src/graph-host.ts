/**
 * GraphHost: runs a process's graph and applies each new volfile. Changed options are applied in
 * place. A changed topology builds a second graph, which takes over when it is up. An unusable
 * volfile changes nothing.
 */

import {
  type AnyXlatorDefinition,
  type Env,
  globRegExp,
  Graph,
  type GraphEvent,
  haltOnAssertion,
  type Log,
  LostWrites,
  Mutex,
  parseVolfile,
  type ProcessInfo,
  sameTopology,
  type Volfile,
  type VolfileNode,
} from '@ashlar/core'
import { definitionsFor, unreplicatedBrickMoved } from './definitions.ts'
import type { StatisticsDump } from './statistics-dump.ts'

export interface GraphHostOptions {
  readonly env: Env
  readonly process: ProcessInfo
  /** `PATTERN.KEY=VALUE`: options set on the nodes whose name matches the pattern. */
  readonly xlatorOptions?: readonly string[]
  readonly lruLimit?: number
  readonly statistics?: StatisticsDump
  readonly onEvent?: (event: GraphEvent, graph: Graph) => void
  /** Selects the translator definitions for a volfile. Default: `definitionsFor`. */
  readonly definitions?: (volfile: Volfile, log: Log) => ReadonlyMap<string, AnyXlatorDefinition>
  /** Switches the graph's user to `next`, which is started. The old graph is stopped afterwards. */
  readonly onSwitch?: (next: Graph, old: Graph) => Promise<void>
}

export class GraphHost {
  readonly #options: GraphHostOptions
  #graph: Graph | undefined
  /** The graph that is about to take over. */
  #next: Graph | undefined
  #stopped = false
  #ids = 0
  #rejection: string | undefined
  readonly #lostWrites: LostWrites
  readonly #applying = new Mutex()

  constructor(options: GraphHostOptions) {
    this.#options = options
    this.#lostWrites = new LostWrites(options.env)
  }

  get graph(): Graph | undefined {
    return this.#graph
  }

  /** A graph with a newer volfile is about to take over. */
  get isSwitching(): boolean {
    return this.#next !== undefined
  }

  /** Why the latest volfile is not in effect; undefined if it is. */
  get rejection(): string | undefined {
    return this.#rejection
  }

  /** Applies a volfile, after all earlier ones. Rejects if the first volfile is unusable. */
  apply(text: string): Promise<void> {
    return this.#applying.run(async () => {
      await this.#apply(text)
      if (!this.#stopped) this.#options.statistics?.follow(this.#graph)
    })
  }

  /** Resolves when all volfiles so far have been applied or rejected. */
  idle(): Promise<void> {
    return this.#applying.idle()
  }

  /** Abandons a graph switch in progress, which may be waiting for hung bricks. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#options.statistics?.follow(undefined)
    if (this.#next === undefined) await this.#applying.idle()
    await Promise.all([this.#graph?.stop(), this.#next?.stop()])
  }

  async #apply(text: string): Promise<void> {
    const { env } = this.#options
    const current = this.#graph
    this.#rejection = undefined
    if (current === undefined) {
      try {
        this.#graph = this.#build(this.#parse(text))
      } catch (error) {
        this.#rejection = (error as Error).message
        throw error
      }
      await this.#graph.start()
      return
    }
    try {
      const volfile = this.#parse(text)
      const { onSwitch } = this.#options
      const inPlace =
        sameTopology(current.volfile, volfile) && !unreplicatedBrickMoved(current.volfile, volfile)
      if (onSwitch !== undefined && !inPlace) return await this.#switch(volfile, current, onSwitch)
      this.#reconfigure(current, volfile)
    } catch (error) {
      haltOnAssertion(env, error)
      this.#rejection = (error as Error).message
      env.log.error('a changed volfile cannot be applied', { reason: this.#rejection })
    }
  }

  /**
   * Gives the running translators their new options, even if the rest of the volfile cannot be
   * applied: a brick must not miss a later access rule because of an earlier change of topology.
   */
  #reconfigure(graph: Graph, volfile: Volfile): void {
    const { log } = this.#options.env
    const nodes = graph.volfile.nodes.map(node => {
      const next = volfile.nodes.find(({ name, type }) => name === node.name && type === node.type)
      return next === undefined ? node : { ...node, options: next.options }
    })
    const whole = sameTopology(graph.volfile, volfile)
    graph.reconfigure({ nodes })
    log.info('options changed')
    if (!whole) log.warning('the topology has changed; it takes effect when this process restarts')
    try {
      this.#definitions(volfile)
    } catch (error) {
      this.#rejection = (error as Error).message
      log.error('the volfile enables a missing feature', { reason: this.#rejection })
    }
  }

  async #switch(
    volfile: Volfile,
    old: Graph,
    onSwitch: (next: Graph, old: Graph) => Promise<void>,
  ): Promise<void> {
    const { env } = this.#options
    if (this.#stopped) return
    const next = this.#build(volfile)
    this.#next = next
    try {
      await next.start()
      await onSwitch(next, old)
      await this.#lostWrites.retire(old.id, next.id)
      if (this.#stopped) return
      this.#graph = next
    } finally {
      this.#next = undefined
    }
    await old.stop()
    env.log.info('switched to a new graph', { graph: next.id })
  }

  #build(volfile: Volfile): Graph {
    const { env, process, lruLimit, onEvent } = this.#options
    const graph: Graph = new Graph({
      volfile,
      definitions: this.#definitions(volfile),
      env,
      process,
      id: this.#ids++,
      lostWrites: this.#lostWrites,
      ...(lruLimit === undefined ? {} : { lruLimit }),
      onEvent: event => onEvent?.(event, graph),
    })
    return graph
  }

  #definitions(volfile: Volfile): ReadonlyMap<string, AnyXlatorDefinition> {
    const { env, definitions = definitionsFor } = this.#options
    return definitions(volfile, env.log)
  }

  #parse(text: string): Volfile {
    const volfile = parseVolfile(text)
    const { xlatorOptions = [] } = this.#options
    const overrides = xlatorOptions.flatMap(setting => overrideOf(setting) ?? [])
    return { nodes: volfile.nodes.map(node => withOptions(node, overrides)) }
  }
}

interface Override {
  /** Of the translators' names. */
  readonly pattern: RegExp
  readonly key: string
  readonly value: string
}

/** Parses `PATTERN.KEY=VALUE`. */
function overrideOf(setting: string): Override | undefined {
  const match = /^(.+?)\.([^=]+)=(.*)$/s.exec(setting)
  if (match === null) return undefined
  const [, glob, key, value] = match as unknown as [string, string, string, string]
  return { pattern: globRegExp(glob), key, value }
}

function withOptions(node: VolfileNode, overrides: readonly Override[]): VolfileNode {
  const options = new Map(node.options)
  for (const { pattern, key, value } of overrides)
    if (pattern.test(node.name)) options.set(key, value)
  return { ...node, options }
}
