/**
 * TestPool: servers named server1, server2, … on one bridge, each a Machine with GlusterFS's own
 * paths and ports. A server can be powered off, which keeps only its disk, or cut off the network.
 * Needs root, overlayfs and iproute2.
 */

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { BIN } from './cluster.ts'
import { Machine, machineObstacle } from './machine.ts'
import { type Outcome, succeed } from './processes.ts'
import { RELEASE_BIN } from './release.ts'
import { programObstacle, skipReason } from './requirements.ts'
import { until } from './until.ts'

/** `release` needs `buildRelease`. */
export type Software = 'ashlar' | 'release' | 'glusterfs'

const PROGRAMS: Readonly<Record<Software, string>> = {
  ashlar: BIN,
  release: RELEASE_BIN,
  glusterfs: '/usr/sbin',
}
const SERVERS_MAX = 32
const START_MS_MAX = 30_000
/** Voters change one step at a time, with up to 5 s between steps. */
const SETTLE_MS_MAX = 90_000

/** The part of `gluster pool status --json` that tests read. */
export interface PoolStatus {
  readonly store: string
  readonly epoch: number
  readonly generation: number
  readonly quorum: boolean
  readonly servers: readonly {
    readonly hostname: string
    readonly connected: boolean
    readonly role: string | null
    readonly generation: number | null
  }[]
  readonly problems: readonly string[]
}

/** For `describe.skipIf(poolSkipReason() !== undefined)`. */
export function poolSkipReason(): string | undefined {
  return skipReason('pools', machineObstacle() ?? programObstacle('etcd', 'ip', 'nsenter'))
}

export class TestServer {
  readonly name: string
  readonly address: string
  /** Holds `state` (/var/lib/glusterd), `log` and `data` (/data). */
  readonly disk: string
  software: Software = 'ashlar'
  readonly #number: number
  readonly #bridge: Machine
  #machine: Machine | undefined

  constructor(number: number, directory: string, bridge: Machine) {
    this.#number = number
    this.#bridge = bridge
    this.name = `server${number}`
    this.address = `10.99.0.${number}`
    this.disk = join(directory, this.name)
    for (const name of ['state', 'log', 'data'])
      mkdirSync(join(this.disk, name), { recursive: true })
  }

  get machine(): Machine {
    if (this.#machine === undefined) throw new Error(`${this.name} is powered off`)
    return this.#machine
  }

  /** Starts the machine without glusterd, as a client needs it. */
  async powerOn(): Promise<void> {
    const machine = await Machine.start()
    this.#machine = machine
    const hosts = Array.from({ length: SERVERS_MAX }, (_, n) => `10.99.0.${n + 1} server${n + 1}`)
    writeFileSync(machine.path('/etc/hosts'), ['127.0.0.1 localhost', ...hosts, ''].join('\n'))
    // A fixed MAC address keeps the other servers' ARP entries valid across a reboot.
    const mac = `02:00:00:00:00:${this.#number.toString(16).padStart(2, '0')}`
    const peer = `peer name eth0 address ${mac} netns ${machine.pid}`
    await this.#onBridge(`ip link del ${this.name} 2>/dev/null || true
      ip link add ${this.name} type veth ${peer}; ip link set ${this.name} master br0 up`)
    await machine.script(`mkdir -p /var/lib/glusterd /var/log/glusterfs /run/gluster
      mount --bind ${this.disk}/state /var/lib/glusterd
      mount --bind ${this.disk}/log /var/log/glusterfs
      mount --bind ${this.disk}/data /data
      ip addr add ${this.address}/24 dev eth0; ip link set eth0 up`)
  }

  async boot(): Promise<void> {
    await this.powerOn()
    await this.startGlusterd()
  }

  /** Kills every process. The disk keeps what was written, synced or not. */
  async powerOff(): Promise<void> {
    const machine = this.#machine
    this.#machine = undefined
    await machine?.[Symbol.asyncDispose]()
  }

  /** `prefix`: environment variables for glusterd, as a shell takes them. */
  async startGlusterd(flags = '', prefix = ''): Promise<void> {
    await this.sh(`${prefix} glusterd -p /run/glusterd.pid ${flags}`)
    await until(`glusterd of ${this.name} answers`, START_MS_MAX, () => this.gluster('volume list'))
  }

  async stopGlusterd(signal = 'TERM'): Promise<void> {
    const pid = readFileSync(this.machine.path('/run/glusterd.pid'), 'utf8').trim()
    await this.sh(`kill -${signal} ${pid} 2>/dev/null || true`)
    await until(`glusterd of ${this.name} exits`, START_MS_MAX, () =>
      this.sh(`! kill -0 ${pid}`).then(() => true),
    )
  }

  async setConnected(connected: boolean): Promise<void> {
    await this.#onBridge(`ip link set ${this.name} ${connected ? 'up' : 'down'}`)
  }

  /** Runs a script with this server's software first on the PATH. Rejects when it fails. */
  sh(script: string): Promise<string> {
    return this.machine.script(`export PATH=${PROGRAMS[this.software]}:$PATH\n${script}`)
  }

  /** Rejects when the command fails. */
  gluster(words: string): Promise<string> {
    return this.sh(`gluster --mode=script ${words}`)
  }

  attempt(words: string): Promise<Outcome> {
    const program = join(PROGRAMS[this.software], 'gluster')
    return this.machine.run(program, ['--mode=script', ...words.split(' ')])
  }

  /** Calls the HTTP API, which is much cheaper than a command when polling. */
  get<T>(path: string): Promise<T> {
    const socketPath = this.machine.path('/run/gluster/glusterd-api.sock')
    return new Promise((resolve, reject) => {
      request({ socketPath, path: `/v1${path}`, agent: false }, incoming => {
        text(incoming).then(body => {
          if (incoming.statusCode === 200) resolve(JSON.parse(body) as T)
          else reject(new Error(body))
        }, reject)
      })
        .on('error', reject)
        .end()
    })
  }

  status(): Promise<PoolStatus> {
    return this.get('/pool')
  }

  /** Whether each brick of the volume is online. */
  async online(volume: string): Promise<boolean[]> {
    const { bricks } = await this.get<{ bricks: { online: boolean }[] }>(
      `/volumes/${volume}/status`,
    )
    return bricks.map(brick => brick.online)
  }

  /** Waits until this server sees so many servers connected and current, and so many voters. */
  async settled(servers: number, voters: number): Promise<void> {
    await until(
      `${servers} servers and ${voters} voters on ${this.name}`,
      SETTLE_MS_MAX,
      async () => {
        const status = await this.status()
        const current = status.servers.filter(each => each.generation === status.generation)
        const roles = status.servers.map(each => each.role).filter(role => role !== 'client')
        if (current.length === servers && roles.join() === Array(voters).fill('voter').join())
          return true
        throw new Error(JSON.stringify(status))
      },
    )
  }

  /** Waits until all bricks of the volume are connected and have nothing to heal. */
  async healed(volume: string): Promise<void> {
    await until(`${volume} is healed`, SETTLE_MS_MAX, async () => {
      type Info = { bricks: { connected: boolean; entries: unknown[] }[] }
      const { bricks } = await this.get<Info>(`/volumes/${volume}/heal?paths=no`)
      return bricks.every(brick => brick.connected && brick.entries.length === 0)
    })
  }

  async #onBridge(script: string): Promise<void> {
    await succeed('nsenter', ['-t', String(this.#bridge.pid), '--net', 'bash', '-ec', script])
  }
}

export class TestPool implements AsyncDisposable {
  readonly #directory = mkdtempSync(join(tmpdir(), 'ashlar-pool-'))
  readonly #bridge: Machine
  readonly #servers = new Map<number, TestServer>()

  private constructor(bridge: Machine) {
    this.#bridge = bridge
  }

  /** An empty network. */
  static async create(): Promise<TestPool> {
    const pool = new TestPool(await Machine.start())
    await pool.#bridge.script('ip link add br0 type bridge; ip link set br0 up')
    return pool
  }

  /** Counted from 1. It is powered off at first. */
  server(number: number): TestServer {
    const server =
      this.#servers.get(number) ?? new TestServer(number, this.#directory, this.#bridge)
    this.#servers.set(number, server)
    return server
  }

  /** Boots server1 to server`count`, and has server1 probe the others. */
  async form(count: number): Promise<TestServer[]> {
    const servers = Array.from({ length: count }, (_, n) => this.server(n + 1))
    await Promise.all(servers.map(server => server.boot()))
    for (const { name } of servers.slice(1)) await this.server(1).gluster(`peer probe ${name}`)
    return servers
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#servers.values()].map(server => server.powerOff()))
    await this.#bridge[Symbol.asyncDispose]()
    if (process.env['ASHLAR_KEEP'] === undefined) rmSync(this.#directory, { recursive: true })
  }
}
