/**
 * Appending: chooses between the two kinds of session of a synced undo log. A synced session can
 * change any stripe, and waits for the log's flushes. An appending session waits for none, and can
 * change only the stripes that the file did not have when it began.
 */

import type { DisperseSet } from '../disperse-set.ts'

/** In place of a change's offset: the change is synchronous, so no appending session permits it. */
export const SYNCHRONOUS = -1

/** Consecutive appends that justify the flush with which an appending session begins. */
const APPENDS_MIN = 4
/** Limits the unsynced data that a power failure can cut off. */
const SESSION_MS_MAX = 30_000

export class Appending {
  readonly #set: DisperseSet
  /** The first offset that the session may change. Undefined unless it is an appending session. */
  #from: number | undefined
  #beganAt = 0
  #appends = 0
  /** The bricks run a release without appending sessions, or could not store the synced size. */
  #refused = false

  constructor(set: DisperseSet) {
    this.#set = set
  }

  get active(): boolean {
    return this.#from !== undefined
  }

  /** A session has begun. `size`: the file's, if an appending session was requested. */
  began(size: number | undefined, granted: boolean): void {
    this.#from = granted ? this.#set.stripeCeiling(size ?? 0) : undefined
    this.#beganAt = this.#set.env.clock.monotonic()
    this.#refused ||= size !== undefined && size > 0 && !granted
  }

  /** An application's sync is being sent. It covers the session's stripes, which need records now. */
  syncing(): void {
    if (this.active) this.#from = Number.POSITIVE_INFINITY
    this.#appends = 0
  }

  wrote(appended: boolean): void {
    this.#appends = appended ? this.#appends + 1 : 0
  }

  /** True if a change from `offset` on needs a synced session first. */
  forbids(offset: number): boolean {
    return this.#from !== undefined && offset < this.#from
  }

  get expired(): boolean {
    return this.active && this.#set.env.clock.monotonic() - this.#beganAt > SESSION_MS_MAX
  }

  /** True if a synced session should end for a write of this range to a file of `size` bytes. */
  pays(offset: number, end: number, size: number): boolean {
    if (this.active || this.#refused || offset < size) return false
    return end > this.#set.stripeCeiling(size) && (size === 0 || this.#appends >= APPENDS_MIN)
  }
}
