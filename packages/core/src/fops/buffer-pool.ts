/**
 * BufferPool: reusable buffers for large records and reads. A fresh buffer of this size costs one
 * page fault per 4 KiB, as much as copying the data into it, and triggers frequent garbage
 * collection.
 */

import { assert } from '../base/assert.ts'
import type { Loan } from './fops.ts'

/** Sizes are rounded up to a unit, so that records of similar size can share buffers. */
const UNIT_BYTES = 64 * 1024
const SMALL_UNIT_BYTES = 8 * 1024
/** Maximum number of idle buffers. Older ones are left to the garbage collector. */
const KEPT_MAX = 16
const KEPT_BYTES_MAX = 2 * 1024 * 1024

export class BufferPool {
  /** Weak, so that a full collection frees the buffers of a process that has become idle. */
  #kept = new WeakRef<Buffer[]>([])
  readonly #keptMax: number

  /** `keptMax` limits the number of idle buffers. */
  constructor(keptMax = KEPT_MAX) {
    this.#keptMax = keptMax
  }

  /** Returns an uninitialized buffer of at least `size` bytes. */
  take(size: number): Buffer {
    const unit = size < UNIT_BYTES ? SMALL_UNIT_BYTES : UNIT_BYTES
    const rounded = Math.ceil(size / unit) * unit
    const kept = this.#kept.deref() ?? []
    // A cache can hold on to the buffer, so it must not be much too large.
    const at = kept.findLastIndex(({ length }) => length >= size && length <= 2 * rounded)
    return at === -1 ? Buffer.allocUnsafeSlow(rounded) : (kept.splice(at, 1)[0] as Buffer)
  }

  /** Returns a buffer to the pool. The caller must hold no slice of it. */
  give(buffer: Buffer): void {
    if (buffer.length > KEPT_BYTES_MAX) return
    const kept = this.#kept.deref()
    if (kept === undefined) this.#kept = new WeakRef([buffer])
    else if (kept.push(buffer) > this.#keptMax) kept.shift()
  }

  /** Copies `parts`, which have `size` bytes together, into one buffer. */
  join(parts: readonly Buffer[], size: number): BufferLoan {
    const buffer = this.take(size)
    let at = 0
    for (const part of parts) at += part.copy(buffer, at)
    assert(at === size, 'a joined buffer would expose its earlier content')
    return new BufferLoan(this, buffer, buffer.subarray(0, size))
  }
}

/** `data` is a part of a buffer that returns to its pool with the last release. */
export class BufferLoan implements Loan {
  readonly data: Buffer
  readonly #pool: BufferPool
  readonly #buffer: Buffer
  #users = 1

  constructor(pool: BufferPool, buffer: Buffer, data: Buffer) {
    this.#pool = pool
    this.#buffer = buffer
    this.data = data
  }

  keep(): void {
    this.#users += 1
  }

  release(): void {
    this.#users -= 1
    assert(this.#users >= 0, 'a write buffer was released too often')
    if (this.#users === 0) this.#pool.give(this.#buffer)
  }
}
