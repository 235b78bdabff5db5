/**
 * Reconciler: makes this server's processes match the definition. It alone starts and stops bricks,
 * the self-heal daemon and rebalance processes. A brick is started when glusterd starts, when the
 * definition or server quorum newly wants it, and on `volume start force`; a brick that has died
 * stays down until then, as in GlusterFS.
 */

import { ManagementError } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import type { Claims } from './bricks/claims.ts'
import type { BrickSpec } from './bricks/spec.ts'
import type { BrickSupervisor } from './bricks/supervisor.ts'
import { wantedBricks } from '../model/definition/wanted-bricks.ts'
import type { HealSupervisor } from '../features/heal/supervisor.ts'
import { awaitClientsGone } from './bricks/linger.ts'
import type { RebalanceSupervisor } from '../features/rebalance/supervisor.ts'
import { moveOf, movesOf } from '../model/definition/move.ts'
import type { MoveSupervisor } from '../features/move/supervisor.ts'
import type { Pool } from '../pool/pool.ts'
import { hasServerQuorum, usesServerQuorum } from '../pool/server-quorum.ts'
import type { BrickFailure } from '../pool/transport/procedures.ts'
import type { Definition } from '../model/definition/definition.ts'
import type { Brick, Volume } from '../model/volume/volume.ts'

/** More concurrent starts than this make each of them miss its deadline on a small server. */
const STARTS_MAX = 8

export interface ReconcilerDeps {
  readonly pool: Pool
  readonly bricks: BrickSupervisor
  readonly healer: HealSupervisor
  readonly rebalancer: RebalanceSupervisor
  readonly mover: MoveSupervisor
  readonly claims: Claims
}

interface Wanted {
  readonly volume: Volume
  readonly brick: Brick
  readonly spec: BrickSpec
}

export class Reconciler {
  readonly #deps: ReconcilerDeps
  readonly #mutex = new Mutex()
  /** Bricks that may have a process. All three collections are keyed by pid file. */
  readonly #known = new Map<string, BrickSpec>()
  /** Bricks whose start was attempted since they became wanted. */
  readonly #attempted = new Set<string>()
  readonly #failures = new Map<string, BrickFailure & { readonly volume: string }>()
  /** The bricks that were being drained in the previous pass. */
  #drained = new Set<string>()
  /** A pass that is queued and has not begun; it will see every change made so far. */
  #queued: Promise<void> | undefined
  #stopped = false

  constructor(deps: ReconcilerDeps) {
    this.#deps = deps
  }

  /** Finds the running bricks, and resolves after the first pass. */
  start(): Promise<void> {
    const { pool, bricks } = this.#deps
    const { state } = pool
    for (const spec of bricks.adopt(state.copyFile.diverged().length === 0)) {
      this.#known.set(spec.pidFile, spec)
    }
    pool.sync.onDiverged = next => this.#spare(next)
    pool.onConnectionChange = () => void this.run()
    state.on('change', () => void this.run())
    // A server that was down must catch up first. From a stale copy it would start a brick that has
    // been replaced, and its self-heal daemon would heal that brick instead of the new one.
    void this.#mutex.run(() => pool.links.settled())
    return this.run()
  }

  /** Resolves after a complete pass. `restart`: a volume whose dead bricks are started again. */
  run(restart?: string): Promise<void> {
    if (restart !== undefined) return this.#mutex.run(() => this.#pass(restart))
    this.#queued ??= this.#mutex.run(() => {
      this.#queued = undefined
      return this.#pass(undefined)
    })
    return this.#queued
  }

  /** Gives a brick a new process. Throws ManagementError if the old one stays or the new one fails. */
  restart(volume: Volume, brick: Brick): Promise<void> {
    const spec = this.#deps.bricks.spec(volume, brick)
    return this.#mutex.run(async () => {
      await this.#stopBrick(spec)
      if (!this.#failures.has(spec.pidFile)) await this.#startBrick({ volume, brick, spec })
      const failure = this.#failures.get(spec.pidFile)
      if (failure !== undefined) throw new ManagementError(failure.code, failure.message)
    })
  }

  /** The bricks of the volume whose last start or stop failed. */
  failures(volume: string): BrickFailure[] {
    return [...this.#failures.values()]
      .filter(failure => failure.volume === volume)
      .map(({ code, path, message }) => ({ code, path, message }))
  }

  /** The processes keep running. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#mutex.idle()
    await Promise.all([this.#deps.rebalancer.stop(), this.#deps.mover.stop()])
  }

  async #pass(restart: string | undefined): Promise<void> {
    if (this.#stopped) return
    const { pool, claims, healer, rebalancer, mover } = this.#deps
    try {
      const { definition } = pool.state
      const wanted = this.#wanted()
      claims.followOffline()
      const unwanted = [...this.#known.values()].filter(spec => !wanted.has(spec.pidFile))
      await Promise.all(unwanted.map(spec => this.#linger(spec).then(() => this.#stopBrick(spec))))
      const drained = [...wanted].filter(([, { brick }]) => brick.decommissioned)
      this.#drained = new Set(drained.map(([pidFile]) => pidFile))
      await claims.settle(definition)
      // A sealed source may exit. It starts again if the commit is undone.
      for (const pidFile of this.#mayBeSealed()) this.#attempted.delete(pidFile)
      const due = [...wanted.values()].filter(
        ({ volume, spec }) => volume.name === restart || !this.#attempted.has(spec.pidFile),
      )
      await this.#startBricks(due)
    } catch (error) {
      pool.env.log.error('reconciliation failed', { reason: String((error as Error).stack) })
    }
    await Promise.all([healer.follow(), rebalancer.follow(), mover.follow()])
  }

  #wanted(): Map<string, Wanted> {
    const { pool, bricks } = this.#deps
    const { state } = pool
    const quorum = state.frozen || hasServerQuorum(pool)
    const wanted = new Map<string, Wanted>()
    for (const current of state.volumes()) {
      if (!quorum && usesServerQuorum(current)) continue
      const operation = state.definition.operations.get(current.name)
      const { volume, bricks: all } = wantedBricks(current, operation)
      for (const brick of all.filter(each => each.peer === state.serverId)) {
        const spec = bricks.spec(volume, brick)
        wanted.set(spec.pidFile, { volume, brick, spec })
      }
      const move = moveOf(state.definition, current.name)
      if (move?.destination.peer === state.serverId && current.status === 'started') {
        const spec = bricks.spec(volume, move.destination)
        wanted.set(spec.pidFile, { volume: move.pending, brick: move.destination, spec })
      }
    }
    return wanted
  }

  async #startBricks(due: readonly Wanted[]): Promise<void> {
    const { state } = this.#deps.pool
    const names = new Set(due.map(({ volume }) => volume.name))
    // A brick may be on another disk than at its last start; its volfile must say so.
    for (const name of names) state.refreshVolume(name)
    const queue = due.values()
    const worker = async (): Promise<void> => {
      for (const each of queue) if (!this.#stopped) await this.#startBrick(each)
    }
    await Promise.all(Array.from({ length: STARTS_MAX }, worker))
    // Saves the ports.
    for (const name of names) state.refreshVolume(name)
  }

  async #startBrick({ volume, brick, spec }: Wanted): Promise<void> {
    // The definition may have changed since the pass began, for example by the commit of a move.
    if (!this.#wanted().has(spec.pidFile) || this.#mayBeSealed().includes(spec.pidFile)) return
    this.#known.set(spec.pidFile, spec)
    this.#attempted.add(spec.pidFile)
    await this.#record(spec, 'BRICK_START_FAILED', this.#deps.bricks.start(volume, brick))
  }

  /** The pid files of sources whose move is being committed. A new process would accept writes. */
  #mayBeSealed(): string[] {
    const { pool, bricks } = this.#deps
    return movesOf(pool.state.definition)
      .filter(({ switching }) => switching)
      .map(({ volume, source }) => bricks.spec(volume, source).pidFile)
  }

  async #linger(spec: BrickSpec): Promise<void> {
    const { state, env } = this.#deps.pool
    const inUse = state.volume(spec.volume)?.status === 'started'
    if (inUse && this.#drained.has(spec.pidFile)) await awaitClientsGone(env, spec)
  }

  /** A brick that does not exit stays known, and the next pass tries again. */
  async #stopBrick(spec: BrickSpec): Promise<void> {
    this.#attempted.delete(spec.pidFile)
    await this.#deps.mover.retire(spec)
    const stopped = await this.#record(spec, 'BRICK_STOP_FAILED', this.#deps.bricks.stop(spec))
    if (stopped) this.#known.delete(spec.pidFile)
  }

  async #record(
    spec: BrickSpec,
    code: BrickFailure['code'],
    step: Promise<void>,
  ): Promise<boolean> {
    const { volume, path, pidFile } = spec
    try {
      await step
      this.#failures.delete(pidFile)
      return true
    } catch (error) {
      const { message } = error as Error
      this.#deps.pool.env.log.error(message, { volume })
      this.#failures.set(pidFile, { code, volume, path, message })
      return false
    }
  }

  /** Clients may be using bricks that only the diverged copy has: those are left running. */
  #spare(next: Definition): void {
    const { state } = this.#deps.pool
    for (const [pidFile, spec] of this.#known) {
      const volume = next.volumes.get(spec.volume)
      const listed =
        volume !== undefined && state.localBricks(volume).some(b => b.path === spec.path)
      if (listed) continue
      this.#known.delete(pidFile)
      this.#attempted.delete(pidFile)
    }
  }
}
