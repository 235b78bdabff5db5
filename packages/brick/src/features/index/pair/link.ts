/** PartnerLink: a brick's connection to its partner, as a client graph of one protocol/client. */

import {
  gfidText,
  Graph,
  Level,
  onBug,
  SpecialPid,
  type Subvolume,
  type Volfile,
  type XlatorSelf,
} from '@ashlar/core'
import { PARTNER_OPTION_PREFIX, PARTNER_PROCESS } from '@ashlar/formats'

const CLIENT = 'protocol/client'

type Self = Pick<XlatorSelf, 'env' | 'graph' | 'name' | 'texts'>

export interface LinkEvents {
  up(): void
  /** The connection has closed. A failed attempt to connect counts only the first time. */
  down(): void
}

export class PartnerLink {
  readonly #self: Self
  readonly #graph: Graph
  #isUp = false
  #isStopped = false

  /** `timeoutSeconds`: the silence after which the partner counts as dead. */
  constructor(self: Self, timeoutSeconds: number, events: LinkEvents) {
    const { env, graph } = self
    const { hostname, pid, volfileId } = graph.process
    const uuid = gfidText(env.random.uuid())
    const clientPid = SpecialPid.SELF_HEALD
    this.#self = self
    this.#graph = new Graph({
      volfile: this.#volfile(timeoutSeconds),
      definitions: new Map([[CLIENT, graph.definition(CLIENT)]]),
      env,
      process: { name: PARTNER_PROCESS, uuid, hostname, pid, volfileId, clientPid },
      volumeId: graph.volumeId,
      onEvent: ({ kind }) => {
        if (this.#isStopped || (kind !== 'child-up' && kind !== 'child-down')) return
        this.#isUp = kind === 'child-up'
        if (this.#isUp) events.up()
        else events.down()
      },
    })
    this.#graph.start().catch(onBug(env, 'connecting to the partner'))
  }

  get isUp(): boolean {
    return this.#isUp
  }

  /** False for a brick of GlusterFS or of release 0.5.0. */
  get knowsPairs(): boolean {
    return this.brick.capabilities().level >= Level.CURRENT
  }

  get brick(): Subvolume {
    return this.#graph.top
  }

  reconfigure(timeoutSeconds: number): void {
    this.#graph.reconfigure(this.#volfile(timeoutSeconds))
  }

  retryNow(): void {
    this.brick.brickLink?.retryNow()
  }

  stop(): void {
    this.#isStopped = true
    this.#graph.stop().catch(onBug(this.#self.env, 'disconnecting from the partner'))
  }

  #volfile(timeoutSeconds: number): Volfile {
    const options = new Map<string, string>()
    for (const [key, value] of this.#self.texts)
      if (key.startsWith(PARTNER_OPTION_PREFIX))
        options.set(key.slice(PARTNER_OPTION_PREFIX.length), value)
    // Only the ping timeout may end a call: the partner relies on it to detect its own pauses.
    options.set('ping-timeout', String(timeoutSeconds)).set('frame-timeout', '86400')
    options.set('failover-timeout', '0').set('transport.tcp-user-timeout', '0')
    return {
      nodes: [{ name: `${this.#self.name}-partner`, type: CLIENT, options, subvolumes: [] }],
    }
  }
}
