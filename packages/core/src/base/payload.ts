/**
 * Copies file data out of a buffer that will be reused. Node pools only buffers below 4 KiB, so each page
 * would need an ArrayBuffer, which costs more than the copy. A larger `Buffer.poolSize` is no remedy:
 * cached xattrs would then keep the pages between them in memory.
 */

const SHARED_BYTES_MIN = 4096
const SHARED_BYTES_MAX = 8192
/** A payload keeps its whole slab in memory, which is at most eight times its size. */
const SLAB_BYTES = 32 * 1024
/** As in Node's pool, so that callers can view the data as words. */
const ALIGN_BYTES = 8

let slab: Buffer = Buffer.alloc(0)
let used = 0

/** The range must be within `source`. */
export function copyPayload(source: Buffer, start: number, end: number): Buffer {
  const copy = allocate(end - start)
  source.copy(copy, 0, start, end)
  return copy
}

function allocate(length: number): Buffer {
  if (length < SHARED_BYTES_MIN || length > SHARED_BYTES_MAX) return Buffer.allocUnsafe(length)
  if (used + length > slab.length) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
    used = 0
  }
  const start = used
  used += Math.ceil(length / ALIGN_BYTES) * ALIGN_BYTES
  return slab.subarray(start, start + length)
}
