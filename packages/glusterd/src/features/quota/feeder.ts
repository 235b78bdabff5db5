/**
 * Feeder: keeps this server's bricks supplied with totals. Each brick holds one request until it needs
 * new totals or the interval has passed. The reply starts the next sum, unless no fop waits and this server has a
 * fresh one: its own, or the leader's (rounds.ts).
 */

import { delay, onBug } from '@ashlar/core'
import type { Demand, TotalsRequest } from '@ashlar/brick'
import { hasQuota } from '../../model/changes/quota.ts'
import { type Brick, isArbiter, type Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { totalFor } from './sum.ts'
import type { Sum, Summer } from './summer.ts'

export const INTERVAL_MS = 2000
/** Bricks without waiting fops share a sum of this age. */
const SHARED_MS = 1500
/** Bricks are fed at most so long after the start of the leader's round, while its sum is still fresh. */
const AFTER_ROUND_MS = 900
const REPLY_MS_MAX = INTERVAL_MS + 3000
const RETRY_MS = 250

export class Feeder {
  readonly #context: CommandContext
  readonly #summer: Summer
  readonly #onSum: (sum: Sum) => void
  /** The paths of the bricks that are being fed. */
  readonly #fed = new Set<string>()
  /** By volume id: the latest sum that was started here or by the leader. */
  readonly #rounds = new Map<string, { startedAt: number; volume: Volume; sum: Promise<Sum> }>()
  /** By volume id: the start of the leader's last round. */
  readonly #ledAt = new Map<string, number>()
  #stopped = false

  constructor(context: CommandContext, summer: Summer, onSum: (sum: Sum) => void) {
    this.#context = context
    this.#summer = summer
    this.#onSum = onSum
  }

  /** Starts feeding the bricks that need it. Feeding a brick ends by itself. */
  follow(): void {
    const { state, env } = this.#context.pool
    for (const volume of state.volumes().filter(isEnforced)) {
      for (const { path } of state.localBricks(volume)) {
        if (this.#fed.has(path)) continue
        this.#fed.add(path)
        this.#feed(path)
          .finally(() => {
            this.#fed.delete(path)
            if (this.#fed.size > 0) return
            this.#rounds.clear()
            this.#ledAt.clear()
          })
          .catch(onBug(env, 'summing the usage'))
      }
    }
  }

  stop(): void {
    this.#stopped = true
  }

  /** Takes a sum of the leader, unless a brick may have got a newer one. */
  offer(sum: Sum): void {
    const { volume, startedAt } = sum
    this.#ledAt.set(volume.id, startedAt)
    if (startedAt < (this.#rounds.get(volume.id)?.startedAt ?? -Infinity)) return
    this.#rounds.set(volume.id, { startedAt, volume, sum: Promise.resolve(sum) })
    this.#onSum(sum)
  }

  async #feed(path: string): Promise<void> {
    const { pool, bricks } = this.#context
    /** Undefined while the brick does not reply. */
    let demand: Demand | undefined
    let included = false
    while (!this.#stopped) {
      const isFed = (brick: Brick): boolean =>
        brick.peer === pool.state.serverId && brick.path === path
      const volume = pool.state.volumes().find(each => isEnforced(each) && each.bricks.some(isFed))
      if (volume === undefined) return
      const index = volume.bricks.findIndex(isFed)
      const brick = volume.bricks[index] as Brick
      // A brick that has just started gets its limits with the first sum that includes it.
      const sum: Sum = await (demand !== undefined && (demand.waiting || !included)
        ? this.#sum(volume, [...demand.measure], demand.waiting && !isArbiter(volume, index))
        : this.#sharedSum(volume))
      if (this.#stopped) return
      included = sum.replied.some(isFed)
      const request: TotalsRequest = {
        ticket: demand?.ticket ?? '',
        totals: [...sum.objects.values()].map(summed => totalFor(volume, index, summed)),
        complete: sum.silent.length === 0,
        waitMs: included ? this.#intervalMs(volume) : RETRY_MS,
      }
      const spec = bricks.spec(volume, brick)
      const reply = await callBrick(
        pool.env,
        spec,
        { kind: 'quota-totals', ...request },
        REPLY_MS_MAX,
      )
      demand = reply.ok ? reply.result : undefined
      if (demand === undefined) await delay(pool.env.clock, RETRY_MS)
    }
  }

  /**
   * Shortens the interval until the feeds follow the leader's rounds. Each feed renews a brick's share of the room,
   * so the interval stays long enough that the next sum is one that has started after this feed.
   */
  #intervalMs({ id }: Volume): number {
    const sinceMs = this.#context.pool.env.clock.monotonic() - (this.#ledAt.get(id) ?? -Infinity)
    if (sinceMs > 2 * INTERVAL_MS) return INTERVAL_MS
    const lateMs = (sinceMs % INTERVAL_MS) - AFTER_ROUND_MS
    return Math.max(SHARED_MS, INTERVAL_MS - Math.max(0, Math.round(lateMs)))
  }

  #sharedSum(volume: Volume): Promise<Sum> {
    const round = this.#rounds.get(volume.id)
    const now = this.#context.pool.env.clock.monotonic()
    if (round?.volume === volume && now - round.startedAt < SHARED_MS) return round.sum
    return this.#sum(volume, [], false)
  }

  #sum(volume: Volume, measure: string[], urgent: boolean): Promise<Sum> {
    const startedAt = this.#context.pool.env.clock.monotonic()
    const sum = this.#summer.sum(volume, { measure, waitMs: 0, urgent }).then(result => {
      this.#onSum(result)
      return result
    })
    this.#rounds.set(volume.id, { startedAt, volume, sum })
    return sum
  }
}

export function isEnforced(volume: Volume): boolean {
  return volume.status === 'started' && hasQuota(volume)
}
