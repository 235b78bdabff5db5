/**
 * GfidSource: gfids for new files. They are random, but each batch shares its first two bytes. A
 * brick stores a file's handle in a directory named after those bytes, so the files of one workload
 * touch a few such directories instead of 65,536. The other 14 bytes stay random, and over many
 * batches the directories fill evenly.
 */

import type { Random } from './env.ts'
import { type Gfid, GFID_BYTES, gfidFromBytes, writeGfid } from '../base/gfid.ts'
import { writeLatin1 } from '../base/short-text.ts'

/** Number of gfids that share a prefix. */
const BATCH = 1024

export class GfidSource {
  readonly #random: Random
  readonly #bytes = Buffer.alloc(GFID_BYTES)
  #prefix = ''
  #left = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns a new version 4 UUID. */
  next(): Gfid {
    const gfid = this.#random.uuid()
    if (this.#left === 0) {
      this.#prefix = gfid.slice(0, 2)
      this.#left = BATCH
    }
    this.#left -= 1
    writeGfid(gfid, this.#bytes, 0)
    writeLatin1(this.#prefix, this.#bytes, 0)
    return gfidFromBytes(this.#bytes)
  }
}
