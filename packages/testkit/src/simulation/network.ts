/**
 * SimulatedNetwork: byte streams between simulated hosts. Bytes stay in order within a connection,
 * and each connection has its own delays. Failures behave as in TCP:
 *
 * - A dead host refuses connections, and its existing ones are reset after the data in flight.
 * - A cut link resets its connections and refuses new ones until it is repaired.
 * - A silent link buffers everything, and delivers it on recovery over the connections that are
 *   still open. An end whose peer has closed learns of that then, or from its keepalive.
 * - A link can be silent in one direction. It then makes no new connections either.
 * - A held connection is silent, while new ones on its link work.
 * - With `bufferBytes`, the kernels take only so much that the peer has not read. The process keeps the rest, and
 *   its close or death discards that. The peer's close fails such a write, even if the process does not read.
 */

import {
  type Address,
  addressText,
  type KeepaliveOptions,
  type Listener,
  type Network,
  type Stream,
  type StreamHandler,
} from '@ashlar/core'
import type { SeededRandom } from '../seeded-random.ts'
import type { Timeline } from './timeline.ts'

export type LinkState = 'good' | 'cut' | 'silent'

/** After so much silence with data under way an end gives up by itself, unless its owner has set less. */
const KEEPALIVE_MS = 20_000
const PORT_FIRST = 49_152
/** The kernel repeats an unanswered SYN after this time, which then doubles. */
const SYN_REPEAT_MS = 1000

interface Delays {
  /** Milliseconds for the fastest and the slowest delivery. */
  low: number
  high: number
}

/** One end of a connection. */
class End implements Stream {
  readonly remote: Address
  readonly local: Address
  readonly host: string
  peer!: End
  handler!: StreamHandler
  /** The chunks that the kernel has not taken yet. As in Node, they are not copied. */
  readonly unsent: Buffer[] = []
  isHeld = false
  discardsOnClose = false
  /** The data in flight to this end, in order; `undefined` is the end of the stream. */
  readonly arriving: { at: number; bytes: Buffer | undefined; reason: string }[] = []
  closed = false
  /** No more is sent from here. */
  ended = false
  paused = false
  timeoutMs = KEEPALIVE_MS
  #network: SimulatedNetwork

  constructor(network: SimulatedNetwork, host: string, local: Address, remote: Address) {
    this.#network = network
    this.host = host
    this.local = local
    this.remote = remote
  }

  get isDialing(): boolean {
    return this.peer === this
  }

  get queued(): number {
    return this.unsent.reduce((sum, { length }) => sum + length, 0)
  }

  write(chunks: readonly Buffer[]): void {
    if (this.closed || this.ended) return
    this.#network.send(this, chunks)
  }

  pause(): void {
    this.paused = true
  }

  resume(): void {
    this.paused = false
    this.#network.deliver(this)
  }

  setKeepalive({ unacknowledged }: KeepaliveOptions): void {
    const timeoutMs = Math.min(KEEPALIVE_MS, unacknowledged * 1000 || KEEPALIVE_MS)
    const isChanged = timeoutMs !== this.timeoutMs
    this.timeoutMs = timeoutMs
    if (isChanged) this.#network.probe(this)
  }

  discardOnClose(): void {
    this.discardsOnClose = true
  }

  close(): void {
    this.#network.finish(this, 'closed', 'the peer closed the connection')
  }
}

export class SimulatedNetwork {
  readonly #timeline: Timeline
  readonly #rng: SeededRandom
  readonly #listeners = new Map<string, (stream: Stream) => StreamHandler>()
  readonly #ends = new Set<End>()
  readonly #states = new Map<string, LinkState>()
  readonly #alive: (host: string) => boolean
  readonly #pausedUntil: (host: string) => number
  readonly #enter: (host: string) => void
  /** By link: the one end that receives nothing, if the link is silent in one direction. */
  readonly #deaf = new Map<string, string | undefined>()
  readonly delays: Delays = { low: 0.05, high: 0.6 }
  /** Of the two kernels together, for one direction of a connection. */
  bufferBytes = Number.POSITIVE_INFINITY
  /** Sees each transmission first. If it returns false, the bytes never leave their host. */
  filter: ((host: string, to: string, bytes: Buffer) => boolean) | undefined
  #ports = 1

  constructor(options: {
    timeline: Timeline
    rng: SeededRandom
    alive: (host: string) => boolean
    pausedUntil?: (host: string) => number
    /** Called before a host handles received bytes. */
    enter?: (host: string) => void
  }) {
    this.#enter = options.enter ?? (() => {})
    this.#pausedUntil = options.pausedUntil ?? (() => 0)
    this.#timeline = options.timeline
    this.#rng = options.rng
    this.#alive = options.alive
  }

  /** The network as one process sees it. A killed one can still run the rest of its current event. */
  of(host: string, isAlive = (): boolean => this.#alive(host)): Network {
    return {
      connect: (address, handler) => this.#connect(host, address, handler, isAlive),
      listen: (address, accept) =>
        isAlive() ? this.#listen(host, address, accept) : new Promise(() => {}),
    }
  }

  state(one: string, other: string): LinkState {
    return this.#states.size === 0 ? 'good' : (this.#states.get(linkName(one, other)) ?? 'good')
  }

  /** True if the host has a connection whose peer has vanished, and has not noticed that yet. */
  isHalfOpen(host: string): boolean {
    return [...this.#ends].some(end => end.host === host && end.peer.closed)
  }

  /** How two hosts reach each other from now on. With `deaf`, a silence affects only the data for that host. */
  set(one: string, other: string, state: LinkState, deaf?: string): void {
    this.#deaf.set(linkName(one, other), deaf)
    if (state === 'good') this.#states.delete(linkName(one, other))
    else this.#states.set(linkName(one, other), state)
    for (const end of [...this.#ends]) {
      if (linkName(end.host, end.peer.host) !== linkName(one, other)) continue
      if (state === 'cut') this.#reset(end, 'read ECONNRESET')
      else this.deliver(end)
    }
  }

  /** Holds up the open connections between two hosts. Returns the function that lets their data arrive. */
  hold(one: string, other: string): () => void {
    const ends = [...this.#ends].filter(
      ({ host, peer }) => linkName(host, peer.host) === linkName(one, other),
    )
    for (const end of ends) end.isHeld = true
    return () => {
      for (const end of ends) end.isHeld = false
      for (const end of ends) this.deliver(end)
    }
  }

  /**
   * A host has died. With `told`, its kernel resets its connections after the data in flight.
   * Without, the machine is gone and its peers receive nothing.
   */
  died(host: string, told: boolean): void {
    for (const name of [...this.#listeners.keys()])
      if (name.startsWith(`${host}:`)) this.#listeners.delete(name)
    for (const end of [...this.#ends]) {
      if (end.host !== host) continue
      end.arriving.length = 0
      if (told) this.finish(end, 'died', 'read ECONNRESET')
      else {
        end.closed = true
        this.#ends.delete(end)
        this.probe(end.peer)
      }
    }
  }

  send(from: End, chunks: readonly Buffer[]): void {
    const { peer } = from
    const bytes = Buffer.concat(chunks)
    // The filter may kill the sender.
    if (this.filter?.(from.host, peer.host, bytes) === false || from.closed) return
    const isQueued = from.unsent.length > 0 || bytes.length > this.#roomOf(from)
    from.unsent.push(...(isQueued ? chunks : [bytes]))
    this.#transmit(from)
    if (this.#isSilent(from)) this.probe(from)
    // A rebooted machine does not know the connection, and resets it.
    else if (peer.closed && this.#alive(peer.host)) this.#reset(from, 'read ECONNRESET')
    else this.#failBlockedWrite(from)
  }

  #roomOf({ peer }: End): number {
    return peer.arriving.reduce((room, { bytes }) => room - (bytes?.length ?? 0), this.bufferBytes)
  }

  /** The kernel takes as much as it has room for. */
  #transmit(from: End): void {
    const { peer, unsent } = from
    if (from.closed || unsent.length === 0) return
    const isWhole = unsent.length === 1 && this.bufferBytes === Number.POSITIVE_INFINITY
    const bytes = isWhole ? (unsent.pop() as Buffer) : take(unsent, this.#roomOf(from))
    if (bytes.length > 0) {
      // A record may come in pieces.
      const cut = this.#rng.chance(0.03) ? this.#rng.integer(bytes.length) : 0
      if (cut > 0) this.#queue(peer, bytes.subarray(0, cut), '')
      this.#queue(peer, bytes.subarray(cut), '')
    }
    // As Node does when the kernel has taken all of a write.
    process.nextTick(() => {
      if (from.closed || unsent.length > 0 || !this.#alive(from.host)) return
      if (!isWhole) this.#enter(from.host)
      from.handler.drained()
    })
  }

  /** Ends a connection from one side: the other hears of it after all that was sent. */
  finish(end: End, own: string, told: string): void {
    if (end.closed) return
    end.closed = true
    end.ended = true
    this.#ends.delete(end)
    end.arriving.length = 0
    this.#timeline.after(0, () => {
      if (this.#alive(end.host)) end.handler.closed(own)
    })
    // A silent link loses the data and the reset. The data of a held connection has left its host.
    if (end.discardsOnClose && !end.isHeld && this.#isDeaf(end.peer)) {
      end.peer.arriving.length = 0
      this.probe(end.peer)
    } else if (!end.peer.closed) this.#queue(end.peer, undefined, told)
    this.#failBlockedWrite(end.peer)
  }

  /** Hands over everything whose time has come. */
  deliver(end: End): void {
    while (!end.closed && !end.paused && end.arriving.length > 0) {
      const next = end.arriving[0] as End['arriving'][number]
      if (this.#isDeaf(end)) return
      const pausedUntil = this.#pausedUntil(end.host)
      if (pausedUntil > Math.max(next.at, this.#timeline.now))
        next.at = pausedUntil + this.#rng.between(0, 0.002)
      if (next.at > this.#timeline.now) {
        this.#timeline.after(next.at - this.#timeline.now, () => this.deliver(end))
        return
      }
      end.arriving.shift()
      if (end.peer.unsent.length > 0) this.#timeline.after(0, () => this.#transmit(end.peer))
      this.#enter(end.host)
      if (next.bytes === undefined) {
        end.closed = true
        end.ended = true
        this.#ends.delete(end)
        if (this.#alive(end.host)) end.handler.closed(next.reason)
      } else if (this.#alive(end.host)) receive(end.handler, next.bytes)
    }
    this.#failBlockedWrite(end)
  }

  /** A paused end does not read up to its peer's close. But the peer's kernel resets the connection. */
  #failBlockedWrite(end: End): void {
    if (!end.paused || end.unsent.length === 0 || this.#isDeaf(end)) return
    if (end.arriving.some(({ bytes }) => bytes === undefined)) this.#reset(end, 'write EPIPE')
  }

  #isSilent({ host, peer, isHeld }: End): boolean {
    return isHeld || this.state(host, peer.host) === 'silent'
  }

  #isDeaf({ host, peer, isHeld }: End): boolean {
    if (isHeld) return true
    if (this.state(host, peer.host) !== 'silent') return false
    return (this.#deaf.get(linkName(host, peer.host)) ?? host) === host
  }

  #queue(to: End, bytes: Buffer | undefined, reason: string): void {
    const { low, high } = this.delays
    // Most are quick, some are not.
    const span = this.#rng.chance(0.05) ? (high - low) * 10 : high - low
    const at = this.#timeline.now + low + this.#rng.between(0, 1) * span
    const last = to.arriving.at(-1)
    to.arriving.push({ at: Math.max(at, last?.at ?? 0), bytes, reason })
    if (to.arriving.length === 1)
      this.#timeline.after(at - this.#timeline.now, () => this.deliver(to))
  }

  #reset(end: End, reason: string): void {
    if (end.closed) return
    end.closed = true
    end.ended = true
    end.arriving.length = 0
    this.#ends.delete(end)
    this.#timeline.after(this.#rng.between(0, 1), () => {
      if (this.#alive(end.host)) end.handler.closed(reason)
    })
  }

  /** Resets the connection if its peer is unreachable after the end's timeout. */
  probe(end: End): void {
    const { timeoutMs } = end
    this.#timeline.after(timeoutMs, () => {
      if (end.timeoutMs > timeoutMs) return
      const peerGone = !this.#alive(end.peer.host) || end.peer.closed
      if (peerGone || this.#isSilent(end)) this.#reset(end, 'read ETIMEDOUT')
    })
  }

  #connect(host: string, address: Address, handler: StreamHandler, isAlive: () => boolean): Stream {
    const local: Address = { host, port: this.#ports++ }
    const target = 'path' in address ? '' : address.host
    const end = new End(this, host, local, address)
    end.handler = handler
    end.peer = end
    const delay = this.#rng.between(this.delays.low, this.delays.high) * 2
    const arrive = (repeatMs: number): void => {
      if (end.closed || !isAlive()) return
      const accept = this.#listeners.get(addressText(address))
      const state = this.state(host, target)
      if (state === 'silent') return void this.#timeline.after(repeatMs, () => arrive(2 * repeatMs))
      if (accept === undefined || state === 'cut') {
        end.closed = true
        handler.closed('connect ECONNREFUSED')
        return
      }
      const other = new End(this, target, address, local)
      end.peer = other
      other.peer = end
      this.#ends.add(end)
      this.#ends.add(other)
      other.handler = accept(other)
      handler.opened()
    }
    this.#timeline.after(delay, () => arrive(SYN_REPEAT_MS))
    return end
  }

  #listen(
    host: string,
    address: Address,
    accept: (stream: Stream) => StreamHandler,
  ): Promise<Listener> {
    const port = 'path' in address || address.port === 0 ? PORT_FIRST : address.port
    const name = `${host}:${port}`
    if (this.#listeners.has(name)) return Promise.reject(new Error(`${name} is taken`))
    this.#listeners.set(name, accept)
    return Promise.resolve({
      address: { host, port },
      close: () => {
        this.#listeners.delete(name)
        return Promise.resolve()
      },
    })
  }
}

function linkName(one: string, other: string): string {
  return one < other ? `${one} ${other}` : `${other} ${one}`
}

/** Removes up to `count` bytes from the front of the chunks, and returns a copy of them. */
function take(chunks: Buffer[], count: number): Buffer {
  const taken: Buffer[] = []
  for (let left = count; chunks.length > 0 && left > 0;) {
    const chunk = chunks.shift() as Buffer
    if (chunk.length > left) chunks.unshift(chunk.subarray(left))
    taken.push(chunk.subarray(0, left))
    left -= chunk.length
  }
  return Buffer.concat(taken)
}

/** Gives bytes to a handler, where it wants to have them. */
function receive(handler: StreamHandler, bytes: Buffer): void {
  for (let at = 0; at < bytes.length;) {
    const target = handler.target()
    if (target === undefined) {
      handler.received(bytes.subarray(at), bytes.length - at)
      return
    }
    const count = Math.min(target.length, bytes.length - at)
    bytes.copy(target, 0, at, at + count)
    handler.received(target, count)
    at += count
  }
}
