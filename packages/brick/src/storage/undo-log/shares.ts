/** Shares: the space that each client's sessions take in the undo log, and whose writes must wait. */

import { type Env, limitOf } from '@ashlar/core'
import { LOG_BYTES_MAX } from './slots.ts'

/** A log without a change for this long is not freed by holding writes back: its writer may be dead. */
const IDLE_MS = 10_000
const IDLE_SEARCH_MS = 1000
/** From here on every writer waits, whichever logs take the space. */
const SCARCE_BYTES = (3 * LOG_BYTES_MAX) / 4

/** The log of one file. */
export interface Occupant {
  /** The bytes of its slots. */
  space: number
  /** The client whose session is writing it. Undefined if it is idle, or has no session. */
  writer: string | undefined
  changedAt: number
}

export class Shares {
  readonly #env: Env
  readonly #active = new Set<Occupant>()
  /** By client. No value is 0. */
  readonly #spaces = new Map<string, number>()
  #activeBytes = 0
  #searchedAt = Number.NEGATIVE_INFINITY

  constructor(env: Env) {
    this.#env = env
  }

  /** Charges the log to `writer`, or to no client. */
  assign(log: Occupant, writer: string | undefined): void {
    log.changedAt = this.#env.clock.monotonic()
    if (log.writer === writer) return
    this.#charge(log.writer, -log.space)
    log.writer = writer
    this.#charge(writer, log.space)
    if (writer === undefined) this.#active.delete(log)
    else this.#active.add(log)
  }

  resize(log: Occupant, bytes: number): void {
    log.space += bytes
    this.#charge(log.writer, bytes)
  }

  /** True if the writers of all but small logs should end their sessions. `used`: by all logs. */
  isCrowded(used: number): boolean {
    return this.#exceeds(used, limitOf(this.#env, 'undoLogSharedBytes') / 2)
  }

  /**
   * True if the client must hold back its writes. It then takes more than an equal share, so it waits
   * only for its own sessions, and a client that ignores the request starves no other.
   */
  isFullFor(writer: string, used: number): boolean {
    const shared = limitOf(this.#env, 'undoLogSharedBytes', this.#activeBytes)
    if (!this.#exceeds(used, shared)) return false
    return used > SCARCE_BYTES || (this.#spaces.get(writer) ?? 0) * this.#spaces.size > shared
  }

  #exceeds(used: number, limit: number): boolean {
    if (used > SCARCE_BYTES) return true
    if (this.#activeBytes <= limit) return false
    const now = this.#env.clock.monotonic()
    if (now - this.#searchedAt >= IDLE_SEARCH_MS) {
      this.#searchedAt = now
      for (const log of this.#active) if (now - log.changedAt > IDLE_MS) this.assign(log, undefined)
    }
    return this.#activeBytes > limit
  }

  #charge(writer: string | undefined, bytes: number): void {
    if (writer === undefined) return
    this.#activeBytes += bytes
    const space = (this.#spaces.get(writer) ?? 0) + bytes
    if (space === 0) this.#spaces.delete(writer)
    else this.#spaces.set(writer, space)
  }
}
