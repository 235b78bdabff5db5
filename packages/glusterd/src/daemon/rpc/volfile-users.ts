/**
 * VolfileUsers: which connections a change of a volume concerns. A client is notified only for the volumes
 * that it has fetched. Every other connection is notified for all, because a brick process or a daemon
 * can be given further graphs over its control socket.
 */

import type { ServerConnection } from '@ashlar/transport'
import type { FoundVolfile } from '../../store/volfile-id.ts'

export class VolfileUsers {
  readonly #volumes = new WeakMap<ServerConnection, Set<string> | 'all'>()

  /** Records a GETSPEC. `found` is undefined for an unknown id, which any change may create. */
  requested(connection: ServerConnection, found: FoundVolfile | undefined): void {
    const known = this.#volumes.get(connection) ?? new Set<string>()
    if (known === 'all' || found === undefined || found.internal)
      this.#volumes.set(connection, 'all')
    else this.#volumes.set(connection, known.add((found.origin ?? found.volume).name))
  }

  usesAny(connection: ServerConnection, volumes: readonly string[]): boolean {
    const known = this.#volumes.get(connection) ?? 'all'
    return known === 'all' || volumes.some(name => known.has(name))
  }
}
