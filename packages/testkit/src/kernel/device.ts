/** ModelDevice: one process's /dev/fuse on the kernel's model. */

import { assert, BufferLoan, BufferPool, type Clock, Errno } from '@ashlar/core'
import { type Device, OUT_HEADER_BYTES } from '@ashlar/fuse'
import type { InodeCache } from './cache.ts'
import type { Connection, Outcome } from './connection.ts'

type Handler = Parameters<Device['listen']>[0]

export class ModelDevice implements Device {
  readonly fd = -1
  /** Not a path, so that the bridge finds no real mount to tune or to guard. */
  readonly mountpoint = 'model'
  readonly scratch = Buffer.alloc(8192)
  readonly closed: Promise<void>
  isOpen = true
  readonly #cache: InodeCache
  readonly #connection: Connection
  readonly #clock: Clock
  #handler: Handler | undefined
  #isPaused = false
  #isWaking = false
  #lent: Buffer | undefined
  #notifications: Promise<unknown> = Promise.resolve()
  #markClosed: () => void = () => {}

  /** `clock` is the process's, which stands still while the process does. */
  constructor(cache: InodeCache, clock: Clock) {
    this.#cache = cache
    this.#connection = cache.connection
    this.#clock = clock
    this.closed = new Promise(resolve => (this.#markClosed = resolve))
  }

  listen(handler: Handler): void {
    this.#handler = handler
    this.#connection.readers.add(this.#wake)
    this.#wake()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#wake()
  }

  lend(buffer: Buffer, data: Buffer): BufferLoan {
    this.#lent = buffer
    return new BufferLoan(new BufferPool(0), buffer, data)
  }

  poll(): boolean {
    const message = this.isOpen && !this.#isPaused ? this.#connection.read() : undefined
    if (message === undefined) return false
    this.#handler?.(message, message.length)
    // The real device reuses its buffer.
    if (message !== this.#lent) message.fill(0xff)
    return true
  }

  reply(unique: number, bodyLength: number): boolean {
    return this.#send(
      unique,
      Buffer.from(this.scratch.subarray(OUT_HEADER_BYTES, OUT_HEADER_BYTES + bodyLength)),
    )
  }

  replyError(unique: number, errno: number): void {
    this.#send(unique, errno)
  }

  replyBytes(unique: number, data: Buffer): void {
    this.#send(unique, Buffer.from(data))
  }

  notify(code: number, body: Buffer): Promise<number> {
    const sent = this.#notifications.then(() =>
      this.#onThread(() => this.#cache.notified(code, body)),
    )
    this.#notifications = sent
    return sent
  }

  async notifyEach(code: number, bodies: readonly Buffer[]): Promise<number[]> {
    const results: number[] = []
    for (const body of bodies)
      results.push(await this.#onThread(() => this.#cache.notified(code, body)))
    return results
  }

  notifyNow(code: number, body: Buffer): number {
    const result = this.isOpen ? this.#cache.notified(code, body) : -Errno.ENODEV
    assert(typeof result === 'number', 'a notification from the main thread cannot block')
    return result
  }

  raiseSize(nodeid: number, size: number): Promise<number> {
    return this.#onThread(() => this.#cache.raiseSize(nodeid, size))
  }

  async setBackgroundLimits({ slots }: { readonly slots: number }): Promise<void> {
    if (this.isOpen) this.#connection.setSlots(slots)
  }

  /** A simulated mount is always in use. */
  async unmount(): Promise<number> {
    return -Errno.EBUSY
  }

  abort(): void {
    this.isOpen = false
    this.#connection.readers.delete(this.#wake)
    this.#markClosed()
  }

  readonly #wake = (): void => {
    if (this.#isWaking) return
    this.#isWaking = true
    void this.#connection.scheduled(this.#clock).then(() => {
      this.#isWaking = false
      while (this.poll());
    })
  }

  #send(unique: number, outcome: Outcome): boolean {
    if (this.isOpen) assert(this.#connection.reply(unique, outcome), 'a request gets one reply')
    return this.isOpen
  }

  async #onThread(notify: () => number | Promise<number>): Promise<number> {
    if (!this.isOpen) return -Errno.ENODEV
    await this.#connection.scheduled(this.#clock)
    const result = await notify()
    await this.#connection.scheduled(this.#clock)
    return result
  }
}
