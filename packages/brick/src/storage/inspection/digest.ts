/** The digest of one window of a file, by which the bricks of a set are compared without sending data. */

import { createHash } from 'node:crypto'
import { Errno, type Gfid } from '@ashlar/core'
import { WINDOW_BYTES, type WindowDigest } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { FileReader } from '../file-reader.ts'
import type { Brick } from '../posix/brick.ts'

/** The words of a chunk of a fragment. */
const CHUNK_WORDS = 128

interface Digester {
  update(data: Buffer): unknown
  digest(encoding: 'base64'): string
}

/**
 * Folds a fragment into one chunk. The erasure code XORs whole words, and each step here is the same
 * linear map for every word, so the folds of a file's fragments are the fragments of one stripe. The
 * xorshift between two chunks keeps equal errors in them from cancelling out.
 */
export class Fold implements Digester {
  readonly #words = new Int32Array(CHUNK_WORDS)

  /** `data` begins with a chunk, at an address that is a multiple of 4. */
  update(data: Buffer): void {
    const folded = this.#words
    const words = new Int32Array(data.buffer, data.byteOffset, data.length >> 2)
    for (let at = 0; at < words.length; at++) {
      let word = folded[at % CHUNK_WORDS] as number
      word ^= word << 13
      word ^= word >>> 17
      folded[at % CHUNK_WORDS] = word ^ (word << 5) ^ (words[at] as number)
    }
  }

  digest(encoding: 'base64'): string {
    return Buffer.from(this.#words.buffer).toString(encoding)
  }
}

export async function digestWindow(
  brick: Brick,
  gfid: Gfid,
  { offset, fold, evict }: { offset: number; fold: boolean; evict: boolean },
): Promise<WindowDigest | null> {
  if (offset % WINDOW_BYTES !== 0 || offset < 0) throw new Error(`no window starts at ${offset}`)
  using reader = FileReader.open(brick, gfid, true)
  if (reader === undefined) return null
  const digester: Digester = fold ? new Fold() : createHash('sha256')
  const end = offset + WINDOW_BYTES
  const readable = await reader.read(offset, end, chunk => (digester.update(chunk), true))
  if (evict) reader.evict()
  const { size } = reader.stat
  const data = end < size ? sys.lseek(reader.fd, end, sys.SEEK_DATA) : -Errno.ENXIO
  const next = data === -Errno.ENXIO ? size : Math.max(data, end)
  return { digest: readable ? digester.digest('base64') : null, size, next }
}
