/**
 * Totals: the brick's side of the exchange with glusterd, which sums the bricks. glusterd always has
 * one request waiting here, and the brick replies to it early when it needs new totals.
 */

import { type Env, type Gfid, gfidText, type Timer } from '@ashlar/core'
import type { Demand, Total, TotalsRequest } from './protocol.ts'

/** A fop waits this long for totals. After that none waits until glusterd is back. */
const REFRESH_MS_MAX = 4000

interface Waiter {
  readonly ticket: number
  readonly measure: string | undefined
  readonly resolve: (total: Total | undefined) => void
  readonly timer: Timer
}

export class Totals {
  readonly #env: Env
  /** Distinguishes this process's tickets from those of the one before a restart. */
  readonly #session: string
  readonly #waiters = new Set<Waiter>()
  #issued = 0
  #served = 0
  #receivedAt = Number.NEGATIVE_INFINITY
  #away = false
  #reply: (() => void) | undefined

  constructor(env: Env) {
    this.#env = env
    this.#session = gfidText(env.random.uuid())
  }

  get ageMs(): number {
    return this.#env.clock.monotonic() - this.#receivedAt
  }

  /** Names this moment, for `covers`. */
  ticket(): number {
    return ++this.#issued
  }

  /** True if the bricks were last summed after the ticket was taken. */
  covers(ticket: number): boolean {
    return this.#served >= ticket
  }

  expire(): void {
    this.#receivedAt = Number.NEGATIVE_INFINITY
  }

  /** Waits for totals that are summed after this call. Resolves with that of `measure`, if any. */
  refresh(measure?: Gfid): Promise<Total | undefined> {
    if (this.#away) return Promise.resolve(undefined)
    return new Promise(resolve => {
      const timer = this.#env.clock.after(REFRESH_MS_MAX, () => {
        this.#env.log.warning('glusterd does not sum the usage; enforcing the last totals')
        this.stop()
      })
      const ticket = this.ticket()
      this.#waiters.add({ ticket, measure: measure && gfidText(measure), resolve, timer })
      this.#reply?.()
    })
  }

  /** The accounts have the totals already. */
  receive({ ticket, totals, waitMs }: TotalsRequest): Promise<Demand> {
    const { clock } = this.#env
    const [session, number] = ticket.split('/')
    if (session === this.#session) this.#served = Math.max(this.#served, Number(number))
    this.#receivedAt = clock.monotonic()
    this.#away = false
    this.#reply?.()
    for (const waiter of this.#waiters) {
      if (this.covers(waiter.ticket))
        this.#release(
          waiter,
          totals.find(({ gfid }) => gfid === waiter.measure),
        )
    }
    return new Promise(resolve => {
      const timer = clock.after(this.#waiters.size > 0 ? 0 : waitMs, () => this.#reply?.())
      this.#reply = () => {
        timer.cancel()
        this.#reply = undefined
        resolve({
          ticket: `${this.#session}/${this.#issued}`,
          waiting: this.#waiters.size > 0,
          measure: [...this.#waiters].flatMap(({ measure }) => measure ?? []),
        })
      }
    })
  }

  /** Releases all fops, and lets none wait until the next totals arrive. */
  stop(): void {
    this.#away = true
    for (const waiter of this.#waiters) this.#release(waiter, undefined)
    this.#reply?.()
  }

  #release(waiter: Waiter, total: Total | undefined): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.resolve(total)
  }
}
