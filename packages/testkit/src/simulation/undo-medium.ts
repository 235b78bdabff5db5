/** SimulatedMedium: the undo log on a simulated disk. A power failure loses any unsynced sectors. */

import { type Clock, delay } from '@ashlar/core'
import type { UndoMedium } from '@ashlar/brick'
import type { SeededRandom } from '../seeded-random.ts'

const SECTOR_BYTES = 512
const SYNC_MS = 0.5

export class SimulatedMedium {
  readonly #rng: SeededRandom
  #cached: Buffer = Buffer.alloc(0)
  #durable: Buffer = Buffer.alloc(0)
  #boots = 0

  constructor(rng: SeededRandom) {
    this.#rng = rng
  }

  /** The medium of one brick process. A brick starts while the timeline stands still. */
  open(clock: Clock, started: () => boolean): UndoMedium {
    const sync = async (): Promise<undefined> => {
      if (started()) await delay(clock, this.#rng.between(0, SYNC_MS))
      this.#durable = Buffer.from(this.#cached)
    }
    return {
      boot: `boot ${this.#boots}`,
      read: (offset, length) => Buffer.from(this.#cached.subarray(offset, offset + length)),
      write: (offset, parts) => {
        const data = Buffer.concat(parts)
        const end = offset + data.length
        if (end > this.#cached.length) this.#cached = Buffer.concat([this.#cached], end)
        return void data.copy(this.#cached, offset)
      },
      sync,
      // A simulated brick is always killed, so it never calls this.
      syncBrick: sync,
      close: () => {},
    }
  }

  losePower(): void {
    const next = Buffer.concat([this.#durable], this.#cached.length)
    for (let at = 0; at < next.length; at += SECTOR_BYTES)
      if (this.#rng.chance(0.5)) this.#cached.copy(next, at, at, at + SECTOR_BYTES)
    this.#cached = next
    this.#durable = Buffer.from(next)
    this.#boots += 1
  }
}
