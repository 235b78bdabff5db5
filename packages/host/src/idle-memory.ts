/** Returns memory to the kernel when a daemon has become idle. V8 and malloc would keep their peaks. */

import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Clock } from '@ashlar/core'
import { releaseFreedMemory } from '@ashlar/sys'

const PERIOD_MS = 15_000
/** A process is idle if it has used less processor time than this in a period. */
const IDLE_MS = 300
/** The growth since the last release that is worth another. */
const GROWTH_BYTES = 4 * 1024 ** 2
/** A collection blocks requests, so a larger heap is left to V8's incremental one. */
const COLLECTED_BYTES_MAX = 64 * 1024 ** 2
/** V8 frees buffers and pages on a thread, after the collection. */
const SWEEP_MS = 1000

export interface ProcessMemory {
  processorMs(): number
  residentBytes(): number
  /** Returns false if the heap is too large. */
  collect(): boolean
  trim(): void
}

let gc: ((options: object) => void) | undefined

const OWN_PROCESS: ProcessMemory = {
  processorMs() {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000
  },
  residentBytes: () => process.memoryUsage.rss(),
  collect() {
    if (getHeapStatistics().used_heap_size > COLLECTED_BYTES_MAX) return false
    if (gc === undefined) setFlagsFromString('--expose-gc')
    gc ??= runInNewContext('gc') as NonNullable<typeof gc>
    // This flavor also compacts the heap and shrinks the young generation.
    gc({ type: 'major', execution: 'sync', flavor: 'last-resort' })
    return true
  },
  trim: releaseFreedMemory,
}

export function releaseMemoryWhenIdle(clock: Clock, memory = OWN_PROCESS): Disposable {
  let usedMs = memory.processorMs()
  let releasedTo = 0
  let timer = clock.after(PERIOD_MS, check)

  function check(): void {
    const before = usedMs
    usedMs = memory.processorMs()
    const resident = memory.residentBytes()
    releasedTo = Math.min(releasedTo, resident)
    const due = usedMs - before < IDLE_MS && resident > releasedTo + GROWTH_BYTES
    const collected = due && memory.collect()
    timer = due ? clock.after(SWEEP_MS, () => trim(collected)) : clock.after(PERIOD_MS, check)
  }

  function trim(collected: boolean): void {
    memory.trim()
    if (collected) releasedTo = memory.residentBytes()
    timer = clock.after(PERIOD_MS, check)
  }

  return { [Symbol.dispose]: () => timer.cancel() }
}
