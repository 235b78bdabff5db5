/** SimulatedHosts: the machines of a simulation, on one timeline and one network, and their processes. */

import type { Env, Log, LogFields } from '@ashlar/core'
import { SeededRandom } from '../seeded-random.ts'
import { SimulatedNetwork } from './network.ts'
import { Timeline } from './timeline.ts'

/** A process: it has a number of lives, one after the other. */
export interface Host {
  readonly name: string
  life: number
  up: boolean
  /** Until then the process neither runs timers nor reads its connections. */
  pausedUntil?: number
}

export class SimulatedHosts {
  readonly seed: number
  readonly timeline = new Timeline()
  readonly network: SimulatedNetwork
  readonly #hosts = new Map<string, Host>()
  readonly #trace: (text: string) => void

  /** `trace` gets a line for everything that is logged. */
  constructor(seed: number, trace: (text: string) => void) {
    this.seed = seed
    this.#trace = trace
    this.network = new SimulatedNetwork({
      timeline: this.timeline,
      rng: new SeededRandom(seed, 'network'),
      alive: host => this.#hosts.get(host)?.up === true,
      pausedUntil: host => this.#hosts.get(host)?.pausedUntil ?? 0,
    })
  }

  /** Returns the host of that name, which is new or has run before. */
  add(name: string): Host {
    const host = this.#hosts.get(name) ?? { name, life: 0, up: true }
    this.#hosts.set(name, host)
    return host
  }

  /** Begins the host's next life. */
  boot(host: Host): Env {
    host.up = true
    host.life += 1
    return this.env(host)
  }

  /** `told`: the kernel survives, and resets the connections. */
  kill(host: Host, told: boolean): void {
    this.network.died(host.name, told)
    host.up = false
    host.pausedUntil = 0
    host.life += 1
  }

  /** The environment of a host's current process. */
  env(host: Host): Env {
    const { life } = host
    return {
      clock: this.timeline.clock(
        () => host.up && host.life === life,
        () => host.pausedUntil ?? 0,
      ),
      random: new SeededRandom(this.seed, `${host.name} ${life}`),
      log: this.#log(host.name),
      network: this.network.of(host.name),
    }
  }

  #log(area: string): Log {
    const line = (level: string) => (message: string, fields?: LogFields) => {
      const rest = Object.entries(fields ?? {}).map(([key, value]) => `${key}=${String(value)}`)
      this.#trace(`${area} ${level} ${message} ${rest.join(' ')}`.trimEnd())
    }
    return {
      trace: () => {},
      debug: () => {},
      info: line('I'),
      warning: line('W'),
      error: line('E'),
      critical: line('C'),
      child: name => this.#log(`${area} [${name}]`),
      setLevel: () => {},
    }
  }
}
