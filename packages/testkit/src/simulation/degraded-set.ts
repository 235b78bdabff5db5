/**
 * DegradedSet: the outages of the shape `degraded`. The sink misses changes, and returns as another
 * brick goes down. After its heal it forms the quorum with that brick, which is stale by then.
 */

import { SeededRandom } from '../seeded-random.ts'
import type { SimulatedCluster } from './cluster.ts'
import { compare } from './copies.ts'

/** The time that the self-heal daemon gets, and the interval at which the bricks are compared. */
const HEAL_MS = 200_000
const POLL_MS = 2000
/** Clients have reconnected to a brick by then. */
const RECONNECT_MS = 4000

export class DegradedSet {
  readonly #cluster: SimulatedCluster
  readonly #note: (text: string) => void
  readonly #rng: SeededRandom
  readonly #source: number
  readonly #sink: number
  readonly #absent: number

  constructor(cluster: SimulatedCluster, note: (text: string) => void) {
    this.#cluster = cluster
    this.#note = note
    this.#rng = new SeededRandom(cluster.plan.seed, 'degraded')
    // The source is never an arbiter.
    this.#source = this.#rng.integer(cluster.plan.arbiter ? 2 : 3)
    this.#sink = (this.#source + 1 + this.#rng.integer(2)) % 3
    this.#absent = 3 - this.#source - this.#sink
  }

  /** Runs the first two outages while the clients work, which takes them about `span` ms. */
  async degrade(span: number): Promise<void> {
    const cluster = this.#cluster
    const { timeline, network, healer } = cluster
    const { name } = cluster.brick(this.#sink)
    await timeline.run(timeline.now + this.#rng.between(0, span / 4))
    this.#stop(this.#sink)
    await timeline.run(timeline.now + this.#rng.between(0, span / 2))
    network.set(healer.name, name, 'cut')
    const empty = this.#rng.chance(0.4)
    this.#note(`--- ${name} starts${empty ? ' empty' : ''}`)
    const started = empty ? cluster.replaceBrick(this.#sink) : cluster.startBrick(this.#sink)
    started.catch((bug: unknown) => this.#note(`C ${String(bug)}`))
    await timeline.run(timeline.now + this.#rng.between(100, RECONNECT_MS))
    this.#stop(this.#absent)
    network.set(healer.name, name, 'good')
  }

  /** Returns the differences that the heal leaves between the two running bricks. */
  async awaitHeal(): Promise<string[]> {
    const cluster = this.#cluster
    const { timeline, plan } = cluster
    const bricks = [cluster.brick(this.#source), cluster.brick(this.#sink)]
    const differences = (): string[] => compare(bricks, !plan.arbiter || this.#sink !== 2)
    for (let waited = 0; waited < HEAL_MS && differences().length > 0; waited += POLL_MS)
      await timeline.run(timeline.now + POLL_MS)
    return differences().map(text => `with a brick down, ${text}`)
  }

  /** The source goes down, and the absent brick returns. */
  async swap(): Promise<void> {
    const { timeline } = this.#cluster
    this.#stop(this.#source)
    this.#note(`--- ${this.#cluster.brick(this.#absent).name} starts`)
    await this.#cluster.startBrick(this.#absent)
    await timeline.run(timeline.now + RECONNECT_MS)
  }

  #stop(index: number): void {
    this.#note(`--- ${this.#cluster.brick(index).name} is killed`)
    this.#cluster.stopBrick(index, false)
  }
}
