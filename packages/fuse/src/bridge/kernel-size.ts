/**
 * KernelSize: a lower bound of the kernel's size of one file.
 *
 * The kernel discards a reply's attributes if a write, an invalidation or another reply overtakes it, and does not
 * say so. A read then ends at the previous size, however old that is. It also finds this mount's appends at that size,
 * where the bricks have another client's. So before a read learns of a size above the bound, the bridge sets it.
 */

import { type Clock, delay } from '@ashlar/core'
import { APPLIED_MS } from './attribute-requests.ts'
import { ExcessSize } from './excess-size.ts'
import type { Request } from './request.ts'

/** The kernel sets the size before it waits for the page, which it may release only after the truncate. */
const RAISE_MS_MAX = 100
/** A stream of new readers must not hold the first one for good. */
const REFRESH_WAITS_MAX = 16

export interface SizeNotifier {
  dropPages(): Promise<void>
  raise(size: number): Promise<void>
}

export class KernelSize {
  /** The upper bound. */
  readonly excess = new ExcessSize()
  /** A new inode takes its first attributes. */
  #atLeast = Number.POSITIVE_INFINITY
  /** The size that the latest request has found. */
  #latest = 0
  #latestAt = Number.NEGATIVE_INFINITY
  /** The end of this mount's writes. The kernel extends the file only when the whole write(2) ends. */
  #written = 0
  #writer = 0
  #writtenAt = 0
  #refreshing: Promise<void> | undefined
  #raising: Promise<void> | undefined

  get latest(): number {
    return this.#latest
  }

  /** The kernel may have taken this size. */
  lower(size: number): void {
    this.#atLeast = Math.min(this.#atLeast, size)
    this.#written = Math.min(this.#written, size)
  }

  found(size: number, requestedAt: number): void {
    this.lower(size)
    this.excess.raise(size)
    if (requestedAt < this.#latestAt) return
    this.#latest = size
    this.#latestAt = requestedAt
  }

  writing({ pid }: Request): void {
    this.#writer = pid
    this.#writtenAt = Number.POSITIVE_INFINITY
  }

  wrote(end: number, now: number): void {
    this.#written = Math.max(this.#written, end)
    this.#writtenAt = now
    this.excess.raise(end)
  }

  /** Await it before the reply to a truncate, so that no earlier size follows that reply. */
  async truncated(size: number, clock: Clock): Promise<void> {
    this.found(size, clock.monotonic())
    if (this.#raising !== undefined) await Promise.race([this.#raising, delay(clock, RAISE_MS_MAX)])
    this.#atLeast = size
    this.excess.settle(size)
  }

  /** True if a write may end after the kernel has sent the request, so that it discards the reply's attributes. */
  overlapsWrite({ pid, receivedAt }: Request): boolean {
    return pid !== this.#writer && receivedAt - this.#writtenAt <= APPLIED_MS
  }

  /** The size that the kernel had for certain when it sent the request. */
  boundAt(request: Request): number {
    if (!this.overlapsWrite(request)) this.#atLeast = Math.max(this.#atLeast, this.#written)
    return this.#atLeast
  }

  /**
   * Gives the kernel the latest size, and drops its pages. It also waits for the refreshes that were requested meanwhile.
   * One of them could otherwise show the caller's read an append that the kernel has cached at the earlier size.
   */
  async refresh(kernel: SizeNotifier): Promise<void> {
    this.#refreshing = this.#refresh(kernel, this.#refreshing)
    for (let wait = 0; wait < REFRESH_WAITS_MAX; wait++) {
      const last: Promise<void> = this.#refreshing
      await last
      if (last === this.#refreshing) return
    }
  }

  async #refresh(kernel: SizeNotifier, previous: Promise<void> | undefined): Promise<void> {
    await previous
    // A running read must not find the zeros that follow the old end in its page.
    await kernel.dropPages()
    const size = this.#latest
    if (size === 0) return
    this.#raising = kernel.raise(size)
    await this.#raising
    this.#raising = undefined
    await kernel.dropPages()
    this.#atLeast = Math.min(size, this.#latest)
  }
}
