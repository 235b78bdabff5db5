/**
 * protocol/server, the top of a brick's graph: listens, admits clients, and cleans up after disconnects.
 */

import {
  type Address,
  announceLevel,
  assert,
  type Dropout,
  Errno,
  type Gfid,
  type GraphEvent,
  type Network,
  onBug,
  type Subvolume,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import {
  ABANDONED_CONNECTION,
  ANNOUNCED_GENERATION,
  ANNOUNCED_GROWTH,
  AWAITS_PARTNER,
  BEHIND,
  BRICK_GENERATION,
  CLIENT_NOTICE,
  ClientNotice,
  FILE_MOVED,
  GROWTH,
  HEAL_GENERATION,
  isOutdatedHealer,
  keepaliveOf,
  KEEPS_STATE,
  LAST_CACHE_LOSS,
  OUTDATED_HEALER,
  tlsOf,
} from '@ashlar/formats'
import { existsSync, openFilesMax } from '@ashlar/sys'
import {
  checkServerTls,
  type IncomingCall,
  RpcServer,
  type ServerConnection,
  shadowedCertificates,
  tlsFiles,
} from '@ashlar/transport'
import { handshakeProgram, type RequestOf } from '@ashlar/wire'
import type { ClientRecords } from '../clients/client-records.ts'
import type { BrickServices } from '../services.ts'
import type { ActivitySample } from './activity.ts'
import { admit, type AdmissionSettings, type Refused, setvolumeReply } from './admission.ts'
import { refusal } from './authentication.ts'
import { Batches } from './batches/index.ts'
import { Brick } from './brick.ts'
import { Callers } from './callers.ts'
import { Calls, type Client } from './calls.ts'
import { DiskQueue } from './disk-queue.ts'
import { EXCLUDED, Exclusion, type ExclusionReport, type ExclusionRequest } from './exclusion.ts'
import { FilesShare } from './fd-table.ts'
import { Fence } from './fence.ts'
import { HostMatcher } from './host-matcher.ts'
import type { DropoutQuery } from './liveness/dropouts.ts'
import { Liveness } from './liveness/index.ts'
import type { ServerOptions } from './options.ts'
import { PairService } from './pair-service.ts'
import { hasLeftForGood, Retention, type Shares } from './retention.ts'
import {
  acceptedTls,
  admitsByCredentials,
  certificateRefusal,
  isReadOnly,
  watchCertificate,
} from './secure-volume.ts'
import {
  type PendingCall,
  pendingCall,
  type ServedClient,
  servedClient,
  type ServerControl,
} from './serving.ts'
import type { Session } from './session.ts'
import { announce, sendUpcall } from './upcalls.ts'

const H = handshakeProgram.procedures
const IN_FLIGHT_DEFAULT = 256
/** Maximum record size before SETVOLUME, whose dict takes a few KiB and stays in memory. */
const UNTRUSTED_RECORD_BYTES_MAX = 32 * 1024

/** In a client's id, before the number of its earlier connections. */
const RECONNECTS = '-RECON_NO:-'

const CONNECTIONS_MAX = 16_384
/** Shares of the open file limit. The rest is for the brick's temporary descriptors. */
const FILES_PART = 5 / 8
const RETAINED_PART = 1 / 16
const CONNECTIONS_PART = 1 / 4

/** The bricks of one process have the same Network, and share its limit on open files. */
const filesShares = new WeakMap<Network, Shares>()

export class Server implements Xlator {
  readonly control: ServerControl = this
  readonly #self: XlatorSelf<ServerOptions>
  readonly #bricks: ReadonlyMap<string, Brick>
  readonly #down = new Set<string>()
  /** The bricks that may have lost acknowledged changes. */
  readonly #behind = new Set<string>()
  readonly #custody: { readonly announcedLoss: string } | undefined
  readonly #clients = new Map<string, Client>()
  readonly #rpc: RpcServer
  readonly #files: FilesShare
  readonly #records: ClientRecords
  readonly #retention: Retention
  readonly #hosts: HostMatcher
  /** Incremented by each reconfiguration: the rules can change while a name is being resolved. */
  #rulesVersion = 0
  readonly #callers: Callers
  readonly #fence: Fence
  readonly #exclusion: Exclusion
  readonly #pair: PairService
  /** As the clients know it. */
  #growth: number
  readonly #liveness: Liveness
  readonly #diskQueue: DiskQueue | undefined
  readonly #calls: Calls
  readonly #defaultLruLimit: number
  #address: Address | undefined

  constructor(self: XlatorSelf<ServerOptions>, services: BrickServices) {
    const { throttle, hooks, clients } = services
    // With several subvolumes, it is unknown which of them the storage belongs to.
    const storage = self.children.length === 1 ? services.storage?.brick : undefined
    this.#self = self
    this.#records = clients
    this.#custody = storage?.custody
    const disk = services.storage?.brick.disk
    this.#liveness = new Liveness(self, hooks, disk)
    const patienceMs = (): number => self.options['transport.tcp-user-timeout'] * 1000
    this.#diskQueue =
      disk && new DiskQueue(disk, self.env.clock, patienceMs, () => this.#pair.diskFrozen())
    this.#bricks = new Map(
      self.children.map(child => [child.name, new Brick(self, child, storage)]),
    )
    this.#hosts = new HostMatcher(self.env)
    this.#callers = new Callers(self.env, self.options)
    this.#growth = self.options[GROWTH]
    if (storage !== undefined) storage.growth = () => this.#growth
    const sessions = (): Session[] => Array.from(this.#clients.values(), ({ session }) => session)
    this.#fence = new Fence(self.env.clock, () => self.options[BRICK_GENERATION], sessions)
    const disconnectFor =
      (reason: string) =>
      ({ connection }: Session): void => {
        // The requests that wait for the disk must not run either.
        if (connection.session !== undefined) this.#cleanUp(connection.session as Client)
        connection.close(reason)
      }
    const { clock } = self.env
    const index = hooks.of('features/index')
    this.#pair = new PairService({
      clock,
      index,
      sessions,
      disconnect: disconnectFor(AWAITS_PARTNER),
    })
    this.#exclusion = new Exclusion({
      clock,
      sessions,
      announce: () => this.#liveness.announceStop(),
      disconnect: disconnectFor(EXCLUDED),
    })
    this.#calls = new Calls({
      self,
      callers: this.#callers,
      liveness: this.#liveness,
      fence: this.#fence,
      diskQueue: this.#diskQueue,
      batches: storage && new Batches(storage),
      clients: () => this.#clients.values(),
      throttle,
      lastSyncAt: storage && (() => storage.syncs.wholeAt),
      checkPause: index.checkPause,
    })
    this.#defaultLruLimit = self.inodes.lruLimit
    this.#applyLruLimit()
    const limit = self.options['rpc.outstanding-rpc-limit']
    const descriptors = openFilesMax()
    const { network } = self.env
    const shares = filesShares.getOrInsertComputed(network, () => ({
      open: new FilesShare(Math.floor(descriptors * FILES_PART)),
      retained: new FilesShare(Math.floor(descriptors * RETAINED_PART)),
    }))
    this.#files = shares.open
    hooks.provide('protocol/server', {
      hasOldClients: () => this.#fence.hasOldClients,
      isOfGlusterFs: client => this.#clients.get(client)?.session.isAshlar === false,
      serviceChanged: () => this.#pair.changed(),
      isFollowed: gfid => this.#openersOf(gfid).every(each => each.isAshlar),
    })
    this.#retention = new Retention(
      self,
      clients,
      shares,
      gfid => storage !== undefined && existsSync(storage.handles.unlinkedPath(gfid)),
      gfid => storage?.nameless.keep(gfid),
    )
    this.#rpc = new RpcServer({
      env: self.env,
      programs: [
        ...this.#calls.programs(),
        { program: handshakeProgram, handle: call => this.#handshake(call) },
      ],
      arrived: () => this.#liveness.wake(),
      disconnected: connection => this.#disconnected(connection),
      keepalive: () => keepaliveOf(self.options),
      tls: () => tlsOf(self.options, self.env.network),
      poolTls: () => acceptedTls(self.options),
      inFlightMax: limit === 0 ? IN_FLIGHT_DEFAULT : limit,
      untrustedRecordBytesMax: UNTRUSTED_RECORD_BYTES_MAX,
      connectionsMax: Math.min(CONNECTIONS_MAX, Math.floor(descriptors * CONNECTIONS_PART)),
    })
  }

  /** Where it listens; undefined before `start`. */
  get address(): Address | undefined {
    return this.#address
  }

  async start(): Promise<void> {
    this.#checkTls()
    this.#address = await this.#rpc.listen(this.#listenAddress())
    this.#records.start(() => this.#retention.timeoutMs)
  }

  async stop(): Promise<void> {
    this.#pair.stop()
    await this.#liveness.announceStop()
    this.#calls.stop()
    this.#fence.stop()
    this.#records.stop()
    this.#retention.stop()
    const closed = this.#rpc.close()
    for (const client of this.#clients.values()) this.#cleanUp(client)
    await closed
  }

  reconfigure(): void {
    this.#callers.reconfigure()
    this.#applyLruLimit()
    this.#rpc.keepaliveChanged()
    this.#rulesVersion += 1
    this.#dropCleartext()
    this.#fence.enforce()
    const growth = this.#self.options[GROWTH]
    const hasGrown = growth !== this.#growth
    this.#growth = growth
    for (const client of this.#clients.values()) {
      if (hasGrown) announce(client.session, ANNOUNCED_GROWTH, growth)
      this.#dropOutdatedHealer(client)
      this.#checkCertificate(client)
    }
    if (!this.#self.options['dynamic-auth']) return
    for (const client of this.#clients.values()) this.#authenticateAgain(client)
  }

  /** Throws TlsError if no client could connect with this server's files. */
  #checkTls(): void {
    const { options, env } = this.#self
    const tls = tlsOf(options, env.network)
    if (tls === undefined) return
    checkServerTls(tls)
    env.log.info('clients must use TLS', { ...tlsFiles(tls) })
    for (const file of shadowedCertificates())
      env.log.warning('a certificate in another directory is not used', { file })
  }

  /** A brick that outlived its glusterd may learn that TLS is on while it has clients. */
  #dropCleartext(): void {
    if (!this.#self.options['transport.socket.ssl-enabled']) return
    for (const connection of this.#rpc.connections) {
      if ('host' in connection.remote && connection.certificate === undefined)
        connection.close('TLS is required now')
    }
  }

  #applyLruLimit(): void {
    const { inodes, options } = this.#self
    inodes.lruLimit = options['inode-lru-limit'] ?? this.#defaultLruLimit
    inodes.prune()
  }

  #dropOutdatedHealer({ session }: Client): void {
    if (isOutdatedHealer(session.applicant.healGeneration, this.#self.options[HEAL_GENERATION]))
      session.connection.close(OUTDATED_HEALER)
  }

  /** A revocation takes effect synchronously, and also with `dynamic-auth` off. */
  #checkCertificate({ session }: Client): void {
    const { connection } = session
    const { options } = this.#self
    const reason = certificateRefusal(connection.certificate, options)
    if (reason !== undefined) connection.close(reason)
    else session.readOnly = isReadOnly(connection.certificate, options)
  }

  /** Disconnects a client that the current rules do not admit. */
  #authenticateAgain({ session, brick }: Client): void {
    const version = this.#rulesVersion
    refusal(brick.child.name, session.applicant, this.#settings()).then(
      reason => {
        if (reason !== undefined && version === this.#rulesVersion)
          session.connection.close('the client is not allowed any more')
      },
      (bug: unknown) => {
        session.connection.close('authentication failed with an exception')
        onBug(this.#self.env, 'authentication')(bug)
      },
    )
  }

  notify(event: GraphEvent, from: Subvolume): void {
    switch (event.kind) {
      case 'cache-invalidation':
      case 'watches-lost':
      case 'names-recall':
      case 'inodelk-contention':
      case 'entrylk-contention': {
        if ('domain' in event && event.domain === FILE_MOVED) {
          for (const session of this.#openersOf(event.gfid))
            if (session.isAshlar) sendUpcall(session, event)
          return
        }
        const client = event.client === undefined ? undefined : this.#clients.get(event.client)
        if (client === undefined) return
        sendUpcall(client.session, event)
        if ('domain' in event) this.#liveness.contended(client.session)
        return
      }
      case 'standing':
        if (event.behind) this.#behind.add(from.name)
        else this.#behind.delete(from.name)
        return
      case 'child-down':
        this.#down.add(from.name)
        this.#notifyClients(event, from)
        break
      case 'child-up':
        if (this.#down.delete(from.name)) this.#notifyClients(event, from)
        break
      default:
    }
    this.#self.notify(event)
  }

  #openersOf(gfid: Gfid): Session[] {
    const sessions = [...this.#clients.values()].map(({ session }) => session)
    const open = [...(this.#self.inodes.find(gfid)?.fds ?? [])]
    return sessions.filter(({ fds }) => open.some(fd => fds.has(fd)))
  }

  dump(): Readonly<Record<string, unknown>> {
    return {
      address: this.#address,
      clients: [...this.#clients.values()].map(({ session, brick }) => ({
        client: session.client,
        brick: brick.child.name,
        remote: session.connection.remote,
        process: session.processName,
        version: session.version,
        opVersion: session.opVersion,
        fds: session.fds.size,
        waitingLocks: session.waiting,
        inFlight: session.connection.inFlight,
      })),
    }
  }

  *servedClients(): IterableIterator<ServedClient> {
    for (const { session } of this.#clients.values())
      if (!session.isPartner) yield servedClient(session)
  }

  dropouts(query: DropoutQuery): Dropout[] {
    return this.#liveness.dropouts.query(query)
  }

  activity({ ms }: { ms: number }): Promise<ActivitySample> {
    const sessions = () => Array.from(this.#clients.values(), ({ session }) => session)
    return this.#calls.activity.sample(ms, sessions)
  }

  exclude(request: ExclusionRequest): Promise<ExclusionReport> {
    return this.#exclusion.set(request)
  }

  *pendingCalls(): IterableIterator<PendingCall> {
    const { name } = this.#self
    for (const { session, unanswered } of this.#rpc.connections) {
      const brick = (session as Client | undefined)?.brick
      for (const call of unanswered) yield pendingCall(call, name, brick)
    }
  }

  /** Closes every client's connection, as a network failure would. The clients reconnect. */
  disconnectAll(): void {
    for (const connection of this.#rpc.connections) connection.close('disconnected by hand')
  }

  #listenAddress(): Address {
    const { options } = this.#self
    const path = options['transport.socket.listen-path']
    if (path !== undefined) return { path }
    const port = options['transport.socket.listen-port'] ?? options['listen-port'] ?? 0
    // Both families whatever `transport.address-family` is: every volume is created with `inet`.
    return { host: options['transport.socket.bind-address'] ?? '::', port }
  }

  #notifyClients(event: GraphEvent, from: Subvolume): void {
    for (const { session, brick } of this.#clients.values()) {
      if (brick.child.name === from.name) sendUpcall(session, event)
    }
  }

  #handshake(call: IncomingCall): void {
    switch (call.row) {
      case H.SETVOLUME:
        this.#setvolume(call).catch((bug: unknown) => this.#calls.failWith(call, bug))
        break
      case H.SET_LK_VER: {
        const args = call.args as RequestOf<typeof H.SET_LK_VER>
        call.reply({ ret: 0, errno: 0, version: args.version })
        break
      }
      case H.PING:
        call.reply(H.PING.reply.zero)
        break
      case H.NULL:
        call.reply(undefined)
        break
      default:
        // Only glusterd serves volfiles.
        call.reply({ ...(call.row.reply.zero as object), ret: -1, errno: Errno.ENOSYS })
    }
  }

  async #setvolume(call: IncomingCall): Promise<void> {
    const { connection } = call
    const { dict } = call.args as RequestOf<typeof H.SETVOLUME>
    const { env, graph } = this.#self
    const admitted = connection.session as Client | undefined
    const generation = dict?.size === 1 ? dict.getNumber(ANNOUNCED_GENERATION) : undefined
    if (admitted !== undefined && generation !== undefined) {
      // A client that could lower its generation could keep the self-heal daemons out.
      const { session } = admitted
      if (generation > (session.brickGeneration ?? generation)) session.brickGeneration = generation
      call.reply({ ret: 0, errno: 0, dict: undefined })
      this.#fence.enforce()
      return
    }
    const notice = dict?.size === 1 ? dict.getNumber(CLIENT_NOTICE) : undefined
    if (admitted !== undefined && notice !== undefined && connection.open) {
      this.#noticed(admitted.session, notice as ClientNotice)
      call.reply({ ret: 0, errno: 0, dict: undefined })
      return
    }
    const abandoned = dict?.size === 1 ? dict.getString(ABANDONED_CONNECTION) : undefined
    if (admitted !== undefined && abandoned !== undefined) {
      this.#endAbandoned(abandoned, admitted.session)
      call.reply({ ret: 0, errno: 0, dict: undefined })
      return
    }
    if (dict === undefined || connection.session !== undefined) {
      call.reply({ ret: -1, errno: Errno.EINVAL, dict: undefined })
      return
    }
    const version = this.#rulesVersion
    const result = await admit(connection, dict, this.#settings())
    if ('errno' in result) return this.#refuse(call, result)
    if (this.#pair.covers(result.session)) await this.#pair.briefly()
    const { client, token } = result.session
    // A client's id is no secret, and would make this connection the owner of that client's locks.
    const isImpostor = (): boolean => (this.#records.tokenOf(client) ?? token) !== token
    const taken = (): boolean =>
      !connection.open || connection.session !== undefined || isImpostor()
    // The same client has reconnected, so its old connection is dead: clean that up first.
    for (let before; !taken() && (before = this.#predecessorOf(result.session)) !== undefined;) {
      const { session } = before
      this.#cleanUp(before)
      if (session.client !== client) session.connection.close('the client has reconnected')
      await new Promise<void>(done => session.whenIdle(done))
    }
    if (taken()) {
      call.reply({ ret: -1, errno: Errno.EINVAL, dict: undefined })
      return
    }
    if (this.#exclusion.covers(result.session))
      return this.#refuse(call, { errno: Errno.EAGAIN, reason: EXCLUDED })
    if (this.#pair.covers(result.session))
      return this.#refuse(call, { errno: Errno.EAGAIN, reason: AWAITS_PARTNER })
    assert(
      !this.#clients.has(client),
      "a client's earlier session has ended before its next begins",
    )
    connection.session = result
    connection.trusted()
    result.session.healSerial = this.#liveness.heals.publish()
    result.session.expiry = watchCertificate(connection, env.clock, () => {
      const { options } = this.#self
      const accepted = connection.certificate?.poolRole && acceptedTls(options)
      return accepted ?? tlsOf(options, env.network)
    })
    this.#clients.set(client, result)
    if (token !== undefined) this.#records.admitted(client, token)
    env.log.info('a client is admitted', { client, brick: result.brick.child.name })
    const reply = setvolumeReply(graph.process.uuid, graph.volumeId)
    if (result.session.isAshlar) announceLevel(reply)
    if (this.#behind.has(result.brick.child.name)) reply.setInt(BEHIND, 1)
    if (token !== undefined && this.#growth > 0) reply.setUint(ANNOUNCED_GROWTH, this.#growth)
    if (this.#custody !== undefined) reply.setString(LAST_CACHE_LOSS, this.#custody.announcedLoss)
    if (token !== undefined) reply.setInt(KEEPS_STATE, Math.ceil(this.#retention.timeoutMs / 1000))
    this.#pair.admitted(result.session)
    call.reply({ ret: 0, errno: 0, dict: reply })
    if (version === this.#rulesVersion) return
    this.#fence.enforce()
    this.#dropOutdatedHealer(result)
    this.#checkCertificate(result)
    this.#authenticateAgain(result)
  }

  #refuse(call: IncomingCall, { errno, reason, client }: Refused): void {
    const { env, graph } = this.#self
    env.log.info('a client is refused', { reason, errno })
    if (client !== undefined) this.#self.notify({ kind: 'client-refused', ...client })
    const reply = setvolumeReply(graph.process.uuid, graph.volumeId).setString('ERROR', reason)
    call.reply({ ret: -1, errno, dict: reply.setInt('child_up', 0) })
  }

  #noticed(session: Session, notice: ClientNotice): void {
    const { token } = session
    session.notice = notice
    if (notice !== ClientNotice.RECOVERED || token === undefined) return
    this.#retention.release(token)
    this.#records.recovered(token)
  }

  /** Only a connection's own process knows its token. */
  #endAbandoned(notice: string, sender: Session): void {
    const [token = ''] = notice.split(' ', 1)
    const client = this.#clients.get(notice.slice(token.length + 1))
    if (client?.session.token !== token) return
    sender.runAfter(client.session)
    if (client.session.closed) return
    client.session.notice = ClientNotice.RETURNING
    this.#cleanUp(client)
    client.session.connection.close('the client has abandoned the connection')
  }

  /** The late requests of a connection that the client has dropped must not run after those of its next. */
  #predecessorOf({ client, token }: Session): Client | undefined {
    const [prefix, number] = client.split(RECONNECTS)
    const isEarlier = ({ session }: Client): boolean =>
      session.token === token &&
      (session.failoverMs > 0 || token !== undefined) &&
      session.client.startsWith(`${prefix}${RECONNECTS}`) &&
      Number(session.client.split(RECONNECTS)[1]) < Number(number)
    return this.#clients.get(client) ?? [...this.#clients.values()].find(isEarlier)
  }

  #settings(): AdmissionSettings {
    const { texts, options, graph } = this.#self
    return {
      texts,
      options,
      allowInsecure: options['rpc-auth-allow-insecure'],
      byCredentials: admitsByCredentials(options),
      strict: options['strict-auth-accept'],
      hosts: this.#hosts,
      bricks: this.#bricks,
      volumeId: graph.volumeId,
      healGeneration: options[HEAL_GENERATION],
      fence: this.#fence,
      childUp: brick => !this.#down.has(brick.name) && this.#diskQueue?.overdue !== true,
      files: this.#files,
    }
  }

  #disconnected(connection: ServerConnection): void {
    const client = connection.session as Client | undefined
    if (client === undefined) return
    this.#recordAbsence(client.session)
    // A client that unmounts does not wait for its last post-ops. Dropping them would cause heals.
    const queued = this.#diskQueue?.drained(client.session)
    if (queued === undefined) this.#cleanUp(client)
    else void queued.then(() => this.#self.env.clock.after(0, () => this.#cleanUp(client)))
  }

  #recordAbsence(session: Session): void {
    if (session.token !== undefined)
      this.#records.left(session.token, { forGood: hasLeftForGood(session) })
  }

  /** Drops a client's internal locks. Its fds and its applications' locks go to the retention. */
  #cleanUp(client: Client): void {
    const { session } = client
    if (session.closed) return
    session.close()
    this.#recordAbsence(session)
    this.#liveness.forget(session)
    session.connection.session = undefined
    this.#self.env.log.info('a client has disconnected', { client: session.client })
    session.whenIdle(() => {
      if (this.#clients.get(session.client) === client) this.#clients.delete(session.client)
      this.#retention.take(client)
    })
    this.#calls.dropLocks(session)
  }
}
