/**
 * Glusterd: assembles the daemon. It is not in the data path, so bricks and mounts survive it.
 */

import { lookup } from 'node:dns/promises'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import {
  errorBody,
  ManagementError,
  type OperationArguments,
  type OperationId,
  type OperationReply,
  OPERATIONS,
  type PoolEvent,
  requestUrl,
} from '@ashlar/contract'
import { delay, type Address, addressText, type Env } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import { socketGate } from '../features/access/gate.ts'
import { RefusedClients } from '../features/access/hosts/refused-clients.ts'
import { RollbackGuard } from '../features/access/hosts/rollback-guard.ts'
import { CommandContext } from '../features/shared/command-context.ts'
import type { Feature } from '../features/shared/feature.ts'
import { checkNewVolumeAllow } from '../model/changes/options.ts'
import { SERVED_KINDS, type VolumeKind } from '../model/volume/volume.ts'
import { Pool } from '../pool/pool.ts'
import { Claims } from '../services/bricks/claims.ts'
import { Portmap } from '../services/bricks/portmap.ts'
import { BrickService } from '../services/bricks/service.ts'
import { type HealProgram, ProcessHealProgram } from '../services/heal-program.ts'
import { Supervisor } from '../services/supervisor.ts'
import { LocalState } from '../store/local-state.ts'
import { plainAddress } from '../system/addresses.ts'
import { createDirectory } from '../system/files.ts'
import { Hooks } from '../system/hooks.ts'
import { type Launcher, ProcessLauncher } from '../system/launcher.ts'
import { managementTls } from '../system/settings-file.ts'
import { type Settings, volfileSocket } from '../system/settings.ts'
import { withTimeLimit } from '../system/time-limit.ts'
import { loadSocketNamer } from '../system/socket-name.ts'
import { buildApi, listenApi } from './api/server.ts'
import { createFeatures } from './features.ts'
import { ManagementServer } from './rpc/management-server.ts'

export interface GlusterdOptions {
  readonly settings: Settings
  readonly env: Env
  /** Starts bricks and daemons. Default: processes of the programs in the settings. */
  readonly launcher?: Launcher
  /** Runs glfsheal requests. Default: a process of `settings.healProgram`. */
  readonly healProgram?: HealProgram
  /** Receives this server's own events that are warnings or critical. */
  readonly onAlarm?: (event: PoolEvent) => void
  /** Volume types that may be started; those of this release when absent. */
  readonly servedKinds?: ReadonlySet<VolumeKind>
}

/** How long an exit waits for the first start of the processes, and then for their connections. */
const ADOPTION_MS_MAX = 30_000
const SETTLE_MS_MAX = 5_000
const SETTLE_POLL_MS = 100

interface Parts {
  readonly context: CommandContext
  readonly features: readonly Feature[]
  readonly api: FastifyInstance
  readonly server: ManagementServer
  readonly hooks: Hooks
}

export class Glusterd {
  /** Where the handshake and portmap programs are served. */
  readonly address: Address
  /** Resolves when the processes of started volumes have been found or started. */
  readonly adopted: Promise<void>
  readonly #parts: Parts

  private constructor(parts: Parts, address: Address, adopted: Promise<void>) {
    this.#parts = parts
    this.address = address
    this.adopted = adopted
  }

  get portmap(): Portmap {
    return this.#parts.context.portmap
  }

  /**
   * Reads the state, listens, and begins to find or start the bricks of started volumes. Rejects
   * when the state is damaged or an address is taken.
   */
  static async start(options: GlusterdOptions): Promise<Glusterd> {
    const { env } = options
    const settings = await withResolvedBindAddress(options.settings)
    if (settings.newVolumeAllow !== undefined) checkNewVolumeAllow(settings.newVolumeAllow)
    const tls = managementTls(settings.workDirectory, env.network)
    createDirectory(settings.workDirectory)
    mkdirSync(settings.runDirectory, { recursive: true })
    mkdirSync(join(settings.logDirectory, 'bricks'), { recursive: true })
    const nameSocket = await loadSocketNamer()
    const state = new LocalState(settings.workDirectory, env)
    const claims = new Claims(state, settings, env)
    const pool = new Pool(env, settings, state)
    const portmap = new Portmap()
    const refused = new RefusedClients(env.clock, state)
    const guard = new RollbackGuard(pool)
    // A running brick would apply older rules as soon as it has fetched its volfile.
    await guard.check()
    const { links } = pool
    const server = new ManagementServer({ env, state, links, portmap, tls, refused, guard })
    guard.onRelease = () => server.volfilesChanged()
    const address = await server.listen({ host: settings.bindAddress ?? '::', port: settings.port })
    env.log.info('listening', { address: addressText(address) })
    const socket = volfileSocket(settings)
    if (socket !== undefined) await server.listenLocally(socket)
    state.on('volfiles', volumes => server.volfilesChanged(volumes))

    const launcher =
      options.launcher ??
      new ProcessLauncher({ brick: settings.brickProgram, client: settings.clientProgram }, env)
    const bricks = new BrickService({ pool, claims, portmap, launcher, nameSocket })
    const supervisor = new Supervisor(pool, launcher, bricks)
    const context = new CommandContext({
      ...{ pool, supervisor, bricks, portmap, launcher, nameSocket },
      healProgram: options.healProgram ?? new ProcessHealProgram(settings, env),
      servedKinds: options.servedKinds ?? SERVED_KINDS,
    })
    const hooks = new Hooks(settings, env)
    const features = createFeatures(context, { claims, hooks, refused, guard }, options.onAlarm)
    context.features.push(...features)
    for (const feature of features) {
      for (const service of feature.services ?? []) supervisor.add(service)
      for (const kind of feature.jobKinds ?? []) context.jobs.add(kind)
      supervisor.providers.push(async () => feature.provide?.())
      supervisor.followers.push(async () => feature.follow?.())
    }
    const api = await buildApi(env, features, socketGate())
    await pool.start(features.flatMap(feature => feature.procedures ?? []))
    const adopted = supervisor.start()
    for (const feature of features) feature.start?.()
    await listenApi(api, settings.apiSocket)
    return new Glusterd({ context, features, api, server, hooks }, address, adopted)
  }

  /** Runs an operation of the API in this process. Rejects with ManagementError if it is refused. */
  async call<Id extends OperationId>(
    id: Id,
    ...[input]: OperationArguments<Id>
  ): Promise<OperationReply<Id>> {
    const { method, path } = OPERATIONS[id]
    const { body } = (input ?? {}) as { body?: object }
    const reply = await this.#parts.api.inject({
      method,
      url: requestUrl(path, input),
      ...(body && { body }),
    })
    if (reply.statusCode < 400) return reply.json()
    const { code, message } = errorBody.parse(reply.json())
    throw new ManagementError(code, message)
  }

  /**
   * Call before an exit. Waits until the processes have started, and can work without glusterd: at a
   * shutdown, the self-heal daemon must reach the bricks after the portmap has closed.
   */
  async settle(): Promise<void> {
    const { context, features } = this.#parts
    const { clock, log } = context.pool.env
    await withTimeLimit(clock, ADOPTION_MS_MAX, this.adopted, undefined)
    const deadline = clock.monotonic() + SETTLE_MS_MAX
    const isSettled = async (): Promise<boolean> => {
      await this.adopted
      return !(await Promise.all(features.map(async each => each.isSelfSufficient?.()))).includes(
        false,
      )
    }
    for (let leftMs = SETTLE_MS_MAX; leftMs > 0; leftMs = deadline - clock.monotonic()) {
      if (await withTimeLimit(clock, leftMs, isSettled(), false)) return
      await delay(clock, SETTLE_POLL_MS)
    }
    log.warning('exiting before all processes are ready; a shutdown may not wait for heals')
  }

  /** Stops serving. Bricks, the self-heal daemon and etcd keep running. */
  async stop(): Promise<void> {
    const { context, features, api, server, hooks } = this.#parts
    await Promise.all(features.map(async feature => feature.stop?.()))
    await api.close()
    await Promise.all([context.supervisor.stop(), context.pool.stop()])
    await context.pool.state.layoutWritten()
    await hooks.idle()
    await server.close()
  }
}

/** etcd listens on addresses only, and host names are compared with this server's by address. */
async function withResolvedBindAddress(settings: Settings): Promise<Settings> {
  if (settings.bindAddress === undefined) return settings
  const found = await lookup(settings.bindAddress, { all: true })
  const family = settings.addressFamily === 'inet6' ? 6 : 4
  const { address = '' } = found.find(each => each.family === family) ?? found[0] ?? {}
  return { ...settings, bindAddress: plainAddress(address) }
}
