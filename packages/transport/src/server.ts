/**
 * RpcServer: serves programs on any number of listeners.
 *
 * Malformed input closes a connection. Too many calls in flight or too much unsent output pause
 * reading (backpressure). DUMP and PING are built in and never wait for a handler, so that a slow
 * disk does not look like a dead server.
 */

import {
  type Address,
  addressText,
  assert,
  BufferPool,
  type Clock,
  type Env,
  limitOf,
  type Listener,
  type Log,
  type KeepaliveOptions,
  type PeerCertificate,
  type Stream,
  type TlsSettings,
} from '@ashlar/core'
import {
  AcceptStatus,
  type AnyProcedure,
  callbackProgram,
  type Credential,
  decodeCall,
  decodeMessageStart,
  dumpProgram,
  encodeCallHead,
  encodeProgramMismatch,
  encodeReply,
  encodeRpcMismatch,
  MessageType,
  NULL_CREDENTIAL,
  type Procedure,
  type Program,
  type Reader,
  RECORD_BYTES_DEFAULT,
  RPC_VERSION,
  WireError,
} from '@ashlar/wire'
import { type Recyclable, RpcConnection } from './connection.ts'
import { type Ending, endingOf } from './ending.ts'
import { PendingCalls } from './pending-calls.ts'

const CONNECTIONS_MAX = 16_384
/**
 * Connections guaranteed per host. When the server is full, a host's further ones are evicted,
 * newest first.
 */
const HOST_CONNECTIONS = 256
/** Calls in flight at which reading from a connection pauses. Blocking calls are not counted. */
const IN_FLIGHT_MAX = 256
/** Unsent bytes at which reading pauses for untrusted connections, of which there may be thousands. */
const UNTRUSTED_QUEUED_BYTES_MAX = 256 * 1024
/** Memory limit for all untrusted connections together: incomplete records and unsent replies. */
const UNTRUSTED_BYTES_MAX = 128 * 1024 * 1024
/** Memory limit for the incomplete records of all trusted connections together. */
const UNFINISHED_BYTES_MAX = 1024 * 1024 * 1024

/**
 * Limit on the names, strings and list elements of one request, excluding file data. GlusterFS
 * clients stay far below it. Decoding a 128 MB name would block the event loop for seconds.
 */
const REQUEST_TEXT_BYTES_MAX = 1024 * 1024

/** After this many calls in one read, a connection yields to the others. */
const BURST_CALLS = 128
/** While it receives a longer record, which is rare, a connection yields after every read. */
const LONG_RECORD_BYTES = 4 * 1024 * 1024
/** Untrusted connections resumed per tick, so that thousands of them cannot starve clients. */
const UNTRUSTED_PER_TICK = 16
/** Read size for a connection that has exceeded the burst limit. */
const WINDOW_BYTES = 16 * 1024
/** Shared by all connections, because its content is consumed synchronously. */
const WINDOW = Buffer.allocUnsafeSlow(WINDOW_BYTES)
/** Read buffer for untrusted connections. */
const UNTRUSTED_WINDOW = WINDOW.subarray(0, 512)

/** Least time between two log lines about failed TLS handshakes, which any host can cause. */
const REFUSAL_LOG_INTERVAL_MS = 1000

/** A program and its handler. */
export interface ServedProgram {
  readonly program: Program
  /** Must call `call.reply` or `call.refuse` exactly once, now or later. */
  readonly handle: (call: IncomingCall) => void
  /** True for calls that may block indefinitely. They are not counted as in flight. */
  readonly blocking?: (row: AnyProcedure, args: unknown) => boolean
}

export interface RpcServerOptions {
  readonly env: Env
  readonly programs: readonly ServedProgram[]
  readonly connected?: (connection: ServerConnection) => void
  readonly disconnected?: (connection: ServerConnection, reason: string) => void
  /** Called after each read from a connection. */
  readonly arrived?: (connection: ServerConnection) => void
  readonly connectionsMax?: number
  readonly inFlightMax?: number
  readonly recordBytesMax?: number
  /** Maximum record size until a connection is `trusted`. */
  readonly untrustedRecordBytesMax?: number
  /** Memory limit for all untrusted connections. Beyond it the longest holder is evicted. */
  readonly untrustedBytesMax?: number
  /** Memory limit for incomplete records of trusted connections, with the same eviction. */
  readonly unfinishedBytesMax?: number
  /** Keepalive settings, which detect a dead client. */
  readonly keepalive?: () => KeepaliveOptions
  /** Called for each TCP connection. With settings, the client must use TLS. */
  readonly tls?: () => TlsSettings | undefined
  /** Called for each TCP connection. With settings, TLS of the pool's authority is accepted too. */
  readonly poolTls?: () => TlsSettings | undefined
}

/**
 * The shorter TCP user timeout for a client whose lock others are waiting for. A network that is
 * merely slow still acknowledges within it.
 */
const CONTENDED_TIMEOUT_SECONDS = 10

/** A client's connection as programs see it. `session` is theirs to use. */
export class ServerConnection {
  /** Undefined while it is open. */
  ending: Ending | undefined
  /** For how long an unreachable client keeps the connection. */
  timeoutMs = Number.POSITIVE_INFINITY
  readonly id: number
  readonly remote: Address
  readonly local: Address
  /** Undefined without TLS. */
  readonly certificate: PeerCertificate | undefined
  session: unknown = undefined
  /** Calls without a reply yet, including blocking ones, oldest first. */
  readonly unanswered = new PendingCalls<IncomingCall>()
  readonly #rpc: RpcConnection
  readonly #log: Log
  readonly #env: Env
  readonly #clock: Clock
  readonly #untrustedQueue: UntrustedQueue
  readonly #inFlightMax: number
  readonly #recordBytesMax: number
  readonly #keepalive: (() => KeepaliveOptions) | undefined
  #contended = false
  #xid = 0
  #inFlight = 0
  #paused = false
  #open = true
  #trusted = false
  #known = false
  /** Number of calls in the latest read, and that read's `activity` value. */
  #burst = 0
  #arrival = 0
  /** Reading is paused to yield to other connections. */
  #yielding = false

  constructor(
    id: number,
    stream: Stream,
    rpc: RpcConnection,
    options: RpcServerOptions,
    untrustedQueue: UntrustedQueue,
  ) {
    this.id = id
    this.#untrustedQueue = untrustedQueue
    this.remote = stream.remote
    this.local = stream.local
    this.certificate = stream.certificate
    this.#rpc = rpc
    this.#log = options.env.log
    this.#env = options.env
    this.#clock = options.env.clock
    rpc.window = UNTRUSTED_WINDOW
    this.#inFlightMax = options.inFlightMax ?? IN_FLIGHT_MAX
    this.#recordBytesMax = options.recordBytesMax ?? RECORD_BYTES_DEFAULT
    this.#keepalive = options.keepalive
  }

  get open(): boolean {
    return this.#open
  }

  get inFlight(): number {
    return this.#inFlight
  }

  /** The client's calls are not being read, because too many of them have no reply yet. */
  get saturated(): boolean {
    return this.#paused && this.#inFlight > this.#inFlightMax / 2
  }

  get rpc(): RpcConnection {
    return this.#rpc
  }

  /** Sends a callback to the client. Callbacks have no reply. */
  callback<Q>(row: Procedure<Q, unknown>, args: Q): void {
    if (!this.#open) return
    const { writer } = this.#rpc
    this.#xid = (this.#xid + 1) >>> 0
    writer.beginRecord()
    encodeCallHead(
      writer,
      this.#xid,
      callbackProgram.number,
      callbackProgram.version,
      row.num,
      NULL_CREDENTIAL,
    )
    row.request.encode(writer, args)
    this.#rpc.send()
  }

  /** Shortens the TCP user timeout until the client's next call, because it blocks others. */
  awaited(): void {
    if (this.#contended) return
    this.#contended = true
    this.keepaliveChanged()
  }

  /**
   * Called after each read. An untrusted connection then always yields, since even an incomplete
   * record of many small fragments costs CPU time.
   */
  arrived(): void {
    // Rejected calls have added output too.
    this.pauseIfBacklogged()
    if (this.#yielding || !this.#open) return
    if (!this.#trusted) this.#yieldToOthers(resume => this.#untrustedQueue.wait(resume))
    else if (this.#rpc.unfinished > LONG_RECORD_BYTES)
      this.#yieldToOthers(resume => this.#clock.after(0, resume))
  }

  recordReceived(): void {
    if (this.#trusted) this.#limitBurst()
    if (!this.#contended) return
    this.#contended = false
    this.keepaliveChanged()
  }

  keepaliveChanged(): void {
    const keepalive = this.#keepalive?.()
    if (keepalive === undefined) return
    const configured = keepalive.unacknowledged
    const shorter = configured === 0 || configured > CONTENDED_TIMEOUT_SECONDS
    const unacknowledged = this.#contended && shorter ? CONTENDED_TIMEOUT_SECONDS : configured
    this.timeoutMs = unacknowledged === 0 ? Number.POSITIVE_INFINITY : unacknowledged * 1000
    this.#rpc.stream?.setKeepalive?.({ ...keepalive, unacknowledged })
  }

  /** Logs a reply that a bug made unencodable. Only that call fails. */
  logUnencodable(row: AnyProcedure, error: unknown): void {
    this.#log.critical('a reply could not be encoded', {
      procedure: row.name,
      error: error instanceof Error ? (error.stack ?? error.message) : String(error),
    })
  }

  close(reason: string): void {
    this.#rpc.close(reason)
  }

  began(): void {
    this.#inFlight += 1
    if (this.#inFlight >= this.#inFlightMax) this.#pause()
  }

  ended(): void {
    this.#inFlight -= 1
    if (this.#paused) this.resumeIfDrained()
  }

  /** Pauses reading if too much output is queued. */
  pauseIfBacklogged(): void {
    const { queued } = this.#rpc
    if (!this.#paused && queued > this.#queuedMax(queued)) this.#pause()
  }

  /** Resumes reading once output and calls in flight are down to half their limits. */
  resumeIfDrained(): void {
    if (!this.#paused || !this.#open || this.#yielding) return
    const { queued } = this.#rpc
    if (this.#inFlight > this.#inFlightMax / 2 || queued > this.#queuedMax(queued) / 2) return
    this.#paused = false
    this.#rpc.stream?.resume()
  }

  gone(): void {
    this.#open = false
  }

  /** True until the client has identified itself. Such connections are evicted first. */
  get isUnidentified(): boolean {
    return !this.#known
  }

  /** Marks the client as identified. */
  known(): void {
    this.#known = true
  }

  /** True if the client has the full limits on records and output. */
  get isTrusted(): boolean {
    return this.#trusted
  }

  /** Marks the client as authenticated, and raises its limits. */
  trusted(): void {
    this.known()
    this.#trusted = true
    this.#rpc.recordBytesMax = this.#recordBytesMax
  }

  #queuedMax(queued: number): number {
    return this.#trusted
      ? limitOf(this.#env, 'queuedReplyBytes', queued)
      : UNTRUSTED_QUEUED_BYTES_MAX
  }

  /**
   * Fair scheduling: a client that floods the server is read in small pieces, yielding in between.
   */
  #limitBurst(): void {
    const { activity } = this.#rpc
    if (activity !== this.#arrival) {
      if (this.#burst < BURST_CALLS) this.#rpc.window = undefined
      this.#arrival = activity
      this.#burst = 0
    }
    this.#burst += 1
    if (this.#burst !== BURST_CALLS) return
    this.#rpc.window = WINDOW
    this.#yieldToOthers(resume => this.#clock.after(0, resume))
  }

  /** Pauses reading until other connections have been served. */
  #yieldToOthers(wait: (resume: () => void) => void): void {
    this.#yielding = true
    this.#pause()
    wait(() => {
      this.#yielding = false
      this.resumeIfDrained()
    })
  }

  #pause(): void {
    if (this.#paused) return
    this.#paused = true
    this.#rpc.stream?.pause()
  }
}

/** The queue in which untrusted connections wait to be read. */
class UntrustedQueue {
  readonly #clock: Clock
  readonly #waiting: (() => void)[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  wait(resume: () => void): void {
    if (this.#waiting.push(resume) === 1) this.#clock.after(0, this.#next)
  }

  readonly #next = (): void => {
    const turn = this.#waiting.splice(0, UNTRUSTED_PER_TICK)
    if (this.#waiting.length > 0) this.#clock.after(0, this.#next)
    for (const resume of turn) resume()
  }
}

/** A call that must get exactly one reply. A reply to a disconnected client is dropped. */
export class IncomingCall<Q = unknown> {
  readonly connection: ServerConnection
  readonly xid: number
  readonly row: AnyProcedure
  readonly credential: Credential
  readonly args: Q
  /** Length of the arguments as they came. */
  readonly size: number
  /** Intrusive links, owned by the connection's `unanswered` list. */
  previous: IncomingCall | undefined = undefined
  next: IncomingCall | undefined = undefined
  readonly #counted: boolean
  readonly #whenDone: (() => void) | undefined
  #answered = false

  constructor(
    connection: ServerConnection,
    xid: number,
    row: AnyProcedure,
    credential: Credential,
    { args, size }: { readonly args: Q; readonly size: number },
    counted: boolean,
    whenDone?: () => void,
  ) {
    this.#whenDone = whenDone
    this.connection = connection
    this.xid = xid
    this.row = row
    this.credential = credential
    this.args = args
    this.size = size
    this.#counted = counted
    connection.unanswered.add(this)
    if (counted) connection.began()
  }

  /** Sends the reply. One with a payload may be Recyclable. */
  reply(value: unknown): void {
    this.#finish()
    if (!this.connection.open) return
    const { rpc } = this.connection
    const { writer } = rpc
    writer.beginRecord()
    try {
      encodeReply(writer, this.xid, AcceptStatus.SUCCESS)
      this.row.reply.encode(writer, value)
      const { payload } = this.row
      const last =
        payload === 'reply' || payload === 'both' ? (value as Recyclable).done : undefined
      rpc.send(0, last)
    } catch (error) {
      writer.abortRecord()
      sendStatus(this.connection, this.xid, AcceptStatus.SYSTEM_ERR)
      if (!(error instanceof WireError)) this.connection.logUnencodable(this.row, error)
    }
    this.connection.pauseIfBacklogged()
  }

  /** Rejects the call with an RPC accept status. */
  refuse(status: number): void {
    this.#finish()
    if (this.connection.open) sendStatus(this.connection, this.xid, status)
  }

  #finish(): void {
    assert(!this.#answered, `${this.row.name} was answered twice`)
    this.#answered = true
    this.connection.unanswered.remove(this)
    if (this.#counted) this.connection.ended()
    this.#whenDone?.()
  }
}

function sendStatus(connection: ServerConnection, xid: number, status: number): void {
  connection.rpc.writer.beginRecord()
  encodeReply(connection.rpc.writer, xid, status)
  connection.rpc.send()
}

/** The memory held by each connection, longest holder first. */
class HeldMemory {
  readonly #held = new Map<ServerConnection, number>()
  #bytes = 0

  /** Returns true if the connection holds more than before. */
  set(connection: ServerConnection, bytes: number): boolean {
    const before = this.#held.get(connection) ?? 0
    if (bytes === before) return false
    this.#bytes += bytes - before
    if (bytes === 0) this.#held.delete(connection)
    else this.#held.set(connection, bytes)
    return bytes > before
  }

  /** The connection to evict if the total exceeds `max`. */
  beyond(max: number): ServerConnection | undefined {
    return this.#bytes <= max ? undefined : this.#held.keys().next().value
  }
}

export class RpcServer {
  readonly connections = new Set<ServerConnection>()
  /** Connections that were unidentified when last checked, oldest first. */
  readonly #unidentified = new Set<ServerConnection>()
  /** Memory held by untrusted connections. */
  readonly #untrustedHeld = new HeldMemory()
  /** Memory held by the incomplete records of trusted connections. */
  readonly #unfinished = new HeldMemory()
  readonly #options: RpcServerOptions
  readonly #programs = new Map<number, ServedProgram[]>()
  readonly #listeners: Listener[] = []
  readonly #pool = new BufferPool()
  readonly #untrustedQueue: UntrustedQueue
  #ids = 0
  /** When a failed TLS handshake may be logged again. */
  #nextRefusalLog = Number.NEGATIVE_INFINITY

  constructor(options: RpcServerOptions) {
    this.#options = options
    this.#untrustedQueue = new UntrustedQueue(options.env.clock)
    const dump: ServedProgram = { program: dumpProgram, handle: call => this.#dump(call) }
    for (const served of [...options.programs, dump])
      this.#programs.getOrInsert(served.program.number, []).push(served)
  }

  /** Rejects with a Node-style error. Resolves with the address that was bound. */
  async listen(address: Address): Promise<Address> {
    const { env, tls, poolTls } = this.#options
    const listener = await env.network.listen(address, stream => this.#accept(stream), {
      tls,
      poolTls,
      refused: (remote, reason) => this.#logRefusal(remote, reason),
    })
    this.#listeners.push(listener)
    return listener.address
  }

  /** Applies changed keepalive options. */
  keepaliveChanged(): void {
    for (const connection of this.connections) connection.keepaliveChanged()
  }

  /** Closes listeners and connections. */
  async close(): Promise<void> {
    for (const connection of this.connections) connection.close('the server stops')
    await Promise.all(this.#listeners.splice(0).map(listener => listener.close()))
  }

  #logRefusal(remote: Address, reason: string): void {
    const { clock, log } = this.#options.env
    if (clock.monotonic() < this.#nextRefusalLog) return
    this.#nextRefusalLog = clock.monotonic() + REFUSAL_LOG_INTERVAL_MS
    log.warning('a TLS connection is refused', { client: addressText(remote), reason })
  }

  #accept(stream: Stream): RpcConnection {
    let reason: string | undefined
    const rpc = new RpcConnection(
      {
        record: (reader, memory) => this.#record(connection, reader, memory),
        arrived: () => {
          connection.arrived()
          this.#options.arrived?.(connection)
          this.#account(connection)
        },
        drained: () => {
          connection.resumeIfDrained()
          this.#account(connection)
        },
        closed: why => this.#closed(connection, reason ?? why),
      },
      {
        recordBytesMax: this.#options.untrustedRecordBytesMax ?? this.#options.recordBytesMax,
        pool: this.#pool,
      },
    )
    rpc.attach(stream)
    const connection = new ServerConnection(
      ++this.#ids,
      stream,
      rpc,
      this.#options,
      this.#untrustedQueue,
    )
    connection.keepaliveChanged()
    if (this.connections.size >= (this.#options.connectionsMax ?? CONNECTIONS_MAX)) this.#evictOne()
    if (this.connections.size >= (this.#options.connectionsMax ?? CONNECTIONS_MAX)) {
      this.#options.env.log.warning('too many connections, one is refused')
      reason = 'too many connections'
      connection.gone()
      stream.close()
      return rpc
    }
    this.connections.add(connection)
    this.#unidentified.add(connection)
    this.#options.connected?.(connection)
    return rpc
  }

  /**
   * Evicts the oldest unidentified connection: real clients identify themselves immediately, and a
   * connection flood does not. If there is none, evicts from the host that most exceeds its quota.
   */
  #evictOne(): void {
    for (const connection of this.#unidentified) {
      this.#unidentified.delete(connection)
      if (!connection.isUnidentified) continue
      this.#evict(connection, 'evicted: too many connections')
      return
    }
    const counts = new Map<string, number>()
    let newest: ServerConnection | undefined
    let most = HOST_CONNECTIONS
    for (const connection of this.connections) {
      const host = 'host' in connection.remote ? connection.remote.host : ''
      const count = (counts.get(host) ?? 0) + 1
      counts.set(host, count)
      if (count <= most) continue
      most = count
      newest = connection
    }
    if (newest !== undefined) this.#evict(newest, 'evicted: too many connections from its host')
  }

  /** Updates a connection's memory accounting, and evicts connections while over a limit. */
  #account(connection: ServerConnection): void {
    const { open, isTrusted, rpc } = connection
    const holdsMore = this.#untrustedHeld.set(connection, open && !isTrusted ? rpc.held : 0)
    const buffersMore = this.#unfinished.set(connection, open && isTrusted ? rpc.unfinished : 0)
    if (!holdsMore && !buffersMore) return
    const { untrustedBytesMax, unfinishedBytesMax } = this.#options
    for (;;) {
      const oldest =
        this.#untrustedHeld.beyond(untrustedBytesMax ?? UNTRUSTED_BYTES_MAX) ??
        this.#unfinished.beyond(unfinishedBytesMax ?? UNFINISHED_BYTES_MAX)
      if (oldest === undefined) return
      this.#evict(oldest, 'evicted: buffer memory limit exceeded')
    }
  }

  #evict(connection: ServerConnection, reason: string): void {
    connection.close(reason)
    this.#closed(connection, reason)
  }

  #closed(connection: ServerConnection, reason: string): void {
    connection.ending ??= endingOf(reason)
    connection.gone()
    this.#account(connection)
    this.#unidentified.delete(connection)
    if (!this.connections.delete(connection)) return
    this.#options.env.log.debug('a client disconnected', { connection: connection.id, reason })
    this.#options.disconnected?.(connection, reason)
  }

  #record(connection: ServerConnection, reader: Reader, memory: Buffer | undefined): void {
    connection.recordReceived()
    const { xid, type } = decodeMessageStart(reader)
    // Callbacks have no reply, so ignore a stray one.
    if (type !== MessageType.CALL) return
    const call = decodeCall(reader, xid)
    if (call.rpcVersion !== RPC_VERSION) {
      connection.rpc.writer.beginRecord()
      encodeRpcMismatch(connection.rpc.writer, xid)
      connection.rpc.send()
      return
    }
    const versions = this.#programs.get(call.program)
    if (versions === undefined) {
      sendStatus(connection, xid, AcceptStatus.PROG_UNAVAIL)
      return
    }
    const served = versions.find(each => each.program.version === call.version)
    if (served === undefined) {
      const known = versions.map(each => each.program.version)
      connection.rpc.writer.beginRecord()
      encodeProgramMismatch(connection.rpc.writer, xid, Math.min(...known), Math.max(...known))
      connection.rpc.send()
      return
    }
    const row = served.program.byNumber[call.procedure]
    if (row === undefined) {
      sendStatus(connection, xid, AcceptStatus.PROC_UNAVAIL)
      return
    }
    const size = reader.remaining
    reader.limit(REQUEST_TEXT_BYTES_MAX)
    let args: unknown
    try {
      args = row.request.decode(reader)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      sendStatus(connection, xid, AcceptStatus.GARBAGE_ARGS)
      return
    }
    const counted = served.blocking?.(row, args) !== true
    // The payload is unused once the call has its reply, so recycle its buffer then.
    const lent = row.payload === 'request' || row.payload === 'both'
    const recycle = memory !== undefined && lent ? () => this.#pool.give(memory) : undefined
    const request = { args, size }
    served.handle(
      new IncomingCall(connection, xid, row, call.credential, request, counted, recycle),
    )
  }

  #dump(call: IncomingCall): void {
    const { DUMP, PING } = dumpProgram.procedures
    if (call.row === DUMP) {
      const programs = [...this.#programs.values()]
        .flat()
        .map(({ program: { name, number, version } }) => ({ name, number, version }))
      call.reply({ id: 0, ret: 0, errno: 0, programs })
    } else if (call.row === PING) {
      call.reply(PING.reply.zero)
    } else {
      call.reply(undefined)
    }
  }
}
