/** ClientState: tells a brick what to do with this client's files and locks when the connection ends. */

import {
  AbandonedConnections,
  DEFAULT_KEEPALIVE,
  Dict,
  type GraphInfo,
  type LockLink,
  type XlatorSelf,
} from '@ashlar/core'
import { ABANDONED_CONNECTION, CLIENT_NOTICE, ClientNotice, KEEPS_STATE } from '@ashlar/formats'
import { endingOf } from '@ashlar/transport'
import type { ClientOptions } from './options.ts'

const TOKEN_BYTES = 16
const tokens = new WeakMap<GraphInfo, string>()

export class ClientState implements LockLink {
  connection: number | undefined
  keepsState = false
  readonly #self: XlatorSelf<ClientOptions>
  readonly #send: (dict: Dict) => void
  #connections = 0
  #isAdmitted = false
  /** The brick's `server.tcp-user-timeout`. */
  #timeoutMs = 0
  #noticedAt = Number.POSITIVE_INFINITY
  #ended: ReturnType<AbandonedConnections['admitted']> | undefined

  /** `send` casts a further SETVOLUME. */
  constructor(self: XlatorSelf<ClientOptions>, send: (dict: Dict) => void) {
    this.#self = self
    this.#send = send
  }

  /** Undefined for a daemon, which has no program's files or locks. */
  get token(): string | undefined {
    const { graph, env } = this.#self
    if (graph.process.clientPid !== undefined && graph.process.name !== 'fuse') return undefined
    const token = tokens.get(graph) ?? env.random.bytes(TOKEN_BYTES).toString('hex')
    tokens.set(graph, token)
    return token
  }

  get knowsAbsence(): boolean {
    return !this.#isAdmitted && this.#self.env.clock.monotonic() >= this.#noticedAt
  }

  get isStrict(): boolean {
    return this.#self.options['strict-locks']
  }

  recovered(): void {
    this.#notify(ClientNotice.RECOVERED)
  }

  /** Call before this client closes the connection. */
  closing({ forGood }: { forGood: boolean }): void {
    this.#notify(forGood ? ClientNotice.LEAVING : ClientNotice.RETURNING)
    this.#ended?.({ isAbandoned: !forGood })
  }

  /** `reply` is that of SETVOLUME, and `id` the connection's. */
  admitted(reply: Dict | undefined, id: string): void {
    const seconds = reply?.getNumber(KEEPS_STATE)
    this.#isAdmitted = true
    this.keepsState = seconds !== undefined
    this.#timeoutMs = (seconds ?? DEFAULT_KEEPALIVE.unacknowledged) * 1000
    const { token } = this
    if (!this.keepsState || token === undefined) return
    const { graph, name } = this.#self
    this.#ended = AbandonedConnections.of(graph.process, name).admitted(token, id, this.#end)
  }

  up(): void {
    this.connection = ++this.#connections
  }

  down(): void {
    this.connection = undefined
  }

  closed(reason = ''): void {
    if (!this.#isAdmitted) return
    this.#isAdmitted = false
    // Otherwise the brick notices at its timeout, which a last retransmission can start again.
    const isKnown = endingOf(reason) === 'closed-by-peer'
    this.#ended?.({ isAbandoned: !isKnown })
    this.#noticedAt = this.#self.env.clock.monotonic() + (isKnown ? 0 : 2 * this.#timeoutMs)
  }

  readonly #end = (token: string, id: string): void =>
    this.#send(new Dict().setString(ABANDONED_CONNECTION, `${token} ${id}`))

  #notify(notice: ClientNotice): void {
    if (this.#isAdmitted && this.keepsState) this.#send(new Dict().setUint(CLIENT_NOTICE, notice))
  }
}
