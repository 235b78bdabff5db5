/**
 * Env: the clock, random source, network, log and limits given to a translator. No other code reads a clock
 * or opens a socket, so a whole cluster can be simulated deterministically from a seed.
 */

import { randomFillSync } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import { type Gfid, GFID_BYTES, gfidFromRandom } from '../base/gfid.ts'
import type { Limited } from './limits.ts'
import type { Log } from './log.ts'
import type { Network } from './network.ts'

export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds from an arbitrary start, never going back. */
  monotonic(): number
  /** Wall-clock time since 1970, for timestamps. It can be stepped, so no wait may depend on it. */
  wall(): { sec: number; nsec: number }
  /** Runs `action` once after `ms` milliseconds. A pending timer keeps no process alive. */
  after(ms: number, action: () => void): Timer
}

export interface Random {
  bytes(count: number): Buffer
  /** Uniform in [0, limit). */
  integer(limit: number): number
  uuid(): Gfid
}

export interface Env extends Limited {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** `offlineNetwork` if no network is needed. */
  readonly network: Network
  /** Ends the process, or the library's connection, after a violated assertion. See `onBug`. */
  readonly halt?: (bug: Error) => void
}

/** A difference between the system's time and the extrapolated time that counts as a step. */
const STEP_MS_MIN = 2
/** The wall-clock time at which the monotonic clock was 0. */
let wallOrigin = performance.timeOrigin

/**
 * The system's time in milliseconds. `Date.now()` has no fractions, and two changes of a file need
 * different times. So the time is extrapolated with the monotonic clock until the system's is stepped.
 */
function wallMs(): number {
  const before = performance.now()
  const system = Date.now() + 0.5
  const behindMs = system - (wallOrigin + before)
  if (Math.abs(behindMs) < STEP_MS_MIN) return wallOrigin + before
  // A pause of this process between the two readings looks like a step forward.
  const after = performance.now()
  if (behindMs < 0 || behindMs - (after - before) >= STEP_MS_MIN) wallOrigin = system - after
  return wallOrigin + after
}

/** The real clock. */
export const systemClock: Clock = {
  monotonic: () => performance.now(),
  wall() {
    const ms = wallMs()
    const sec = Math.floor(ms / 1000)
    return { sec, nsec: Math.floor((ms - sec * 1000) * 1e6) }
  },
  after(ms, action) {
    const handle = setTimeout(action, ms)
    handle.unref()
    return { cancel: () => clearTimeout(handle) }
  },
}

const POOL_BYTES = 4096

/** The operating system's randomness, fetched 4 KiB at a time. */
export function systemRandom(): Random {
  const pool = Buffer.alloc(POOL_BYTES)
  let used = POOL_BYTES
  /** Reserves `count` unused bytes and returns their offset in the pool. */
  const take = (count: number): number => {
    if (used + count > POOL_BYTES) {
      randomFillSync(pool)
      used = 0
    }
    used += count
    return used - count
  }
  return {
    bytes: count =>
      count > POOL_BYTES
        ? randomFillSync(Buffer.alloc(count))
        : Buffer.copyBytesFrom(pool, take(count), count),
    integer: limit => Math.floor((pool.readUInt32LE(take(4)) / 2 ** 32) * limit),
    uuid: () => gfidFromRandom(pool, take(GFID_BYTES)),
  }
}

/** Resolves after `ms` milliseconds of `clock`, or immediately when `signal` aborts. */
export function delay(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    if (signal?.aborted === true) {
      resolve()
      return
    }
    const stop = (): void => {
      timer.cancel()
      resolve()
    }
    const timer = clock.after(ms, () => {
      signal?.removeEventListener('abort', stop)
      resolve()
    })
    signal?.addEventListener('abort', stop, { once: true })
  })
}
