/**
 * Peer: the handshake and reconnect state machine for one brick
 * (xlators/protocol/client/src/client-handshake.c).
 *
 *     connect ─▶ DUMP ─▶ glusterd? PORTBYBRICK, connect to the brick's port ─┐
 *        ▲         └──▶ brick: SETVOLUME ─▶ reopen fds ─▶ ready              │
 *        └───────────── back-off ◀─ any failure ◀────────────────────────────┘
 *
 * If glusterd does not reply, the brick's last port is tried before the attempt counts as failed.
 * If the brick does not run, the client stays connected to an Ashlar glusterd, which announces its return.
 */

import {
  type Address,
  brickCapabilities,
  type Capabilities,
  Dict,
  Errno,
  GLUSTERD_PORT,
  type KeepaliveOptions,
  Level,
  NO_CAPABILITIES,
  onBug,
  sharedLevel,
  SpecialPid,
  TLS_FAILURE,
  TLS_FAILURES_MAX,
  type TlsSettings,
  type XlatorSelf,
} from '@ashlar/core'
import {
  ANNOUNCED_GENERATION,
  ANNOUNCED_GROWTH,
  BEHIND,
  BRICK_GENERATION,
  GROWTH,
  keepaliveOf,
  OUTDATED_CLIENT,
  tlsOf,
} from '@ashlar/formats'
import { isFailure, RpcClient } from '@ashlar/transport'
import {
  AuthFlavor,
  batchProgram,
  compoundProgram,
  type Credential,
  DUMP_ID,
  dumpProgram,
  fopProgram,
  handshakeProgram,
  livenessProgram,
  MANAGEMENT_CREDENTIAL,
  portmapProgram,
  portWatchCallbacks,
  portWatchProgram,
  type Reader,
} from '@ashlar/wire'
import { BrickCache } from './brick-cache.ts'
import { ClientState } from './client-state.ts'
import { LastPort } from './last-port.ts'
import { isBlockingLock, Liveness } from './liveness.ts'
import { waitsForLock } from './lock-waits.ts'
import type { ClientOptions } from './options.ts'
import { setvolumeRequest } from './setvolume.ts'

/** The credential of SETVOLUME and of the client's own requests. */
export const BRICK_CREDENTIAL: Credential = {
  ...MANAGEMENT_CREDENTIAL,
  flavor: AuthFlavor.GLUSTERFS_V3,
}

/**
 * Maximum reconnect delay of the self-heal daemon, which starts healing when it connects. There is
 * one daemon per server, so it can retry more often than the many mounts.
 */
const HEALER_RETRY_MAX_MS = 250

/** A watch is silent, so only the kernel's probes detect that glusterd's server has lost power or rebooted. */
const WATCH_KEEPALIVE: KeepaliveOptions = { idle: 1, interval: 1, probes: 5, unacknowledged: 6 }

/** Least time between two attempts to create the mounted subdirectory on this brick. */
const SUBDIRECTORY_HEAL_INTERVAL_MS = 30_000

const CREDENTIALS_HINT =
  "it admits only clients with credentials from 'gluster client create'. Use the option credentials=FILE"

const CLEARTEXT_REFUSAL =
  "require-tls is set, but the volume is not encrypted. Run 'gluster volume secure VOLUME on'"

const OLD_BRICK =
  'runs Ashlar 0.4 or earlier, which cannot serve this client. Upgrade its server to 0.5.0 or later, and restart the brick'

/** True if the brick has listed the program in its reply to DUMP. */
type Serves = (program: { readonly number: number; readonly version: number }) => boolean

export interface PeerEvents {
  /** SETVOLUME succeeded: reopen fds. Fops may be sent when this resolves. */
  readonly admitted: () => Promise<void>
  /** The connection closed, and its fd numbers are void. */
  readonly lost: () => void
  readonly up: (behind: boolean) => void
  readonly down: () => void
  /** The brick rejected this client. */
  readonly refused: (reason: string) => void
  readonly callback: (program: number, procedure: number, reader: Reader) => void
}

export class Peer {
  readonly rpc: RpcClient
  readonly liveness: Liveness
  readonly state: ClientState
  readonly cache = new BrickCache(() => this.#brick)
  readonly #self: XlatorSelf<ClientOptions>
  readonly #events: PeerEvents
  /** The port from the portmap. Valid for one attempt. */
  #brickPort: number | undefined
  #atBrickPort = false
  readonly #lastPort: LastPort
  /** The current attempt goes to the last port, which another brick may have got since. */
  #guessing = false
  #ready = false
  #capabilities: Capabilities = NO_CAPABILITIES
  #batches = false
  /** As the brick has last announced it. */
  #growth = 0
  #admitted = false
  #behind = false
  #announced: 'up' | 'down' | undefined
  /** Connection generation. A handshake is abandoned when it changes. */
  #connections = 0
  /** The generation of the last connection that has waited at glusterd for the brick's port. */
  #watchingConnection: number | undefined
  #handshakes = 0
  #nextHealAt = Number.NEGATIVE_INFINITY
  /** The brick may admit privileged ports only (server.allow-insecure off): use one from now on. */
  #refusedOnce = false
  /** The current connection or attempt uses TLS. */
  #encrypted = false
  /** The current connection is waiting for its first reply. */
  #silent = false
  #tlsFailures = 0
  /** `HOST:/PATH` for which the current connection or attempt was made. */
  #target: string
  /** The brick generation that this connection has last sent. */
  #sentGeneration = 0

  constructor(self: XlatorSelf<ClientOptions>, events: PeerEvents) {
    this.#self = self
    this.#events = events
    this.#target = this.#brick
    this.#lastPort = new LastPort(self.env, () => this.#brick)
    this.state = new ClientState(self, dict => this.#amendSetvolume(dict))
    this.rpc = new RpcClient({
      env: self.env,
      name: self.name,
      address: () => this.#nextAddress(),
      connected: () => this.#connected(),
      disconnected: reason => this.#disconnected(reason),
      timingOut: () => this.state.closing({ forGood: false }),
      mayBlock: isBlockingLock,
      isUntimed: waitsForLock,
      tls: () => this.#nextTls(),
      callback: (program, procedure, reader) => {
        // glusterd's FETCHSPEC must not be taken for a brick's, which means that the volfile is outdated.
        if (!this.#isWatching) events.callback(program, procedure, reader)
        else if (procedure === portWatchCallbacks.PORT.num)
          this.#usePort(portWatchCallbacks.PORT.request.decode(reader).port)
      },
      pingTimeoutMs: self.options['ping-timeout'] * 1000,
      frameTimeoutMs: self.options['frame-timeout'] * 1000,
      keepalive: () => (this.#isWatching ? WATCH_KEEPALIVE : keepaliveOf(self.options)),
      // A host has 359 privileged ports for each destination, and all bricks share a glusterd.
      privilegedPort: () => this.#atBrickPort && this.#wantsPrivilegedPort,
      ...(self.graph.process.clientPid === SpecialPid.SELF_HEALD
        ? { retryMaxMs: HEALER_RETRY_MAX_MS }
        : {}),
    })
    this.liveness = new Liveness(self, this.rpc, {
      drop: () => {
        this.#connections += 1
        this.state.closing({ forGood: false })
        this.rpc.stop()
        this.#closed()
      },
      isConnecting: () => !this.#admitted && !this.#isWatching,
      fenceChanged: () => {
        if (!this.#ready) return
        if (this.liveness.fenced) events.down()
        else events.up(this.#behind)
      },
    })
  }

  /** Fops may be sent. */
  get ready(): boolean {
    return this.#ready
  }

  /** Those of the brick that has last admitted this client. */
  get capabilities(): Capabilities {
    return this.#capabilities
  }

  get batches(): boolean {
    return this.#batches
  }

  reconfigure(): void {
    this.rpc.setPingTimeout(this.#self.options['ping-timeout'] * 1000)
    this.rpc.keepaliveChanged()
    if (this.rpc.connected && this.#lacksTls) this.#later('TLS is required now')
    if (this.#target !== this.#brick) {
      // The old brick may still run, and would acknowledge writes that the new one lacks.
      this.#target = this.#brick
      this.#brickPort = undefined
      this.rpc.settled()
      this.#later('the brick has been replaced')
    }
    this.liveness.reconfigure()
    // A remove-brick can have undone the add-brick, so that no new graph follows.
    this.hasGrowth(this.#growth)
    this.#sendGeneration()
  }

  get #brick(): string {
    const { options } = this.#self
    return `${options['remote-host']}:${options['remote-subvolume']}`
  }

  /** Call with the number that the brick has announced. */
  hasGrowth(growth: number): void {
    const { graph, name, options } = this.#self
    this.#growth = growth
    // The leaf for a snapshot daemon has no number.
    graph.growth = Math.max(graph.growth, options[GROWTH])
    if (growth > options[GROWTH]) graph.outgrownLeaves.add(name)
    else graph.outgrownLeaves.delete(name)
  }

  /** Reports a new volfile without reconnecting, which would drop the locks and fail the fops in flight. */
  #sendGeneration(): void {
    const generation = this.#self.options[BRICK_GENERATION]
    if (!this.#admitted || !this.#capabilities.isAshlar || generation === this.#sentGeneration)
      return
    this.#sentGeneration = generation
    this.#amendSetvolume(new Dict().setUint(ANNOUNCED_GENERATION, generation))
  }

  #amendSetvolume(dict: Dict): void {
    this.rpc.cast(
      handshakeProgram,
      handshakeProgram.procedures.SETVOLUME,
      { dict },
      BRICK_CREDENTIAL,
    )
  }

  get #wantsTls(): boolean {
    const { options } = this.#self
    return (
      options['transport.socket.ssl-enabled'] &&
      options['transport.socket.connect-path'] === undefined
    )
  }

  get #wantsPrivilegedPort(): boolean {
    return this.#refusedOnce || !this.#self.options['client-bind-insecure']
  }

  /** The current connection must not carry the volume's data. */
  get #lacksTls(): boolean {
    return this.#wantsTls && !(this.#encrypted && this.#atBrickPort)
  }

  /** The volume's options apply to a brick's port, and `secure-access` to glusterd's. */
  #nextTls(): TlsSettings | undefined {
    const { options, env } = this.#self
    const tls = this.#atBrickPort ? tlsOf(options, env.network) : env.network.secureAccess?.()
    this.#encrypted = tls !== undefined
    return tls
  }

  #nextAddress(): Address {
    const { options } = this.#self
    const path = options['transport.socket.connect-path']
    if (path !== undefined) return { path }
    // The volfile names no host for the snapshot daemon, which runs on every server.
    const host = options['remote-host'] ?? this.#self.graph.process.volfileServer?.() ?? 'localhost'
    // `remote-port` is the brick's own port, or that of a glusterd which then names the brick's.
    const port = this.#brickPort ?? options['remote-port']
    this.#atBrickPort = this.#brickPort !== undefined
    this.#brickPort = undefined
    if (!this.#atBrickPort) {
      this.#guessing = false
      this.#lastPort.awaitGlusterd(() => this.#tryLastPort())
    }
    return { host, port: port ?? GLUSTERD_PORT }
  }

  /** Returns false unless an attempt at glusterd has failed, and the brick's last port is known. */
  #tryLastPort(): boolean {
    const { port } = this.#lastPort
    this.#lastPort.stopWaiting()
    if (this.#atBrickPort || port === undefined) return false
    this.#brickPort = port
    this.#guessing = true
    this.#connections += 1
    this.rpc.reconnect('now')
    return true
  }

  #connected(): void {
    const connection = ++this.#connections
    this.#silent = true
    this.#handshake(connection).catch((bug: unknown) => {
      onBug(this.#self.env, 'the handshake')(bug)
      if (connection === this.#connections) this.#later('an exception')
    })
  }

  /** Also called for failed connection attempts. */
  #disconnected(reason: string): void {
    this.#connections += 1
    this.state.closed(reason)
    // The brick is not known to be down. Reporting that would let a new graph come up without it.
    if (this.#tryLastPort()) return
    // `remote-port` may be the brick's own port, where a brick with TLS rejects cleartext.
    if (this.#silent && this.#lacksTls) this.#brickPort = this.#self.options['remote-port']
    this.#silent = false
    if (reason.startsWith(TLS_FAILURE) && !this.#guessing) {
      // The reverse: TLS that was meant for a glusterd may have reached a brick without it.
      if (!this.#atBrickPort) this.#brickPort = this.#self.options['remote-port']
      this.#tlsFailed(reason)
    }
    this.#closed()
  }

  /** A pending mount fails; an established one keeps retrying. */
  #tlsFailed(reason: string): void {
    if (++this.#tlsFailures !== TLS_FAILURES_MAX) return
    const { options, env } = this.#self
    const brick = this.#brick
    env.log.warning('no TLS connection to the brick', { brick, reason })
    const lacking =
      options['transport.socket.ssl-pool-authority'] &&
      (env.network.credentials?.() ?? options['transport.socket.ssl-own-cert']) === undefined
    this.#events.refused(
      lacking ? `${CREDENTIALS_HINT} (${brick}: ${reason})` : `${brick}: ${reason}`,
    )
  }

  #closed(): void {
    this.#lastPort.stopWaiting()
    this.#admitted = false
    this.state.closed()
    this.cache.isConnected = false
    this.liveness.end()
    this.liveness.needsPartner = false
    this.#events.lost()
    this.#reportDown()
  }

  #reportDown(): void {
    this.#ready = false
    this.state.down()
    if (this.#announced === 'down') return
    if (this.#announced === 'up') this.#self.env.log.info('disconnected from the brick')
    this.#announced = 'down'
    this.#events.down()
  }

  /** Drops this connection and retries after the backoff. */
  #later(reason: string): void {
    this.#self.env.log.debug('the brick is not available yet', { reason })
    this.#connections += 1
    this.state.closing({ forGood: false })
    this.rpc.reconnect('later')
    this.#closed()
  }

  async #handshake(connection: number): Promise<void> {
    const current = (): boolean => connection === this.#connections
    const { DUMP } = dumpProgram.procedures
    const dump = await this.rpc.call(dumpProgram, DUMP, { id: DUMP_ID })
    if (!current()) return
    this.#silent = false
    if (isFailure(dump) || dump.ret < 0) return this.#later('no list of programs')
    const has: Serves = program =>
      dump.programs.some(each => each.number === program.number && each.version === program.version)
    if (has(portmapProgram) && !has(fopProgram) && !this.#atBrickPort)
      return this.#queryPortmap(current, has)
    this.#lastPort.stopWaiting()
    if (!has(fopProgram)) return this.#later('it does not serve GlusterFS 4.x v1')
    if (this.#lacksTls) {
      this.#brickPort = this.#self.options['remote-port']
      if (this.#atBrickPort || this.#brickPort === undefined)
        return this.#later('it has not been reached with TLS')
      // The brick is not down. Reporting that would let the graph come up without it.
      this.#connections += 1
      return this.rpc.reconnect('now')
    }
    const { 'remote-port': ownPort } = this.#self.options
    if (this.#wantsPrivilegedPort && !this.#atBrickPort && ownPort !== undefined) {
      // `remote-port` is the brick's own port, and was reached from an unprivileged one.
      this.#brickPort = ownPort
      this.#connections += 1
      return this.rpc.reconnect('now')
    }
    if (!this.#encrypted && !this.#allowCleartext()) return
    this.#tlsFailures = 0
    return this.#setvolume(current, has)
  }

  #allowCleartext(): boolean {
    const { network, log } = this.#self.env
    if (network.requiresTls === true) {
      this.#refuse(CLEARTEXT_REFUSAL)
      return false
    }
    if (network.credentials?.() !== undefined)
      log.warning('the volume is not secure: data is sent in cleartext', { brick: this.#brick })
    return true
  }

  /** This client does not use the brick. A pending mount fails; an established one keeps retrying. */
  #refuse(reason: string): void {
    this.#self.env.log.warning(reason, { brick: this.#brick })
    // The refusal comes first, because a set may come up as soon as this brick counts as down.
    this.#events.refused(reason)
    this.#later(reason)
  }

  async #queryPortmap(current: () => boolean, serves: Serves): Promise<void> {
    const { PORTBYBRICK } = portmapProgram.procedures
    const brick = this.#self.options['remote-subvolume'] as string
    const answer = await this.rpc.call(portmapProgram, PORTBYBRICK, { brick })
    if (!current()) return
    if (isFailure(answer)) return this.#later('no reply to PORTBYBRICK')
    const port = answer.ret < 0 ? 0 : answer.port
    if (port > 0 || !serves(portWatchProgram)) return this.#usePort(port)
    this.#lastPort.named(undefined)
    this.#watchingConnection = this.#connections
    this.rpc.keepaliveChanged()
    this.rpc.cast(
      portWatchProgram,
      portWatchProgram.procedures.WATCH,
      { brick },
      MANAGEMENT_CREDENTIAL,
    )
    this.#closed()
  }

  get #isWatching(): boolean {
    return this.#watchingConnection === this.#connections
  }

  /** Connects to the port that glusterd has named, or retries later if that is 0. */
  #usePort(port: number): void {
    this.#brickPort = port > 0 ? port : undefined
    this.#lastPort.named(this.#brickPort)
    if (this.#brickPort === undefined) return this.#later('glusterd knows no port of the brick')
    this.#connections += 1
    this.rpc.reconnect('now')
  }

  async #setvolume(current: () => boolean, serves: Serves): Promise<void> {
    const { SETVOLUME } = handshakeProgram.procedures
    const dict = setvolumeRequest(this.#self, this.#handshakes++, this.state.token)
    this.#sentGeneration = this.#self.options[BRICK_GENERATION]
    const answer = await this.rpc.call(handshakeProgram, SETVOLUME, { dict }, BRICK_CREDENTIAL)
    if (!current()) return
    if (isFailure(answer)) return this.#later('no reply to SETVOLUME')
    if (answer.ret < 0 && this.#guessing && !isOwnRejection(answer.dict))
      return this.#later('its last port does not admit this client')
    if (answer.ret < 0) {
      const healed = answer.errno === Errno.ENOENT && (await this.#healSubdirectory())
      if (!current()) return
      if (!healed) return this.#rejected(answer.errno, answer.dict)
      this.#connections += 1
      return this.rpc.reconnect('now')
    }
    // Every Ashlar brick serves compounds, and no GlusterFS brick does.
    const level = serves(compoundProgram) ? sharedLevel(answer.dict) : Level.GLUSTERFS
    if (level === undefined) return this.#refuse(`the brick ${this.#brick} ${OLD_BRICK}`)
    this.#capabilities = brickCapabilities(level)
    this.#batches = serves(batchProgram)
    this.state.admitted(answer.dict, dict.getString('process-uuid') as string)
    this.cache.admitted(answer.dict)
    this.hasGrowth(answer.dict?.getNumber(ANNOUNCED_GROWTH) ?? 0)
    const childUp = answer.dict?.getNumber('child_up') ?? 1
    this.#behind = answer.dict?.has(BEHIND) === true
    if (serves(livenessProgram)) {
      const works = await this.liveness.begin()
      if (!current()) return
      if (!works) return this.#later('its disk makes no progress')
    }
    this.liveness.isReopening = true
    await this.#events.admitted()
    if (!current()) return
    this.liveness.isReopening = false
    this.rpc.settled()
    this.#admitted = true
    this.#sendGeneration()
    if (childUp === 0) this.#reportDown()
    else this.childUp()
  }

  /** The brick lacks the mounted subdirectory, as after add-brick. Returns true if it may have it now. */
  async #healSubdirectory(): Promise<boolean> {
    const { graph, env } = this.#self
    const now = env.clock.monotonic()
    if (graph.process.subdirectory === undefined || now < this.#nextHealAt) return false
    this.#nextHealAt = now + SUBDIRECTORY_HEAL_INTERVAL_MS
    return graph.healSubdirectory()
  }

  /** Handles a failed SETVOLUME. A pending mount fails; an established one keeps retrying. */
  #rejected(errno: Errno, dict: Dict | undefined): void {
    const reason = dict?.getString('ERROR') ?? ''
    this.#self.env.log.warning('the brick rejected this client', { reason, errno })
    if (reason === OUTDATED_CLIENT) this.#self.graph.process.volfileOutdated?.()
    if (errno === Errno.EACCES && !this.#refusedOnce) {
      this.#refusedOnce = true
      return this.#later(reason)
    }
    const refusal =
      (errno === Errno.EACCES && reason !== '') ||
      ((errno === Errno.ENOENT || errno === Errno.ENOTDIR) &&
        this.#self.graph.process.subdirectory !== undefined)
    this.#later(reason)
    if (refusal) this.#events.refused(reason)
  }

  /** Reports child-up, after a CHILD_UP callback or a completed handshake. */
  childUp(): void {
    if (!this.#admitted || this.#announced === 'up') return
    this.#ready = true
    this.state.up()
    this.#announced = 'up'
    this.#self.env.log.info('connected to the brick')
    if (!this.liveness.fenced) this.#events.up(this.#behind)
  }

  /** Reports child-down, after a CHILD_DOWN callback. */
  childDown(): void {
    this.#reportDown()
  }
}

/** True if a rejection can only have come from the right brick. */
function isOwnRejection(dict: Dict | undefined): boolean {
  return dict?.getString('ERROR') === OUTDATED_CLIENT
}
