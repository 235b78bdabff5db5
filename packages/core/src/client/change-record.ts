/** ChangeRecord: when objects last changed, so that a cache can reject a reply that is older. */

import { isAtLimit, type Limited } from '../env/limits.ts'

/** The record has two generations, so it forgets a change after one or two of them. */
const GENERATION_MS = 10_000

/** All times are monotonic. Whatever the record has forgotten counts as changed. */
export class ChangeRecord {
  readonly #env: Limited
  #current = new Map<string, number>()
  #previous = new Map<string, number>()
  #rotatedAt = Number.NEGATIVE_INFINITY
  #addedAt = Number.NEGATIVE_INFINITY
  /** The time of the latest change in `#previous`. */
  #previousUntil = Number.NEGATIVE_INFINITY
  #forgottenUntil = Number.NEGATIVE_INFINITY

  constructor(env: Limited = {}) {
    this.#env = env
  }

  get size(): number {
    return this.#current.size + this.#previous.size
  }

  add(key: string, now: number): void {
    if (
      now - this.#rotatedAt >= GENERATION_MS ||
      isAtLimit(this.#env, 'recordedChanges', this.#current.size)
    ) {
      this.#forgottenUntil = Math.max(this.#forgottenUntil, this.#previousUntil)
      this.#previous = this.#current
      this.#previousUntil = this.#addedAt
      this.#current = new Map()
      this.#rotatedAt = now
    }
    this.#current.set(key, now)
    this.#addedAt = now
  }

  /** Any object may have changed until `now`. */
  addAll(now: number): void {
    this.#forgottenUntil = now
  }

  /** True if the object may have changed at `time` or later. */
  hasSince(key: string, time: number): boolean {
    if (time <= this.#forgottenUntil) return true
    if (time > this.#addedAt) return false
    return (this.#current.get(key) ?? this.#previous.get(key) ?? Number.NEGATIVE_INFINITY) >= time
  }
}
