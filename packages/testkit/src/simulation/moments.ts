/**
 * Moments: aims faults. A fault at a random time would almost never fall between two steps of a heal, two
 * system calls of a fop, or the messages that carry one write to the bricks of a set.
 */

import { batchProgram, compoundProgram, fopProgram } from '@ashlar/wire'
import type { SeededRandom } from '../seeded-random.ts'
import type { SimulatedBrick, SimulatedCluster } from './cluster.ts'
import type { Pace } from './pace.ts'

/** In an RPC call, after the record mark, xid, type and RPC version. */
const PROGRAM_AT = 16
const PROCEDURE_AT = 24
/** GFS3_OP_IPC, which carries heartbeats. */
const IPC = 47
/** GFS3_OP_WRITE. */
const WRITE = 13
/** GFS3_OP_READ and GFS3_OP_RCHECKSUM, with which a daemon begins to copy data. */
const COPYING = [12, 37]
/** If the step that a fault waits for does not come, the fault strikes after this time. */
const WAIT_MS_MAX = 5000
/** A daemon that sends a fop after such a pause has begun new work. */
const DAEMON_IDLE_MS = 500
const HURRIED_OPERATIONS = 12
const POLL_MS = 20
/** The reply to a sync has arrived by then, and the next steps have begun. */
const AFTER_SYNC_MS = 12
/** A kind of request is rare until the simulation has sent this many. */
const RARE_MAX = 4
/** A brick has worked on a request, or finished it, within this time. */
const AFTER_RARE_MS = 2
const STEPS_MAX = { time: 1, disk: 60, clients: 60, writes: 20, daemons: 400, sync: 20, rare: 16 }

export interface Aim {
  /** A daemon has work. */
  readonly isBusy: boolean
  readonly losesPower: boolean
  /** The fault must interrupt that work. */
  readonly interrupts?: boolean
}

interface Countdown {
  /** The messages that it counts. `rare`: a daemon's rare requests. */
  readonly kind: string
  left: number
  spring(sender: string): void
}

export class Moments {
  readonly #cluster: SimulatedCluster
  readonly #rng: SeededRandom
  readonly #pace: Pace
  readonly #countdowns = new Set<Countdown>()
  /** A process that is about to die. Its last messages reach only some bricks. */
  #dying: { readonly name: string; readonly reaches: Map<string, boolean> } | undefined
  #daemonSentAt = 0
  /** By program and procedure. */
  readonly #sentCounts = new Map<string, number>()

  constructor(cluster: SimulatedCluster, rng: SeededRandom, pace: Pace) {
    this.#cluster = cluster
    this.#rng = rng
    this.#pace = pace
    cluster.network.filter = (from, to, bytes) => this.#sent(from, to, bytes)
  }

  /**
   * Runs `strike` at a moment of the seed's choice, in the midst of the event that is running then.
   * It gets the name of the process whose message has set it off, if any.
   */
  at<T>(brick: SimulatedBrick, aim: Aim, strike: (sender?: string) => T): Promise<T> {
    const [rng, { timeline }] = [this.#rng, this.#cluster]
    const kind = rng.weighted({
      // A sync puts one disk ahead of the others, and its reply makes a promise.
      ...{ time: 2, disk: 2, clients: 3, sync: aim.losesPower ? 7 : 0 },
      // Most messages of a client change no data.
      writes: 4,
      ...(aim.interrupts === true && { time: 0, disk: 0, clients: 0, sync: 0, writes: 0 }),
      daemons: aim.isBusy ? 4 : 0,
      // Most messages of a heal are lookups and locks. Its decisive steps are few.
      rare: aim.isBusy ? 8 : 0,
    })
    const awaitsDaemon = kind === 'daemons' || kind === 'rare'
    if (!awaitsDaemon)
      this.#pace.hurry(aim.losesPower ? 3 * HURRIED_OPERATIONS : HURRIED_OPERATIONS)
    return new Promise(resolve => {
      let isOver = false
      const spring = (sender?: string): void => {
        if (isOver) return
        isOver = true
        timer.cancel()
        brick.disk.clearTrap()
        this.#countdowns.delete(countdown)
        resolve(strike(sender))
      }
      // Early steps are as likely as late ones in any order of magnitude.
      const step = Math.floor(Math.exp(rng.between(0, Math.log(STEPS_MAX[kind]))))
      const springSoon = (sender: string): void =>
        void timeline.after(rng.between(0, AFTER_RARE_MS), () => spring(sender))
      const countdown = { kind, left: step, spring: kind === 'rare' ? springSoon : spring }
      // No daemon has had work, and a fault on an idle volume shows little.
      const aimAtClients = (): void => {
        isOver = true
        this.#countdowns.delete(countdown)
        this.#pace.allowAtLeast(HURRIED_OPERATIONS)
        resolve(this.at(brick, { ...aim, isBusy: false }, strike))
      }
      const timer = timeline.after(
        kind === 'time' ? rng.between(0, rng.pick([30, 3000])) : WAIT_MS_MAX,
        awaitsDaemon && aim.interrupts !== true ? aimAtClients : spring,
      )
      if (kind === 'disk') brick.disk.trap(step, spring)
      else if (kind === 'sync')
        brick.disk.trap(
          step - 1,
          () => timeline.after(rng.between(0, AFTER_SYNC_MS), spring),
          'sync',
        )
      else if (kind !== 'time') this.#countdowns.add(countdown)
    })
  }

  /** Resolves when a daemon begins to copy a file's data, or has not done so for a while. */
  daemonCopying(): Promise<void> {
    return new Promise(resolve => {
      const spring = (): void => {
        this.#countdowns.delete(countdown)
        resolve()
      }
      const countdown = { kind: 'copying', left: 1, spring }
      this.#countdowns.add(countdown)
      this.#cluster.timeline.after(WAIT_MS_MAX, spring)
    })
  }

  /** Resolves when a daemon has begun to work. */
  async daemonAtWork(): Promise<void> {
    const { timeline } = this.#cluster
    const began = timeline.now
    while (this.#daemonSentAt <= began && timeline.now < began + WAIT_MS_MAX)
      await timeline.sleep(POLL_MS)
  }

  /** Resolves when the daemons have stopped working. */
  async daemonsIdle(): Promise<void> {
    const { timeline } = this.#cluster
    const began = timeline.now
    while (timeline.now < Math.min(this.#daemonSentAt + DAEMON_IDLE_MS, began + WAIT_MS_MAX))
      await timeline.sleep(POLL_MS)
  }

  /** Lets a process finish its current event, whose messages reach a random part of the bricks, and calls `kill`. */
  tear(name: string, kill: () => void): void {
    this.#dying = { name, reaches: new Map() }
    this.#cluster.timeline.after(0, () => {
      this.#dying = undefined
      kill()
    })
  }

  #sent(from: string, to: string, bytes: Buffer): boolean {
    if (isFop(bytes)) this.#count(from, bytes)
    const dying = this.#dying
    if (dying?.name !== from) return true
    if (!dying.reaches.has(to)) dying.reaches.set(to, this.#rng.chance(0.5))
    return dying.reaches.get(to) === true
  }

  #count(sender: string, bytes: Buffer): void {
    const { now } = this.#cluster.timeline
    const senders = sender.startsWith('client-') ? 'clients' : 'daemons'
    if (senders === 'daemons') {
      if (now - this.#daemonSentAt > DAEMON_IDLE_MS) this.#pace.hurry(2 * HURRIED_OPERATIONS)
      this.#daemonSentAt = now
    }
    const request = `${bytes.readUInt32BE(PROGRAM_AT)} ${bytes.readUInt32BE(PROCEDURE_AT)}`
    const count = this.#sentCounts.get(request) ?? 0
    this.#sentCounts.set(request, count + 1)
    const kinds = senders === 'daemons' && count < RARE_MAX ? [senders, 'rare'] : [senders]
    const fop =
      bytes.readUInt32BE(PROGRAM_AT) === fopProgram.number ? bytes.readUInt32BE(PROCEDURE_AT) : -1
    if (senders === 'daemons' && COPYING.includes(fop)) kinds.push('copying')
    if (senders === 'clients' && fop === WRITE) kinds.push('writes')
    for (const countdown of this.#countdowns)
      if (kinds.includes(countdown.kind) && --countdown.left === 0) countdown.spring(sender)
  }
}

function isFop(bytes: Buffer): boolean {
  if (bytes.length < PROCEDURE_AT + 4) return false
  const program = bytes.readUInt32BE(PROGRAM_AT)
  if (program === fopProgram.number) return bytes.readUInt32BE(PROCEDURE_AT) !== IPC
  return program === compoundProgram.number || program === batchProgram.number
}
