/** Matches a client's IP address against patterns, resolving the host names among them. */

import type { Env } from '@ashlar/core'
import { type Resolver, systemResolver } from '@ashlar/transport'
import { addressMatches, globMatches, hasWildcard, isHostName } from './address-list.ts'
import { LookupCache } from './lookup-cache.ts'

const NAME_TTL_MS = 10_000

export class HostMatcher {
  readonly #addresses: LookupCache<string, string[]>
  readonly #names: LookupCache<string, string>

  constructor(env: Env, resolver: Resolver = systemResolver) {
    const ttlMs = (): number => NAME_TTL_MS
    this.#addresses = new LookupCache({
      env,
      ttlMs,
      failureMessage: 'a host name in auth.allow or auth.reject cannot be resolved',
      lookup: name => resolver.addressesOf(name).catch(absentIfNotFound),
    })
    this.#names = new LookupCache({
      env,
      ttlMs,
      failureMessage: 'the address of a client has no host name',
      lookup: address => resolver.nameOf(address).catch(absentIfNotFound),
    })
  }

  /** A name that does not exist matches no client. Undefined if the resolver has failed for a name. */
  async matches(patterns: readonly string[], host: string): Promise<boolean | undefined> {
    if (patterns.some(pattern => !isHostName(pattern) && addressMatches(pattern, host))) return true
    const named = patterns.filter(isHostName).map(pattern => this.#nameMatches(pattern, host))
    const results = await Promise.all(named)
    if (results.includes(true)) return true
    return results.includes(undefined) ? undefined : false
  }

  async #nameMatches(pattern: string, host: string): Promise<boolean | undefined> {
    let name: string | undefined = pattern
    if (hasWildcard(pattern)) {
      // The client's network controls the reverse mapping: the forward lookup must confirm it.
      name = await this.#names.get(host)
      if (name === undefined) return this.#names.isDecided(host) ? false : undefined
      if (!globMatches(pattern, name)) return false
    }
    const addresses = await this.#addresses.get(name)
    if (addresses === undefined) return this.#addresses.isDecided(name) ? false : undefined
    return addresses.some(address => addressMatches(address, host))
  }
}

function absentIfNotFound(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== 'ENOTFOUND') throw error
  return undefined
}
