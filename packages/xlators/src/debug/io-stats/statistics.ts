/** Calls, latencies and block sizes of one period, for `volume profile`. */

import type { FopName } from '@ashlar/core'

/** Latencies in microseconds. */
export interface FopStatistics {
  calls: number
  failures: number
  total: number
  min: number
  max: number
}

export interface PeriodReport {
  readonly seconds: number
  readonly bytesRead: number
  readonly bytesWritten: number
  readonly blocks: readonly { size: number; reads: number; writes: number }[]
  /** Under GlusterFS's names: `READ`, `LOOKUP`. */
  readonly fops: readonly {
    name: string
    calls: number
    failures: number
    averageNs: number
    minNs: number
    maxNs: number
  }[]
}

export class Interval {
  readonly startedAt: number
  readonly fops = new Map<FopName, FopStatistics>()
  /** Reads and writes by size, rounded down to a power of two. */
  readonly reads = new Map<number, number>()
  readonly writes = new Map<number, number>()
  bytesRead = 0
  bytesWritten = 0

  constructor(startedAt: number) {
    this.startedAt = startedAt
  }

  called(fop: FopName, microseconds: number, ok: boolean): void {
    let entry = this.fops.get(fop)
    if (entry === undefined) {
      entry = { calls: 0, failures: 0, total: 0, min: Number.POSITIVE_INFINITY, max: 0 }
      this.fops.set(fop, entry)
    }
    entry.calls += 1
    if (!ok) entry.failures += 1
    entry.total += microseconds
    if (microseconds < entry.min) entry.min = microseconds
    if (microseconds > entry.max) entry.max = microseconds
  }

  read(bytes: number): void {
    this.bytesRead += bytes
    count(this.reads, bytes)
  }

  wrote(bytes: number): void {
    this.bytesWritten += bytes
    count(this.writes, bytes)
  }

  report(now: number): PeriodReport {
    const sizes = [...new Set([...this.reads.keys(), ...this.writes.keys()])].sort((a, b) => a - b)
    return {
      seconds: Math.round((now - this.startedAt) / 1000),
      bytesRead: this.bytesRead,
      bytesWritten: this.bytesWritten,
      blocks: sizes.map(size => ({
        size,
        reads: this.reads.get(size) ?? 0,
        writes: this.writes.get(size) ?? 0,
      })),
      fops: [...this.fops].map(([fop, { calls, failures, total, min, max }]) => ({
        name: glusterName(fop),
        calls,
        failures,
        averageNs: Math.round((total / calls) * 1000),
        minNs: Math.round(min * 1000),
        maxNs: Math.round(max * 1000),
      })),
    }
  }
}

export function glusterName(fop: FopName): string {
  return fop.replace(/^(read|write)v$/, '$1').toUpperCase()
}

function count(sizes: Map<number, number>, bytes: number): void {
  if (bytes === 0) return
  const size = 2 ** Math.floor(Math.log2(bytes))
  sizes.set(size, (sizes.get(size) ?? 0) + 1)
}
