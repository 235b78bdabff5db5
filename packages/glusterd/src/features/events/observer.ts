/**
 * Observer: records the events that no command causes. It compares the state of this server's
 * bricks, daemons, jobs and peer connections with their state at its previous pass.
 */

import { readDiskFailure } from '@ashlar/host'
import { peerName } from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { hasLostServerQuorum, usesServerQuorum } from '../../pool/server-quorum.ts'
import { Periodic } from '../../system/periodic.ts'
import { CommandContext } from '../shared/command-context.ts'
import { type EventName, JOB_EVENTS, type Occurrence, occurrence } from './catalog.ts'
import type { Journal } from './journal.ts'

const OBSERVE_MS = 1_000

/** The state of one object, named by the event that a change to this state causes. */
interface Observation {
  readonly key: string
  /** Undefined for a state without an event. */
  readonly state: EventName | undefined
  /** The state assumed for a new object. */
  readonly initial?: EventName
  readonly volume?: string | undefined
  readonly values: Readonly<Record<string, string>>
}

export class Observer {
  readonly #context: CommandContext
  readonly #journal: Journal
  readonly #task: Periodic
  #states = new Map<string, EventName | undefined>()
  /** Until the first heartbeats are back, every peer looks unreachable. */
  #peersKnown = false
  #baseline: Promise<unknown> | undefined

  constructor(context: CommandContext, journal: Journal) {
    this.#context = context
    this.#journal = journal
    this.#task = new Periodic(context.pool.env, 'observing events', OBSERVE_MS, () =>
      this.#record(),
    )
  }

  /** Call this once running bricks are adopted. The state at the start causes no event. */
  start(): void {
    const { pool, portmap } = this.#context
    this.#baseline = this.#changes()
    portmap.onChange = () => this.#task.wake()
    void pool.links.settled().then(() => (this.#peersKnown = true))
    this.#task.wake(OBSERVE_MS)
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  async #record(): Promise<void> {
    await this.#baseline
    this.#journal.record(await this.#changes())
  }

  /** An object that should no longer run is not observed, so stopping it causes no event. */
  async #changes(): Promise<Occurrence[]> {
    const { pool } = this.#context
    const server = pool.publicNameOf(pool.state.serverId)
    const started = pool.state.volumes().filter(({ status }) => status === 'started')
    const observations = [
      ...this.#peers(started),
      ...this.#bricks(started),
      ...this.#daemons(),
      ...(await this.#jobs()),
    ]
    const previous = this.#states
    this.#states = new Map(observations.map(({ key, state }) => [key, state]))
    return observations.flatMap(({ key, state, initial, volume, values }) =>
      state === undefined || state === (previous.has(key) ? previous.get(key) : initial)
        ? []
        : [occurrence(state, volume, values, server)],
    )
  }

  *#peers(started: readonly Volume[]): Generator<Observation> {
    const { pool } = this.#context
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
    const state = hasLostServerQuorum(pool) ? 'QUORUM_LOST' : 'QUORUM_REGAINED'
    for (const { name: volume } of started.filter(usesServerQuorum)) {
      const values = { volume }
      yield { key: `quorum ${volume}`, state, initial: 'QUORUM_REGAINED', volume, values }
    }
  }

  *#bricks(started: readonly Volume[]): Generator<Observation> {
    const { pool, portmap, supervisor, bricks } = this.#context
    if (inMaintenance(pool.state.definition, pool.state.serverId)) return
    for (const volume of started) {
      const failures = supervisor.brickFailures(volume.name)
      for (const local of pool.state.localBricks(volume)) {
        const { hostname, path, offline } = local
        if (offline === true) continue
        const brick = { peer: hostname, volume: volume.name, brick: path }
        const observation = { key: `brick ${path}`, volume: volume.name }
        const failure = failures.find(each => each.path === path)
        const connected = portmap.port(path) !== undefined
        const disk = connected ? undefined : readDiskFailure(bricks.spec(volume, local).socket)
        if (disk !== undefined) {
          const state = 'POSIX_HEALTH_CHECK_FAILED'
          yield { ...observation, key: `disk ${path}`, state, values: { ...brick, ...disk } }
        }
        if (connected) {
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

  *#daemons(): Generator<Observation> {
    const { supervisor } = this.#context
    for (const { service, instance, pid } of supervisor.processes(
      each => each.daemon !== undefined,
    )) {
      yield {
        key: `${service.title} ${instance.id}`,
        state: pid === undefined ? 'SVC_DISCONNECTED' : 'SVC_CONNECTED',
        initial: 'SVC_DISCONNECTED',
        values: { svc_name: instance.id },
      }
    }
  }

  #jobs(): Promise<Observation[]> {
    const { pool, jobs } = this.#context
    const observe = async (job: Job): Promise<Observation> => {
      const { id, kind, volume } = job
      const key = `job ${id}`
      const values = { volume, job: id, kind }
      // A final state is not read again.
      let state = this.#states.get(key)
      if (state === undefined && !job.stopped) {
        const progress = await jobs.kind(kind).progress(job)
        if (progress.state === 'completed' || progress.state === 'failed')
          state = JOB_EVENTS[kind]?.[progress.state]
        const found = JOB_EVENTS[kind]?.found
        const { files, failures } = progress
        if (found !== undefined && progress.state === 'completed' && files + failures > 0) {
          state = found
          Object.assign(values, { repaired: String(files), open: String(failures) })
        }
      }
      return { key, state, volume: volume || undefined, values }
    }
    const own = [...pool.state.definition.jobs.values()].filter(
      ({ kind, workers }) => kind in JOB_EVENTS && workers.includes(pool.state.serverId),
    )
    return Promise.all(own.map(observe))
  }
}
