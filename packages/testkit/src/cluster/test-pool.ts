/**
 * TestPool: servers named server1, server2, … on one bridge, each a Machine with GlusterFS's own
 * paths and ports. A server can be powered off, which keeps only its disk, or cut off the network.
 * With loop disks it can also lose power, and with it all unsynced data. Needs root, overlayfs and iproute2.
 */

import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { FileSystem } from '../loop-disk.ts'
import { BIN } from './cluster.ts'
import { BASH_FLAGS, Machine, machineObstacle } from './machine.ts'
import { type Outcome, type RunOptions, succeed } from './processes.ts'
import { programObstacle, skipReason } from './requirements.ts'
import { ServerDisk } from './server-disk.ts'
import { until, WAIT_MS } from './until.ts'

export type Software = 'ashlar' | 'glusterfs'

const PROGRAMS: Readonly<Record<Software, string>> = {
  ashlar: BIN,
  glusterfs: '/usr/sbin',
}
const SERVERS_MAX = 32
/** Client machines take the numbers above this one. */
const CLIENT_NUMBER_BASE = 24

export interface PoolOptions {
  /** Gives each server loop disks for /data and /var/lib/glusterd, and a new boot id at each start. */
  readonly fileSystem?: FileSystem | undefined
  /** The size of the loop disk for /data. Default: 2 GiB. */
  readonly dataBytes?: number | undefined
  /** The `bin` directory of the Ashlar to run. Default: `ASHLAR_PROGRAMS`, or this checkout's. */
  readonly programs?: string | undefined
  /** See `Machine.start`. */
  readonly system?: string | undefined
}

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

/** As `poolSkipReason`, for a pool with loop disks. */
export function diskPoolSkipReason(): string | undefined {
  const tools = ['mkfs.xfs', 'mkfs.ext4', 'mkfs.btrfs', 'losetup', 'fsfreeze', 'perl']
  const device = existsSync('/dev/loop-control') ? undefined : 'there are no loop devices'
  return poolSkipReason() ?? skipReason('loop disks', device ?? programObstacle(...tools))
}

export class TestServer {
  readonly name: string
  readonly address: string
  /** Holds `state` (/var/lib/glusterd), `log` and `data` (/data), or the images of the loop disks. */
  readonly disk: string
  software: Software = 'ashlar'
  /** The directory of the programs, if `software` is `ashlar`. */
  programs: string
  /** The disks of /data and /var/lib/glusterd; empty without `PoolOptions.fileSystem`. */
  readonly loopDisks: readonly ServerDisk[]
  readonly #number: number
  readonly #bridge: Machine
  readonly #system: string | undefined
  #machine: Machine | undefined

  constructor(number: number, directory: string, bridge: Machine, options: PoolOptions) {
    this.#number = number
    this.#system = options.system
    this.#bridge = bridge
    this.name = `server${number}`
    this.address = `10.99.0.${number}`
    this.disk = join(directory, this.name)
    for (const name of ['state', 'log', 'data'])
      mkdirSync(join(this.disk, name), { recursive: true })
    const { fileSystem, programs = process.env['ASHLAR_PROGRAMS'] ?? PROGRAMS.ashlar } = options
    this.programs = programs
    this.loopDisks =
      fileSystem === undefined
        ? []
        : [
            new ServerDisk(join(this.disk, 'data.img'), '/data', fileSystem, options.dataBytes),
            new ServerDisk(join(this.disk, 'state.img'), '/var/lib/glusterd', fileSystem),
          ]
  }

  get isOn(): boolean {
    return this.#machine !== undefined
  }

  /** The loop disk of /data. */
  get dataDisk(): ServerDisk {
    const [disk] = this.loopDisks
    if (disk === undefined) throw new Error(`${this.name} has no loop disks`)
    return disk
  }

  get #bin(): string {
    return this.software === 'ashlar' ? this.programs : PROGRAMS[this.software]
  }

  get machine(): Machine {
    if (this.#machine === undefined) throw new Error(`${this.name} is powered off`)
    return this.#machine
  }

  /** Starts the machine without glusterd, as a client needs it. */
  async powerOn(): Promise<void> {
    const machine = await Machine.start(this.#system)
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
    if (this.loopDisks.length === 0) return
    await machine.script(`echo ${randomUUID()} > /run/boot_id
      mount --bind /run/boot_id /proc/sys/kernel/random/boot_id`)
    for (const disk of this.loopDisks) await disk.mountIn(machine)
  }

  async boot(): Promise<void> {
    await this.powerOn()
    await this.startGlusterd()
  }

  /** Kills every process. The disk keeps what was written, synced or not. */
  async powerOff(): Promise<void> {
    const machine = this.#machine
    this.#machine = undefined
    // A process that waits for a frozen disk cannot be killed.
    for (const disk of this.loopDisks) await disk.thaw()
    await machine?.[Symbol.asyncDispose]()
    for (const disk of this.loopDisks) await disk.detached()
  }

  /** A clean shutdown: the daemons get SIGTERM and exit before the machine is powered off. */
  async shutDown(): Promise<void> {
    await until(`the daemons of ${this.name} exit`, WAIT_MS, async () => {
      // glusterd exits first, or it would restart the bricks. pkill sees only this machine's processes.
      const left = await this.sh(`for name in glusterd 'gluster.*|etcd'; do
        pgrep -x "$name" || continue
        mkdir "/run/terminated-$name" 2>/dev/null && pkill -x "$name"
        exit 0
      done`)
      return left === ''
    })
    await this.powerOff()
  }

  /** Writes the loop disks out, as the kernel does within 35 s. */
  async flush(): Promise<void> {
    for (const disk of this.loopDisks) await disk.flush()
  }

  /** Mounts a volume in this machine, and returns the path by which the test's process reaches it. */
  async mount(volume: string, { at = '/mnt', from = 'server1', flags = '' } = {}): Promise<string> {
    await this.sh(`mkdir -p ${at}; glusterfs -s ${from} --volfile-id ${volume} ${flags} ${at}`)
    await until(`${volume} is mounted on ${this.name}`, WAIT_MS, () =>
      this.sh(`grep -q ' ${at} fuse' /proc/mounts; stat ${at}/.`),
    )
    return this.machine.path(at)
  }

  /** `prefix`: environment variables for glusterd, as a shell takes them. */
  async startGlusterd(flags = '', prefix = ''): Promise<void> {
    await this.sh(`${prefix} glusterd -p /run/glusterd.pid ${flags}`)
    await until(`glusterd of ${this.name} answers`, WAIT_MS, () => this.gluster('volume list'))
  }

  async stopGlusterd(signal = 'TERM'): Promise<void> {
    const pid = readFileSync(this.machine.path('/run/glusterd.pid'), 'utf8').trim()
    await this.sh(`kill -${signal} ${pid} 2>/dev/null || true`)
    await until(`glusterd of ${this.name} exits`, WAIT_MS, () =>
      this.sh(`! kill -0 ${pid}`).then(() => true),
    )
  }

  async setConnected(connected: boolean): Promise<void> {
    await this.#onBridge(`ip link set ${this.name} ${connected ? 'up' : 'down'}`)
  }

  /** Runs a script with this server's software first on the PATH. Rejects when it fails. */
  sh(script: string, options?: RunOptions): Promise<string> {
    return this.machine.script(`export PATH=${this.#bin}:$PATH\n${script}`, options)
  }

  /** Rejects when the command fails. */
  gluster(words: string): Promise<string> {
    return this.sh(`gluster --mode=script ${words}`)
  }

  attempt(words: string, options?: RunOptions): Promise<Outcome> {
    const program = join(this.#bin, 'gluster')
    return this.machine.run(program, ['--mode=script', ...words.split(' ')], options)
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
    await until(`${servers} servers and ${voters} voters on ${this.name}`, WAIT_MS, async () => {
      const status = await this.status()
      const current = status.servers.filter(each => each.generation === status.generation)
      const roles = status.servers.map(each => each.role).filter(role => role !== 'client')
      if (current.length === servers && roles.join() === Array(voters).fill('voter').join())
        return true
      throw new Error(JSON.stringify(status))
    })
  }

  /** Waits until all bricks of the volume are connected and have nothing to heal. */
  async healed(volume: string): Promise<void> {
    await until(`${volume} is healed`, WAIT_MS, async () => {
      type Info = { bricks: { connected: boolean; entries: unknown[] }[] }
      const { bricks } = await this.get<Info>(`/volumes/${volume}/heal?paths=no`)
      return bricks.every(brick => brick.connected && brick.entries.length === 0)
    })
  }

  async #onBridge(script: string): Promise<void> {
    await succeed('nsenter', [
      '-t',
      String(this.#bridge.pid),
      '--net',
      'bash',
      ...BASH_FLAGS,
      script,
    ])
  }
}

export class TestPool implements AsyncDisposable {
  readonly #directory = mkdtempSync(join(tmpdir(), 'ashlar-pool-'))
  readonly #bridge: Machine
  readonly #servers = new Map<number, TestServer>()
  readonly #options: PoolOptions

  private constructor(bridge: Machine, options: PoolOptions) {
    this.#options = options
    this.#bridge = bridge
  }

  /** An empty network. */
  static async create(options: PoolOptions = {}): Promise<TestPool> {
    const pool = new TestPool(await Machine.start(), options)
    await pool.#bridge.script('ip link add br0 type bridge; ip link set br0 up')
    return pool
  }

  /** Counted from 1. It is powered off at first. `options` apply at the first call. */
  server(number: number, options: PoolOptions = {}): TestServer {
    const server =
      this.#servers.get(number) ??
      new TestServer(number, this.#directory, this.#bridge, { ...this.#options, ...options })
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

  /** Starts or restarts a client machine, which has no loop disks, and mounts the volume at its /mnt. */
  async client(volume: string, { number = 1, from = 'server1' } = {}): Promise<TestServer> {
    const client = this.server(CLIENT_NUMBER_BASE + number, { fileSystem: undefined })
    await client.powerOff()
    await client.powerOn()
    await client.mount(volume, { from })
    return client
  }

  /** These machines lose power together, and their loop disks lose all unsynced changes. */
  async pullPlug(...machines: readonly TestServer[]): Promise<void> {
    // The links go down first, so that no client sees a disk's EIO or a socket's reset.
    const input = machines.map(({ name }) => `link set ${name} down\n`).join('')
    await this.#bridge.succeed('ip', ['-batch', '-'], { input })
    await ServerDisk.fail(...machines.flatMap(machine => machine.loopDisks))
    await Promise.all(machines.map(machine => machine.powerOff()))
  }

  /** Every running machine loses power. The servers among them boot again; the clients stay off. */
  async blackout(): Promise<void> {
    const running = [...this.#servers.values()].filter(machine => machine.isOn)
    await this.pullPlug(...running)
    await Promise.all(running.filter(each => each.loopDisks.length > 0).map(each => each.boot()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#servers.values()].map(server => server.powerOff()))
    await this.#bridge[Symbol.asyncDispose]()
    if (process.env['ASHLAR_KEEP'] === undefined) rmSync(this.#directory, { recursive: true })
  }
}
