/**
 * ClientLocks: counts each client's granted and blocked locks, of all kinds and on all inodes of a
 * brick. Each lock pins its inode in memory, whether or not the file exists.
 */

import { assert, Errno } from '@ashlar/core'
import type { Holder } from './waiting.ts'

/** Most locks of one client, granted and blocked: about 150 MB of the brick's memory. */
export const CLIENT_LOCKS_MAX = 65_536

export class ClientLocks {
  readonly #counts = new Map<string, number>()
  /** The granted inodelks and entrylks of each `Holder.owner`. */
  readonly #internal = new Map<string, number>()

  /** Returns ENOLCK if the client has reached the limit. */
  refusal(client: string): Errno | undefined {
    return (this.#counts.get(client) ?? 0) >= CLIENT_LOCKS_MAX ? Errno.ENOLCK : undefined
  }

  /** Adjusts the count of the lock's client. */
  change({ client }: Holder, by: number): void {
    add(this.#counts, client, by)
  }

  /** Call when an inodelk or entrylk is granted or released. */
  changeInternal({ owner }: Holder, by: number): void {
    add(this.#internal, owner, by)
  }

  holdsInternal(owner: string): boolean {
    return this.#internal.has(owner)
  }
}

function add(counts: Map<string, number>, key: string, by: number): void {
  const count = (counts.get(key) ?? 0) + by
  assert(count >= 0, 'a client releases a lock that was not counted')
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
