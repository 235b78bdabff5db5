/**
 * RpcClient: calls to one server over one connection, which reconnects automatically.
 *
 * Calls are never queued while disconnected, and never retransmitted: they fail with ENOTCONN. As
 * in GlusterFS, so does a call that the server's RPC layer rejects (rpc/rpc-lib/src/rpc-clnt.c).
 */

import {
  type Address,
  addressText,
  BufferPool,
  type Env,
  Errno,
  type Failure,
  failure,
  type KeepaliveOptions,
  type LinkSample,
  type Timer,
  type TlsSettings,
} from '@ashlar/core'
import {
  AcceptStatus,
  type Credential,
  decodeCall,
  decodeMessageStart,
  decodeReply,
  dumpProgram,
  encodeCallHead,
  MANAGEMENT_CREDENTIAL,
  MessageType,
  type Procedure,
  type Program,
  type Reader,
  WireError,
} from '@ashlar/wire'
import { type ConnectionEvents, type Recyclable, RpcConnection } from './connection.ts'
import { isPortTaken, PRIVILEGED_PORT_ATTEMPTS, randomPrivilegedPort } from './privileged-ports.ts'

/** Number of large reply buffers kept for reuse. */
const SPARE_RECORDS_MAX = 4
/**
 * Reconnect backoff: the delay doubles after each attempt, up to a maximum. The maximum is lower
 * for the first `SOON_MS` after a disconnect, when the server is probably just restarting.
 */
const RETRY_FIRST_MS = 50
const RETRY_MAX_MS = 3000
const RETRY_SOON_MS = 1000
const SOON_MS = 60_000
/** Timeout of a connection attempt. */
const CONNECT_TIMEOUT_MS = 10_000
/** A call without a reply fails after this time (GlusterFS's frame-timeout). */
const FRAME_TIMEOUT_MS = 1800 * 1000
/** The ping timeout is measured in this many ticks. */
const PING_TICKS = 16
/** Silent ticks before a ping is sent. */
const PING_AFTER_TICKS = 4
/**
 * Silent ticks before disconnecting. One tick allows for the partial first one, and one for the
 * failover, so that no caller waits longer than the ping timeout.
 */
const PING_SILENT_TICKS = PING_TICKS - 2
/** Interval of the frame-timeout check when pings are off. */
const SWEEP_MS = 10_000

/** Maximum delay of a lazy call, which waits to be batched with another. */
export const LAZY_MS = 1

/** The failure of every call without a connection. */
export const NOT_CONNECTED: Failure = Object.freeze(failure(Errno.ENOTCONN))

/** True if `call` returned a failure instead of a reply. */
export function isFailure<R extends object>(reply: R | Failure): reply is Failure {
  return (reply as Failure).ok === false
}

export interface RpcClientOptions {
  readonly env: Env
  /** The peer's name, for the log. */
  readonly name: string
  /** Called before each connection attempt. */
  readonly address: () => Address
  /** The connection is established; start the handshake. */
  readonly connected: () => void
  /**
   * The connection closed and all outstanding calls have failed, or an attempt failed. Not called
   * for `stop` and `reconnect`.
   */
  readonly disconnected?: (reason: string) => void
  /** A call from the server. Decode the arguments before returning. */
  readonly callback?: (program: number, procedure: number, reader: Reader) => void
  /** 0 = no pings. */
  readonly pingTimeoutMs?: number
  readonly frameTimeoutMs?: number
  readonly connectTimeoutMs?: number
  /** Longest wait before a new attempt. */
  readonly retryMaxMs?: number
  /** The ping timeout is about to close the connection. A last `cast` is still sent. */
  readonly timingOut?: () => void
  /** True for a call that may wait for ever although the server works. */
  readonly mayBlock?: (row: unknown, args: unknown) => boolean
  /** True for a call that the frame timeout must not end. */
  readonly isUntimed?: (row: unknown, args: unknown) => boolean
  /** Keepalive settings, which detect a dead server while no call is outstanding. */
  readonly keepalive?: () => KeepaliveOptions
  /** True: connect from a port below 1024. A process without that privilege uses any port. */
  readonly privilegedPort?: () => boolean
  /** If the privileged ports are taken, any port is used. Otherwise the attempt fails. */
  readonly fallsBackToAnyPort?: boolean
  /** Called for each connection attempt, after `address`. With settings, TCP is used with TLS. */
  readonly tls?: () => TlsSettings | undefined
}

class Pending {
  readonly row: Procedure<never, unknown>
  readonly resolve: (reply: never) => void
  readonly started: number
  /** The calls of `sample` that it has outlasted. */
  samples = 0
  mayBlock = false
  isUntimed = false

  constructor(row: Procedure<never, unknown>, resolve: (reply: never) => void, started: number) {
    this.row = row
    this.resolve = resolve
    this.started = started
  }
}

export class RpcClient {
  readonly #options: RpcClientOptions
  readonly #pending = new Map<number, Pending>()
  readonly #pool = new BufferPool(SPARE_RECORDS_MAX)
  #connection: RpcConnection | undefined
  #open = false
  #running = false
  #xid = 0
  #retryMs = RETRY_FIRST_MS
  /** When the last good connection was lost. */
  #disconnectedAt: number | undefined
  #retry: Timer | undefined
  #connecting: Timer | undefined
  /** A second attempt beside one whose SYN has no reply. The first that opens becomes the connection. */
  #spare: RpcConnection | undefined
  #redial: Timer | undefined
  #pingTimeoutMs: number
  #tick: Timer | undefined
  /** Sum of all ticks: a coarse clock for the age of calls. */
  #elapsed = 0
  #seen = 0
  #queued = 0
  #silentTicks = 0
  #sampled = { xid: 0, activity: 0, taken: 0, queued: 0 }
  /** Called once, at the next call that expects a reply. */
  onNextCall: (() => void) | undefined

  constructor(options: RpcClientOptions) {
    this.#options = options
    this.#pingTimeoutMs = options.pingTimeoutMs ?? 0
  }

  get connected(): boolean {
    return this.#open
  }

  get outstanding(): number {
    return this.#pending.size
  }

  /** The address of the current connection or attempt. */
  get address(): Address | undefined {
    return this.#connection?.stream?.remote
  }

  /** Describes the time since the previous sample. */
  sample(): LinkSample {
    const before = this.#sampled
    const { activity = 0, bytesSent = 0, stream } = this.#connection ?? {}
    const queued = stream?.queued ?? 0
    const taken = bytesSent - queued
    this.#sampled = { xid: this.#xid, activity, taken, queued }
    let overdue: LinkSample['overdue']
    for (const pending of this.#pending.values()) {
      pending.samples += 1
      if (pending.samples > 2 && overdue !== 'fop') overdue = pending.mayBlock ? 'lock' : 'fop'
    }
    const waits = this.#pending.size > 0
    // Only a full socket buffer that makes room proves that the peer takes data.
    const drains = before.queued > 0 && taken > before.taken
    return {
      idle: !waits && this.#xid === before.xid,
      silent: waits && activity === before.activity && !drains,
      overdue,
    }
  }

  setPingTimeout(ms: number): void {
    this.#pingTimeoutMs = ms
    this.#tick?.cancel()
    this.#tick = undefined
    this.#silentTicks = 0
    if (this.#pending.size > 0) this.#armTick()
  }

  start(): void {
    if (this.#running) return
    this.#running = true
    this.#connect()
  }

  /** Disconnects permanently; outstanding calls fail. */
  stop(): void {
    this.#running = false
    this.#retry?.cancel()
    this.#retry = undefined
    this.#drop('stopped')
  }

  /** Resets the reconnect backoff after a successful handshake. */
  settled(): void {
    this.#retryMs = RETRY_FIRST_MS
    this.#disconnectedAt = undefined
  }

  /** Ends the pause before the next attempt to connect, if there is one. */
  retryNow(): void {
    if (this.#retry === undefined) return
    this.#retry.cancel()
    this.#connect()
  }

  /** Drops the connection and reconnects, immediately (to another address) or after the backoff. */
  reconnect(when: 'now' | 'later'): void {
    this.#drop('reconnecting')
    this.#retry?.cancel()
    this.#retry = undefined
    if (!this.#running) return
    if (when === 'now') this.#connect()
    else this.#retryLater()
  }

  /**
   * Calls a procedure. A payload must stay unchanged until the reply. A `lazy` call may be delayed
   * by `LAZY_MS` to be batched with another.
   */
  call<Q, R extends object>(
    program: Program,
    row: Procedure<Q, R>,
    args: Q,
    credential: Credential = MANAGEMENT_CREDENTIAL,
    lazy = false,
  ): Promise<R | Failure> {
    return new Promise(resolve => this.ask(program, row, args, credential, lazy, resolve))
  }

  /** Like `call`, with a callback. `answer` is called exactly once, possibly synchronously. */
  ask<Q, R extends object>(
    program: Program,
    row: Procedure<Q, R>,
    args: Q,
    credential: Credential,
    lazy: boolean,
    answer: (reply: R | Failure) => void,
  ): void {
    const connection = this.#connection
    if (!this.#open || connection === undefined) return answer(NOT_CONNECTED)
    const xid = this.#nextXid()
    try {
      encode(connection, xid, program, row, args, credential, lazy ? LAZY_MS : 0)
    } catch (error) {
      return answer(refused(connection, error))
    }
    if (this.#tick === undefined) this.#armTick()
    const pending = new Pending(row as never, answer, this.#elapsed)
    pending.mayBlock = this.#options.mayBlock?.(row, args) === true
    pending.isUntimed = this.#options.isUntimed?.(row, args) === true
    this.#pending.set(xid, pending)
    const { onNextCall } = this
    if (onNextCall === undefined) return
    this.onNextCall = undefined
    onNextCall()
  }

  /**
   * Sends a call and ignores its reply. It may be delayed by `lazyMs` to be batched with another.
   */
  cast<Q>(
    program: Program,
    row: Procedure<Q, object>,
    args: Q,
    credential: Credential,
    lazyMs = 0,
  ): void {
    const connection = this.#connection
    if (!this.#open || connection === undefined) return
    try {
      encode(connection, this.#nextXid(), program, row, args, credential, lazyMs)
    } catch (error) {
      refused(connection, error)
    }
  }

  /** Applies changed keepalive options. */
  keepaliveChanged(): void {
    const keepalive = this.#options.keepalive?.()
    if (keepalive !== undefined) this.#connection?.stream?.setKeepalive?.(keepalive)
  }

  #nextXid(): number {
    this.#xid = (this.#xid + 1) >>> 0
    return this.#xid
  }

  #connect(): void {
    this.#retry = undefined
    const address = this.#options.address()
    const privileged = 'host' in address && this.#options.privilegedPort?.() === true
    this.#connectTo(address, privileged ? PRIVILEGED_PORT_ATTEMPTS : 0)
  }

  /** `portAttempts`: privileged source ports left to try; 0 lets the system choose the port. */
  #connectTo(address: Address, portAttempts: number): void {
    const { clock } = this.#options.env
    const tls = this.#options.tls?.()
    const dial = (): RpcConnection => this.#dial(address, portAttempts, tls)
    this.#connecting = clock.after(this.#options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS, () => {
      connection.close('connection timed out')
      if (this.#connection === connection) this.#lost('connection timed out')
    })
    const connection = dial()
    this.#connection = connection
    this.#redialLater(dial)
  }

  /**
   * The kernel doubles the pause between its SYNs, and would find a server seconds after its return. By then a brick can have
   * released this client's locks. The first attempt goes on, because a slow link may need longer for a round trip.
   */
  #redialLater(dial: () => RpcConnection): void {
    this.#redial = this.#options.env.clock.after(this.#retryMaxMs, () => {
      const attempts = [this.#connection, this.#spare]
      if (attempts.every(each => each === undefined || each.stream?.isDialing === true)) {
        this.#spare?.close('no reply')
        this.#spare = dial()
      }
      this.#redialLater(dial)
    })
  }

  #stopDialing(): void {
    this.#connecting?.cancel()
    this.#redial?.cancel()
    this.#spare?.close('the other attempt has ended')
    this.#spare = undefined
  }

  #dial(address: Address, portAttempts: number, tls: TlsSettings | undefined): RpcConnection {
    const events: ConnectionEvents = {
      opened: () => {
        if (this.#spare === connection) {
          this.#spare = this.#connection
          this.#connection = connection
        }
        if (this.#connection !== connection) return
        this.#stopDialing()
        this.#open = true
        this.#silentTicks = 0
        this.keepaliveChanged()
        this.#options.connected()
      },
      record: (reader, memory) => this.#record(reader, memory),
      closed: reason => {
        if (this.#spare === connection) {
          this.#spare = undefined
          // The host is back, and the caller may know another port.
          if (reason.includes('ECONNREFUSED')) this.#lost(reason)
        }
        if (this.#connection !== connection) return
        const binding = portAttempts > 0 && !this.#open
        const denied = binding && reason.includes('EACCES')
        const hasOther = portAttempts > 1 || this.#options.fallsBackToAnyPort === true
        const taken = binding && hasOther && isPortTaken(reason)
        if (!denied && !taken) return this.#lost(reason)
        this.#drop(reason)
        this.#connectTo(address, denied ? 0 : portAttempts - 1)
      },
    }
    const { clock, network, random } = this.#options.env
    const connection: RpcConnection = new RpcConnection(events, { clock, pool: this.#pool })
    const localPort = portAttempts > 0 ? randomPrivilegedPort(random) : undefined
    return connection.attach(network.connect(address, connection, { localPort, tls }))
  }

  get #retryMaxMs(): number {
    const since = this.#disconnectedAt ?? Number.NEGATIVE_INFINITY
    return this.#options.env.clock.monotonic() - since < SOON_MS ? RETRY_SOON_MS : RETRY_MAX_MS
  }

  #retryLater(): void {
    if (this.#retry !== undefined) return
    this.#retry = this.#options.env.clock.after(this.#retryMs, () => this.#connect())
    this.#disconnectedAt ??= this.#options.env.clock.monotonic()
    this.#retryMs = Math.min(this.#retryMs * 2, this.#options.retryMaxMs ?? this.#retryMaxMs)
  }

  /** Handles an unexpected disconnect. */
  #lost(reason: string): void {
    const remote = this.address
    this.#options.env.log.debug('connection lost', {
      name: this.#options.name,
      address: remote === undefined ? '' : addressText(remote),
      reason,
    })
    this.#drop(reason)
    if (this.#running) this.#retryLater()
    this.#options.disconnected?.(reason)
  }

  #drop(reason: string): void {
    const connection = this.#connection
    this.#connection = undefined
    this.#open = false
    this.#stopDialing()
    connection?.close(reason)
    this.#tick?.cancel()
    this.#tick = undefined
    const failed = [...this.#pending.values()]
    this.#pending.clear()
    for (const pending of failed) pending.resolve(NOT_CONNECTED as never)
  }

  #record(reader: Reader, memory: Buffer | undefined): void {
    const { xid, type } = decodeMessageStart(reader)
    if (type === MessageType.CALL) {
      const call = decodeCall(reader, xid)
      this.#options.callback?.(call.program, call.procedure, reader)
      return
    }
    const pending = this.#pending.get(xid)
    if (pending === undefined) return // The reply to a `cast`, or to a call that timed out.
    const header = decodeReply(reader, xid)
    if (header.denied || header.status !== AcceptStatus.SUCCESS) {
      this.#options.env.log.warning('a call was refused by the RPC layer', {
        name: this.#options.name,
        procedure: pending.row.name,
        status: header.status,
      })
      this.#pending.delete(xid)
      pending.resolve(NOT_CONNECTED as never)
      return
    }
    const reply = pending.row.reply.decode(reader)
    const { payload } = pending.row
    if (memory !== undefined && (payload === 'reply' || payload === 'both'))
      (reply as Recyclable).done = () => this.#pool.give(memory)
    this.#pending.delete(xid)
    pending.resolve(reply as never)
  }

  #armTick(): void {
    const ms = this.#pingTimeoutMs > 0 ? this.#pingTimeoutMs / PING_TICKS : SWEEP_MS
    this.#tick = this.#options.env.clock.after(ms, () => this.#onTick(ms))
  }

  /** Runs while calls are outstanding, and enforces the ping timeout and the frame timeout. */
  #onTick(ms: number): void {
    this.#tick = undefined
    this.#elapsed += ms
    const connection = this.#connection
    if (connection === undefined || this.#pending.size === 0) {
      this.#silentTicks = 0
      return
    }
    // A peer that drains the send queue is alive, even if it has not replied yet.
    const silent = connection.activity === this.#seen && connection.queued >= this.#queued
    this.#seen = connection.activity
    this.#queued = connection.queued
    this.#silentTicks = silent ? this.#silentTicks + 1 : 0
    if (this.#pingTimeoutMs > 0) {
      if (this.#silentTicks >= PING_SILENT_TICKS) {
        this.#options.env.log.warning('no reply within the ping-timeout, disconnecting', {
          name: this.#options.name,
          seconds: this.#pingTimeoutMs / 1000,
        })
        this.#options.timingOut?.()
        // The calls fail now. When the network is back, their writes must not land on top of later ones.
        connection.stream?.discardOnClose?.()
        connection.close('ping-timeout')
        this.#lost('ping-timeout')
        return
      }
      if (this.#silentTicks === PING_AFTER_TICKS) {
        this.cast(dumpProgram, dumpProgram.procedures.PING, undefined, MANAGEMENT_CREDENTIAL)
      }
    }
    this.#failOld()
    if (this.#pending.size > 0) this.#armTick()
  }

  #failOld(): void {
    const limit = this.#options.frameTimeoutMs ?? FRAME_TIMEOUT_MS
    for (const [xid, pending] of this.#pending) {
      if (this.#elapsed - pending.started < limit) break
      if (pending.isUntimed) continue
      this.#pending.delete(xid)
      this.#options.env.log.error('a call timed out (frame-timeout)', {
        name: this.#options.name,
        procedure: pending.row.name,
        seconds: limit / 1000,
      })
      pending.resolve(NOT_CONNECTED as never)
    }
  }
}

function encode<Q, R>(
  connection: RpcConnection,
  xid: number,
  program: Program,
  row: Procedure<Q, R>,
  args: Q,
  credential: Credential,
  lazyMs: number,
): void {
  const { writer } = connection
  writer.beginRecord()
  encodeCallHead(writer, xid, program.number, program.version, row.num, credential)
  row.request.encode(writer, args)
  connection.send(lazyMs)
}

/** Handles a call that cannot be encoded, such as one with an overlong lock owner or record. */
function refused(connection: RpcConnection, error: unknown): Failure {
  connection.writer.abortRecord()
  if (!(error instanceof WireError)) throw error
  return failure(Errno.EINVAL)
}
