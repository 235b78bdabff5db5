/**
 * Replicator: pushes this server's events to one peer, so that they stay readable while this server
 * is down. At each reconnection it also fetches the events that the peer has of other servers, which may
 * be lost by now. It needs no quorum, and sends nothing while the peer is current.
 */

import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { Pool } from '../../pool/pool.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from './journal.ts'
import { PULL_EVENTS, PUSH_EVENTS } from './procedures.ts'

export const BATCH_EVENTS_MAX = 500
const RETRY_MS = 2_000

export class Replicator {
  readonly #pool: Pool
  readonly #journal: Journal
  readonly #peer: string
  readonly #task: Periodic
  /** This server's latest event on the peer; undefined until the peer has reported it. */
  #head: number | undefined
  #hasPulled = false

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
      this.#hasPulled = false
      return
    }
    if (!this.#hasPulled) await pullEvents(this.#pool, this.#journal, this.#peer)
    this.#hasPulled = true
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

/** Rejects if the peer does not reply. */
export async function pullEvents(pool: Pool, journal: Journal, peer: string): Promise<void> {
  for (let page = { cursor: journal.cursor, more: true }; page.more;) {
    const reply = await pool.call(peer, PULL_EVENTS, { cursor: page.cursor }, PROMPT_MS_MAX)
    // After a loss of its journal, this server would send its old events to the webhooks again.
    journal.add(reply.events.filter(({ nodeid }) => nodeid !== pool.state.serverId))
    page = reply
  }
}
