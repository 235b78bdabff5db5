/**
 * The identity under which a brick runs a request: root-squash, all-squash and manage-gids
 * (xlators/protocol/server/src/server-helpers.c).
 */

import type { Env, OptionValues } from '@ashlar/core'
import { decodePrivileges, delegatorOf, type Identity, squashedGroups } from '@ashlar/formats'
import { groupsOfUser } from '@ashlar/sys'
import type { Credential } from '@ashlar/wire'
import { LookupCache } from './lookup-cache.ts'
import type { ServerOptions } from './options.ts'

export class Callers {
  readonly #options: OptionValues<ServerOptions>
  readonly #groups: LookupCache<number, number[]>

  /** `options` are the translator's, and change in place. */
  constructor(env: Env, options: OptionValues<ServerOptions>, lookup = groupsOfUser) {
    this.#options = options
    this.#groups = new LookupCache({
      env,
      lookup,
      ttlMs: () => options['gid-timeout'] * 1000,
      failureMessage: 'the groups of a uid cannot be resolved',
    })
  }

  /** True if a request may run under another identity than its caller has on the client. */
  get replacesIdentities(): boolean {
    const options = this.#options
    return options['root-squash'] || options['all-squash'] || options['manage-gids']
  }

  reconfigure(): void {
    this.#groups.clear()
  }

  /**
   * `trusted`: the client presented the volume's password; only its internal fops escape squashing.
   * A caller keeps its privileges only where its client could have claimed uid 0 instead.
   * Returns a promise only while the user database is being queried.
   */
  identify(credential: Credential, trusted: boolean): Identity | Promise<Identity> {
    const options = this.#options
    const claimed = decodePrivileges(credential)
    if (!options['root-squash'] && !options['all-squash']) return this.#withGroups(claimed)
    const delegator = delegatorOf(credential)
    if (trusted && (credential.pid < 0 || delegator !== undefined)) return this.#withGroups(claimed)
    const { anonuid, anongid } = options
    if (options['all-squash']) return { uid: anonuid, gid: anongid, groups: squashedGroups([]) }
    const squash = ({ uid, gid, groups }: Identity): Identity => {
      const mapped = groups.map(group => (group === 0 ? anongid : group))
      return {
        uid: uid === 0 ? anonuid : uid,
        gid: gid === 0 ? anongid : gid,
        groups: credential.uid === 0 ? squashedGroups(mapped) : mapped,
      }
    }
    const caller = this.#withGroups(delegator ?? claimed)
    return caller instanceof Promise ? caller.then(squash) : squash(caller)
  }

  /** With manage-gids the server's user database replaces the groups that the client sent. */
  #withGroups(caller: Identity): Identity | Promise<Identity> {
    if (!this.#options['manage-gids']) return caller
    const { uid, gid, privileges } = caller
    const identity = (groups: number[] = []): Identity => ({
      uid,
      gid,
      groups,
      ...(privileges && { privileges }),
    })
    const groups = uid === 0 ? undefined : this.#groups.get(uid)
    return groups instanceof Promise ? groups.then(identity) : identity(groups)
  }
}
