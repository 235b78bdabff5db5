/** Rates: turns consecutive readings of the bricks' meters into throughput by volume. */

import type { MeterReading } from '@ashlar/xlators'
import type { MeteredBrick } from './brick-meters.ts'

/** Bytes read, bytes written and fops, per second. */
export const RATE_COUNT = 3

export class Rates {
  /** By brick path. */
  #previous = new Map<string, MeteredBrick>()

  /** The rates since the last call, by volume id. A brick needs two readings to have any. */
  advance(bricks: readonly MeteredBrick[]): Map<string, number[]> {
    const rates = new Map<string, number[]>()
    for (const { volume, brick, reading, at } of bricks) {
      const previous = this.#previous.get(brick.path)
      if (previous === undefined || previous.at >= at) continue
      const [before, sums] = [countersOf(previous.reading), rates.get(volume.id)]
      const added = countersOf(reading).map((counter, n) => {
        // A restart of the brick resets its counters.
        const increase = Math.max(0, counter - (before[n] ?? 0))
        return (sums?.[n] ?? 0) + (increase * 1000) / (at - previous.at)
      })
      rates.set(volume.id, added)
    }
    this.#previous = new Map(bricks.map(each => [each.brick.path, each]))
    return rates
  }
}

function countersOf({ bytesRead, bytesWritten, fops }: MeterReading): number[] {
  const calls = fops.flatMap(({ buckets }) => buckets).reduce((a, b) => a + b, 0)
  return [bytesRead, bytesWritten, calls]
}
