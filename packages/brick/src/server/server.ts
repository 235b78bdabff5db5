/**
 * protocol/server, the top of a brick's graph: listens, admits clients, turns their calls into
 * fops, and cleans up after disconnects.
 */

import {
  type Address,
  BrickRules,
  type Ctx,
  type Dict,
  type Dropout,
  Errno,
  type Failure,
  failure,
  type GraphEvent,
  type Network,
  onBug,
  ROOT_CTX,
  type Subvolume,
  WATCH_RULES_KEY,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import {
  ANNOUNCED_GENERATION,
  BEHIND,
  BRICK_GENERATION,
  HEAL_GENERATION,
  isOutdatedHealer,
  keepaliveOf,
  OUTDATED_HEALER,
  tlsOf,
} from '@ashlar/formats'
import { openFilesMax } from '@ashlar/sys'
import {
  checkServerTls,
  type IncomingCall,
  NOT_CONNECTED,
  RpcServer,
  type ServerConnection,
  shadowedCertificates,
  tlsFiles,
} from '@ashlar/transport'
import {
  AcceptStatus,
  type AnyProcedure,
  compoundProgram,
  compoundProgram2,
  type CompoundStep,
  fopProgram,
  handshakeProgram,
  livenessProgram,
  type RequestOf,
} from '@ashlar/wire'
import type { BrickServices } from '../services.ts'
import type { Throttle } from '../throttle.ts'
import { admit, type AdmissionSettings, setvolumeReply } from './admission.ts'
import { refusal } from './authentication.ts'
import { Brick } from './brick.ts'
import { Callers } from './callers.ts'
import { mayWait, runCompound } from './compound.ts'
import { DiskQueue } from './disk-queue.ts'
import { FilesShare } from './fd-table.ts'
import { Fence } from './fence.ts'
import { handlerOf } from './fops.ts'
import { HostMatcher } from './host-matcher.ts'
import { Liveness } from './liveness/index.ts'
import type { ServerOptions } from './options.ts'
import { isFailure, structureOf } from './replies.ts'
import { certificateRefusal, isReadOnly, watchCertificate } from './secure-volume.ts'
import {
  type PendingCall,
  pendingCall,
  type ServedClient,
  servedClient,
  type ServerControl,
} from './serving.ts'
import type { Session } from './session.ts'
import { sendUpcall } from './upcalls.ts'

const P = fopProgram.procedures
const H = handshakeProgram.procedures
/**
 * Calls that may block on another lock holder. They do not count as in flight, or the connection
 * could stop being read before the unlock arrives (deadlock).
 */
const BLOCKING: ReadonlySet<AnyProcedure> = new Set<AnyProcedure>([
  P.LK,
  P.INODELK,
  P.FINODELK,
  P.ENTRYLK,
  P.FENTRYLK,
])
/** Maximum number of pending lock requests per client. Further ones fail with ENOLCK. */
const WAITING_LOCKS_MAX = 65_536
/** Maximum total size of those requests, which stay in memory until their reply. */
const WAITING_BYTES_MAX = 64 * 1024 * 1024
/** Procedures that no client calls (protocol-common.h) and that are not fops here. */
const UNSUPPORTED: Failure = Object.freeze(failure(Errno.EOPNOTSUPP))
const IN_FLIGHT_DEFAULT = 256
/** Maximum record size before SETVOLUME, whose dict takes a few KiB and stays in memory. */
const UNTRUSTED_RECORD_BYTES_MAX = 32 * 1024
/** The reads by which background work is throttled. */
const THROTTLED: ReadonlySet<unknown> = new Set([P.READ, P.RCHECKSUM, P.READDIR, P.READDIRP])

/** In a client's id, before the number of its earlier connections. */
const RECONNECTS = '-RECON_NO:-'

const CONNECTIONS_MAX = 16_384
/** Shares of the open file limit. The rest is for the brick's temporary descriptors. */
const FILES_PART = 5 / 8
const CONNECTIONS_PART = 1 / 4

/** The bricks of one process have the same Network, and share its limit on open files. */
const filesShares = new WeakMap<Network, FilesShare>()

interface Client {
  readonly session: Session
  readonly brick: Brick
}

export class Server implements Xlator {
  readonly control: ServerControl = this
  readonly #self: XlatorSelf<ServerOptions>
  readonly #bricks: ReadonlyMap<string, Brick>
  readonly #down = new Set<string>()
  /** The bricks that may have lost acknowledged changes. */
  readonly #behind = new Set<string>()
  readonly #clients = new Map<string, Client>()
  readonly #rpc: RpcServer
  readonly #files: FilesShare
  readonly #hosts: HostMatcher
  /** Incremented by each reconfiguration: the rules can change while a name is being resolved. */
  #rulesVersion = 0
  readonly #callers: Callers
  readonly #fence: Fence
  readonly #liveness: Liveness
  readonly #diskQueue: DiskQueue | undefined
  readonly #throttle: Throttle
  readonly #defaultLruLimit: number
  #address: Address | undefined

  constructor(self: XlatorSelf<ServerOptions>, { throttle, hooks }: BrickServices) {
    this.#self = self
    this.#liveness = new Liveness(self, hooks)
    this.#diskQueue = hooks.disk && new DiskQueue(hooks.disk)
    this.#bricks = new Map(self.children.map(child => [child.name, new Brick(self, child)]))
    this.#hosts = new HostMatcher(self.env)
    this.#callers = new Callers(self.env, self.options)
    this.#fence = new Fence(
      self.env.clock,
      () => self.options[BRICK_GENERATION],
      () => Array.from(this.#clients.values(), ({ session }) => session),
    )
    this.#throttle = throttle
    this.#defaultLruLimit = self.inodes.lruLimit
    this.#applyLruLimit()
    const limit = self.options['rpc.outstanding-rpc-limit']
    const descriptors = openFilesMax()
    const { network } = self.env
    this.#files = filesShares.get(network) ?? new FilesShare(Math.floor(descriptors * FILES_PART))
    filesShares.set(network, this.#files)
    this.#rpc = new RpcServer({
      env: self.env,
      programs: [
        {
          program: fopProgram,
          handle: call => this.#fop(call),
          blocking: row => BLOCKING.has(row),
        },
        ...[compoundProgram, compoundProgram2].map(program => ({
          program,
          handle: (call: IncomingCall) =>
            this.#compound(call as IncomingCall<readonly CompoundStep[]>),
          blocking: (_row: AnyProcedure, steps: unknown) =>
            mayWait(steps as readonly CompoundStep[]),
        })),
        { program: handshakeProgram, handle: call => this.#handshake(call) },
        {
          program: livenessProgram,
          handle: call => {
            const client = this.#clientOf(call)
            if (client !== undefined) this.#liveness.handle(call, client.session)
          },
        },
      ],
      arrived: () => this.#liveness.wake(),
      disconnected: connection => this.#disconnected(connection),
      keepalive: () => keepaliveOf(self.options),
      tls: () => tlsOf(self.options, self.env.network),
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
  }

  async stop(): Promise<void> {
    this.#fence.stop()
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
    for (const client of this.#clients.values()) {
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
    for (const { session } of this.#clients.values()) yield servedClient(session)
  }

  dropouts(): Dropout[] {
    return this.#liveness.dropouts.recent()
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

  #fop(call: IncomingCall): void {
    const client = this.#clientOf(call)
    if (client === undefined) return
    const handler = handlerOf(call.row, client.session)
    if (handler === undefined) {
      call.reply(call.row === P.NULL ? call.row.reply.zero : structureOf(call.row, UNSUPPORTED))
      return
    }
    const { session, brick } = client
    const run = (ctx: Ctx): Promise<object> => {
      this.#liveness.running(session, call.row, call.args, call.credential)
      return handler({ brick, session, ctx, args: call.args as never })
    }
    if (session.priorityOf(call.credential) !== 'client' && THROTTLED.has(call.row)) {
      const { size, length = size } = call.args as { size: number; length?: number }
      this.#run(call, session, false, ctx => this.#throttle.turn(length).then(() => run(ctx)))
    } else if (call.row === P.IPC) {
      this.#run(call, session, false, ctx => run(ctx).then(reply => this.#withRules(reply)))
    } else this.#run(call, session, BLOCKING.has(call.row), run)
  }

  /** Adds this translator's rule to the reply to a subscription (core/change-watch.ts). */
  #withRules(reply: { xdata?: Dict }): object {
    const rules = reply.xdata?.getNumber(WATCH_RULES_KEY)
    if (rules !== undefined && this.#callers.replacesIdentities)
      reply.xdata?.setUint(WATCH_RULES_KEY, rules | BrickRules.IDENTITY)
    return reply
  }

  #compound(call: IncomingCall<readonly CompoundStep[]>): void {
    const client = this.#clientOf(call)
    if (client === undefined) return
    const { session, brick } = client
    const { args: steps, credential } = call
    const run = async (ctx: Ctx): Promise<object> => {
      const reply = await runCompound({
        brick,
        session,
        ctx,
        credential,
        callers: this.#callers,
        liveness: this.#liveness,
        steps,
      })
      // The client may have disconnected while locks were being granted to it.
      if (session.closed) this.#dropLocks(session)
      return reply
    }
    this.#run(call, session, mayWait(steps), run)
  }

  /** The call's client. Rejects the call if the connection has not been admitted. */
  #clientOf(call: IncomingCall): Client | undefined {
    const client = call.connection.session as Client | undefined
    if (client === undefined) call.refuse(AcceptStatus.GARBAGE_ARGS)
    return client
  }

  /** Runs a call and replies. `waits`: it may block until another owner unlocks. */
  #run(
    call: IncomingCall,
    session: Session,
    waits: boolean,
    run: (ctx: Ctx) => Promise<object>,
  ): void {
    if (session.priorityOf(call.credential) === 'client') this.#throttle.clientSeen = true
    if (session.rejects(call.row, call.args))
      return call.reply(structureOf(call.row, NOT_CONNECTED))
    if (waits) {
      if (
        session.waiting >= WAITING_LOCKS_MAX ||
        session.waitingBytes + call.size > WAITING_BYTES_MAX
      ) {
        call.reply(structureOf(call.row, failure(Errno.ENOLCK)))
        return
      }
      session.waiting += 1
      session.waitingBytes += call.size
    } else session.begun()
    attempt(() => this.#asCaller(call, session, run)).then(
      result => {
        if (waits) this.#waited(call, session, result)
        else session.ended()
        // A fence fails blocked locks with EAGAIN, which the client would take for contention.
        call.reply(
          structureOf(
            call.row,
            waits && session.rejects(call.row, call.args) ? NOT_CONNECTED : result,
          ),
        )
      },
      (bug: unknown) => {
        if (waits) this.#waited(call, session, UNSUPPORTED)
        else session.ended()
        this.#bug(call, bug)
      },
    )
  }

  #asCaller(
    call: IncomingCall,
    session: Session,
    run: (ctx: Ctx) => Promise<object>,
  ): Promise<object> {
    const { credential, row, args } = call
    const identity = this.#callers.identify(credential, session.trusted)
    const turn = this.#diskQueue?.enter(
      session,
      Array.isArray(args) ? (args as CompoundStep[]) : [call],
    )
    if (turn === undefined && !(identity instanceof Promise))
      return run(session.ctx(credential, identity))
    const { fences } = session
    return Promise.all([identity, turn]).then(([resolved]) =>
      session.rejects(row, args, fences) ? NOT_CONNECTED : run(session.ctx(credential, resolved)),
    )
  }

  /** Accounts for a completed lock request. */
  #waited(call: IncomingCall, session: Session, result: object): void {
    session.waiting -= 1
    session.waitingBytes -= call.size
    // The lock was granted after the client disconnected or was fenced.
    if (session.closed && !isFailure(result)) this.#dropLocks(session)
    else if (session.fenced && !isFailure(result))
      session.whenIdle(() => this.#self.clientFenced(session.client))
  }

  /**
   * Handles a translator's exception. An assertion ends the process; others fail the call with EIO.
   */
  #bug(call: IncomingCall, bug: unknown): void {
    onBug(this.#self.env, `the fop ${call.row.name}`)(bug)
    call.reply(structureOf(call.row, failure(Errno.EIO)))
  }

  #handshake(call: IncomingCall): void {
    switch (call.row) {
      case H.SETVOLUME:
        this.#setvolume(call).catch((bug: unknown) => this.#bug(call, bug))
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
    if (dict === undefined || connection.session !== undefined) {
      call.reply({ ret: -1, errno: Errno.EINVAL, dict: undefined })
      return
    }
    const version = this.#rulesVersion
    const result = await admit(connection, dict, this.#settings())
    if ('errno' in result) {
      env.log.info('a client is refused', { reason: result.reason, errno: result.errno })
      const reply = setvolumeReply(graph.process.uuid, graph.volumeId).setString(
        'ERROR',
        result.reason,
      )
      call.reply({ ret: -1, errno: result.errno, dict: reply.setInt('child_up', 0) })
      return
    }
    const taken = (): boolean => !connection.open || connection.session !== undefined
    const { client } = result.session
    // The same client has reconnected, so its old connection is dead: clean that up first.
    for (let before; !taken() && (before = this.#predecessorOf(client)) !== undefined; ) {
      const { session } = before
      this.#cleanUp(before)
      if (session.client !== client) session.connection.close('the client has reconnected')
      await new Promise<void>(done => session.whenIdle(done))
    }
    if (taken()) {
      call.reply({ ret: -1, errno: Errno.EINVAL, dict: undefined })
      return
    }
    connection.session = result
    connection.trusted()
    result.session.healSerial = this.#liveness.heals.publish()
    result.session.expiry = watchCertificate(connection, env.clock, () =>
      tlsOf(this.#self.options, env.network),
    )
    this.#clients.set(client, result)
    env.log.info('a client is admitted', { client, brick: result.brick.child.name })
    const reply = setvolumeReply(graph.process.uuid, graph.volumeId)
    if (this.#behind.has(result.brick.child.name)) reply.setInt(BEHIND, 1)
    call.reply({ ret: 0, errno: 0, dict: reply })
    if (version === this.#rulesVersion) return
    this.#fence.enforce()
    this.#dropOutdatedHealer(result)
    this.#checkCertificate(result)
    this.#authenticateAgain(result)
  }

  /** The late requests of a connection that the client has dropped must not run after those of its next. */
  #predecessorOf(client: string): Client | undefined {
    const [prefix, number] = client.split(RECONNECTS)
    const isEarlier = ({ session }: Client): boolean =>
      session.failoverMs > 0 &&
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
      strict: options['strict-auth-accept'],
      hosts: this.#hosts,
      bricks: this.#bricks,
      volumeId: graph.volumeId,
      healGeneration: options[HEAL_GENERATION],
      fence: this.#fence,
      childUp: brick => !this.#down.has(brick.name),
      files: this.#files,
    }
  }

  #disconnected(connection: ServerConnection): void {
    const client = connection.session as Client | undefined
    if (client === undefined) return
    // A client that unmounts does not wait for its last post-ops. Dropping them would cause heals.
    const queued = this.#diskQueue?.drained(client.session)
    if (queued === undefined) this.#cleanUp(client)
    else void queued.then(() => this.#self.env.clock.after(0, () => this.#cleanUp(client)))
  }

  /** Cleans up after a client: flushes and releases its fds, and drops its locks. */
  #cleanUp(client: Client): void {
    const { session, brick } = client
    if (session.closed) return
    session.close()
    this.#liveness.forget(session)
    session.connection.session = undefined
    this.#self.env.log.info('a client has disconnected', { client: session.client })
    session.whenIdle(() => {
      if (this.#clients.get(session.client) === client) this.#clients.delete(session.client)
      const ctx = { ...ROOT_CTX, client: session.client }
      for (const fd of session.fds.clear()) {
        brick.child
          .flush(ctx, { fd })
          .catch(onBug(this.#self.env, 'a flush'))
          .finally(() => fd.unref())
      }
    })
    this.#dropLocks(session)
  }

  /**
   * Drops the client's locks once its running fops have finished. Otherwise a write delayed by a
   * slow disk could land after a heal, or after the next lock holder's write.
   */
  #dropLocks(session: Session): void {
    session.whenIdle(() => this.#self.clientGone(session.client))
  }
}

/** Calls `run`, turning a synchronous exception into a rejection. */
function attempt<R>(run: () => Promise<R>): Promise<R> {
  try {
    return run()
  } catch (bug) {
    return Promise.reject(bug as Error)
  }
}
