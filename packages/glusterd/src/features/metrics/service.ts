/**
 * MetricService: serves scrapes, and samples this server's bricks for the history. It samples only
 * while the API is enabled or the history has been requested recently; otherwise it costs nothing.
 */

import { HISTORY_SECONDS_MAX, type HistoryQuery, type MetricHistory } from '@ashlar/contract'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { handle, type Handler } from '../../pool/transport/procedure.ts'
import { Periodic } from '../../system/periodic.ts'
import { API_SETTINGS } from '../access/api-settings.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { BrickMeters } from './brick-meters.ts'
import { History, type Series, STEP_SECONDS, sumOf } from './history.ts'
import { ALL_RATES, RATE_HISTORY } from './procedures.ts'
import { RATE_COUNT, Rates } from './rates.ts'

/** The key of the whole pool in a history; the other keys are volume ids. */
const POOL = 'pool'
/** How long a scrape, and a sample, wait for a brick. */
const SCRAPE_WAIT_MS = 250
const SAMPLE_WAIT_MS = 2_000
/** Capacity is sampled once in this many slots, because that queries every server. */
const CAPACITY_SLOTS = 12
/** The rates of the other servers are copied once in this many slots. */
const COPY_SLOTS = 12

export class MetricService {
  readonly #context: CommandContext
  readonly #inventory: Inventory
  readonly #meters: BrickMeters
  readonly #task: Periodic
  readonly #rates = new Rates()
  /** Of this server's bricks. */
  readonly #rateHistory = new History(RATE_COUNT)
  /** Of the other servers, by UUID. The past must not change when one of them is lost or restarts. */
  readonly #copies = new Map<string, History>()
  #copiedSlot = -Infinity
  /** Used and total bytes, of the whole pool. */
  readonly #capacityHistory = new History(2)
  #capacities = new Map<string, number[]>()
  #capacitySlot = -Infinity
  #requestedSlot = -Infinity

  constructor(context: CommandContext, inventory: Inventory) {
    this.#context = context
    this.#inventory = inventory
    this.#meters = new BrickMeters(context)
    this.#task = new Periodic(context.pool.env, 'sampling metrics', STEP_SECONDS * 1000, () =>
      this.#sample().finally(() => this.#schedule()),
    )
  }

  get handlers(): Handler[] {
    return [
      handle(RATE_HISTORY, ({ key, firstSlot, count }) => {
        this.#requestedSlot = this.#slot()
        return { rates: this.#rateHistory.read(key, firstSlot, count) }
      }),
      handle(ALL_RATES, ({ firstSlot, count }) => {
        const own = this.#rateHistory
        return {
          rates: Object.fromEntries(own.keys().map(key => [key, own.read(key, firstSlot, count)])),
        }
      }),
    ]
  }

  start(): void {
    this.#schedule()
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  /** The state of the whole pool, and the meters of this server's bricks. */
  async scrape(): Promise<string> {
    const [snapshot, metered, { renderScrape }] = await Promise.all([
      // Prometheus scrapes every server, so background refreshes would never end on any of them.
      this.#inventory.snapshot({ keepFresh: false }),
      this.#meters.read(SCRAPE_WAIT_MS),
      import('./exposition.ts'),
    ])
    return renderScrape({ ...snapshot, metered })
  }

  /** Throws VOLUME_NOT_FOUND. */
  async history({ volume, seconds }: HistoryQuery): Promise<MetricHistory> {
    const context = this.#context
    const { pool } = context
    const key = volume === undefined ? POOL : context.find(volume).id
    const count = Math.floor(seconds / STEP_SECONDS)
    // The current slot is left out: not every server has sampled it yet.
    const firstSlot = this.#slot() - count
    const servers = context.servers()
    const request = { key, firstSlot, count }
    const outcomes = await context.callAll(servers, RATE_HISTORY, () => request, PROMPT_MS_MAX)
    const rates = outcomes.map(({ server, reply }) => {
      const history = this.#ratesOf(server)
      history.merge(key, firstSlot, reply?.rates ?? [])
      return history.read(key, firstSlot, count)
    })
    const rate = (column: number): Series =>
      sumOf(
        rates.map(columns => columns[column] ?? []),
        count,
      )
    const [usedBytes = [], totalBytes = []] = this.#capacityHistory.read(key, firstSlot, count)
    const warnings = outcomes
      .filter(({ reply }) => reply === undefined)
      .map(
        ({ server }) =>
          `${pool.nameOf(server)} does not reply. Its bricks are included only until it was lost.`,
      )
    return {
      stepSeconds: STEP_SECONDS,
      times: Array.from({ length: count }, (_, n) => (firstSlot + n) * STEP_SECONDS),
      readBytesPerSecond: rate(0),
      writeBytesPerSecond: rate(1),
      fopsPerSecond: rate(2),
      usedBytes,
      totalBytes,
      ...(warnings.length === 0 ? {} : { warnings }),
    }
  }

  async #sample(): Promise<void> {
    const slot = this.#slot()
    const secondsSinceRequest = (slot - this.#requestedSlot) * STEP_SECONDS
    const { definition } = this.#context.pool.state
    if (!API_SETTINGS.read(definition).enabled && secondsSinceRequest > HISTORY_SECONDS_MAX) return
    const rates = this.#rates.advance(await this.#meters.read(SAMPLE_WAIT_MS))
    const total = Array.from({ length: RATE_COUNT }, (_, n) =>
      [...rates.values()].reduce((sum, each) => sum + (each[n] ?? 0), 0),
    )
    for (const [key, values] of rates.set(POOL, total)) this.#rateHistory.set(key, slot, values)
    // While a chart is open, it gets fresh figures in every slot.
    const watched = slot - this.#requestedSlot < CAPACITY_SLOTS
    // Slots follow the wall clock, which can be stepped back.
    if (watched || Math.abs(slot - this.#capacitySlot) >= CAPACITY_SLOTS)
      await this.#readCapacities(slot)
    for (const [key, values] of this.#capacities) this.#capacityHistory.set(key, slot, values)
    const keys = new Set([POOL, ...[...definition.volumes.values()].map(({ id }) => id)])
    for (const history of [this.#rateHistory, this.#capacityHistory, ...this.#copies.values()])
      history.retain(keys)
    if (Math.abs(slot - this.#copiedSlot) >= COPY_SLOTS) await this.#copyRates(slot)
  }

  #ratesOf(server: string): History {
    if (server === this.#context.pool.state.serverId) return this.#rateHistory
    return this.#copies.getOrInsertComputed(server, () => new History(RATE_COUNT))
  }

  /** Each copy overlaps the previous one, so that one failure leaves no gap. */
  async #copyRates(slot: number): Promise<void> {
    this.#copiedSlot = slot
    const [, ...peers] = this.#context.servers()
    for (const server of this.#copies.keys())
      if (!peers.includes(server)) this.#copies.delete(server)
    const firstSlot = Math.max(0, slot - 2 * COPY_SLOTS)
    const request = { firstSlot, count: slot - firstSlot }
    const outcomes = await this.#context.callAll(peers, ALL_RATES, () => request, SAMPLE_WAIT_MS)
    for (const { server, reply } of outcomes) {
      for (const [key, columns] of Object.entries(reply?.rates ?? {}))
        this.#ratesOf(server).merge(key, firstSlot, columns)
    }
  }

  async #readCapacities(slot: number): Promise<void> {
    this.#capacities = capacitiesOf(await this.#inventory.snapshot({ keepFresh: false }))
    this.#capacitySlot = slot
  }

  /** Samples are taken early in each slot. The offset absorbs a timer that fires too soon. */
  #schedule(): void {
    const { sec, nsec } = this.#context.pool.env.clock.wall()
    this.#task.wake((STEP_SECONDS - (sec % STEP_SECONDS)) * 1000 - nsec / 1e6 + 50)
  }

  #slot(): number {
    return Math.floor(this.#context.pool.env.clock.wall().sec / STEP_SECONDS)
  }
}

/** Used and total bytes by key. The pool's sum lacks a server that has not reported its disks yet. */
export function capacitiesOf({ pool, servers, volumes }: Snapshot): Map<string, number[]> {
  const partial = servers.some(({ bricks, capacity }) => bricks > 0 && capacity.totalBytes === 0)
  return new Map(
    [{ id: POOL, capacity: partial ? null : pool.capacity }, ...volumes].flatMap(
      ({ id, capacity }) =>
        capacity === null ? [] : [[id, [capacity.usedBytes, capacity.totalBytes]]],
    ),
  )
}
