/**
 * Supervisor: makes this server's processes match the definition. It runs a table of services, bricks
 * first, and reports the state of their processes to status, health and events.
 */

import { ManagementError } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { installedBuild } from '@ashlar/host'
import type { Definition } from '../model/definition/definition.ts'
import { Pool } from '../pool/pool.ts'
import type { Launcher } from '../system/launcher.ts'
import { runsOtherBuild } from '../system/version.ts'
import type { BrickFailure } from './bricks/failure.ts'
import { BrickService } from './bricks/service.ts'
import { Prober } from './prober.ts'
import { type Failure, ServiceRunner } from './runner.ts'
import type { Daemon, Instance, Service } from './service.ts'

/** A process that the definition wants. */
export interface ProcessState {
  readonly service: Service
  readonly instance: Instance
  /** Undefined if it is not running. */
  readonly pid: number | undefined
  /** It runs, but does not reply. */
  readonly hung: boolean
}

export class Supervisor {
  /** Run in every pass, before any process starts. They must not reject. */
  readonly providers: (() => Promise<void>)[] = []
  /** While one returns a reason, no process is started, stopped or reconfigured. */
  readonly objections: (() => string | undefined)[] = []
  /** Run in every pass, after the bricks and beside the other services. They must not reject. */
  readonly followers: (() => Promise<void>)[] = []
  readonly #pool: Pool
  readonly #launcher: Launcher
  readonly #bricks: ServiceRunner
  readonly #others: ServiceRunner[] = []
  readonly #prober: Prober
  readonly #mutex = new Mutex()
  /** A pass that is queued and has not begun; it will see every change made so far. */
  #queued: Promise<void> | undefined
  #stopped = false

  constructor(pool: Pool, launcher: Launcher, bricks: BrickService) {
    this.#pool = pool
    this.#launcher = launcher
    this.#bricks = new ServiceRunner(bricks, pool.env, launcher)
    this.#prober = new Prober(pool.env, launcher, () =>
      this.processes().flatMap(({ pid }) => pid ?? []),
    )
  }

  add(service: Service): void {
    this.#others.push(new ServiceRunner(service, this.#pool.env, this.#launcher))
  }

  /** Finds the running bricks, and resolves after the first pass. */
  start(): Promise<void> {
    const pool = this.#pool
    this.#bricks.adopt()
    // Clients may be using bricks that only the diverged copy has.
    pool.sync.onDiverged.push(next =>
      this.#bricks.release(instance => !isBrickOf(next, pool.state.serverId, instance)),
    )
    pool.onConnectionChange = () => void this.run()
    pool.state.on('change', () => void this.run())
    // A server that was down must catch up first. From a stale copy it would start a brick that has
    // been replaced, and its self-heal daemon would heal that brick instead of the new one.
    void this.#mutex.run(() => pool.links.settled())
    this.#prober.start()
    return this.run()
  }

  /** Resolves after a complete pass. `retry`: a volume whose dead bricks are started again. */
  run(retry?: string): Promise<void> {
    if (retry !== undefined) return this.#mutex.run(() => this.#pass(retry))
    this.#queued ??= this.#mutex.run(() => {
      this.#queued = undefined
      return this.#pass(undefined)
    })
    return this.#queued
  }

  /** Gives an instance a new process. Throws ManagementError if the old one stays or the new one fails. */
  async restart(service: Service, instance: Instance): Promise<void> {
    const runner = this.#others.find(each => each.service === service) ?? this.#bricks
    const failure = await this.#mutex.run(() => runner.restart(instance))
    if (failure === undefined) return
    const { code, message } = brickFailureOf(failure)
    throw new ManagementError(code, message)
  }

  /** The processes that run other code than is installed. */
  outdated(): ProcessState[] {
    const build = installedBuild()
    return this.processes().filter(({ pid }) => pid !== undefined && runsOtherBuild(pid, build))
  }

  /** The bricks of the volume whose last start or stop failed. */
  brickFailures(volume: string): BrickFailure[] {
    return [...this.#bricks.failures.values()]
      .filter(({ instance }) => instance.volumes.includes(volume))
      .map(brickFailureOf)
  }

  /** Why the last start of a local brick has failed, if it has. */
  startFailure(volume: string, path: string): string | undefined {
    if (this.#objection !== undefined) return `Its server starts no brick: ${this.#objection}.`
    return this.brickFailures(volume).find(
      each => each.path === path && each.code === 'BRICK_START_FAILED',
    )?.message
  }

  failure(id: string): Failure | undefined {
    return this.#others.find(({ failures }) => failures.has(id))?.failures.get(id)
  }

  /** The rows of the table that are daemons. */
  daemons(): Daemon[] {
    return this.#others.flatMap(({ service }) => service.daemon ?? [])
  }

  processes(matches: (service: Service) => boolean = () => true): ProcessState[] {
    const runners = [this.#bricks, ...this.#others].filter(({ service }) => matches(service))
    return runners.flatMap(runner =>
      runner.service.wanted().map(instance => {
        const pid = runner.pid(instance)
        return { service: runner.service, instance, pid, hung: this.isHung(pid) }
      }),
    )
  }

  isHung(pid: number | undefined): boolean {
    return this.#prober.isHung(pid)
  }

  /** The volumes whose latest volfile a process of this server has rejected. */
  rejectedVolfiles(): { title: string; volume: string; reason: string }[] {
    return this.processes().flatMap(({ service: { title }, instance, pid }) => {
      const rejections = this.#prober.rejections(pid)
      return instance.volumes.flatMap(volume => {
        const reason = rejections.get(volume) ?? rejections.get('')
        return reason === undefined ? [] : [{ title, volume, reason }]
      })
    })
  }

  /** The processes keep running. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#prober.stop()
    await Promise.all([this.#bricks, ...this.#others].map(runner => runner.stop()))
    await this.#mutex.idle()
  }

  get #objection(): string | undefined {
    return this.objections.map(objection => objection()).find(reason => reason !== undefined)
  }

  async #pass(retry: string | undefined): Promise<void> {
    if (this.#stopped) return
    await Promise.all(this.providers.map(provide => provide()))
    if (this.#objection !== undefined) return
    await this.#bricks.follow(retry)
    await Promise.all([
      ...this.#others.map(runner => runner.follow()),
      ...this.followers.map(follow => follow()),
    ])
  }
}

function brickFailureOf({ instance, step, message }: Failure): BrickFailure {
  const code = step === 'stop' ? 'BRICK_STOP_FAILED' : 'BRICK_START_FAILED'
  return { code, path: instance.spec.sign, message }
}

function isBrickOf(definition: Definition, serverId: string, { volumes, spec }: Instance): boolean {
  const bricks = definition.volumes.get(volumes[0] ?? '')?.bricks ?? []
  return bricks.some(({ peer, path }) => peer === serverId && path === spec.sign)
}
