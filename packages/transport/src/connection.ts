/**
 * RpcConnection: a stream as a sequence of RPC records in both directions.
 *
 * Records written in one event-loop tick are sent together. This class closes the connection only
 * for malformed input.
 */

import { nextTick } from 'node:process'
import type { BufferPool, Clock, Stream, StreamHandler, Timer } from '@ashlar/core'
import { Reader, RecordAssembler, WireError, Writer } from '@ashlar/wire'

/** With this much unsent data, flush immediately instead of at the end of the tick. */
const FLUSH_BYTES = 512 * 1024

/** All connections share one callback: a fop goes to several bricks, and each `nextTick` is costly. */
let dueFlushes: (() => void)[] = []

function runDueFlushes(): void {
  const flushes = dueFlushes
  dueFlushes = []
  for (const flush of flushes) flush()
}

export interface ConnectionEvents {
  opened?(): void
  /**
   * Handles a record, which must be decoded before returning. Throwing WireError closes the
   * connection. `memory` is the buffer of an owned record; return it to the pool after use.
   */
  record(reader: Reader, memory: Buffer | undefined): void
  /** Called after any bytes have been received. */
  arrived?(): void
  drained?(): void
  closed(reason: string): void
}

/**
 * A reply with a payload. `done` recycles its buffer. For a received reply the consumer calls it;
 * for a sent one the server does, once the kernel has all of the data.
 */
export interface Recyclable {
  done?: (() => void) | undefined
}

export class RpcConnection implements StreamHandler {
  /** Encode between `writer.beginRecord()` and `send()`. */
  readonly writer = new Writer()
  readonly #events: ConnectionEvents
  readonly #reader = new Reader()
  readonly #assembler: RecordAssembler
  #stream: Stream | undefined
  readonly #clock: Clock | undefined
  #flushing = false
  /** The timer and delay of the most urgent lazy record. */
  #lazy: Timer | undefined
  #lazyMs = Number.POSITIVE_INFINITY
  #closed = false
  #reason: string | undefined
  /** `sent` callbacks of records not yet flushed, and of those handed to the stream. */
  #unsent: (() => void)[] = []
  #leaving: (() => void)[] = []
  /** The read buffer used between records, whose size limits one read. Undefined: no limit. */
  window: Buffer | undefined
  /** Incremented on every receive, to detect a silent peer. */
  activity = 0
  /** Since the connection was made. */
  bytesReceived = 0
  bytesSent = 0

  /** Without a clock no record is lazy. */
  constructor(
    events: ConnectionEvents,
    options: { recordBytesMax?: number | undefined; pool?: BufferPool; clock?: Clock } = {},
  ) {
    const { recordBytesMax, pool, clock } = options
    this.#events = events
    this.#clock = clock
    this.#assembler = new RecordAssembler(
      (buffer, start, end, owned) => {
        // Drop the rest of a batch once the connection is closing.
        if (this.#reason !== undefined) return
        this.#events.record(
          this.#reader.reset(buffer, start, end, owned),
          owned ? buffer : undefined,
        )
        this.#reader.release()
      },
      recordBytesMax,
      pool,
    )
  }

  /** Longer records end the connection. */
  set recordBytesMax(bytes: number) {
    this.#assembler.limit = bytes
  }

  attach(stream: Stream): this {
    this.#stream = stream
    return this
  }

  get stream(): Stream | undefined {
    return this.#stream
  }

  /** Bytes encoded or written that the system has not taken. */
  get queued(): number {
    return this.writer.length + (this.#stream?.queued ?? 0)
  }

  /** Memory of a record that the peer has not finished. */
  get unfinished(): number {
    return this.#assembler.held
  }

  /** Memory held for the peer: an incomplete incoming record and unsent output. */
  get held(): number {
    return this.unfinished + this.queued
  }

  /**
   * Ends the current record and schedules it: at the end of this tick or, with `lazyMs`, with the
   * next record but within that time. `sent` is called when the kernel has the data, and never if
   * the connection closes first.
   */
  send(lazyMs = 0, sent?: () => void): void {
    this.writer.endRecord()
    if (sent !== undefined) this.#unsent.push(sent)
    if (this.writer.length >= FLUSH_BYTES) {
      this.flush()
    } else if (lazyMs > 0 && this.#clock !== undefined) {
      if (this.#lazyMs <= lazyMs || this.#flushing) return
      this.#lazy?.cancel()
      this.#lazy = this.#clock.after(lazyMs, this.#flushLazy)
      this.#lazyMs = lazyMs
    } else if (!this.#flushing) {
      this.#flushing = true
      if (dueFlushes.push(this.#flushNow) === 1) nextTick(runDueFlushes)
    }
  }

  readonly #flushNow = (): void => {
    this.#flushing = false
    this.#flushTurn()
  }

  readonly #flushLazy = (): void => {
    this.#lazy = undefined
    this.#lazyMs = Number.POSITIVE_INFINITY
    this.#flushTurn()
  }

  /** Like `flush`, but runs outside any handler, so it may call `drained` synchronously. */
  #flushTurn(): void {
    const { front, length } = this.writer
    if (length === 0) return
    const count = front === undefined ? 0 : (this.#stream?.writeNow?.(front, length) ?? 0)
    this.writer.sent(count)
    this.bytesSent += count
    if (count < length) {
      this.flush()
      return
    }
    if (this.#unsent.length > 0) this.#leaving.push(...this.#unsent.splice(0))
    this.drained()
  }

  flush(): void {
    if (this.writer.length === 0 || this.#stream === undefined) return
    this.bytesSent += this.writer.length
    if (this.#unsent.length > 0) this.#leaving.push(...this.#unsent.splice(0))
    this.#stream.write(this.writer.take())
  }

  /** Sends what is written and ends the connection. */
  close(reason: string): void {
    if (this.#closed) return
    this.#reason ??= reason
    this.flush()
    this.#stream?.close()
  }

  opened(): void {
    this.activity += 1
    this.#events.opened?.()
  }

  target(): Buffer | undefined {
    return this.#assembler.target() ?? this.window
  }

  received(buffer: Buffer, length: number): void {
    this.activity += 1
    this.bytesReceived += length
    if (this.#reason !== undefined) return
    try {
      this.#assembler.received(buffer, length)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.close(`malformed record: ${error.message}`)
    }
    this.#events.arrived?.()
  }

  drained(): void {
    this.writer.rewind()
    if (this.#leaving.length > 0) for (const sent of this.#leaving.splice(0)) sent()
    this.#events.drained?.()
  }

  closed(reason: string): void {
    if (this.#closed) return
    this.#closed = true
    this.#unsent = []
    this.#leaving = []
    this.#events.closed(this.#reason ?? reason)
  }
}
