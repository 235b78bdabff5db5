/** ToolGraph: the client graph of a short-lived program on a server, which gets the volume's password. */

import {
  type AnyXlatorDefinition,
  type Env,
  type Graph,
  type GraphEvent,
  isSnapdClient,
  type Log,
  type TcpAddress,
  type UnixAddress,
  type Volfile,
  type XlatorSelf,
} from '@ashlar/core'
import { definitionsFor } from './definitions.ts'
import { GraphHost } from './graph-host.ts'
import { processInfo } from './process-environment.ts'

import { ServerVolfileSource, type ServiceGraph } from './volfile-source.ts'

/** How long to wait for a brick that neither accepts nor refuses the connection. */
const CONNECT_MS_DEFAULT = 10_000

export interface ToolGraphOptions {
  readonly env: Env
  readonly volfileServers: readonly (TcpAddress | UnixAddress)[]
  readonly volume: string
  readonly connectMs?: number
  readonly definitions?: (volfile: Volfile, log: Log) => ReadonlyMap<string, AnyXlatorDefinition>
}

export interface Tool {
  readonly name: string
  readonly clientPid: number
  readonly xlatorOptions?: readonly string[]
  readonly graph?: ServiceGraph
}

export class ToolGraph {
  readonly #options: ToolGraphOptions
  readonly #host: GraphHost
  readonly #source: ServerVolfileSource
  /** The protocol/client translators that have reported neither up nor down yet. */
  readonly #undecided = new Set<string>()
  #decided: () => void = () => {}

  constructor(options: ToolGraphOptions, tool: Tool) {
    this.#options = options
    const { env, volume, volfileServers } = options
    const { name, clientPid, xlatorOptions = [] } = tool
    this.#host = new GraphHost({
      env,
      process: processInfo(env, { name, volfileId: volume, clientPid }),
      xlatorOptions,
      definitions: (volfile, log) => this.#watched(volfile, log),
    })
    this.#source = new ServerVolfileSource({
      env,
      servers: volfileServers,
      volfileId: volume,
      graph: tool.graph,
      serverProcess: true,
    })
  }

  get graph(): Graph | undefined {
    return this.#host.graph
  }

  /** Resolves when every brick has been reached or is known not to be. Rejects without a volfile. */
  async start(): Promise<void> {
    const { env, connectMs = CONNECT_MS_DEFAULT } = this.#options
    const decided = new Promise<void>(resolve => {
      this.#decided = resolve
    })
    await new Promise<void>((resolve, reject) => {
      const timer = env.clock.after(connectMs, () => reject(new Error('glusterd does not answer')))
      this.#source.start({
        volfile: text => {
          timer.cancel()
          this.#host.apply(text).then(resolve, reject)
        },
        failed: (reason, final) => {
          env.log.warning('no volfile', { reason })
          if (final) reject(new Error(reason))
        },
      })
    })
    const timer = env.clock.after(connectMs, () => this.#decided())
    if (this.#undecided.size > 0) await decided
    timer.cancel()
  }

  async stop(): Promise<void> {
    this.#source.stop()
    await this.#host.stop()
  }

  /** The translator definitions, with protocol/client wrapped to observe its connection events. */
  #watched(volfile: Volfile, log: Log): ReadonlyMap<string, AnyXlatorDefinition> {
    const { definitions = definitionsFor } = this.#options
    const all = new Map(definitions(volfile, log))
    const client = all.get('protocol/client')
    if (client === undefined) return all
    for (const node of volfile.nodes) {
      if (node.type === client.type && !isSnapdClient(node)) this.#undecided.add(node.name)
    }
    return all.set(client.type, {
      ...client,
      create: self => client.create(this.#observed(self), undefined),
    })
  }

  #observed(self: XlatorSelf): XlatorSelf {
    const notify = (event: GraphEvent): void => {
      self.notify(event)
      if (event.kind !== 'child-up' && event.kind !== 'child-down' && event.kind !== 'auth-failed')
        return
      this.#undecided.delete(self.name)
      if (this.#undecided.size === 0) this.#decided()
    }
    return Object.create(self, { notify: { value: notify } }) as XlatorSelf
  }
}
