/** Disk: watches a brick's disk, so that only the requests that need it wait for it (../README.md). */

import { type Clock, type Env, errnoText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { DiskControl, Target } from './control.ts'
import type { Tree } from '../tree.ts'
import { deviceCounters, type DeviceCounters, readQuickly } from './device.ts'
import { DiskProgress } from './progress.ts'
import { testWrite } from './test-write.ts'
import { Warmer } from './warmer.ts'

/** A metadata call that takes so long, while the process reads from a disk, makes the disk slow. */
const SLOW_CALL_MS = 2
/** Such a call counts even if the device's average is good, as that of a disk behind a cache is. */
const STALLED_CALL_MS = 50
const SLOW_FOR_MS = 10_000
/** After a pause of this length, the next change first makes sure that the file system is not frozen. */
const PAUSE_MS = 20

export class Disk implements DiskControl {
  /** Its timers wait while the file system is frozen. For actions that write. */
  readonly writeClock: Clock
  /** Counts the syncs and threaded writes of clients that have completed. */
  completed = 0
  readonly #clock: Clock
  readonly #root: string
  readonly #warmer: Warmer
  readonly #progress: DiskProgress
  readonly #device: number
  /** As of the last slow call. */
  #counters: DeviceCounters | undefined
  /** Undefined while the disk is fast. */
  #slowUntil: number | undefined
  #blocksRead = sys.blocksRead()
  #changedAt = Number.NEGATIVE_INFINITY
  #thawing: Promise<void> | undefined

  constructor(tree: Tree, { clock, log }: Env) {
    this.#clock = clock
    this.#root = tree.root
    this.#warmer = new Warmer(tree, read => {
      const start = clock.monotonic()
      return read.then(() => this.called(start))
    })
    const stat = new sys.Stat()
    sys.fstat(tree.handles.rootFd, stat)
    this.#device = stat.dev
    this.#counters = deviceCounters(stat.dev)
    this.#progress = new DiskProgress({
      clock,
      write: async () => {
        const errno = await testWrite(tree.root, clock)
        if (errno !== undefined) log.error('a test write has failed', { error: errnoText(errno) })
      },
      completions: () => deviceCounters(stat.dev)?.completions ?? String(this.completed),
    })
    this.writeClock = {
      monotonic: () => clock.monotonic(),
      wall: () => clock.wall(),
      after: (ms, action) => {
        let due: (() => void) | undefined = action
        const timer = clock.after(
          ms,
          () => void Promise.resolve(this.writable()).then(() => due?.()),
        )
        return {
          cancel() {
            due = undefined
            timer.cancel()
          },
        }
      },
    }
  }

  get slow(): boolean {
    if (this.#slowUntil !== undefined && this.#clock.monotonic() > this.#slowUntil)
      this.#slowUntil = undefined
    return this.#slowUntil !== undefined
  }

  get mayBeFrozen(): boolean {
    return this.#thawing !== undefined
  }

  /** Call after metadata calls that began at `start`. */
  called(start: number): void {
    const now = this.#clock.monotonic()
    if (now - start < SLOW_CALL_MS) return
    // A busy processor makes calls slow too, and threads would only add to its load.
    const fsRead = sys.blocksRead()
    if (fsRead === this.#blocksRead) return
    this.#blocksRead = fsRead
    const before = this.#counters
    this.#counters = deviceCounters(this.#device)
    if (now - start >= STALLED_CALL_MS || !readQuickly(before, this.#counters))
      this.#slowUntil = now + SLOW_FOR_MS
  }

  warm(target: Target): Promise<void> {
    return this.#warmer.warm(target)
  }

  writable(): Promise<void> | undefined {
    const now = this.#clock.monotonic()
    if (now - this.#changedAt < PAUSE_MS) {
      this.#changedAt = now
      return undefined
    }
    this.#thawing ??= sys.whenThawed(this.#root).then(() => {
      this.#thawing = undefined
      this.#changedAt = this.#clock.monotonic()
    })
    return this.#thawing
  }

  test(): void {
    this.#progress.test()
  }

  stalledMs(): number {
    return this.#progress.stalledMs()
  }
}
