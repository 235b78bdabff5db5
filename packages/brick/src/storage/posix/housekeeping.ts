/**
 * Housekeeping: a brick's periodic tasks. Checks free space and the disk's health, and empties the
 * landfill directory. Facts: posix-helpers.c.
 */

import { Errno, errnoText, type Statfs, type Timer } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { testWrite } from './disk/test-write.ts'
import { emptyLandfill } from './landfill.ts'

const SPACE_MS = 5000
const LANDFILL_MS = 10_000
/** From a failed health check to the one that confirms it. */
const RECHECK_MS = 2000

export class Housekeeping {
  readonly #brick: Brick
  readonly #timers = new Set<Timer>()
  readonly #stopped = new AbortController()
  /** The last health check failed. */
  #failed = false
  /** Monotonic. */
  #checkedAt = 0

  constructor(brick: Brick) {
    this.#brick = brick
  }

  start(): void {
    this.#checkSpace()
    this.#every(SPACE_MS, () => this.#checkSpace())
    this.#every(LANDFILL_MS, () => emptyLandfill(this.#brick, this.#stopped.signal))
    this.#brick.nameless.adopt()
    this.#every(LANDFILL_MS, () => this.#brick.nameless.expire())
    this.#checkedAt = this.#brick.self.env.clock.monotonic()
    this.#every(RECHECK_MS, () => this.#checkHealth())
  }

  stop(): void {
    this.#stopped.abort()
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  /** An error is logged once, however often it repeats. */
  #every(ms: number, action: () => void | Promise<void>, lastError?: string): void {
    const timer = this.#brick.self.env.clock.after(ms, () => {
      this.#timers.delete(timer)
      if (this.#stopped.signal.aborted) return
      Promise.resolve(action()).then(
        () => this.#every(ms, action),
        ({ message }: Error) => {
          if (message !== lastError)
            this.#brick.self.env.log.error('a periodic task has failed', { reason: message })
          this.#every(ms, action, message)
        },
      )
    })
    this.#timers.add(timer)
  }

  #checkSpace(): void {
    const statfs = sys.statvfs(this.#brick.root)
    if (typeof statfs !== 'number')
      this.#brick.reserveReached =
        statfs.bavail * statfs.frsize < reservedBytes(this.#brick, statfs)
  }

  /** Takes the brick down while its disk fails a small write, so that clients use other replicas. */
  async #checkHealth(): Promise<void> {
    const { self, root } = this.#brick
    const { clock, log } = self.env
    const intervalMs = self.options['health-check-interval'] * 1000
    const due = intervalMs > 0 && clock.monotonic() - this.#checkedAt >= intervalMs
    if (!due && !this.#failed) return
    this.#checkedAt = clock.monotonic()
    const errno = await testWrite(root, clock, this.#failed)
    if (this.#stopped.signal.aborted) return
    if (errno === undefined) {
      if (!this.#failed) return
      this.#failed = false
      log.warning('the brick passes its health check again', { brick: root })
      self.notify({ kind: 'child-up' })
    } else if (!this.#failed) {
      this.#failed = true
      log.critical('the brick failed its health check', { brick: root, error: errnoText(errno) })
      self.notify({ kind: 'child-down' })
    } else if (errno !== Errno.ENOENT) {
      // glusterd itself notices a directory that was deleted or unmounted.
      self.notify({ kind: 'disk-failed', error: errnoText(errno) })
    }
  }
}

/** The bytes that the option `reserve` withholds from users. */
export function reservedBytes(brick: Brick, statfs: Statfs): number {
  const reserve = brick.self.options.reserve
  if ('percent' in reserve)
    return Math.floor((statfs.blocks * statfs.frsize * reserve.percent) / 100)
  // Below 100 a plain number means percent, too.
  return reserve.bytes < 100
    ? Math.floor((statfs.blocks * statfs.frsize * reserve.bytes) / 100)
    : reserve.bytes
}
