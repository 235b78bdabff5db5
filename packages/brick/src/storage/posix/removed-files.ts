/**
 * RemovedFiles: descriptors of deleted objects whose space is still to be freed. They are closed on
 * a worker thread in batches, because waking a thread takes as long as deleting a file.
 */

import { assert, type Clock } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/** Descriptors closed together. */
const TOGETHER = 64
/** Longest time that a descriptor waits for its batch to fill. */
const WAIT_MS = 50

export class RemovedFiles {
  readonly #clock: Clock
  #held: number[] = []
  #timer: { cancel(): void } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Takes ownership of a descriptor of an object that is about to be deleted. */
  free(fd: number): void {
    assert(!this.#held.includes(fd), 'a descriptor would be closed twice')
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
