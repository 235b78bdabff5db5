/** Contents: where the bytes of one directory are stored, and where a ring would place them. */

import { type Ring, RING_HASHES } from './ring.ts'

/** Hashes that differ only in these low bits count as one, which bounds a histogram to 65,536 points. */
const IGNORED_BITS = 16

export class Contents {
  bytes = 0
  /** The sum of the squares of the files' sizes. */
  squares = 0
  /** Bytes by subvolume, as are the results below. */
  readonly stored: number[]
  readonly #weights: readonly number[]
  readonly #all = new Histogram()
  readonly #leaving = new Histogram()

  /** `weights`: 0 for a subvolume that is being removed. */
  constructor(weights: readonly number[]) {
    this.#weights = weights
    this.stored = weights.map(() => 0)
  }

  add(hash: number, subvolume: number, bytes: number): void {
    this.bytes += bytes
    this.squares += bytes ** 2
    this.stored[subvolume] = (this.stored[subvolume] as number) + bytes
    this.#all.add(hash, bytes)
    if (this.#weights[subvolume] === 0) this.#leaving.add(hash, bytes)
  }

  /** If every file moves to its hashed subvolume. */
  rebalanced(ring: Ring): number[] {
    return this.#all.cut(ring)
  }

  /** If only the files of the removed subvolumes move. */
  drained(ring: Ring): number[] {
    return this.#leaving
      .cut(ring)
      .map((bytes, n) => (this.#weights[n] === 0 ? 0 : bytes + (this.stored[n] as number)))
  }
}

interface Point {
  readonly hash: number
  bytes: number
}

class Histogram {
  readonly #points = new Map<number, Point>()
  /** In ascending order, each with the bytes up to and including its hash. */
  #cumulative: Point[] | undefined

  add(hash: number, bytes: number): void {
    const point = this.#points.get(hash >>> IGNORED_BITS)
    if (point === undefined) this.#points.set(hash >>> IGNORED_BITS, { hash, bytes })
    else point.bytes += bytes
    this.#cumulative = undefined
  }

  cut({ order, sizes }: Ring): number[] {
    const parts = sizes.map(() => 0)
    let [end, before] = [0, 0]
    for (const subvolume of order) {
      end += sizes[subvolume] as number
      const below = this.#below(end * RING_HASHES)
      parts[subvolume] = below - before
      before = below
    }
    return parts
  }

  #below(limit: number): number {
    let total = 0
    const points = (this.#cumulative ??= [...this.#points.values()]
      .sort((a, b) => a.hash - b.hash)
      .map(({ hash, bytes }) => ({ hash, bytes: (total += bytes) })))
    let [low, high] = [0, points.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((points[middle] as Point).hash < limit) low = middle + 1
      else high = middle
    }
    return low === 0 ? 0 : (points[low - 1] as Point).bytes
  }
}
