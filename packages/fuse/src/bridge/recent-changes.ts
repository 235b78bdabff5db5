/** A set of keys that expire. Its size is bounded by the rate at which keys are added. */
export class RecentChanges {
  readonly #lifetimeMs: number
  #current = new Map<string, number>()
  #previous = new Map<string, number>()
  #rotatedAt = Number.NEGATIVE_INFINITY
  #addedAt = Number.NEGATIVE_INFINITY

  constructor(lifetimeMs: number) {
    this.#lifetimeMs = lifetimeMs
  }

  add(key: string, now: number): void {
    if (now - this.#rotatedAt >= this.#lifetimeMs) {
      this.#previous = this.#current
      this.#current = new Map()
      this.#rotatedAt = now
    }
    this.#current.set(key, now)
    this.#addedAt = now
  }

  has(key: string, now: number): boolean {
    if (now - this.#addedAt >= this.#lifetimeMs) return false
    const at = this.#current.get(key) ?? this.#previous.get(key)
    return at !== undefined && now - at < this.#lifetimeMs
  }
}
