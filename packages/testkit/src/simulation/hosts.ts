/** SimulatedHosts: the machines of a simulation, on one timeline and one network, and their processes. */

import {
  type Env,
  type LimitName,
  LIMITS,
  type Limits,
  type Log,
  type LogFields,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { Machine } from '@ashlar/sys/model'
import * as model from '@ashlar/sys/model'
import { SeededRandom } from '../seeded-random.ts'
import { countHeal, type HealCounts } from './heal-counts.ts'
import { SimulatedNetwork } from './network.ts'
import type { ShrunkLimits } from './shrunk-limits.ts'
import { Timeline } from './timeline.ts'

/** The one critical message that is no bug: it reports an injected fault. */
const FAILED_DISK = 'the brick failed its health check'

/** A machine with one process, which has a number of lives, one after the other. */
export interface Host {
  readonly name: string
  life: number
  up: boolean
  /** Until then the process neither runs timers nor reads its connections. */
  pausedUntil?: number
  /** Only a brick has one. */
  disk?: Machine
}

export class SimulatedHosts {
  readonly seed: number
  readonly timeline = new Timeline()
  readonly network: SimulatedNetwork
  /** The exceptions and critical messages of running processes. */
  readonly bugs: string[] = []
  /** The limits that a process has crossed. */
  readonly crossed = new Set<LimitName>()
  readonly heals: HealCounts = {}
  /** Called before a host handles an event. */
  onEnter: ((host: Host) => void) | undefined
  readonly #limits: Limits
  readonly #hosts = new Map<string, Host>()
  readonly #trace: (text: string) => void
  /** The host that the current event belongs to. */
  #running: Host | undefined

  /** Ends any earlier simulation of this process. `trace` gets a line for everything that is logged. */
  constructor(seed: number, trace: (text: string) => void, limits: ShrunkLimits = {}) {
    if (sys.openat !== model.openat)
      throw new Error('The simulator needs the model of sys: node --conditions=ashlar-simulation')
    Machine.reset()
    this.seed = seed
    this.#trace = trace
    this.#limits = {
      values: { ...LIMITS, ...limits },
      crossed: name => void this.crossed.add(name),
    }
    this.network = new SimulatedNetwork({
      timeline: this.timeline,
      rng: new SeededRandom(seed, 'network'),
      alive: host => this.#hosts.get(host)?.up === true,
      pausedUntil: host => this.#hosts.get(host)?.pausedUntil ?? 0,
      enter: host => this.#enter(this.#hosts.get(host)),
    })
  }

  get names(): string[] {
    return [...this.#hosts.keys()]
  }

  /** Returns the host of that name, which is new or has run before. */
  add(name: string): Host {
    const host = this.#hosts.get(name) ?? { name, life: 0, up: false }
    this.#hosts.set(name, host)
    return host
  }

  /** Begins the host's next life, and returns the environment of that process. */
  boot(host: Host): Env {
    const life = ++host.life
    const isAlive = (): boolean => host.up && host.life === life
    const clock = this.timeline.clock(isAlive, () => host.pausedUntil ?? 0)
    const log = this.#log(host.name, isAlive)
    host.up = true
    host.disk?.startProcess()
    return {
      clock: {
        ...clock,
        after: (ms, action) =>
          clock.after(ms, () => {
            this.#enter(host)
            action()
          }),
      },
      random: new SeededRandom(this.seed, `${host.name} ${life}`),
      log,
      limits: this.#limits,
      network: this.network.of(host.name, isAlive),
      halt: bug => log.critical('an assertion is violated', { error: String(bug.stack) }),
    }
  }

  /** `told`: the kernel survives, and resets the connections. */
  kill(host: Host, told: boolean): void {
    this.network.died(host.name, told)
    host.disk?.killProcess()
    host.up = false
    host.pausedUntil = 0
  }

  /**
   * Runs the timeline until `script` has ended. Returns false if that takes more than `limitMs`.
   * Meanwhile the exceptions that would end a real process are collected in `bugs`.
   */
  async run(script: () => Promise<void>, limitMs: number): Promise<boolean> {
    const record = (error: unknown): void => {
      this.bugs.push(error instanceof Error ? (error.stack ?? error.message) : String(error))
    }
    // A process that is killed within a system call finishes its event, and all its calls fail.
    const escaped = (error: unknown): void => {
      if (this.#running?.up !== false) record(error)
    }
    const listeners = process.listeners('unhandledRejection')
    process.removeAllListeners('unhandledRejection').on('unhandledRejection', escaped)
    this.timeline.onError = escaped
    let ended = false
    void script()
      .catch(record)
      .finally(() => (ended = true))
    try {
      return await this.timeline.run(this.timeline.now + limitMs, () => ended)
    } finally {
      process.off('unhandledRejection', escaped)
      for (const listener of listeners) process.on('unhandledRejection', listener)
    }
  }

  #enter(host: Host | undefined): void {
    this.#running = host
    if (host !== undefined) this.onEnter?.(host)
    host?.disk?.enter()
  }

  #log(area: string, isAlive: () => boolean): Log {
    const line = (level: string) => (message: string, fields?: LogFields) => {
      if (!isAlive()) return
      const rest = Object.entries(fields ?? {}).map(([key, value]) => `${key}=${String(value)}`)
      const text = `${area} ${level} ${message} ${rest.join(' ')}`.trimEnd()
      if (level === 'C' && message !== FAILED_DISK) this.bugs.push(text)
      countHeal(this.heals, message, fields)
      this.#trace(text)
    }
    return {
      trace: () => {},
      debug: () => {},
      info: line('I'),
      warning: line('W'),
      error: line('E'),
      critical: line('C'),
      child: name => this.#log(`${area} [${name}]`, isAlive),
      setLevel: () => {},
    }
  }
}
