/**
 * Exclusion: keeps clients off a brick while glusterd checks that its set can do without it. A write
 * after that check could otherwise reach only this brick and too few others, and leave with it.
 */

import type { Clock } from '@ashlar/core'
import type { Session } from './session.ts'

export const EXCLUDED = 'the brick is about to leave its volume'

export interface ExclusionRequest {
  /** Clients are admitted again after this time, in case glusterd has died. 0 admits them now. */
  readonly ms: number
}

export interface ExclusionReport {
  /** False if clients had access until this request. */
  readonly wasInForce: boolean
}

export interface ExclusionDeps {
  readonly clock: Clock
  readonly sessions: () => Session[]
  /** Lets the clients finish the changes that need this brick. */
  readonly announce: () => Promise<void>
  /** Closes the session before it returns. */
  readonly disconnect: (session: Session) => void
}

export class Exclusion {
  readonly #deps: ExclusionDeps
  #endsAt = Number.NEGATIVE_INFINITY

  constructor(deps: ExclusionDeps) {
    this.#deps = deps
  }

  /** glfsheal runs the check. A partner must go on forwarding its blame, in case the brick stays. */
  covers({ processName, isPartner }: Session): boolean {
    return this.#isInForce && processName !== 'glfsheal' && !isPartner
  }

  /** Resolves when no fop of an excluded client is running. */
  async set({ ms }: ExclusionRequest): Promise<ExclusionReport> {
    const { clock, sessions, announce, disconnect } = this.#deps
    const wasInForce = this.#isInForce
    this.#endsAt = clock.monotonic() + ms
    if (!wasInForce && ms > 0) await announce()
    const excluded = sessions().filter(session => this.covers(session))
    for (const session of excluded) disconnect(session)
    await Promise.all(excluded.map(session => new Promise<void>(done => session.whenIdle(done))))
    return { wasInForce }
  }

  get #isInForce(): boolean {
    return this.#deps.clock.monotonic() < this.#endsAt
  }
}
