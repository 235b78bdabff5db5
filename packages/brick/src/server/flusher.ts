/**
 * Flusher: syncs the brick a second after a client's change, so that a power failure can undo only
 * the last second. Programs rely on sync(2), which the kernel does not pass on to a mount.
 *
 * The brick does this, and not its clients: one sync then serves all of them, also those of
 * GlusterFS and those that have died.
 */

import { type Env, onBug, type Timer } from '@ashlar/core'
import type { Session } from './session.ts'

export interface FlusherDeps {
  readonly env: Env
  /** `storage.flush-interval`. 0 leaves the changes to the kernel's writeback. */
  readonly intervalMs: () => number
  /** When the last sync of the whole brick began, whoever has requested it (monotonic). */
  readonly lastSyncAt: () => number
  /** Syncs the brick, and notifies the connected ones of the sessions that their earlier writes are safe. */
  readonly sync: (sessions: readonly Session[]) => Promise<unknown>
}

export class Flusher {
  readonly #deps: FlusherDeps
  /** The sessions with changes since the last flush began. */
  readonly #sessions = new Set<Session>()
  /** The time of the first of those changes. */
  #changedAt = 0
  #timer: Timer | undefined
  #isSyncing = false
  #isStopped = false

  constructor(deps: FlusherDeps) {
    this.#deps = deps
  }

  /** False if the next flush will cover the session's changes anyway. */
  lacks(session: Session): boolean {
    return !this.#sessions.has(session)
  }

  /** Call when a change has ended. */
  changed(session: Session): void {
    if (this.#deps.intervalMs() === 0) return
    if (this.#sessions.size === 0) this.#changedAt = this.#deps.env.clock.monotonic()
    this.#sessions.add(session)
    this.#schedule()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#isSyncing || this.#isStopped) return
    const { env, intervalMs, lastSyncAt } = this.#deps
    const syncedAt = lastSyncAt()
    const dueAt = Math.max(this.#changedAt, syncedAt) + intervalMs()
    this.#timer = env.clock.after(Math.max(0, dueAt - env.clock.monotonic()), () => {
      this.#timer = undefined
      // A replica's client syncs it about every second. The interval then counts from that sync.
      if (lastSyncAt() !== syncedAt) this.#schedule()
      else this.#flush().catch(onBug(env, 'flushing the brick'))
    })
  }

  /** The writers learn of a failure from their own syncs, so a flush is not repeated. */
  async #flush(): Promise<void> {
    const sessions = [...this.#sessions]
    this.#sessions.clear()
    this.#isSyncing = true
    try {
      await this.#deps.sync(sessions)
    } finally {
      this.#isSyncing = false
      if (this.#sessions.size > 0) this.#schedule()
    }
  }
}
