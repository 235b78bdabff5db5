/**
 * RefillMonitor: follows the refills of this server's bricks. The new brick counts what it has got, a
 * good brick of its set counts what there is, and the refill ends when the set has nothing to heal.
 */

import type { RefillProgress } from '@ashlar/contract'
import type { RefillTally } from '@ashlar/brick'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, isArbiter, setWidth, type Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import { startOfJob } from '../../system/job-id.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type Amount, Pace } from './pace.ts'
import { REFILL_CENSUS, type RefillReport } from './procedures.ts'

export const REPLY_MS = 2000
/** The indices of a set are not read at one instant, so one reading could miss a heal that moves on. */
const CLEAN_READINGS = 2

interface Refill {
  readonly volume: string
  readonly path: string
  readonly pace: Pace
  tally: RefillTally
  totals: Amount | undefined
  cleanReadings: number
  /** Its duration, once it has ended. */
  tookSeconds: number | undefined
}

export class RefillMonitor {
  readonly #context: CommandContext
  readonly #inventory: Inventory
  /** By brick id. */
  readonly #refills = new Map<string, Refill>()
  /** By brick id: the process that has no refill. A refill begins only before a start. */
  #idle = new Map<string, number>()

  constructor(context: CommandContext, inventory: Inventory) {
    this.#context = context
    this.#inventory = inventory
  }

  reports(): RefillReport[] {
    return [...this.#refills.values()].map(refill => ({
      volume: refill.volume,
      path: refill.path,
      progress: this.#progressOf(refill),
      hasEnded: refill.tookSeconds !== undefined,
    }))
  }

  /** Undefined unless this brick is being refilled. */
  running(path: string): RefillProgress | undefined {
    return this.reports().find(report => report.path === path && !report.hasEnded)?.progress
  }

  async poll(): Promise<void> {
    const { state } = this.#context.pool
    const bricks = state
      .volumes()
      .filter(volume => setWidth(volume) > 1)
      .flatMap(volume => state.localBricks(volume).map(brick => ({ volume, brick })))
    const ids = new Set(bricks.map(({ volume, brick }) => brickId(volume, brick)))
    for (const id of this.#refills.keys()) if (!ids.has(id)) this.#refills.delete(id)
    this.#idle = new Map([...this.#idle].filter(([id]) => ids.has(id)))
    await Promise.all(bricks.map(({ volume, brick }) => this.#follow(volume, brick)))
  }

  async #follow(volume: Volume, brick: Brick): Promise<void> {
    const { pool, portmap, bricks } = this.#context
    const id = brickId(volume, brick)
    const known = this.#refills.get(id)
    const running = known?.tookSeconds === undefined ? known : undefined
    if (portmap.port(brick.path) === undefined) {
      running?.pace.add(this.#now, running.tally)
      return void this.#idle.delete(id)
    }
    const { pid = 0 } = await bricks.state(volume, brick)
    if (this.#idle.get(id) === pid) return
    const spec = bricks.spec(volume, brick)
    const reply = await callBrick(pool.env, spec, { kind: 'refill-tally' }, REPLY_MS)
    // The brick may have lost its tally, or have ended it without a reply in time. The job must end too.
    const tally = (reply.ok ? reply.result : null) ?? running?.tally
    if (tally === undefined) {
      // A brick of GlusterFS rejects the request with a message.
      if (reply.ok || reply.message !== undefined) this.#idle.set(id, pid)
      return
    }
    const refill = this.#noted(id, volume, brick, tally)
    await this.#readSet(refill, volume, brick, pid)
    if (refill.cleanReadings < CLEAN_READINGS) return
    const ended = await callBrick(pool.env, spec, { kind: 'refill-tally', end: true }, REPLY_MS)
    if (ended.ok) refill.tookSeconds = this.#progressOf(refill).seconds
  }

  #noted(id: string, volume: Volume, { path }: Brick, tally: RefillTally): Refill {
    const known = this.#refills.get(id)
    const refill: Refill =
      known?.tally.id === tally.id
        ? known
        : {
            volume: volume.name,
            path,
            pace: new Pace(),
            tally,
            totals: undefined,
            cleanReadings: 0,
            tookSeconds: undefined,
          }
    refill.tally = tally
    refill.pace.add(this.#now, tally)
    this.#refills.set(id, refill)
    return refill
  }

  /** Notes whether the set is healed, and how much a good brick holds. */
  async #readSet(refill: Refill, volume: Volume, brick: Brick, pid: number): Promise<void> {
    const { bricks } = await this.#inventory.snapshot()
    const set = inSets(volume.bricks, setWidth(volume)).find(each => each.includes(brick)) ?? []
    const entries = set.map(member => bricks.find(({ id }) => id === brickId(volume, member)))
    const isClean =
      entries[set.indexOf(brick)]?.pid === pid &&
      entries.every(entry => entry?.state === 'online' && entry.pendingHeals === 0)
    refill.cleanReadings = isClean ? refill.cleanReadings + 1 : 0
    const source = set.find((member, n) => {
      const { state, arbiter, refill: own } = entries[n] ?? {}
      return member !== brick && state === 'online' && arbiter === false && own === undefined
    })
    if (isClean || source === undefined) return
    const request = { volume: volume.name, path: source.path, id: refill.tally.id }
    const [asked] = await this.#context.callAll(
      [source.peer],
      REFILL_CENSUS,
      () => request,
      REPLY_MS,
    )
    const totals = asked?.reply?.totals ?? undefined
    const holdsData = !isArbiter(volume, volume.bricks.indexOf(brick))
    if (totals !== undefined) refill.totals = { ...totals, bytes: holdsData ? totals.bytes : 0 }
  }

  #progressOf({ tally, totals, pace, tookSeconds }: Refill): RefillProgress {
    const { id, files, bytes } = tally
    const hasEnded = tookSeconds !== undefined
    const target = hasEnded ? tally : totals
    const left = target && {
      files: Math.max(0, target.files - files),
      bytes: Math.max(0, target.bytes - bytes),
    }
    const stalled = !hasEnded && pace.isStalled(this.#now)
    const estimate = left === undefined || stalled ? undefined : pace.secondsFor(left)
    const rate = hasEnded ? undefined : pace.rate
    const wall = this.#context.pool.env.clock.wall().sec
    const rounded = (value?: number): number | null =>
      value === undefined ? null : Math.round(value)
    return {
      id,
      files,
      bytes,
      filesLeft: left?.files ?? null,
      bytesLeft: left?.bytes ?? null,
      filesPerSecond: rounded(rate?.files),
      bytesPerSecond: rounded(rate?.bytes),
      seconds:
        tookSeconds ?? Math.max(0, wall - Math.floor(Date.parse(startOfJob(id) ?? '') / 1000) || 0),
      secondsLeft: hasEnded ? 0 : rounded(estimate),
      stalled,
    }
  }

  get #now(): number {
    return this.#context.pool.env.clock.monotonic() / 1000
  }
}
