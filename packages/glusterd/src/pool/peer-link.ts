/**
 * PeerLink: the heartbeat to one other server. "Connected" in `peer status`, and server quorum,
 * come from these links and never from etcd.
 */

import { setMaxListeners } from 'node:events'
import { connect } from 'node:net'
import { delay, type Env } from '@ashlar/core'
import { type Peer, peerName } from '../model/definition/definition.ts'
import type { Position } from '../model/definition/epoch.ts'
import { FORMAT_MIN } from '../model/definition/format.ts'
import { releaseRefusal } from './format.ts'
import type { Hosts } from './hosts.ts'
import { PING } from './procedures.ts'
import { type PoolClient, UnreachableError } from './transport/client.ts'
import type { Procedure, ReplyOf, RequestOf } from './transport/procedure.ts'

const PING_INTERVAL_MS = 2_000
/** A connected server that is silent for this long is disconnected. */
const PING_MS_MAX = 10_000
/** The limit for a disconnected server, and the delay after which queries skip a connected one. */
export const PROMPT_MS_MAX = 3_000
const RESOLVE_INTERVAL_MS = 60_000

export interface PeerLinkDeps {
  readonly env: Env
  readonly client: PoolClient
  readonly hosts: Hosts
  readonly managementPort: number
  /** Called after every heartbeat; the next one waits for it. Must not reject. */
  readonly observed: (link: PeerLink, connectionChanged: boolean) => Promise<void>
}

export class PeerLink {
  peer: Peer
  connected = false
  /** A new link has had no reply yet, but for less time than a connected server may be silent. */
  undecided = true
  /** This server's membership according to the peer's last reply. */
  standing: ReplyOf<typeof PING>['standing'] | undefined
  position: Position | undefined
  /** The ids of its revocations that are not committed, according to its last reply. */
  revoked: readonly string[] = []
  /** The newest format of the pool's state that it reads, according to its last reply. */
  format = FORMAT_MIN
  /** Set while the peer replies, but stays disconnected because its release is too old. */
  refusal: string | undefined
  /** Its copy and the local one are forks of each other. */
  forked = false
  /** The version of its etcd program. */
  etcdVersion: string | undefined
  /** Its etcd cannot read its members. The pool's leader may run no etcd, and learns it this way. */
  hasLostPromotions = false
  /** The addresses of its names, and those from which it has called with its key. */
  addresses: ReadonlySet<string> = new Set()
  /** Settles with the first heartbeat, and with each one that `check` has requested. */
  checked: Promise<void>
  readonly #deps: PeerLinkDeps
  #disconnectedAt: number
  #pingSentAt: number | undefined
  #resolvedAt = -Infinity
  #nameIndex = 0
  #waiters: (() => void)[] = []
  #pause = new AbortController()
  /** Aborts the calls in flight when the heartbeat fails. */
  #connection = abortable()
  /** The address of the peer's last heartbeat. */
  #source: string | undefined
  /** Called when that address changes. */
  #moved = (): void => undefined
  #stopped = false

  constructor(peer: Peer, deps: PeerLinkDeps) {
    this.peer = peer
    this.#deps = deps
    this.#disconnectedAt = deps.env.clock.monotonic()
    this.checked = new Promise(resolve => this.#waiters.push(resolve))
    void this.#run()
  }

  /** The name that is being used: after a failure the next of the peer's names is tried. */
  get host(): string {
    const { hostnames } = this.peer
    return hostnames[this.#nameIndex % hostnames.length] ?? peerName(this.peer)
  }

  /** Connected, runs Ashlar, and its heartbeat is not overdue. */
  get responsive(): boolean {
    const waited = this.#deps.env.clock.monotonic() - (this.#pingSentAt ?? Infinity)
    return this.connected && this.peer.fingerprint !== undefined && waited < PROMPT_MS_MAX
  }

  /** 0 while connected. */
  get downMs(): number {
    return this.connected ? 0 : this.#deps.env.clock.monotonic() - this.#disconnectedAt
  }

  /** Sends a heartbeat now, or right after the one in flight, and resolves when it is processed. */
  check(): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    if (this.#waiters.length === 0) {
      this.checked = new Promise(resolve => this.#waiters.push(resolve))
    }
    this.#pause.abort()
    return this.checked
  }

  /** A call has failed: sends the next heartbeat now, without making anything wait for it. */
  recheck(): void {
    this.#pause.abort()
  }

  /** The peer has called from `address` with its key. */
  heardFrom(address: string): void {
    if (!this.addresses.has(address)) this.addresses = new Set([...this.addresses, address])
    const moved = (this.#source ?? address) !== address
    this.#source = address
    if (moved) {
      this.#dropIdle()
      this.#moved()
    }
    if (moved || !this.connected) void this.check()
  }

  /** Rejects with UnreachableError at the timeout, or as soon as the heartbeat fails. */
  async call<P extends Procedure>(
    procedure: P,
    request: RequestOf<P>,
    timeoutMs: number,
  ): Promise<ReplyOf<P>> {
    const { fingerprint } = this.peer
    if (fingerprint === undefined) throw new UnreachableError(`${this.host} does not run Ashlar`)
    const options = { timeoutMs, signal: this.#connection.signal }
    return this.#deps.client.call({ host: this.host, fingerprint }, procedure, request, options)
  }

  stop(): void {
    this.#stopped = true
    this.#pause.abort()
    this.#connection.abort()
  }

  async #run(): Promise<void> {
    const { clock } = this.#deps.env
    while (!this.#stopped) {
      const waiters = this.#waiters.splice(0)
      this.#pause = new AbortController()
      const changed = await this.#beat()
      if (!this.#stopped) await this.#deps.observed(this, changed)
      for (const resolve of waiters) resolve()
      await delay(clock, PING_INTERVAL_MS, this.#pause.signal)
    }
    for (const resolve of this.#waiters.splice(0)) resolve()
  }

  /** Returns true if `connected` or `undecided` has changed. */
  async #beat(): Promise<boolean> {
    const { env, hosts } = this.#deps
    const now = env.clock.monotonic()
    if (now - this.#resolvedAt > RESOLVE_INTERVAL_MS) {
      this.#resolvedAt = now
      void hosts.addressesOf(this.peer).then(addresses => {
        if (addresses.length > 0) this.addresses = new Set(addresses)
      })
    }
    this.#pingSentAt = now
    let failure: string | undefined
    try {
      await this.#ping()
    } catch (error) {
      failure = (error as Error).message
      this.#dropIdle()
      this.#nameIndex += 1
    }
    this.#pingSentAt = undefined
    const connected = failure === undefined
    const decides = this.undecided && (connected || this.downMs >= PING_MS_MAX)
    if (decides) this.undecided = false
    if (connected === this.connected || this.#stopped) return decides
    this.connected = connected
    const peer = peerName(this.peer)
    if (failure === undefined) env.log.info('peer connected', { peer })
    else {
      env.log.warning('peer disconnected', { peer, reason: failure })
      this.#disconnectedAt = env.clock.monotonic()
      this.#connection.abort()
      this.#connection = abortable()
    }
    return true
  }

  async #ping(): Promise<void> {
    if (this.peer.fingerprint === undefined) return this.#connectToManagementPort()
    let refusal: string | undefined
    try {
      const send = () => this.call(PING, {}, this.connected ? PING_MS_MAX : PROMPT_MS_MAX)
      const moved = new Promise<undefined>(resolve => (this.#moved = () => resolve(undefined)))
      // A heartbeat to the old address gets no reply.
      const reply = (await Promise.race([send(), moved])) ?? (await send())
      if (reply.standing === 'member') refusal = releaseRefusal(peerName(this.peer), reply.format)
      if (refusal !== undefined) throw new Error(refusal)
      this.standing = reply.standing
      this.position = reply.position
      this.revoked = reply.revoked ?? []
      this.etcdVersion = reply.etcd
      this.hasLostPromotions = reply.lostPromotions === true
      this.format = reply.format ?? this.format
    } catch (error) {
      this.standing = undefined
      this.position = undefined
      this.forked = false
      throw error
    } finally {
      if (refusal !== undefined && this.refusal === undefined) this.#deps.env.log.error(refusal)
      this.refusal = refusal
    }
    if (this.standing !== 'member') throw new Error('it does not know this server as a member')
  }

  #dropIdle(): void {
    const { fingerprint } = this.peer
    if (fingerprint !== undefined) this.#deps.client.dropIdle({ host: this.host, fingerprint })
  }

  /** A server that still runs GlusterFS has no pool API. */
  #connectToManagementPort(): Promise<void> {
    return new Promise((resolve, reject) => {
      const port = this.#deps.managementPort
      const socket = connect({ host: this.host, port, timeout: PROMPT_MS_MAX }, () => {
        socket.destroy()
        resolve()
      })
      socket.on('error', reject)
      socket.on('timeout', () => socket.destroy(new Error('connection timed out')))
    })
  }
}

/** Any number of concurrent calls may listen to it. */
function abortable(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
