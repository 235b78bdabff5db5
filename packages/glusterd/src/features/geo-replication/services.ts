/** The services of the workers and of the receivers. */

import { createHash } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { GEO_REFUSAL_HEADER, GEO_STREAM_TARGET } from '@ashlar/contract'
import {
  GEO_RECEIVER_PROCESS,
  GEO_WORKER_PROCESS,
  type GeoReceiverJob,
  type GeoWorkerJob,
} from '@ashlar/host'
import { INITIAL_STATUS, type WorkerStatus } from '@ashlar/services'
import * as z from 'zod'
import {
  epochOf,
  GEO_SESSIONS,
  secondaryOf,
  secondsOf,
  shippedSnapshot,
  type Session,
  sessionsOf,
} from '../../model/definition/geo-replication.ts'
import type { Snapshot } from '../../model/definition/snapshot.ts'
import { autoCommitSeconds, usesWorm } from '../../model/support/retention.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { serversOf, type Volume } from '../../model/volume/volume.ts'
import type { Instance, PassSteps, Service } from '../../services/service.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { JobProcesses } from '../shared/job-processes.ts'
import { settingOf } from './config.ts'
import { addressesOf } from './pairing.ts'
import { type WorkerReport, workerStatus } from './procedures.ts'

const RESTART = { healthyMs: 30_000, pauseMsMin: 500, pauseMsMax: 10_000 }
/** glusterd renews it every second. */
const LEASE_MS = 30_000
const STATE_FILE = z.object({ checkpoint: workerStatus })

type Wanted<T> = Instance & T & { readonly volume: Volume }

type Worker = Wanted<{ readonly session: Session; readonly snapshot: Snapshot | undefined }>

/** A process builds its graph once, so it is replaced when this changes. */
function versionOf({ name, bricks, options, replicaCount }: Volume, more: unknown = null): string {
  const switches = ['features.shard', 'features.ctime'].map(key => isOn(options, key))
  const shape = [name, replicaCount, bricks.map(({ id, hostname, path }) => [id, hostname, path])]
  return createHash('sha256')
    .update(JSON.stringify([shape, switches, more]))
    .digest('hex')
    .slice(0, 12)
}

export function wormOf({ options }: Volume): GeoReceiverJob['worm'] {
  if (!usesWorm(options)) return undefined
  const wholeVolume = Number(isOn(options, 'features.worm'))
  return { wholeVolume, autoCommitSeconds: autoCommitSeconds(options) }
}

export class WorkerService implements Service<Worker> {
  readonly title = 'geo-replication worker'
  /** By session id: why its snapshot cannot be passed on. */
  readonly stalls = new Map<string, string>()
  readonly restart = RESTART
  readonly #context: CommandContext
  readonly #processes: JobProcesses

  constructor(context: CommandContext) {
    this.#context = context
    this.#processes = new JobProcesses(context, GEO_WORKER_PROCESS, 'geo-workers')
  }

  /** The leader of a volume's bricks runs its workers. If two do, the receiver admits one. */
  assigned(): { session: Session; volume: Volume }[] {
    const { state } = this.#context.pool
    return state
      .volumes()
      .filter(volume => volume.status === 'started' && this.#context.pool.leads(volume.bricks))
      .flatMap(volume => sessionsOf(state.definition, volume).map(session => ({ session, volume })))
      .filter(({ session }) => session.state === 'started')
  }

  /** A session that sends snapshots has a worker only for each of those. */
  wanted(): Worker[] {
    return this.assigned().flatMap(({ session, volume }) => {
      const snapshot = shippedSnapshot(this.#context.pool.state.definition, session)
      if (settingOf(session, 'snapshots') && snapshot?.active !== true) return []
      const id = `${session.id}-${versionOf(volume, [session.pairing, snapshot?.id])}`
      const volfileId =
        snapshot === undefined ? volume.name : `/snaps/${snapshot.name}/${volume.name}`
      const instance = this.#processes.instance(session.id, id, { volume: volume.name, volfileId })
      return [{ ...instance, session, volume, snapshot }]
    })
  }

  found(): Instance[] {
    return this.#processes.found()
  }

  async start(worker: Worker): Promise<void> {
    await this.configure(worker)
    await this.#context.launcher.launch(worker.spec)
  }

  /** The worker reads its job file again whenever that changes. */
  async configure({ session, volume, snapshot }: Worker): Promise<boolean> {
    const { pairing, checkpoint, distrust } = session
    const job: GeoWorkerJob = {
      settings: {
        session: session.id,
        worker: this.#context.pool.state.serverId,
        primary: volume.id,
        secondary: pairing.volumeId,
        addresses: addressesOf(session),
        intervalMs: settingOf(session, 'change-interval') * 1000,
        bytesPerSecond: settingOf(session, 'bandwidth-limit'),
        compress: settingOf(session, 'compression'),
        jobs: settingOf(session, 'sync-jobs'),
        ignoreDeletes: settingOf(session, 'ignore-deletes'),
        xattrs: settingOf(session, 'sync-xattrs'),
        acls: settingOf(session, 'sync-acls'),
        distrust,
        checkpoint: snapshot === undefined ? checkpoint : { id: snapshot.id, time: 0 },
        snapshot: snapshot === undefined ? null : { id: snapshot.id, time: secondsOf(snapshot) },
      },
      tunnel: {
        token: pairing.token,
        authority: pairing.authority,
        target: GEO_STREAM_TARGET,
        refusalHeader: GEO_REFUSAL_HEADER,
      },
      leaseMs: serversOf(volume.bricks).length > 1 ? LEASE_MS : null,
    }
    this.#processes.writeJob(session.id, session.id, job)
    this.#processes.renew(session.id)
    return true
  }

  cleanUp({ spec }: Instance): void {
    rmSync(spec.socket, { force: true })
  }

  async aroundPass(steps: PassSteps<Worker>): Promise<void> {
    await steps.start(await steps.stopUnwanted())
    const sessions = GEO_SESSIONS.read(this.#context.pool.state.definition)
    this.#processes.prune(name =>
      sessions.some(({ id, state }) => id === name && state !== 'paired'),
    )
  }

  savedStatus({ id }: Session): WorkerStatus | undefined {
    return this.#processes.saved(id, STATE_FILE)?.checkpoint
  }

  reports(): WorkerReport[] {
    const { launcher, supervisor, pool } = this.#context
    const [assigned, wanted] = [this.assigned(), this.wanted()]
    return GEO_SESSIONS.read(pool.state.definition).map(session => {
      const { id } = session
      const worker = wanted.find(each => each.session.id === id)
      const pid = worker && launcher.running(worker.spec)
      const hung = supervisor.isHung(pid) ? 'it does not reply' : undefined
      const failure = worker && (supervisor.failure(worker.id)?.message ?? hung)
      const saved = this.savedStatus(session)
      // A process that has exited has left only these facts.
      const { syncedAt = null, checkpoint = null } = saved ?? {}
      const left = { ...INITIAL_STATUS, syncedAt, checkpoint }
      return {
        session: id,
        assigned: assigned.some(each => each.session.id === id),
        failure: failure ?? this.stalls.get(id) ?? null,
        status: (pid === undefined ? undefined : saved) ?? left,
      }
    })
  }
}

export class ReceiverService implements Service<Wanted<object>> {
  readonly title = 'geo-replication receiver'
  readonly restart = RESTART
  /** It finishes the commands that it has begun. */
  readonly exitMs = 20_000
  readonly #context: CommandContext
  readonly #processes: JobProcesses
  /** The ids of the volumes for which a worker has come to this server. */
  readonly #requested = new Set<string>()

  constructor(context: CommandContext) {
    this.#context = context
    this.#processes = new JobProcesses(context, GEO_RECEIVER_PROCESS, 'geo-receivers')
  }

  /** Starts the volume's receiver if necessary, and returns its socket. */
  async request(volume: Volume): Promise<string> {
    this.#requested.add(volume.id)
    await this.#context.supervisor.run()
    return this.#socket(volume)
  }

  wanted(): Wanted<object>[] {
    const { state } = this.#context.pool
    return state
      .volumes()
      .filter(volume => this.#requested.has(volume.id) && volume.status === 'started')
      .filter(volume => secondaryOf(state.definition, volume)?.state === 'receiving')
      .map(volume => {
        const names = { volume: volume.name, volfileId: volume.name }
        return {
          ...this.#processes.instance(
            volume.id,
            `${volume.id}-${versionOf(volume, [wormOf(volume), epochOf(state.definition, volume)])}`,
            names,
          ),
          volume,
        }
      })
  }

  found(): Instance[] {
    return this.#processes.found()
  }

  async start({ volume, spec }: Wanted<object>): Promise<void> {
    const epoch = epochOf(this.#context.pool.state.definition, volume)
    const job: GeoReceiverJob = { socket: this.#socket(volume), worm: wormOf(volume), epoch }
    this.#processes.writeJob(volume.id, volume.id, job)
    await this.#context.launcher.launch(spec)
  }

  cleanUp({ spec }: Instance): void {
    rmSync(spec.socket, { force: true })
  }

  async aroundPass(steps: PassSteps<Wanted<object>>): Promise<void> {
    await steps.start(await steps.stopUnwanted())
    this.#processes.prune(name => this.wanted().some(({ volume }) => volume.id === name))
  }

  #socket({ id }: Volume): string {
    const { pool, nameSocket } = this.#context
    return join(pool.settings.runDirectory, nameSocket(`${GEO_RECEIVER_PROCESS}/${id}`))
  }
}
