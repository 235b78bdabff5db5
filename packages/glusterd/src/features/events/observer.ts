/**
 * Observer: records the events that no command causes. It compares the state of this server's
 * bricks, daemons, jobs and peer connections with their state at its previous pass.
 */

import type { JobState } from '@ashlar/contract'
import type { Portmap } from '../../services/bricks/portmap.ts'
import { canHeal, healIsEnabled } from '../heal/spec.ts'
import type { HealSupervisor } from '../heal/supervisor.ts'
import type { RebalanceSupervisor } from '../rebalance/supervisor.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Pool } from '../../pool/pool.ts'
import { hasServerQuorum, usesServerQuorum } from '../../pool/server-quorum.ts'
import type { Reconciler } from '../../services/reconciler.ts'
import { peerName } from '../../model/definition/definition.ts'
import { workersOf } from '../../model/definition/job.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { type EventName, type Occurrence, occurrence } from './catalog.ts'
import type { Journal } from './journal.ts'

const OBSERVE_MS = 1_000

export interface ObserverDeps {
  readonly pool: Pool
  readonly portmap: Portmap
  readonly reconciler: Reconciler
  readonly healer: HealSupervisor
  readonly rebalancer: RebalanceSupervisor
}

/** The state of one object, named by the event that a change to this state causes. */
interface Observation {
  readonly key: string
  /** Undefined for a state without an event. */
  readonly state: EventName | undefined
  /** The state assumed for a new object. */
  readonly initial?: EventName
  readonly volume?: string
  readonly values: Readonly<Record<string, string>>
}

const JOB_EVENTS: Partial<Record<JobState, EventName>> = {
  completed: 'VOLUME_REBALANCE_COMPLETE',
  failed: 'VOLUME_REBALANCE_FAILED',
}

export class Observer {
  readonly #deps: ObserverDeps
  readonly #journal: Journal
  readonly #task: Periodic
  #states = new Map<string, EventName | undefined>()
  /** Until the first heartbeats are back, every peer looks unreachable. */
  #peersKnown = false

  constructor(deps: ObserverDeps, journal: Journal) {
    this.#deps = deps
    this.#journal = journal
    this.#task = new Periodic(deps.pool.env, 'observing events', OBSERVE_MS, () => this.#record())
  }

  /** Call this once running bricks are adopted. The state at the start causes no event. */
  start(): void {
    const { pool, portmap } = this.#deps
    this.#changes()
    portmap.onChange = () => this.#task.wake()
    void pool.links.settled().then(() => (this.#peersKnown = true))
    this.#task.wake(OBSERVE_MS)
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  #record(): void {
    this.#journal.record(this.#changes())
  }

  /** An object that should no longer run is not observed, so stopping it causes no event. */
  #changes(): Occurrence[] {
    const started = this.#deps.pool.state.volumes().filter(({ status }) => status === 'started')
    const observations = [
      ...this.#peers(started),
      ...this.#bricks(started),
      ...this.#selfHeal(started),
      ...this.#jobs(),
    ]
    const previous = this.#states
    this.#states = new Map(observations.map(({ key, state }) => [key, state]))
    return observations.flatMap(({ key, state, initial, volume, values }) =>
      state === undefined || state === (previous.has(key) ? previous.get(key) : initial)
        ? []
        : [occurrence(state, volume, values)],
    )
  }

  *#peers(started: readonly Volume[]): Generator<Observation> {
    const { pool } = this.#deps
    if (!this.#peersKnown) return
    for (const { peer, connected } of pool.links.members()) {
      const [host, uuid] = [peerName(peer), peer.uuid]
      yield {
        key: `peer ${uuid}`,
        state: connected ? 'PEER_CONNECT' : 'PEER_DISCONNECT',
        initial: 'PEER_DISCONNECT',
        values: connected ? { host, uuid } : { peer: host, uuid },
      }
    }
    const state = pool.state.frozen || hasServerQuorum(pool) ? 'QUORUM_REGAINED' : 'QUORUM_LOST'
    for (const { name: volume } of started.filter(usesServerQuorum)) {
      const values = { volume }
      yield { key: `quorum ${volume}`, state, initial: 'QUORUM_REGAINED', volume, values }
    }
  }

  *#bricks(started: readonly Volume[]): Generator<Observation> {
    const { pool, portmap, reconciler } = this.#deps
    for (const volume of started) {
      const failures = reconciler.failures(volume.name)
      for (const { hostname, path, offline } of pool.state.localBricks(volume)) {
        if (offline === true) continue
        const brick = { peer: hostname, volume: volume.name, brick: path }
        const observation = { key: `brick ${path}`, volume: volume.name }
        const failure = failures.find(each => each.path === path)
        if (portmap.port(path) !== undefined) {
          yield { ...observation, state: 'BRICK_CONNECTED', values: brick }
        } else if (failure?.code === 'BRICK_START_FAILED') {
          const values = { ...brick, error: failure.message }
          yield { ...observation, state: 'BRICK_START_FAILED', values }
        } else {
          const state = 'BRICK_DISCONNECTED'
          yield { ...observation, state, initial: state, values: brick }
        }
      }
    }
  }

  *#selfHeal(started: readonly Volume[]): Generator<Observation> {
    const { pool, healer } = this.#deps
    const needsDaemon = (volume: Volume): boolean =>
      canHeal(volume) &&
      healIsEnabled(volume) &&
      pool.state.localBricks(volume).length > 0 &&
      pool.state.definition.operations.get(volume.name)?.pauseHeal !== true
    if (!started.some(needsDaemon)) return
    yield {
      key: 'self-heal',
      state: healer.pid === undefined ? 'SVC_DISCONNECTED' : 'SVC_CONNECTED',
      initial: 'SVC_DISCONNECTED',
      values: { svc_name: 'glustershd' },
    }
  }

  *#jobs(): Generator<Observation> {
    const { pool, rebalancer } = this.#deps
    for (const [volume, job] of pool.state.definition.jobs) {
      if (job.kind === 'replace-brick' || !workersOf(job).includes(pool.state.serverId)) continue
      const key = `job ${job.id}`
      // A final state is not read from the job's file again.
      const state =
        this.#states.get(key) ??
        (job.stopped ? undefined : JOB_EVENTS[rebalancer.progress(volume, job.id).state])
      yield { key, state, volume, values: { volume, job: job.id, kind: job.kind } }
    }
  }
}
