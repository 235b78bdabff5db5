/**
 * BufferPool: reusable buffers for large records and reads. A fresh buffer of this size costs one
 * page fault per 4 KiB, as much as copying the data into it, and triggers frequent garbage
 * collection.
 */

/** Sizes are rounded up to this unit, so that records of similar size can share buffers. */
const UNIT_BYTES = 64 * 1024
/** Maximum number of idle buffers. Further ones are left to the garbage collector. */
const KEPT_MAX = 16
const KEPT_BYTES_MAX = 2 * 1024 * 1024

export class BufferPool {
  readonly #kept: Buffer[] = []
  readonly #keptMax: number

  /** `keptMax` limits the number of idle buffers. */
  constructor(keptMax = KEPT_MAX) {
    this.#keptMax = keptMax
  }

  /** Returns an uninitialized buffer of at least `size` bytes. */
  take(size: number): Buffer {
    const at = this.#kept.findIndex(buffer => buffer.length >= size)
    if (at !== -1) return this.#kept.splice(at, 1)[0] as Buffer
    return Buffer.allocUnsafeSlow(Math.ceil(size / UNIT_BYTES) * UNIT_BYTES)
  }

  /** Returns a buffer to the pool. The caller must hold no slice of it. */
  give(buffer: Buffer): void {
    if (this.#kept.length < this.#keptMax && buffer.length <= KEPT_BYTES_MAX)
      this.#kept.push(buffer)
  }
}
