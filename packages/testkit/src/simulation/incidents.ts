/** Incidents: injects the faults of a simulation, and repairs them. */

import type { SimulatedCluster } from './cluster.ts'
import type { SeededRandom } from '../seeded-random.ts'
import type { Trouble } from './plan.ts'
import { tearNextWrite } from './torn-write.ts'

/** Longest time that something stays wrong, in ms; and in a crowd, which is done sooner. */
const LASTS_MS = 9000
const CROWDED_LASTS_MS = 500
/** When a brick is replaced, as a part of the time in which things go wrong. */
const REPLACED_AT = 0.3
/** The longest downtime of a brick after a blackout. */
const BLACKOUT_MS = 3000
/** Short, so that the next clients work on the files while some bricks are still down. */
const POWER_CUT_MS = 200

export class Incidents {
  readonly #cluster: SimulatedCluster
  readonly #rng: SeededRandom
  readonly #note: (text: string) => void
  /** Called when a client has died; the one that takes its place. */
  readonly #clientDied: (index: number, told: boolean) => void
  readonly #allLosePower: () => void
  /** The one brick that may lose power, so that two replicas never do. */
  readonly #weak: number
  /** The faults that wait for a client's next write. */
  readonly #tears: Trouble[] = []

  constructor(options: {
    cluster: SimulatedCluster
    rng: SeededRandom
    note: (text: string) => void
    clientDied: (index: number, told: boolean) => void
    allLosePower: () => void
  }) {
    this.#cluster = options.cluster
    this.#rng = options.rng
    this.#note = options.note
    this.#clientDied = options.clientDied
    this.#allLosePower = options.allLosePower
    this.#weak = this.#fallible()
  }

  /** Spreads the plan's incidents over `span` ms. */
  schedule(span: number): void {
    const { plan, timeline } = this.#cluster
    const first = plan.replaced || plan.shape === 'returned' ? span * REPLACED_AT : 0
    if (plan.shape === 'returned') this.#reset(first)
    if (plan.replaced) timeline.after(first, () => this.#replace())
    if (plan.blackout) timeline.after(this.#rng.between(0, span), () => this.#blackOut())
    for (let i = 0; i < plan.incidents; i++) {
      const trouble = this.#rng.pick(plan.troubles)
      timeline.after(this.#rng.between(first, span), () => {
        const tears = plan.disperse?.crashes === true && trouble !== 'kill' && this.#rng.chance(0.8)
        if (!tears) this.#happen(trouble)
        else if (this.#tears.push(trouble) === 1) this.#tear()
      })
    }
  }

  /** A client dies while it sends a write. A power failure follows while others recover the file. */
  #tear(): void {
    const { clients, timeline } = this.#cluster
    tearNextWrite(this.#cluster, this.#rng, host => {
      const trouble = this.#tears.shift()
      if (this.#tears.length > 0) this.#tear()
      const index = clients.findIndex(({ name, up }) => name === host && up)
      if (index >= 0) this.#clientDied(index, trouble === 'power' || this.#rng.chance(0.7))
      if (trouble === 'power') timeline.after(this.#rng.between(0, 4), () => this.#happen(trouble))
    })
  }

  /** Everything is well again. */
  async repair(): Promise<void> {
    const { bricks, network } = this.#cluster
    this.#tears.length = 0
    network.filter = undefined
    for (const [index, brick] of bricks.entries()) {
      brick.disk.troubles.full = false
      brick.disk.troubles.eio = 0
      brick.disk.troubles.slowMs = 0.3
      for (const host of this.#hosts()) network.set(host, brick.name, 'good')
      await this.#cluster.startBrick(index)
    }
  }

  /** A brick that may fail. */
  #fallible(): number {
    const { plan, bricks } = this.#cluster
    return plan.disperse === undefined
      ? this.#rng.integer(bricks.length)
      : this.#rng.pick(plan.disperse.fallible)
  }

  #hosts(): string[] {
    const { clients, healer } = this.#cluster
    return [...clients, healer].map(client => client.name)
  }

  #happen(trouble: Trouble): void {
    const { bricks, timeline, network, clients, plan } = this.#cluster
    const any = trouble === 'slow' ? this.#rng.integer(bricks.length) : this.#fallible()
    // A brick that was just killed is not healed yet, so killing another would exceed the
    // redundancy.
    const index = plan.crowded ? this.#weak : any
    const brick = this.#cluster.brick(index)
    const lasts = this.#rng.chance(0.3)
      ? this.#rng.between(1, 400)
      : this.#rng.between(400, plan.crowded ? CROWDED_LASTS_MS : LASTS_MS)
    const later = (text: string, action: () => void): void => {
      timeline.after(lasts, () => {
        this.#note(`--- ${text}`)
        action()
      })
    }
    switch (trouble) {
      case 'kill':
        return this.#stop(index, false, lasts)
      case 'power':
        if (plan.shape === 'dispersed-power') return this.#cutPower()
        if (plan.shape === 'server') this.#endClients(false)
        return this.#stop(this.#weak, true, lasts)
      case 'full':
        this.#note(`--- ${brick.name} is full`)
        brick.disk.troubles.full = true
        return later(`${brick.name} has room`, () => (brick.disk.troubles.full = false))
      case 'eio':
        this.#note(`--- ${brick.name} has I/O errors`)
        brick.disk.troubles.eio = this.#rng.between(0.1, 0.9)
        return later(`${brick.name} has none any more`, () => (brick.disk.troubles.eio = 0))
      case 'slow':
        this.#note(`--- ${brick.name} is slow`)
        brick.disk.troubles.slowMs = this.#rng.between(5, 1500)
        return later(`${brick.name} is quick`, () => (brick.disk.troubles.slowMs = 0.3))
      case 'hung-disk':
        this.#note(`--- the disk of ${brick.name} hangs for ${Math.round(lasts)} ms`)
        brick.disk.hangsUntil = Math.max(brick.disk.hangsUntil, timeline.now + lasts)
        return
      case 'paused-brick':
      case 'paused-client': {
        const host =
          trouble === 'paused-brick' ? brick : this.#rng.pick([...clients, this.#cluster.healer])
        if (!host.up) return
        this.#note(`--- ${host.name} pauses for ${Math.round(lasts)} ms`)
        host.pausedUntil = Math.max(host.pausedUntil ?? 0, timeline.now + lasts)
        return
      }
      case 'one-way': {
        const host = this.#rng.pick(this.#hosts())
        const deaf = this.#rng.pick([host, brick.name])
        this.#note(`--- between ${host} and ${brick.name}, ${deaf} receives nothing`)
        network.set(host, brick.name, 'silent', deaf)
        return later(`${deaf} receives again`, () => network.set(host, brick.name, 'good'))
      }
      case 'client': {
        const alive = [...clients.keys()].filter(each => clients[each]?.up === true)
        if (alive.length > 0) this.#clientDied(this.#rng.pick(alive), this.#rng.chance(0.7))
        return
      }
      default: {
        // One client, or everybody: some bricks are out of reach.
        const hosts = this.#rng.chance(0.3) ? this.#hosts() : [this.#rng.pick(this.#hosts())]
        const out = bricks.filter(
          (each, i) =>
            each === brick ||
            (plan.disperse?.fallible.includes(i) !== false && this.#rng.chance(0.25)),
        )
        const state = trouble === 'silence' ? 'silent' : 'cut'
        const names = out.map(each => each.name).join(', ')
        this.#note(`--- ${names} ${state} for ${hosts.join(', ')}`)
        const set = (to: 'good' | 'cut' | 'silent'): void => {
          for (const host of hosts) for (const each of out) network.set(host, each.name, to)
        }
        set(state)
        return later(`${names} in reach of ${hosts.join(', ')}`, () => set('good'))
      }
    }
  }

  #endClients(told: boolean): void {
    const { clients } = this.#cluster
    const alive = [...clients.keys()].filter(index => clients[index]?.up === true)
    for (const index of alive) this.#clientDied(index, told)
  }

  /**
   * Kills all clients and bricks during their operations, so that no client can record what was in
   * flight.
   */
  #blackOut(): void {
    const power = this.#cluster.plan.shape === 'power-cut'
    if (power) this.#allLosePower()
    this.#endClients(true)
    for (const index of this.#cluster.bricks.keys())
      this.#stop(index, power, this.#rng.between(100, BLACKOUT_MS))
  }

  /** The clients lose power together with all bricks of a disperse set, or with the fallible ones. */
  #cutPower(): void {
    const { plan, bricks } = this.#cluster
    const all = this.#rng.chance(0.6)
    if (all) this.#allLosePower()
    this.#endClients(false)
    const lasts = this.#rng.between(1, POWER_CUT_MS)
    for (const index of bricks.keys()) {
      // The other bricks return together, because fewer than a quorum of current ones fail with EIO.
      if (plan.disperse?.fallible.includes(index) === true)
        this.#stop(index, true, lasts + this.#rng.between(0, POWER_CUT_MS))
      else if (all) this.#stop(index, true, lasts)
    }
  }

  /** Its heal may take as long as if there were much to be healed. */
  #replace(): void {
    const { network, healer, timeline } = this.#cluster
    const index = this.#fallible()
    const { name } = this.#cluster.brick(index)
    const waits = this.#rng.chance(0.7) ? this.#rng.between(0, LASTS_MS) : 0
    this.#note(
      `--- an empty brick takes the place of ${name}, healed after ${Math.round(waits)} ms`,
    )
    this.#cluster
      .replaceBrick(index)
      .then(() => {
        this.#note(`--- ${name} serves`)
        network.set(healer.name, name, 'cut')
        timeline.after(waits, () => network.set(healer.name, name, 'good'))
      })
      .catch((bug: unknown) => this.#note(`C ${String(bug)}`))
  }

  /** Takes a brick offline, and returns it with its files after `ms`. */
  #reset(ms: number): void {
    const cluster = this.#cluster
    const index = this.#fallible()
    const { name } = cluster.brick(index)
    cluster.timeline.after(this.#rng.between(0, ms), () => {
      this.#note(`--- ${name} is taken offline`)
      cluster.stopBrick(index, false)
    })
    cluster.timeline.after(ms, () => {
      this.#note(`--- ${name} returns with its old files`)
      cluster.admitBrick(index).catch((bug: unknown) => this.#note(`C ${String(bug)}`))
    })
  }

  #stop(index: number, power: boolean, lasts: number): void {
    const brick = this.#cluster.brick(index)
    if (brick.volume === undefined) return
    const lost = this.#cluster.stopBrick(index, power)
    this.#note(`--- ${brick.name} ${power ? `loses power: ${lost.join('; ')}` : 'is killed'}`)
    this.#cluster.timeline.after(lasts, () => {
      this.#note(`--- ${brick.name} starts`)
      this.#cluster.startBrick(index).catch((bug: unknown) => this.#note(`C ${String(bug)}`))
    })
  }
}
