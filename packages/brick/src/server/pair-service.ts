/** PairService: keeps clients off a brick of a pair that may be stale. See features/index/pair. */

import { type Clock, delay, Level } from '@ashlar/core'
import { NEEDS_PARTNER } from '@ashlar/formats'
import type { PairHooks } from '../hooks.ts'
import type { Session } from './session.ts'
import { announce } from './upcalls.ts'

/** Two bricks that start together find each other within this time, so a new client waits for that. */
const ADMISSION_MS_MAX = 2000

export interface PairServiceDeps {
  readonly clock: Clock
  readonly index: PairHooks
  readonly sessions: () => Session[]
  /** Closes the session before it returns. */
  readonly disconnect: (session: Session) => void
}

export class PairService {
  readonly #deps: PairServiceDeps
  /** Aborted when the brick stops waiting. */
  #waiting = new AbortController()

  constructor(deps: PairServiceDeps) {
    this.#deps = deps
  }

  covers(session: Session): boolean {
    this.#deps.index.checkPause()
    return !session.isPartner && this.#deps.index.service() === 'waiting'
  }

  /** Resolves when the brick stops waiting, or after a short time. */
  briefly(): Promise<void> {
    return delay(this.#deps.clock, ADMISSION_MS_MAX, this.#waiting.signal)
  }

  /** Call before the reply to SETVOLUME, so that the client never uses the brick without knowing. */
  admitted(session: Session): void {
    if (this.#needsPartner) this.#announce(session)
  }

  changed(): void {
    const { index, sessions, disconnect } = this.#deps
    for (const session of sessions()) {
      if (this.covers(session)) disconnect(session)
      else this.#announce(session)
    }
    if (index.service() === 'waiting') return
    this.#waiting.abort()
    this.#waiting = new AbortController()
  }

  /** Lets the partner serve alone. A blame that it forwarded to a frozen disk would wait for another timeout. */
  diskFrozen(): void {
    const { index, sessions, disconnect } = this.#deps
    index.standDown()
    for (const session of sessions()) if (session.isPartner) disconnect(session)
  }

  /** Call before the port is closed. */
  stop(): void {
    this.#deps.index.beginStop()
  }

  get #needsPartner(): boolean {
    return this.#deps.index.service() !== 'independent'
  }

  #announce(session: Session): void {
    if (session.level >= Level.CURRENT && !session.isPartner)
      announce(session, NEEDS_PARTNER, Number(this.#needsPartner))
  }
}
