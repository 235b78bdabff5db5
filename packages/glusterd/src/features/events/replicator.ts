/**
 * Replicator: pushes this server's events to one peer, so that they stay readable while this server
 * is down. It needs no quorum, and sends nothing while the peer is current.
 */

import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { Pool } from '../../pool/pool.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from './journal.ts'
import { PUSH_EVENTS } from './procedures.ts'

const BATCH_EVENTS_MAX = 500
const RETRY_MS = 2_000

export class Replicator {
  readonly #pool: Pool
  readonly #journal: Journal
  readonly #peer: string
  readonly #task: Periodic
  /** This server's latest event on the peer; undefined until the peer has reported it. */
  #head: number | undefined

  constructor(pool: Pool, journal: Journal, peer: string) {
    this.#pool = pool
    this.#journal = journal
    this.#peer = peer
    const name = `sending events to ${pool.nameOf(peer)}`
    this.#task = new Periodic(pool.env, name, RETRY_MS, () => this.#push())
    this.wake()
  }

  wake(): void {
    this.#task.wake()
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  async #push(): Promise<void> {
    if (this.#pool.links.get(this.#peer)?.responsive !== true) {
      // The peer may return without its journal.
      this.#head = undefined
      return
    }
    if ((this.#head ?? 0) >= this.#journal.ownHead) return
    const after = this.#head ?? this.#journal.ownHead
    const entries = this.#journal.ownAfter(after).slice(0, BATCH_EVENTS_MAX)
    const evicted = this.#journal.ownEvictedAfter(after)
    const request = { after, evicted, events: entries.map(({ event }) => event) }
    const { head } = await this.#pool.call(this.#peer, PUSH_EVENTS, request, PROMPT_MS_MAX)
    if (head !== this.#head) this.wake()
    this.#head = head
  }
}
