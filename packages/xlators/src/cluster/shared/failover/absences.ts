/**
 * Absences: the bricks that are down only because this client has dropped them early, or because they
 * have fenced it. A fop that needs such a brick waits for it, as it would have without failover.
 */

import type { BrickLink, Timer } from '@ashlar/core'
import { type ChildMask, indices, only, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

/** From the second drop on, a brick is kept out for this time, which doubles with each further one. */
const HOLD_FIRST_MS = 5000
const HOLD_MAX_MS = 300_000
/** After this time without a drop, a brick's earlier ones no longer count. */
const FORGIVEN_MS = 600_000

interface Absence {
  drops: number
  droppedAt: number
  /** Ends the hold, or else the wait. */
  timer: Timer | undefined
  held: boolean
}

export class Absences {
  /** Counts the bricks that have come back while they were awaited. */
  returns = 0
  readonly #set: ChildSet
  readonly #absences: readonly Absence[]
  readonly #waiting: (() => void)[] = []
  #poll: Timer | undefined

  constructor(set: ChildSet) {
    this.#set = set
    this.#absences = set.children.map(() => ({
      drops: 0,
      droppedAt: 0,
      timer: undefined,
      held: false,
    }))
  }

  /** Disconnects a brick, and returns the number of its recent drops. */
  drop(index: number): number {
    const { clock } = this.#set.env
    const absence = this.#of(index)
    if (clock.monotonic() - absence.droppedAt > FORGIVEN_MS) absence.drops = 0
    absence.drops += 1
    absence.droppedAt = clock.monotonic()
    this.#set.awaited |= only(index)
    this.#link(index).drop()
    const holdMs = absence.drops === 1 ? 0 : HOLD_FIRST_MS * 2 ** (absence.drops - 2)
    absence.held = true
    absence.timer?.cancel()
    absence.timer = clock.after(Math.min(holdMs, HOLD_MAX_MS), () => this.expect(index))
    return absence.drops
  }

  /** Lets the brick reconnect, and begins the wait for it. */
  expect(index: number): void {
    const absence = this.#of(index)
    const link = this.#link(index)
    this.#set.awaited |= only(index)
    absence.held = false
    absence.timer?.cancel()
    absence.timer = this.#set.env.clock.after(link.patienceMs, () => this.#end(only(index)))
    link.reconnect()
  }

  /** Ends all holds, because the set needs its bricks. */
  recall(): void {
    for (const [index, { held }] of this.#absences.entries()) if (held) this.expect(index)
  }

  /** Call when any brick has come up. */
  brickUp(index: number): void {
    if ((this.#set.awaited & only(index)) !== 0) this.returns += 1
    this.#end(only(index))
  }

  /** Resolves when a brick has come up or is no longer awaited, and at the latest after `ms`. */
  change(ms: number): Promise<void> {
    this.#poll ??= this.#set.env.clock.after(ms, () => this.wake())
    this.recall()
    return new Promise(resolve => this.#waiting.push(resolve))
  }

  wake(): void {
    this.#poll?.cancel()
    this.#poll = undefined
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  stop(): void {
    this.#end(this.#set.all)
  }

  #end(bricks: ChildMask): void {
    for (const index of indices(bricks)) {
      this.#of(index).timer?.cancel()
      this.#of(index).held = false
    }
    this.#set.awaited = without(this.#set.awaited, bricks)
    this.#set.reportDeferred()
    this.wake()
  }

  #of(index: number): Absence {
    return this.#absences[index] as Absence
  }

  #link(index: number): BrickLink {
    return this.#set.child(index).brickLink as BrickLink
  }
}
