/**
 * Pool: this server's part in the trusted pool. It assembles the pool's protocols and routes calls
 * to other servers.
 */

import { hostname } from 'node:os'
import { ManagementError, type ProbeResult } from '@ashlar/contract'
import { delay, type Env } from '@ashlar/core'
import { type Peer, peerName } from '../model/definition/definition.ts'
import type { LocalState } from '../store/local-state.ts'
import { poolPorts, type Settings } from '../system/settings.ts'
import { Admission } from './admission.ts'
import type { PoolContext } from './context.ts'
import { CopySync } from './copy-sync.ts'
import { EtcdSupervisor } from './etcd/supervisor.ts'
import { Hosts } from './hosts.ts'
import { Keeper } from './keeper.ts'
import { leads, type Scope } from './leader.ts'
import type { PeerLink } from './peer-link.ts'
import { PeerLinks } from './peer-links.ts'
import { PoolStore } from './pool-store.ts'
import { probe } from './probe.ts'
import { recover } from './recovery.ts'
import { Revocations } from './revocations.ts'
import { Takeover } from './takeover.ts'
import { PoolClient, UnreachableError } from './transport/client.ts'
import { ServerIdentity } from './transport/identity.ts'
import type { Handler, Procedure, ReplyOf, RequestOf } from './transport/procedure.ts'
import { PoolServer } from './transport/server.ts'

const VOTES_POLL_MS = 200

export class Pool implements PoolContext {
  readonly env: Env
  readonly settings: Settings
  readonly state: LocalState
  readonly revocations: Revocations
  readonly hosts: Hosts
  readonly identity: ServerIdentity
  readonly client: PoolClient
  readonly links: PeerLinks
  readonly store: PoolStore
  readonly etcd: EtcdSupervisor
  readonly sync: CopySync
  readonly takeover: Takeover
  readonly keeper: Keeper
  /** Called when a peer connects or disconnects, or a new link finds its peer down. */
  onConnectionChange: () => void = () => undefined
  readonly #admission: Admission
  readonly #handlers = new Map<string, Handler>()
  #server: PoolServer | undefined
  #listenFailure: string | undefined

  constructor(env: Env, settings: Settings, state: LocalState) {
    const { clock } = env
    const { bindAddress } = settings
    this.env = env
    this.settings = settings
    this.state = state
    this.revocations = new Revocations(state)
    this.hosts = new Hosts({ clock, state, ownNames: settings.hostnames, bindAddress })
    this.identity = new ServerIdentity(state.copyFile.directory, state, clock)
    this.client = new PoolClient({
      random: env.random,
      clock,
      identity: this.identity,
      port: poolPorts(settings).api,
      localAddress: bindAddress,
    })
    this.links = new PeerLinks(state, {
      env,
      client: this.client,
      hosts: this.hosts,
      managementPort: settings.port,
      observed: (link, changed) => this.#observed(link, changed),
    })
    this.store = new PoolStore({ env, settings, state, links: this.links })
    this.etcd = new EtcdSupervisor({ env, settings, state, hosts: this.hosts })
    this.sync = new CopySync(this)
    this.#admission = new Admission(this, this.sync)
    this.takeover = new Takeover(this, this.sync)
    const { sync, takeover } = this
    this.keeper = new Keeper(this, { sync, takeover, admission: this.#admission })
  }

  /** Never waits for etcd or a peer. A single server starts even if the pool port is taken. */
  async start(handlers: readonly Handler[]): Promise<void> {
    const { env, settings, state } = this
    const own = [this.sync, this.#admission, this.takeover].flatMap(each => each.handlers)
    for (const handler of [...own, ...handlers]) this.#handlers.set(handler.procedure.name, handler)
    // A damaged key file must stop a member now, and not fail every heartbeat later.
    if (state.epoch !== undefined) await this.identity.credentials()
    this.#server = new PoolServer({
      log: env.log,
      clock: env.clock,
      identity: this.identity,
      handlers: this.#handlers,
      authenticate: key => state.peers().find(peer => peer.fingerprint === key)?.uuid,
    })
    try {
      if (settings.port === 0) throw new Error('--port 0 leaves no fixed port for it')
      await this.#server.listen(settings.bindAddress, poolPorts(settings).api)
    } catch (error) {
      this.#listenFailure = `The pool API cannot listen: ${(error as Error).message}`
      if (state.epoch !== undefined) throw new Error(this.#listenFailure, { cause: error })
      env.log.warning('this server cannot join a pool', { reason: this.#listenFailure })
    }
    this.links.start()
    state.on('change', () => this.keeper.wake())
    this.keeper.wake()
  }

  /** etcd keeps running. */
  async stop(): Promise<void> {
    this.links.stop()
    this.#server?.close()
    this.client.close()
    await this.keeper.stop()
    this.store.close()
  }

  async probe(host: string): Promise<ProbeResult> {
    try {
      if (this.#listenFailure !== undefined && (await this.hosts.serverOf(host)) === undefined) {
        throw new ManagementError('PEER_REFUSED', this.#listenFailure)
      }
      return await probe(this, this.#admission, host)
    } finally {
      // After a failed first probe the server goes back to its files.
      this.keeper.wake()
    }
  }

  /** Resolves when the voters are as they should be; after `waitMs` with false. */
  async awaitVotes(waitMs: number): Promise<boolean> {
    const { clock } = this.env
    const deadline = clock.monotonic() + waitMs
    while (!(await this.keeper.votersSettled().catch(() => false))) {
      if (clock.monotonic() > deadline) return false
      await delay(clock, VOTES_POLL_MS)
    }
    return true
  }

  recover(force: boolean): Promise<void> {
    return recover(this, this, force)
  }

  leads(scope: Scope): boolean {
    return leads(this, scope)
  }

  /** The name of a server for messages. */
  nameOf(uuid: string): string {
    const peer: Peer | undefined = this.state.definition.peers.get(uuid)
    if (uuid === this.state.serverId) return 'localhost'
    return peer === undefined ? uuid : peerName(peer)
  }

  /** The name of a server for callers on other machines, to which `localhost` means nothing. */
  publicNameOf(uuid: string): string {
    const peer = this.state.definition.peers.get(uuid)
    if (peer !== undefined) return peerName(peer)
    if (uuid !== this.state.serverId) return uuid
    return this.settings.hostnames[0] ?? this.settings.bindAddress ?? hostname()
  }

  /** Calls a server, which may be this one. Rejects with UnreachableError. */
  async call<P extends Procedure>(
    uuid: string,
    procedure: P,
    request: RequestOf<P>,
    timeoutMs: number,
  ): Promise<ReplyOf<P>> {
    const local = uuid === this.state.serverId ? this.#handlers.get(procedure.name) : undefined
    if (local !== undefined) {
      return local.run(request, { uuid, fingerprint: '', address: '' }) as ReplyOf<P>
    }
    const link = this.links.get(uuid)
    if (link?.responsive !== true) throw new UnreachableError(`${this.nameOf(uuid)} is down`)
    try {
      return await link.call(procedure, request, timeoutMs)
    } catch (error) {
      if (error instanceof UnreachableError) link.recheck()
      throw error
    }
  }

  async #observed(link: PeerLink, connectionChanged: boolean): Promise<void> {
    try {
      await this.sync.observe(link)
    } catch (error) {
      const reason = (error as Error).message
      this.env.log.warning('cannot catch up with a peer', { peer: peerName(link.peer), reason })
    }
    if (!connectionChanged) return
    this.keeper.wake()
    this.onConnectionChange()
  }
}
