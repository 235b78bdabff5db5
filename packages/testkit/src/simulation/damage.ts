/**
 * Damage: the bricks that the faults of a round have struck, and the guarantees that this suspends. A set
 * has an outage only while faults have struck more of its bricks than it can do without, and until its
 * clients have reconnected.
 */

import { Errno } from '@ashlar/core'
import type { SimulatedBrick } from './cluster.ts'
import type { Fault } from './faults.ts'
import type { Stage } from './stage.ts'
import { watchPlacement } from './placement.ts'

/** Clients have reconnected to a brick by then, even to one that has dropped out several times. */
export const RECONNECT_MS_MAX = 310_000
/** Clients that have their connections reopen their files, and restarted bricks catch up. */
const RECOVERY_MS = 2000
/** A brick notices within this time that its disk is no longer full. */
const SPACE_CHECK_MS = 5000

export class Damage {
  readonly #stage: Stage
  /** Not known to be healed. */
  readonly #struck = new Set<SimulatedBrick>()
  readonly #cutOff = new Set<SimulatedBrick>()
  /** The power failures of single bricks, which lose data only if their set loses its redundancy too. */
  #powerFailures: { readonly brick: SimulatedBrick; readonly at: number }[] = []
  /** The faults that have not been repaired. */
  #active = 0
  /** The first fault since the volume was healed. */
  #struckAt: number | undefined
  /** End the disturbances that last until the clients have reconnected, and until the volume is healed. */
  readonly #ends = { outage: [] as ((afterMs?: number) => void)[], fault: [] as (() => void)[] }
  #errnos: Errno[] = []
  #hasOnlyStops = true

  constructor(stage: Stage) {
    this.#stage = stage
  }

  /** The volume has to heal. */
  disturb(): void {
    this.#ends.fault.push(this.#stage.history.disturb('fault'))
  }

  /** Call `repaired` when the fault has ended. */
  strike(brick: SimulatedBrick, { effect, errnos = [], cutsOff = false }: Fault): void {
    const { history, cluster } = this.#stage
    this.#active += 1
    this.disturb()
    this.#hasOnlyStops &&= effect === 'process'
    if (effect === 'other') return
    this.#struck.add(brick)
    this.#struckAt ??= history.now()
    if (cutsOff) this.#cutOff.add(brick)
    this.#errnos.push(...errnos)
    if (effect === 'power') this.#powerFailures.push({ brick, at: history.now() })
    const set = cluster.sets.find(each => each.includes(brick)) ?? [brick]
    const struck = set.filter(each => this.#struck.has(each))
    const splits = effect === 'split'
    if (splits) this.#split()
    if (!splits && struck.length <= this.#toleranceOf(set)) return
    const placement = watchPlacement(cluster)
    const end = history.disturb('outage', undefined, {
      errnos: this.#errnos,
      hasOnlyStops: () => this.#hasOnlyStops,
      ...(set.some(each => this.#cutOff.has(each)) && { cutOffMs: ms => ms - RECOVERY_MS }),
      spares: id => placement.staysOff(id, set),
    })
    this.#ends.outage.push(afterMs => {
      placement.end()
      end(afterMs)
    })
    for (const { at } of this.#powerFailures.filter(each => set.includes(each.brick)))
      history.losePower(at)
  }

  /** A fault strikes all machines. Call `repaired` when the bricks have started again. */
  blackout(power: boolean): void {
    const { history, cluster } = this.#stage
    this.#active += 1
    this.disturb()
    for (const brick of cluster.bricks) this.#struck.add(brick)
    this.#ends.outage.push(history.disturb('outage', undefined, { keepsLocks: true }))
    if (power) history.losePower(history.now())
  }

  repaired(): void {
    const stage = this.#stage
    this.#active -= 1
    const isOver = (): boolean => this.#active > 0 || stage.isConnected()
    if (this.#ends.outage.length > 0)
      void stage.until(isOver, RECONNECT_MS_MAX).then(() => this.#active === 0 && this.endOutages())
  }

  endOutages(): void {
    const afterMs = this.#errnos.includes(Errno.ENOSPC) ? SPACE_CHECK_MS : RECOVERY_MS
    this.#errnos = []
    for (const end of this.#ends.outage.splice(0)) end(afterMs)
  }

  healed(): void {
    this.#struck.clear()
    this.#struckAt = undefined
    this.#cutOff.clear()
    this.#powerFailures = []
    for (const end of this.#ends.fault.splice(0)) end()
  }

  #split(): void {
    const stage = this.#stage
    stage.splitAt ??= stage.history.now()
    stage.staleSince ??= this.#struckAt ?? stage.splitAt
  }

  /** The bricks that a set can do without. Half of a replica set has quorum only with its first brick. */
  #toleranceOf(set: readonly SimulatedBrick[]): number {
    const { disperse, options } = this.#stage.cluster.plan
    if (disperse !== undefined) return disperse.redundancy
    const isHalfEnough = !('quorum-type' in options) || !this.#struck.has(set[0] as SimulatedBrick)
    return set.length === 2 && isHalfEnough ? 1 : Math.floor((set.length - 1) / 2)
  }
}
