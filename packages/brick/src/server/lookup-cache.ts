/**
 * A cache in front of a name service (DNS, the user database). It bounds how long a request waits
 * for the service, and keeps the last result while the service fails.
 */

import type { Env } from '@ashlar/core'

/** A lookup that takes longer counts as failed. */
const LOOKUP_TIMEOUT_MS = 5000
/** A failed lookup is repeated after this time. */
const FAILURE_TTL_MS = 2000
/** The oldest entry is evicted beyond this number. */
const ENTRIES_MAX = 4096

interface Entry<V> {
  value: V | undefined
  /** The service has replied at least once. */
  replied: boolean
  expires: number
  pending: Promise<V | undefined> | undefined
}

export interface LookupCacheOptions<K, V> {
  readonly env: Env
  /** Logged when a lookup fails. */
  readonly failureMessage: string
  readonly ttlMs: () => number
  /** Resolves with undefined if the key does not exist; rejects if the service cannot tell. */
  readonly lookup: (key: K) => Promise<V | undefined>
}

export class LookupCache<K extends string | number, V> {
  readonly #options: LookupCacheOptions<K, V>
  readonly #entries = new Map<K, Entry<V>>()

  constructor(options: LookupCacheOptions<K, V>) {
    this.#options = options
  }

  /** The cached value, or a promise if a lookup is needed. Undefined: unknown. Never rejects. */
  get(key: K): V | undefined | Promise<V | undefined> {
    let entry = this.#entries.get(key)
    if (entry === undefined) {
      if (this.#entries.size >= ENTRIES_MAX)
        this.#entries.delete(this.#entries.keys().next().value as K)
      entry = {
        value: undefined,
        replied: false,
        expires: Number.NEGATIVE_INFINITY,
        pending: undefined,
      }
      this.#entries.set(key, entry)
    }
    if (this.#options.env.clock.monotonic() < entry.expires) return entry.value
    entry.pending ??= this.#refresh(key, entry)
    return entry.pending
  }

  /** False if every lookup of the key has failed, so that it may exist although `get` has no value. */
  isDecided(key: K): boolean {
    return this.#entries.get(key)?.replied === true
  }

  clear(): void {
    this.#entries.clear()
  }

  async #refresh(key: K, entry: Entry<V>): Promise<V | undefined> {
    const { env, lookup, ttlMs, failureMessage } = this.#options
    let ttl = FAILURE_TTL_MS
    try {
      entry.value = await new Promise<V | undefined>((resolve, reject) => {
        const timer = env.clock.after(LOOKUP_TIMEOUT_MS, () => reject(new Error('timed out')))
        lookup(key)
          .finally(() => timer.cancel())
          .then(resolve, reject)
      })
      entry.replied = true
      if (entry.value === undefined) env.log.warning(failureMessage, { key, reason: 'not found' })
      else ttl = ttlMs()
    } catch (error) {
      env.log.warning(failureMessage, { key, reason: (error as Error).message })
    }
    entry.expires = env.clock.monotonic() + ttl
    entry.pending = undefined
    return entry.value
  }
}
