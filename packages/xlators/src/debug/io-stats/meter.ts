/**
 * Meter: a brick's latency histograms and byte counters, for metrics. Unlike the counters of
 * `volume profile` they are never reset.
 */

import type { FopName } from '@ashlar/core'
import { glusterName } from './statistics.ts'

/** Upper bounds of the buckets. One more bucket takes all slower fops. */
const BOUNDS_MS = [0.1, 0.25, 1, 2.5, 10, 25, 100, 250, 1000, 10_000]

export interface MeterReading {
  readonly bytesRead: number
  readonly bytesWritten: number
  readonly boundsSeconds: readonly number[]
  /** The fops that have been called, under GlusterFS's names. */
  readonly fops: readonly {
    readonly name: string
    readonly failures: number
    readonly seconds: number
    /** Calls in each bucket; not cumulative. */
    readonly buckets: readonly number[]
  }[]
}

export class FopHistogram {
  readonly buckets: Float64Array = new Float64Array(BOUNDS_MS.length + 1)
  failures = 0
  totalMs = 0

  record(ms: number, ok: boolean): void {
    let bucket = 0
    while (bucket < BOUNDS_MS.length && ms > (BOUNDS_MS[bucket] as number)) bucket++
    this.buckets[bucket] = (this.buckets[bucket] as number) + 1
    this.totalMs += ms
    if (!ok) this.failures += 1
  }
}

export class Meter {
  /** Set by the first reading, so that a brick which is not monitored does not time its fops. */
  running = false
  bytesRead = 0
  bytesWritten = 0
  readonly #histograms = new Map<FopName, FopHistogram>()

  histogram(fop: FopName): FopHistogram {
    const histogram = this.#histograms.get(fop) ?? new FopHistogram()
    this.#histograms.set(fop, histogram)
    return histogram
  }

  read(): MeterReading {
    this.running = true
    const called = [...this.#histograms].filter(([, { buckets }]) => buckets.some(n => n > 0))
    return {
      bytesRead: this.bytesRead,
      bytesWritten: this.bytesWritten,
      boundsSeconds: BOUNDS_MS.map(ms => ms / 1000),
      fops: called.map(([fop, { failures, totalMs, buckets }]) => ({
        name: glusterName(fop),
        failures,
        seconds: totalMs / 1000,
        buckets: [...buckets],
      })),
    }
  }
}
