/**
 * ReadBudget: limits the memory of one client's reads. A read is charged until its reply has been
 * written to the socket. Reads beyond the limit wait in FIFO order.
 */

import { assert } from '@ashlar/core'

/** Limit for all reads of a client. A single read may exceed it. */
const BYTES_MAX = 64 * 1024 * 1024

export class ReadBudget {
  #taken = 0
  #waiting: { readonly bytes: number; readonly go: () => void }[] = []
  #ended = false

  /** Reserves the bytes if that needs no wait. */
  tryTake(bytes: number): boolean {
    if (this.#waiting.length > 0 || !this.#fits(bytes)) return false
    this.#taken += bytes
    return true
  }

  /** Resolves when the bytes are reserved; with false if the client has disconnected. */
  async take(bytes: number): Promise<boolean> {
    if (!this.#ended)
      await new Promise<void>(resolve => {
        this.#waiting.push({ bytes, go: resolve })
      })
    return !this.#ended
  }

  give(bytes: number): void {
    this.#taken -= bytes
    assert(this.#taken >= 0, "a read's buffer is released once")
    for (;;) {
      const [next] = this.#waiting
      if (next === undefined || !this.#fits(next.bytes)) return
      this.#waiting.shift()
      this.#taken += next.bytes
      next.go()
    }
  }

  /** Wakes all waiters after a disconnect. */
  end(): void {
    this.#ended = true
    for (const { go } of this.#waiting.splice(0)) go()
  }

  #fits(bytes: number): boolean {
    return this.#taken === 0 || this.#taken + bytes <= BYTES_MAX
  }
}
