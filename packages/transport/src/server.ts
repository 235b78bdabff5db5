/**
 * RpcServer: serves programs on any number of listeners.
 *
 * Each connection is read as long as it behaves: garbage closes it, too many unanswered calls or
 * too much unread output stop the reading until things have gone down. DUMP and PING are built in
 * and answered before anything else is asked, so that a slow disk never looks like a dead server.
 */

import {
  type Address,
  assert,
  BufferPool,
  type Clock,
  type Env,
  type Listener,
  type Log,
  type Patience,
  type Stream,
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
import { Unanswered } from './unanswered.ts'

const CONNECTIONS_MAX = 16_384
/** So many of one host have a lasting place; those beyond it go, the newest first, when others need the room. */
const HOST_CONNECTIONS = 256
/** Unanswered calls of one connection at which it is no longer read (those that may block aside). */
const IN_FLIGHT_MAX = 256
/** Unsent bytes of one connection at which it is no longer read. */
const QUEUED_BYTES_MAX = 16 * 1024 * 1024
/** The same of strangers, of whom there may be thousands. */
const STRANGER_QUEUED_BYTES_MAX = 256 * 1024
/** Kept for all strangers together: records that they have not finished, answers that they do not read. */
const STRANGERS_BYTES_MAX = 128 * 1024 * 1024
/** Records that clients have not finished, of all of them together: each may send long ones. */
const UNFINISHED_BYTES_MAX = 1024 * 1024 * 1024

/**
 * Names, values that are text, and elements of lists in one request; file data is not counted. The
 * longest of GlusterFS's clients are far below it. A name of 128 MB would keep everybody else waiting
 * for seconds.
 */
const REQUEST_TEXT_BYTES_MAX = 1024 * 1024

/** Calls that arrive together after which a client's connection waits for its next turn. */
const BURST_CALLS = 128
/** Real messages are shorter but for few: who sends a longer one waits for his next turn after each read of it. */
const LONG_RECORD_BYTES = 4 * 1024 * 1024
/** Strangers that have their turn together: there may be thousands, and clients come between. */
const STRANGERS_A_TURN = 16
/** Read at once of clients that send more than a burst. */
const WINDOW_BYTES = 16 * 1024
/** One for all: whatever is read into it is used up at once. */
const WINDOW = Buffer.allocUnsafeSlow(WINDOW_BYTES)
/** Read at once of strangers. */
const STRANGER_WINDOW = WINDOW.subarray(0, 512)

/** A program and who answers it. */
export interface ServedProgram {
  readonly program: Program
  /** Answers by `call.reply` or `call.refuse`, exactly once, now or later. */
  readonly handle: (call: IncomingCall) => void
  /** True for calls that may stay unanswered for long and are not counted as in flight. */
  readonly blocking?: (row: AnyProcedure, args: unknown) => boolean
}

export interface RpcServerOptions {
  readonly env: Env
  readonly programs: readonly ServedProgram[]
  readonly connected?: (connection: ServerConnection) => void
  readonly disconnected?: (connection: ServerConnection, reason: string) => void
  readonly connectionsMax?: number
  readonly inFlightMax?: number
  readonly recordBytesMax?: number
  /** Those of clients that have not been `trusted` yet: what strangers make us keep is bounded by it. */
  readonly strangerBytesMax?: number
  /** What is kept for all of them together; who has had some for longest is sent away beyond it. */
  readonly strangersBytesMax?: number
  /** Records that `trusted` clients have not finished, together; who has had one for longest is sent away. */
  readonly unfinishedBytesMax?: number
  /** When a client that has vanished is missed. */
  readonly patience?: () => Patience
}

/**
 * Seconds without acknowledgement after which a client is given up that others wait for: a network that
 * is only slow answers sooner, and they wait for what it has locked.
 */
const AWAITED_PATIENCE_SECONDS = 10

/** A client's connection as programs see it. `session` is theirs to use. */
export class ServerConnection {
  readonly id: number
  readonly remote: Address
  readonly local: Address
  session: unknown = undefined
  /** Calls that were taken and are not answered, the oldest first; those that may block with them. */
  readonly unanswered = new Unanswered<IncomingCall>()
  readonly #rpc: RpcConnection
  readonly #log: Log
  readonly #clock: Clock
  readonly #turns: StrangersTurns
  readonly #inFlightMax: number
  readonly #recordBytesMax: number
  readonly #patience: (() => Patience) | undefined
  #awaited = false
  #xid = 0
  #inFlight = 0
  #paused = false
  #open = true
  #trusted = false
  #known = false
  /** Calls of the latest arrival, and which one that was. */
  #burst = 0
  #arrival = 0
  /** Others have their turn. */
  #resting = false

  constructor(
    id: number,
    stream: Stream,
    rpc: RpcConnection,
    options: RpcServerOptions,
    turns: StrangersTurns,
  ) {
    this.id = id
    this.#turns = turns
    this.remote = stream.remote
    this.local = stream.local
    this.#rpc = rpc
    this.#log = options.env.log
    this.#clock = options.env.clock
    rpc.window = STRANGER_WINDOW
    this.#inFlightMax = options.inFlightMax ?? IN_FLIGHT_MAX
    this.#recordBytesMax = options.recordBytesMax ?? RECORD_BYTES_DEFAULT
    this.#patience = options.patience
  }

  get open(): boolean {
    return this.#open
  }

  get inFlight(): number {
    return this.#inFlight
  }

  get rpc(): RpcConnection {
    return this.#rpc
  }

  /** Calls a procedure of the client, which never answers. */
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

  /** Others wait for something that this client has: until it says a word less silence is borne. */
  awaited(): void {
    if (this.#awaited) return
    this.#awaited = true
    this.patienceChanged()
  }

  /**
   * After bytes came. A stranger has a few questions, and waits for his next turn after each read, whatever he
   * has sent: a record of many small pieces is work, too.
   */
  arrived(): void {
    // Calls that were refused were answered, too.
    this.strain()
    if (this.#resting || !this.#open) return
    if (!this.#trusted) this.#rest(onwards => this.#turns.wait(onwards))
    else if (this.#rpc.unfinished > LONG_RECORD_BYTES)
      this.#rest(onwards => this.#clock.after(0, onwards))
  }

  heard(): void {
    if (this.#trusted) this.#takeTurns()
    if (!this.#awaited) return
    this.#awaited = false
    this.patienceChanged()
  }

  patienceChanged(): void {
    const patience = this.#patience?.()
    if (patience === undefined) return
    const { unacknowledged } = patience
    const shorter = unacknowledged === 0 || unacknowledged > AWAITED_PATIENCE_SECONDS
    this.#rpc.stream?.setPatience?.(
      this.#awaited && shorter
        ? { ...patience, unacknowledged: AWAITED_PATIENCE_SECONDS }
        : patience,
    )
  }

  /** An answer that cannot be put into bytes, by a mistake of ours, is one call's failure. */
  unsent(row: AnyProcedure, error: unknown): void {
    this.#log.critical('an answer could not be encoded', {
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
    if (this.#paused) this.relax()
  }

  /** After output was added. */
  strain(): void {
    if (!this.#paused && this.#rpc.queued > this.#queuedMax) this.#pause()
  }

  /** After output has gone or a call was answered. */
  relax(): void {
    if (!this.#paused || !this.#open || this.#resting) return
    if (this.#inFlight > this.#inFlightMax / 2 || this.#rpc.queued > this.#queuedMax / 2) return
    this.#paused = false
    this.#rpc.stream?.resume()
  }

  gone(): void {
    this.#open = false
  }

  /** True for who may be sent away when there is no room for others. */
  get isStranger(): boolean {
    return !this.#known
  }

  /** It has said what it is here for. */
  known(): void {
    this.#known = true
  }

  /** True for who may send and be sent as much as clients need. */
  get isTrusted(): boolean {
    return this.#trusted
  }

  /** It is known who the client is: records may be as long as clients need them. */
  trusted(): void {
    this.known()
    this.#trusted = true
    this.#rpc.recordBytesMax = this.#recordBytesMax
  }

  get #queuedMax(): number {
    return this.#trusted ? QUEUED_BYTES_MAX : STRANGER_QUEUED_BYTES_MAX
  }

  /** A client that sends calls without end is read a little at a time, or nobody else would be heard. */
  #takeTurns(): void {
    const { activity } = this.#rpc
    if (activity !== this.#arrival) {
      if (this.#burst < BURST_CALLS) this.#rpc.window = undefined
      this.#arrival = activity
      this.#burst = 0
    }
    this.#burst += 1
    if (this.#burst !== BURST_CALLS) return
    this.#rpc.window = WINDOW
    this.#rest(onwards => this.#clock.after(0, onwards))
  }

  /** It is not read until others have had their turn. */
  #rest(wait: (onwards: () => void) => void): void {
    this.#resting = true
    this.#pause()
    wait(() => {
      this.#resting = false
      this.relax()
    })
  }

  #pause(): void {
    if (this.#paused) return
    this.#paused = true
    this.#rpc.stream?.pause()
  }
}

/** In what order strangers are read. */
class StrangersTurns {
  readonly #clock: Clock
  readonly #waiting: (() => void)[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  wait(onwards: () => void): void {
    if (this.#waiting.push(onwards) === 1) this.#clock.after(0, this.#next)
  }

  readonly #next = (): void => {
    const turn = this.#waiting.splice(0, STRANGERS_A_TURN)
    if (this.#waiting.length > 0) this.#clock.after(0, this.#next)
    for (const onwards of turn) onwards()
  }
}

/** One call, to be answered exactly once. An answer to a client that has gone is dropped. */
export class IncomingCall<Q = unknown> {
  readonly connection: ServerConnection
  readonly xid: number
  readonly row: AnyProcedure
  readonly credential: Credential
  readonly args: Q
  /** Length of the arguments as they came. */
  readonly size: number
  /** Links of the list of unanswered calls; owned by it. */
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

  /** Answers with a value of the row's reply; one with a payload may be Recyclable. */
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
      if (!(error instanceof WireError)) this.connection.unsent(this.row, error)
    }
    this.connection.strain()
  }

  /** Answers without results: the call is refused at the level of RPC. */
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

/** Memory that is kept for connections, who has had some for longest first. */
class HeldMemory {
  readonly #held = new Map<ServerConnection, number>()
  #bytes = 0

  set(connection: ServerConnection, bytes: number): void {
    const before = this.#held.get(connection) ?? 0
    if (bytes === before) return
    this.#bytes += bytes - before
    if (bytes === 0) this.#held.delete(connection)
    else this.#held.set(connection, bytes)
  }

  /** Who is to go when there is more than `max`. */
  beyond(max: number): ServerConnection | undefined {
    return this.#bytes <= max ? undefined : this.#held.keys().next().value
  }
}

export class RpcServer {
  readonly connections = new Set<ServerConnection>()
  /** Those that were strangers when they were last looked at, the oldest first. */
  readonly #strangers = new Set<ServerConnection>()
  /** Kept for connections that are not trusted. */
  readonly #strangersHeld = new HeldMemory()
  /** Unfinished records of those that are. */
  readonly #unfinished = new HeldMemory()
  readonly #options: RpcServerOptions
  readonly #programs = new Map<number, ServedProgram[]>()
  readonly #listeners: Listener[] = []
  readonly #pool = new BufferPool()
  readonly #turns: StrangersTurns
  #ids = 0

  constructor(options: RpcServerOptions) {
    this.#options = options
    this.#turns = new StrangersTurns(options.env.clock)
    const dump: ServedProgram = { program: dumpProgram, handle: call => this.#dump(call) }
    for (const served of [...options.programs, dump]) {
      const versions = this.#programs.get(served.program.number) ?? []
      versions.push(served)
      this.#programs.set(served.program.number, versions)
    }
  }

  /** Rejects with a Node-style error. Resolves with the address that was bound. */
  async listen(address: Address): Promise<Address> {
    const listener = await this.#options.env.network.listen(address, stream => this.#accept(stream))
    this.#listeners.push(listener)
    return listener.address
  }

  /** `patience` gives something else by now. */
  patienceChanged(): void {
    for (const connection of this.connections) connection.patienceChanged()
  }

  /** Closes listeners and connections. */
  async close(): Promise<void> {
    for (const connection of this.connections) connection.close('the server stops')
    await Promise.all(this.#listeners.splice(0).map(listener => listener.close()))
  }

  #accept(stream: Stream): RpcConnection {
    let reason: string | undefined
    const rpc = new RpcConnection(
      {
        record: (reader, memory) => this.#record(connection, reader, memory),
        arrived: () => {
          connection.arrived()
          this.#weigh(connection)
        },
        drained: () => {
          connection.relax()
          this.#weigh(connection)
        },
        closed: why => this.#closed(connection, reason ?? why),
      },
      {
        recordBytesMax: this.#options.strangerBytesMax ?? this.#options.recordBytesMax,
        pool: this.#pool,
      },
    )
    rpc.attach(stream)
    const connection = new ServerConnection(++this.#ids, stream, rpc, this.#options, this.#turns)
    connection.patienceChanged()
    if (this.connections.size >= (this.#options.connectionsMax ?? CONNECTIONS_MAX)) this.#makeRoom()
    if (this.connections.size >= (this.#options.connectionsMax ?? CONNECTIONS_MAX)) {
      this.#options.env.log.warning('too many connections, one is refused')
      reason = 'too many connections'
      connection.gone()
      stream.close()
      return rpc
    }
    this.connections.add(connection)
    this.#strangers.add(connection)
    this.#options.connected?.(connection)
    return rpc
  }

  /**
   * Sends the oldest stranger away: clients say at once who they are, and who connects only to keep them
   * out does not. He may also say it and stay: then he has more connections than any host needs.
   */
  #makeRoom(): void {
    for (const connection of this.#strangers) {
      this.#strangers.delete(connection)
      if (!connection.isStranger) continue
      this.#sendAway(connection, 'others need the room')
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
    if (newest !== undefined) this.#sendAway(newest, 'others need the room, and its host has much')
  }

  /** After what is kept for a connection has changed. */
  #weigh(connection: ServerConnection): void {
    const { open, isTrusted, rpc } = connection
    this.#strangersHeld.set(connection, open && !isTrusted ? rpc.held : 0)
    this.#unfinished.set(connection, open && isTrusted ? rpc.unfinished : 0)
    const { strangersBytesMax, unfinishedBytesMax } = this.#options
    for (;;) {
      const oldest =
        this.#strangersHeld.beyond(strangersBytesMax ?? STRANGERS_BYTES_MAX) ??
        this.#unfinished.beyond(unfinishedBytesMax ?? UNFINISHED_BYTES_MAX)
      if (oldest === undefined) return
      this.#sendAway(oldest, 'what is kept of unfinished records has no room')
    }
  }

  #sendAway(connection: ServerConnection, reason: string): void {
    connection.close(reason)
    this.#closed(connection, reason)
  }

  #closed(connection: ServerConnection, reason: string): void {
    connection.gone()
    this.#weigh(connection)
    this.#strangers.delete(connection)
    if (!this.connections.delete(connection)) return
    this.#options.env.log.debug('a client disconnected', { connection: connection.id, reason })
    this.#options.disconnected?.(connection, reason)
  }

  #record(connection: ServerConnection, reader: Reader, memory: Buffer | undefined): void {
    connection.heard()
    const { xid, type } = decodeMessageStart(reader)
    // Callbacks are never answered: a reply here is a client's mistake, and harmless.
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
    // File data is not used any more once its call is answered: the next takes its place.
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
