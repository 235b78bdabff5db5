/** Site: a pool of servers with one volume under test. */

import type { TestServer } from '../cluster/test-pool.ts'
import { eventually } from './broken-promise.ts'

/** A job moves the whole volume, and competes with the workloads. */
const JOB_MS_MAX = 600_000
const OUTAGE_REPORTED_MS = 600_000

export interface VolumeType {
  /** The arguments of `volume create` before the bricks. */
  readonly words: string
  readonly setSize: number
  readonly sets: number
  /** Whether the volume survives the loss of one server of three. */
  readonly isRedundant: boolean
  /** One brick is a quorum, so bricks that fail in turn or for one client only cause a split-brain. */
  readonly lacksQuorum?: true
  /** Of a dispersed volume: the fragments that a read needs. */
  readonly dataCount?: number
}

// biome-ignore format: one line for each type
export const VOLUME_TYPES = {
  'replica-3': { words: 'replica 3', setSize: 3, sets: 1, isRedundant: true },
  'replica-2x3': { words: 'replica 3', setSize: 3, sets: 2, isRedundant: true },
  'replica-2': { words: 'replica 2', setSize: 2, sets: 1, isRedundant: true, lacksQuorum: true },
  'arbiter': { words: 'replica 3 arbiter 1', setSize: 3, sets: 1, isRedundant: true },
  'disperse-2+1': { words: 'disperse 3 redundancy 1', setSize: 3, sets: 1, isRedundant: true, dataCount: 2 },
  'disperse-4+2': { words: 'disperse 6 redundancy 2', setSize: 6, sets: 1, isRedundant: true, dataCount: 4 },
  'disperse-2x3': { words: 'disperse 3 redundancy 1', setSize: 3, sets: 2, isRedundant: true, dataCount: 2 },
  'distribute': { words: '', setSize: 1, sets: 3, isRedundant: false },
  'stripe': { words: 'stripe 3', setSize: 3, sets: 1, isRedundant: false },
} as const satisfies Record<string, VolumeType>

export interface Brick {
  readonly server: TestServer
  readonly path: string
  readonly isArbiter: boolean
  /** `HOST:PATH`. */
  readonly name: string
}

interface Problem {
  readonly code: string
  readonly reason: string
}

const SWEEP_MS = 8000

export class Site {
  readonly servers: readonly TestServer[]
  readonly volume: string
  readonly type: VolumeType
  /** The names of the features and options that glusterd has accepted. */
  readonly features = new Set<string>()
  /** The clients' credentials file, if the volume is secure. */
  credentials: string | undefined
  /** The victim and the start of each outage so far. */
  readonly outages: { readonly victim: TestServer; readonly at: number }[] = []
  #bricksNamed = 0

  constructor(servers: readonly TestServer[], volume: string, type: VolumeType) {
    this.servers = servers
    this.volume = volume
    this.type = type
  }

  get first(): TestServer {
    return this.servers[0] as TestServer
  }

  /** Rejects when the command fails. `VOL` stands for the volume. */
  async gluster(words: string): Promise<string> {
    const line = words.replace(/(?<= )VOL(?= |$)/, this.volume)
    const limit = words.startsWith('--wait') ? { timeoutMs: JOB_MS_MAX } : undefined
    const { status, out, err } = await this.first.attempt(line.replace(/ +/g, ' '), limit)
    if (status !== 0) throw new Error(`gluster ${line}`, { cause: `${out}${err}`.trim() })
    return out
  }

  newBrick(server = this.servers[this.#bricksNamed % this.servers.length] as TestServer): string {
    return `${server.name}:/data/b${this.#bricksNamed++}`
  }

  /** The names of new bricks, spread evenly over the servers. */
  newSets(count: number): string {
    return Array.from({ length: count * this.type.setSize }, () => this.newBrick()).join(' ')
  }

  async bricks(): Promise<Brick[]> {
    type View = { bricks: { host: string; path: string; arbiter: boolean }[] }
    const { bricks } = await this.first.get<View>(`/volumes/${this.volume}`)
    return bricks.map(({ host, path, arbiter }) => ({
      server: this.servers.find(server => server.name === host) as TestServer,
      path,
      isArbiter: arbiter,
      name: `${host}:${path}`,
    }))
  }

  async sets(): Promise<Brick[][]> {
    const [bricks, { setSize }] = [await this.bricks(), this.type]
    return Array.from({ length: bricks.length / setSize }, (_, n) =>
      bricks.slice(n * setSize, (n + 1) * setSize),
    )
  }

  /** The problems in the pool's health. Those of geo-replication show in the check of the secondary. */
  async problems(): Promise<Problem[]> {
    const { health } = await this.first.get<{ health: { problems: Problem[] } }>('/inventory/pool')
    return health.problems.filter(
      problem => !problem.code.startsWith('GEO_REPLICATION') && !this.#reportsOutages(problem),
    )
  }

  /** Health reports repeated outages of a brick for ten minutes. More drops than outages are a finding. */
  #reportsOutages({ code, reason }: Problem): boolean {
    const [, host, drops] = /^Brick (\w+):.* without it (\d+) times/.exec(reason) ?? []
    const outages = this.outages.filter(({ victim }) => victim.name === host)
    const isRecent = outages.some(({ at }) => performance.now() - at < OUTAGE_REPORTED_MS)
    return code === 'BRICK_UNSTABLE' && isRecent && Number(drops) <= outages.length
  }

  /** Waits until all bricks are online and `heal info` is empty. It starts no full heal. */
  async healed(): Promise<void> {
    let sweepMs = performance.now() + SWEEP_MS
    await eventually('the bricks return and are healed', async () => {
      const online = await this.first.online(this.volume)
      const bricks = await this.bricks()
      if (online.filter(Boolean).length < bricks.length) return [`bricks online: ${online.join()}`]
      if (!this.type.isRedundant) return []
      if (performance.now() > sweepMs) {
        sweepMs = performance.now() + SWEEP_MS
        // Stands for the sweep of the indices that the daemon starts every ten minutes.
        await this.gluster('volume heal VOL')
      }
      type Info = { bricks: { connected: boolean; entries: unknown[] }[] }
      const info = await this.first.get<Info>(`/volumes/${this.volume}/heal`)
      return info.bricks
        .filter(brick => !brick.connected || brick.entries.length > 0)
        .map(brick => JSON.stringify(brick))
    })
  }

  /** Waits until `heal info` is empty and health is ok. */
  async settled(): Promise<void> {
    await this.healed()
    await eventually('health returns to ok', async () =>
      (await this.problems()).map(({ code, reason }) => `${code}: ${reason}`),
    )
  }

  /** Waits until the hosts are connected to every brick. An earlier fault would be a second one. */
  async connected(hosts: readonly TestServer[]): Promise<void> {
    await eventually('clients reconnect', async () => {
      type Status = { bricks: { host: string; path: string }[] }
      const { bricks } = await this.first.get<Status>(
        `/volumes/${this.volume}/status?detail=clients`,
      )
      return bricks.flatMap(brick =>
        hosts
          .filter(({ address }) => !JSON.stringify(brick).includes(address))
          .map(({ name }) => `${brick.host}:${brick.path} lacks ${name}`),
      )
    })
  }
}
