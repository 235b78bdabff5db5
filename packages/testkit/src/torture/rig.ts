/** Rig: the machines and the model of one torture run, which faults, operations and checks act on. */

import { join } from 'node:path'
import type { TestPool, TestServer } from '../cluster/test-pool.ts'
import type { SeededRandom } from '../seeded-random.ts'
import type { Backup } from './backup.ts'
import { Client } from './client.ts'
import type { GeoSession } from './geo-session.ts'
import { type Expectation, type Facts, History } from './history.ts'
import { Load } from './load.ts'
import { Residents } from './residents.ts'
import type { Tree } from './scan.ts'
import { Site, type VolumeType } from './site.ts'
import { Survivors } from './survivors.ts'

const PRIMARY_SERVERS = [1, 2, 3]
export const SECONDARY_SERVER = 4
const CLIENT_MACHINES = [21, 22]

export interface Snapshot {
  readonly name: string
  expected: Expectation
}

export interface RigOptions {
  readonly seed: number
  /** Receives the history, and the logs after a failure. */
  readonly directory: string
  /** Whether the run may use the fault, operation, workload, feature or option of this name. */
  readonly allows: (name: string) => boolean
  /** Replaces the seed's choice of features and options. */
  readonly features: readonly string[] | undefined
  /** The second client is the last server, which then fails only together with the others. */
  readonly mountsOnServer: boolean
  /** Adds a line to the printed schedule. */
  readonly log: (line: string) => void
}

/** The arguments of a fault or an operation. */
export interface Scene {
  readonly rig: Rig
  readonly site: Site
  /** The only server that may fail on its own in this round. */
  readonly victim: TestServer
  readonly random: SeededRandom
}

export class Rig {
  readonly pool: TestPool
  readonly options: RigOptions
  readonly site: Site
  readonly clients: readonly Client[]
  readonly residents: Residents
  readonly history = new History()
  readonly survivors = new Survivors(this)
  load = new Load([])
  /** The volume as the last check has read it. */
  verified: { readonly facts: Facts; readonly tree: Tree } = { facts: {}, tree: {} }
  snapshots: Snapshot[] = []
  session: GeoSession | undefined
  backup: Backup | undefined
  #serial = 0

  constructor(pool: TestPool, type: VolumeType, options: RigOptions) {
    this.pool = pool
    this.options = options
    this.site = new Site(
      PRIMARY_SERVERS.map(n => pool.server(n)),
      'gv0',
      type,
    )
    const historyFile = join(options.directory, 'history.log')
    this.clients = CLIENT_MACHINES.map((n, index) => {
      const isServer = options.mountsOnServer && index > 0
      const host = isServer ? this.site.servers.at(-1) : pool.server(n, { fileSystem: undefined })
      return new Client(host as TestServer, historyFile, { recovers: index > 0, isServer })
    })
    this.residents = new Residents(this.clients)
  }

  /** The client on which checks create their mounts. */
  get observer(): Client {
    return this.clients[0] as Client
  }

  get hosts(): TestServer[] {
    return this.clients.map(client => client.host)
  }

  /** The clients that have a machine of their own. */
  get outsiders(): Client[] {
    return this.clients.filter(client => !client.isServer)
  }

  uniqueName(prefix: string): string {
    return `${prefix}${this.#serial++}`
  }

  /** Announces a fault under which these clients' calls may fail, and unsynced writes may be lost. */
  expectErrors(clients = this.clients): void {
    this.history.isLossy = true
    for (const client of clients) client.mayFail = true
  }

  /** As `expectErrors`, for a fault that may also cost these clients their open files. */
  expectLoss(clients = this.clients): void {
    this.expectErrors(clients)
    for (const client of clients) client.needsRestart = true
  }

  /** Stops the load, and reboots the clients with the volume of `site`. */
  async remount(site = this.site, clients = this.clients): Promise<void> {
    await this.load.stop()
    await Promise.all(clients.map(client => client.start(site)))
    await site.connected(this.hosts)
  }

  /** Boots the servers that are off. */
  async bootAll(): Promise<void> {
    await Promise.all(this.site.servers.filter(each => !each.isOn).map(each => each.boot()))
  }
}
