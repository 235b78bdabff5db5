/**
 * Census: counts a brick's files and their bytes, so that the refill of another brick knows how much
 * is left. Gfids are random, so the handles that it has visited are a fair sample of the rest.
 */

import { delay, type Gfid, gfidText, haltOnAssertion } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { handlesAfter } from '../handle-crawl.ts'
import { type Brick, isRegular } from '../posix/brick.ts'

/** The census rests this many times as long as it has worked. */
const REST_FACTOR = 4
/** It pauses while nobody asks for its result. */
const WANTED_MS = 30_000
/** A smaller or more uneven sample gives no estimate. */
const SAMPLE_FILES_MIN = 1000
const RELATIVE_ERROR_MAX = 0.15
const SECTOR_BYTES = 512

export interface CensusTotals {
  readonly files: number
  /** Without holes. */
  readonly bytes: number
}

export class Census {
  readonly #brick: Brick
  #after: Gfid | undefined
  /** The part of all gfids that has been visited. */
  #share = 0
  #files = 0
  #bytes = 0
  #squares = 0
  #wantedUntil = 0
  #running = false

  constructor(brick: Brick) {
    this.#brick = brick
  }

  /** Keeps the census going. Null until its sample allows an estimate. */
  totals(): CensusTotals | null {
    this.#wantedUntil = this.#brick.self.env.clock.monotonic() + WANTED_MS
    if (!this.#running && this.#share < 1) void this.#run()
    const share = this.#share
    // The standard error of a sum over a sample that has each file with the probability `share`.
    const error = Math.sqrt(this.#squares * (1 - share))
    const isSound = this.#files >= SAMPLE_FILES_MIN && error <= RELATIVE_ERROR_MAX * this.#bytes
    if (share < 1 && !isSound) return null
    return { files: Math.round(this.#files / share), bytes: Math.round(this.#bytes / share) }
  }

  stop(): void {
    this.#wantedUntil = 0
  }

  async #run(): Promise<void> {
    const { env } = this.#brick.self
    this.#running = true
    try {
      while (this.#share < 1 && env.clock.monotonic() < this.#wantedUntil) {
        const began = env.clock.monotonic()
        await this.#countPage()
        await delay(env.clock, REST_FACTOR * (env.clock.monotonic() - began))
      }
    } catch (error) {
      haltOnAssertion(env, error)
      env.log.warning("the brick's files cannot be counted", { reason: String(error) })
    } finally {
      this.#running = false
    }
  }

  async #countPage(): Promise<void> {
    const { disk, handles } = this.#brick
    const page = await handlesAfter(this.#brick, this.#after)
    if (page.length === 0) this.#share = 1
    const stat = new sys.Stat()
    for (const gfid of page) {
      if (disk.slow) await disk.warm({ gfid })
      // A file that cannot be read adds nothing to what a heal can copy.
      if (sys.statat(sys.AT_FDCWD, handles.path(gfid), stat) === 0) {
        const bytes = isRegular(stat.mode) ? Math.min(stat.size, stat.blocks * SECTOR_BYTES) : 0
        this.#files += 1
        this.#bytes += bytes
        this.#squares += bytes ** 2
      }
      this.#after = gfid
      this.#share = Number.parseInt(gfidText(gfid).slice(0, 8), 16) / 2 ** 32
    }
  }
}
