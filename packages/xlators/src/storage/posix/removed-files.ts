/**
 * RemovedFiles: objects whose last name has gone and whose space is still to be freed, each held by a
 * descriptor. They are closed on a thread, some at a time: to wake one takes as long as to remove a file.
 */

import type { Clock } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/** Descriptors closed together. */
const TOGETHER = 64
/** Milliseconds that space may stay taken for others to come. */
const WAIT_MS = 50

export class RemovedFiles {
  readonly #clock: Clock
  #held: number[] = []
  #timer: { cancel(): void } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Takes over a descriptor of an object that is about to lose its last name. */
  free(fd: number): void {
    this.#held.push(fd)
    if (this.#held.length >= TOGETHER) this.freeNow()
    else this.#timer ??= this.#clock.after(WAIT_MS, () => this.freeNow())
  }

  freeNow(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    const held = this.#held
    this.#held = []
    if (held.length > 0) sys.closeRemoved(held)
  }
}
