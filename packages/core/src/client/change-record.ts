/** ChangeRecord: when objects last changed, in bounded memory. A cache rejects older replies by it. */

import { isAtLimit, type Limited, type LimitName } from '../env/limits.ts'

/** The record has two generations, so it forgets a change after one or two of them. */
const GENERATION_MS = 10_000

/** All times are monotonic. Whatever the record has forgotten counts as changed. */
export class ChangeRecord {
  readonly #env: Limited
  readonly #limit: LimitName
  readonly #generationMs: number
  #current = new Map<string, number>()
  #previous = new Map<string, number>()
  #rotatedAt = Number.NEGATIVE_INFINITY
  #addedAt = Number.NEGATIVE_INFINITY
  /** The time of the latest change in `#previous`. */
  #previousUntil = Number.NEGATIVE_INFINITY
  #forgottenUntil = Number.NEGATIVE_INFINITY

  /** A generation ends when it has `limit` keys, or after `generationMs`. */
  constructor(
    env: Limited = {},
    limit: LimitName = 'recordedChanges',
    generationMs: number = GENERATION_MS,
  ) {
    this.#env = env
    this.#limit = limit
    this.#generationMs = generationMs
  }

  get size(): number {
    return this.#current.size + this.#previous.size
  }

  add(key: string, now: number): void {
    if (
      now - this.#rotatedAt >= this.#generationMs ||
      isAtLimit(this.#env, this.#limit, this.#current.size)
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

  /** The object has not changed after this time. */
  latest(key: string): number {
    const recorded = this.#current.get(key) ?? this.#previous.get(key) ?? Number.NEGATIVE_INFINITY
    return Math.max(recorded, this.#forgottenUntil)
  }

  /** True if the object may have changed at `time` or later. */
  hasSince(key: string, time: number): boolean {
    if (time <= this.#forgottenUntil) return true
    if (time > this.#addedAt) return false
    return (this.#current.get(key) ?? this.#previous.get(key) ?? Number.NEGATIVE_INFINITY) >= time
  }
}
