/**
 * ExcessSize: lets a short READ lower the kernel's size of one file after another client's truncate.
 *
 * If the kernel has discarded the GETATTR before a read, only the short reply to that READ can correct its size. The
 * kernel ignores that too if a write ends first, and the read returns zeros up to the old size (`fuse_read_update_size`,
 * Linux fs/fuse/file.c). So the replies to writes wait for such a READ. During an append or a fallocate the kernel takes no
 * size at all, so the GETATTR first waits for those. One that begins before the READ's reply still defeats it.
 */

import { type BrickWaits, type Clock, delay } from '@ashlar/core'
import { APPLIED_MS, HELD_MS_MAX } from './attribute-requests.ts'

/** A stream of writes must not hold a read for good. */
const CHANGE_WAITS_MAX = 8

export class ExcessSize {
  /** The largest size that the kernel may have. */
  atMost = 0
  /** Resolves when the kernel has applied the replies to the READs that may lower its size. */
  lowering: Promise<unknown> | undefined
  #isSuspected = false
  /** The running write, fallocate or copy. */
  #change: Promise<unknown> | undefined
  /** A read has found no gap between the changes. Later ones do not wait, or each would be slow. */
  #isBusy = false

  /** The kernel may have taken this size. */
  raise(size: number): void {
    this.atMost = Math.max(this.atMost, size)
  }

  /** The kernel has taken this size, or had its only chance to. */
  settle(size: number): void {
    this.atMost = size
    this.#isSuspected = false
    this.#isBusy = false
  }

  /** A GETATTR has replied with `size`. `before` is `atMost` at its arrival, since later writes prove no truncate. */
  compare(size: number, before: number): void {
    this.#isSuspected = size < Math.min(before, this.atMost)
  }

  /** Call it with a request during which the kernel may take no size. Returns `change`. */
  changing<T>(change: Promise<T>): Promise<T> {
    const end = (): void => {
      if (this.#change === change) this.#change = undefined
    }
    this.#change = change
    change.then(end, end)
    return change
  }

  /** True if the reply to a read's GETATTR should await `changesEnded`. */
  get needsGap(): boolean {
    return this.#isSuspected && this.#change !== undefined && !this.#isBusy
  }

  async changesEnded(clock: Clock, waits: BrickWaits): Promise<void> {
    for (let wait = 0; wait < CHANGE_WAITS_MAX; wait++) {
      if (this.#change === undefined) return
      if ((await waits.unlessStalled(this.#change)) === 'stalled') return
      await delay(clock, APPLIED_MS)
    }
    this.#isBusy = this.#change !== undefined
  }

  /** Call it with a READ that reaches beyond the end. Call the result, if any, after the reply. */
  beginRead(clock: Clock): (() => void) | undefined {
    if (!this.#isSuspected) return undefined
    let replied: (() => void) | undefined
    const applied = new Promise<void>(resolve => {
      replied = () => void clock.after(APPLIED_MS, resolve)
    })
    const limited = Promise.race([applied, delay(clock, HELD_MS_MAX)])
    const lowering = Promise.all([this.lowering, limited]).finally(() => {
      if (this.lowering === lowering) this.lowering = undefined
    })
    this.lowering = lowering
    return replied
  }
}
