/**
 * Glusterd: assembles the daemon. It is not in the data path, so bricks and mounts survive it.
 */

import { lookup } from 'node:dns/promises'
import { mkdirSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { ServerView } from '@ashlar/contract'
import { type Address, addressText, type Env } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import { AuditLog } from '../features/access/audit-log.ts'
import { socketGate } from '../features/access/gate.ts'
import { ApiListener } from '../features/access/listener.ts'
import { agentHandlers } from './agent.ts'
import type { ApiDeps } from '../features/shared/route.ts'
import { buildApi, listenApi } from './api/server.ts'
import { Claims } from '../services/bricks/claims.ts'
import { type Launcher, ProcessLauncher } from '../system/launcher.ts'
import { Portmap } from '../services/bricks/portmap.ts'
import { loadSocketNamer } from '../system/socket-name.ts'
import { BrickSupervisor } from '../services/bricks/supervisor.ts'
import { EventService } from '../features/events/service.ts'
import { type HealProgram, ProcessHealProgram } from '../services/heal-program.ts'
import { HealSupervisor } from '../features/heal/supervisor.ts'
import { Hooks } from '../services/hooks.ts'
import { Inventory } from '../features/inventory/inventory.ts'
import { Surveyor } from '../features/inventory/surveyor.ts'
import { RebalanceSupervisor } from '../features/rebalance/supervisor.ts'
import { Manager, SERVED_KINDS } from '../features/options/commands.ts'
import { MetricService } from '../features/metrics/service.ts'
import { MoveSupervisor } from '../features/move/supervisor.ts'
import { MAX_OP_VERSION } from '../model/changes/options.ts'
import { plainAddress } from '../pool/hosts.ts'
import { Pool } from '../pool/pool.ts'
import { Provisioner } from '../features/provisioning/provisioner.ts'
import { Reconciler } from '../services/reconciler.ts'
import { ManagementServer } from './rpc/management-server.ts'
import { refuseSecureAccess } from '../system/settings-file.ts'
import type { Settings } from '../system/settings.ts'
import { LocalState } from '../store/local-state.ts'
import type { VolumeKind } from '../model/volume/volume.ts'

/** Ashlar's version. */
export const VERSION = '0.1.0'

export interface GlusterdOptions {
  readonly settings: Settings
  readonly env: Env
  /** Starts bricks and daemons. Default: processes of the programs in the settings. */
  readonly launcher?: Launcher
  /** Runs glfsheal requests. Default: a process of `settings.healProgram`. */
  readonly healProgram?: HealProgram
  /** Volume types that may be started; those of this release when absent. */
  readonly servedKinds?: ReadonlySet<VolumeKind>
}

interface Parts {
  readonly manager: Manager
  readonly portmap: Portmap
  readonly address: Address
  readonly adopted: Promise<void>
  readonly api: FastifyInstance
  readonly listener: ApiListener
  readonly inventory: Inventory
  readonly server: ManagementServer
  readonly hooks: Hooks
  readonly healer: HealSupervisor
  readonly pool: Pool
  readonly reconciler: Reconciler
  readonly events: EventService
  readonly metrics: MetricService
}

export class Glusterd {
  readonly #parts: Parts

  private constructor(parts: Parts) {
    this.#parts = parts
  }

  get manager(): Manager {
    return this.#parts.manager
  }

  get portmap(): Portmap {
    return this.#parts.portmap
  }

  /** Where the handshake and portmap programs are served. */
  get address(): Address {
    return this.#parts.address
  }

  /** Resolves when the processes of started volumes have been found or started. */
  get adopted(): Promise<void> {
    return this.#parts.adopted
  }

  /**
   * Reads the state, listens, and begins to find or start the bricks of started volumes. Rejects
   * when the state is damaged or an address is taken.
   */
  static async start(options: GlusterdOptions): Promise<Glusterd> {
    const { env } = options
    const settings = await withResolvedBindAddress(options.settings)
    refuseSecureAccess(settings.workDirectory)
    for (const directory of [settings.workDirectory, settings.runDirectory]) {
      mkdirSync(directory, { recursive: true })
    }
    mkdirSync(join(settings.logDirectory, 'bricks'), { recursive: true })
    const nameSocket = await loadSocketNamer()
    const state = new LocalState(settings.workDirectory, env)
    const claims = new Claims(state, settings, env)
    const pool = new Pool(env, settings, state)
    const portmap = new Portmap()
    const server = new ManagementServer({ env, state, links: pool.links, portmap })
    const address = await server.listen({ host: settings.bindAddress ?? '::', port: settings.port })
    env.log.info('listening', { address: addressText(address) })
    state.on('volfiles', () => server.volfilesChanged())

    const launcher =
      options.launcher ??
      new ProcessLauncher({ brick: settings.brickProgram, client: settings.clientProgram }, env)
    const bricks = new BrickSupervisor({ settings, env, state, portmap, launcher, nameSocket })
    const healer = new HealSupervisor({ settings, env, state, launcher, nameSocket })
    const hooks = new Hooks(settings, env)
    const rebalancer = new RebalanceSupervisor({ settings, env, state, launcher })
    const mover = new MoveSupervisor({ settings, env, state, bricks })
    const reconciler = new Reconciler({ pool, bricks, healer, rebalancer, mover, claims })
    const manager = new Manager({
      pool,
      healer,
      healProgram: options.healProgram ?? new ProcessHealProgram(settings, env),
      servedKinds: options.servedKinds ?? SERVED_KINDS,
    })
    const audit = new AuditLog(settings.logDirectory, env.log)
    const inventory = new Inventory(manager.context)
    const surveyor = new Surveyor({ pool, bricks, healer, version: VERSION })
    const events = new EventService({ pool, portmap, reconciler, healer, rebalancer })
    const metrics = new MetricService({
      pool,
      portmap,
      bricks,
      inventory,
      context: manager.context,
    })
    const apiDeps: ApiDeps = {
      events,
      metrics,
      env,
      manager,
      inventory,
      provisioner: new Provisioner(manager, inventory),
      audit,
      server: () => serverView(settings, state),
    }
    const api = await buildApi(apiDeps, socketGate())
    const listener = new ApiListener(pool, (gate, https) => buildApi(apiDeps, gate, https))
    const supervisors = { bricks, healer, rebalancer, mover }
    await pool.start({
      ...agentHandlers({
        ...supervisors,
        pool,
        reconciler,
        claims,
        hooks,
        listener,
        audit,
        surveyor,
      }),
      ...events.handlers,
      ...metrics.handlers,
    })
    listener.start()
    const adopted = reconciler.start()
    events.start()
    metrics.start()
    await listenApi(api, settings.apiSocket)
    const parts = {
      manager,
      portmap,
      address,
      adopted,
      api,
      server,
      hooks,
      healer,
      events,
      metrics,
    }
    return new Glusterd({ ...parts, pool, reconciler, listener, inventory })
  }

  /** Stops serving. Bricks, the self-heal daemon and etcd keep running. */
  async stop(): Promise<void> {
    const { hooks, api, server, healer, pool, reconciler, listener, inventory } = this.#parts
    await Promise.all([this.#parts.events.stop(), this.#parts.metrics.stop()])
    await Promise.all([api.close(), listener.stop()])
    await inventory.stop()
    await Promise.all([reconciler.stop(), pool.stop()])
    await healer.stop()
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

function serverView(settings: Settings, state: LocalState): ServerView {
  return {
    uuid: state.serverId,
    hostname: hostname(),
    version: VERSION,
    opVersion: state.definition.opVersion,
    maxOpVersion: MAX_OP_VERSION,
    workDirectory: settings.workDirectory,
    logDirectory: settings.logDirectory,
    runDirectory: settings.runDirectory,
  }
}
