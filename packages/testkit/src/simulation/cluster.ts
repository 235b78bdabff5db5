/**
 * SimulatedCluster: the bricks of a volume, its clients and its self-heal daemon. Each runs the graph
 * that glusterd generates for it, and the bricks store their files on the model of sys. The cluster
 * takes glusterd's part: it holds the definition, and starts and stops the processes.
 */

import { type AnyXlatorDefinition, type Graph, type ProcessInfo } from '@ashlar/core'
import {
  type Brick,
  brickVolfile,
  clientVolfile,
  healVolfile,
  inSets,
  setWidth,
  type Volume,
} from '@ashlar/glusterd/volumes'
import { controlOf, HEAL_DAEMON_PID, HEAL_SESSION_PID } from '@ashlar/host'
import * as sys from '@ashlar/sys/model'
import { type Healer, healerOf } from '@ashlar/xlators'
import { Kernel } from '../kernel/kernel.ts'
import { SeededRandom } from '../seeded-random.ts'
import type { TestVolume } from '../test-volume.ts'
import { brickOn, defineVolume, smallShards, xlatorOptionsOf } from './definition.ts'
import { GraphProcess, type GraphProcessOptions } from './graph-process.ts'
import { type Host, SimulatedHosts } from './hosts.ts'
import type { MountPlan } from './mount/habits.ts'
import { SimulatedMount } from './mount/mount.ts'
import type { SimulatedNetwork } from './network.ts'
import type { Plan } from './plan.ts'
import type { Timeline } from './timeline.ts'

/** Files are signed and scrubbed within a round. */
const BITROT = {
  ...{ signingSeconds: 1, signerFiles: 2, scrubFiles: 2, scrubSeconds: 20 },
  paused: false,
}

/** Until a thread runs that the kernel has woken. */
const WAKE_MS_MAX = { usual: 0.05, preempted: 3 }

export interface SimulatedBrick extends Host {
  disk: sys.Machine
  /** Of the brick's directory. */
  readonly path: string
  /** Undefined while it is down. */
  process: GraphProcess | undefined
  /** A command has taken it down, so that it does not start. */
  isOffline?: boolean
  /** It has been moved, and keeps running for the clients that do not know that yet. */
  isForwarding?: boolean
}

export interface SimulatedClient extends Host {
  readonly process: GraphProcess
  readonly volume: TestVolume
  /** Undefined for a client of the library. */
  readonly mount?: SimulatedMount | undefined
}

export interface ClusterOptions {
  /** Those of another cluster, so that the two can reach each other. */
  readonly hosts?: SimulatedHosts
  /** Of the volume, and a prefix of its hosts' names. */
  readonly name?: string
  /** Returns a translator that is put on top of a client's graph. */
  readonly topOf?: (client: string, isMount: boolean) => AnyXlatorDefinition
}

export class SimulatedCluster {
  readonly plan: Plan
  readonly hosts: SimulatedHosts
  readonly timeline: Timeline
  readonly network: SimulatedNetwork
  /** The published definition. */
  definition: Volume
  /** Also those that have died. */
  readonly clients: SimulatedClient[] = []
  /** The processes that heal or migrate, also those that have ended. */
  readonly daemons: SimulatedClient[] = []
  readonly #options: ClusterOptions
  readonly #prefix: string
  /** By host, also those that have left the volume. */
  readonly #bricks = new Map<string, SimulatedBrick>()
  #healer: SimulatedClient | undefined

  /** `trace` gets a line for everything that is logged. */
  constructor(plan: Plan, trace: (text: string) => void, options: ClusterOptions = {}) {
    const { name = 'gv0', hosts = new SimulatedHosts(plan.seed, trace, plan.limits) } = options
    this.plan = plan
    this.hosts = hosts
    this.timeline = hosts.timeline
    this.network = hosts.network
    this.#options = options
    this.#prefix = options.name === undefined ? '' : `${name}-`
    const bricks = Array.from({ length: plan.sets * plan.setSize }, (_, index) =>
      brickOn(`${this.#prefix}brick-${index}`, `${name}-client-${index}`),
    )
    const glusterd = hosts.boot(hosts.add(`${this.#prefix}glusterd`))
    this.definition = defineVolume(name, plan, bricks, glusterd)
    for (const { hostname } of bricks) this.#createBrick(hostname)
  }

  async start(): Promise<void> {
    for (const index of this.bricks.keys()) await this.startBrick(index)
    await this.startHealer()
    for (let count = 0; count < this.plan.clients; count++) await this.addClient()
  }

  /** In the order of the definition. */
  get bricks(): SimulatedBrick[] {
    return this.definition.bricks.map(brick => this.brickOf(brick))
  }

  /** The replica sets or disperse sets; without redundancy each brick is one. */
  get sets(): SimulatedBrick[][] {
    return inSets(this.bricks, setWidth(this.definition))
  }

  /** Does not exist on a volume without redundancy. */
  get healer(): SimulatedClient {
    return this.#healer as SimulatedClient
  }

  /** The healers of all sets, as the daemon has them. */
  get healers(): Healer[] {
    return this.#healer === undefined ? [] : healersOf(this.#healer.process.graph)
  }

  brick(index: number): SimulatedBrick {
    return this.bricks[index] as SimulatedBrick
  }

  brickOf({ hostname }: Brick): SimulatedBrick {
    return this.#bricks.get(hostname) as SimulatedBrick
  }

  /** Child name of a brick, as clients and changelogs have it. */
  childName(index: number): string {
    return (this.definition.bricks[index] as Brick).id
  }

  /** Whether a client has its connection to a brick. */
  reaches(client: SimulatedClient, index: number): boolean {
    const child = this.definition.bricks[index]?.id ?? ''
    return client.process.graph.xlator(child)?.dump?.()['ready'] === true
  }

  /** Prepares a directory on a new host, for a definition that is yet to be published. */
  newBrick(id: string): Brick {
    const host = `${this.#prefix}brick-${this.#bricks.size}`
    this.#createBrick(host)
    return brickOn(host, id)
  }

  /**
   * Does nothing if the brick runs, or has left the volume. It does not wait until the brick serves,
   * because the start may need the disk, and so the timeline.
   */
  async startBrick(which: number | SimulatedBrick, definition = this.definition): Promise<void> {
    const brick = typeof which === 'number' ? this.brick(which) : which
    const volfile = volfileOf(brick, definition)
    if (brick.up || brick.isOffline === true || volfile === undefined) return
    const process = new GraphProcess(
      this.#boot(brick, {
        process: { name: 'brick', hostname: brick.name },
        onEvent: ({ kind }) => {
          if (kind === 'disk-failed') this.stopBrick(brick, false)
        },
      }),
    )
    brick.process = process
    this.#configure(brick, volfile)
  }

  /** Kills a brick. With `power`, its machine loses power. Returns a description of the loss. */
  stopBrick(which: number | SimulatedBrick, power: boolean): string {
    const brick = typeof which === 'number' ? this.brick(which) : which
    this.hosts.kill(brick, !power)
    brick.process = undefined
    return power ? brick.disk.losePower() : ''
  }

  /** An orderly shutdown of a brick's machine. It needs the timeline to run. */
  async shutDown(brick: SimulatedBrick): Promise<void> {
    brick.disk.enter()
    await brick.process?.stop()
    brick.disk.files.syncAll()
    this.stopBrick(brick, true)
  }

  /** An empty disk takes the place of a brick's, on the same host. */
  async replaceBrick(index: number): Promise<void> {
    this.stopBrick(index, false)
    const brick = this.brick(index)
    brick.disk = this.#formatDisk(brick)
    await this.admitBrick(index)
  }

  /** Has the self-heal daemon mark a stopped brick as empty, and starts the brick. */
  async admitBrick(index: number): Promise<void> {
    const healer = this.healers[Math.floor(index / this.plan.setSize)]
    const failed = await healer?.markEmpty(this.childName(index))
    if (failed !== undefined) throw new Error(`not marked as empty: ${failed.errno}`)
    await this.startBrick(index)
  }

  /** Starts the self-heal daemon, unless it runs or the volume has no redundancy. */
  async startHealer(): Promise<void> {
    const volfile = healVolfile(this.definition)
    if (volfile === undefined || this.#healer?.up === true) return
    const newestVolfile = async (): Promise<string | undefined> => healVolfile(this.definition)
    const info = { name: 'glustershd', clientPid: HEAL_DAEMON_PID, newestVolfile }
    this.#healer = this.#client('healer', info)
    this.daemons.push(this.#healer)
    await this.#healer.process.apply(volfile)
  }

  /** A mount still needs its `start`. */
  async addClient(mount?: MountPlan): Promise<SimulatedClient> {
    const name = `client-${this.clients.length}`
    const top = this.#options.topOf?.(name, mount !== undefined)
    const newestVolfile = async (): Promise<string> => this.#clientVolfile()
    const info = { name: 'gfapi', watchesChanges: this.plan.notifications, newestVolfile }
    const client = this.#client(name, info, top, mount)
    this.clients.push(client)
    await this.update(client)
    return client
  }

  /** Starts a process with a graph of its own, such as a rebalance. */
  async addDaemon(
    name: string,
    volfile: string,
    clientPid = HEAL_SESSION_PID,
  ): Promise<SimulatedClient> {
    const daemon = this.#client(`${name}-${this.daemons.length}`, { name, clientPid })
    this.daemons.push(daemon)
    await daemon.process.apply(volfile)
    return daemon
  }

  /** Starts a client outside the pool, whatever the plan's clients are. */
  addOutsider(): Promise<SimulatedClient> {
    return this.addDaemon('outsider', clientVolfile(this.definition, 'plain'), 0)
  }

  /** Kills a client or daemon. Unless `told`, its machine vanishes without closing its connections. */
  stopClient(client: SimulatedClient, told: boolean): void {
    this.hosts.kill(client, told)
  }

  /** Applies a definition to the bricks and the self-heal daemon. Each client needs an `update`. */
  publish(definition: Volume): void {
    this.definition = definition
    for (const brick of this.#bricks.values()) {
      const volfile = volfileOf(brick, definition)
      if (volfile !== undefined) this.#configure(brick, volfile)
      else if (brick.isForwarding !== true) this.stopBrick(brick, false)
    }
    if (this.#healer?.up === true)
      void this.#healer.process.apply(healVolfile(definition) as string)
  }

  /** Resolves when the client uses the published definition. */
  update(client: SimulatedClient): Promise<void> {
    const top = `volume top\n  type testing/top\n  subvolumes ${this.definition.name}\nend-volume\n`
    const volfile = this.#clientVolfile()
    return (client.mount ?? client.process).apply(
      this.#options.topOf === undefined ? volfile : `${volfile}${top}`,
    )
  }

  #clientVolfile(): string {
    return clientVolfile(this.definition, this.plan.hasOutsiders === true ? 'plain' : 'trusted')
  }

  #createBrick(name: string): void {
    const host = this.hosts.add(name)
    const brick = { disk: this.#formatDisk(host), path: brickOn(name, '').path, process: undefined }
    this.#bricks.set(name, Object.assign(host, brick))
  }

  #formatDisk({ name, life }: Host): sys.Machine {
    const { seed, fileSystem: type } = this.plan
    const dice = new SeededRandom(seed, `disk ${name} ${life}`)
    const disk = new sys.Machine({ name, type, dice, clock: this.timeline.clock(() => true) })
    disk.remounts = this.plan.remounts === true
    const { path } = brickOn(name, '')
    const id = Buffer.from(this.definition.id.replaceAll('-', ''), 'hex')
    sys.mkdirSync(`${path}/.glusterfs`, { recursive: true })
    sys.lsetxattr(path, 'trusted.glusterfs.volume-id', id)
    disk.files.syncAll()
    return disk
  }

  /** A brick exits if it cannot start, which only a failing disk may cause. */
  #configure(brick: SimulatedBrick, volfile: string): void {
    const { process, disk } = brick
    const isFailing = disk.troubles.errors !== undefined
    process
      ?.apply(volfile)
      .then(() => this.#configureFeatures(process.graph))
      .catch((error: Error) => {
        if (brick.process !== process) return
        if (isFailing || disk.troubles.errors !== undefined) this.stopBrick(brick, false)
        else process.env.log.critical('cannot start', { error: error.message })
      })
  }

  /** The control calls that glusterd sends to a brick that has started. */
  #configureFeatures(graph: Graph): void {
    const { quota, options } = this.definition
    if (options.get('features.bitrot') === 'on')
      controlOf(graph, 'features/bitrot-stub')?.bitrot({
        settings: { ...BITROT, compared: this.plan.setSize > 1 },
      })
    if (quota === undefined) return
    // As the only set, a brick needs no totals from the others.
    const settings = { version: 1, sets: 1, scale: 1 }
    const request = { settings, limits: quota.limits, measure: [], waitMs: 0, urgent: false }
    // The reply waits for the disk, which needs the timeline to run.
    controlOf(graph, 'features/quota')
      ?.['quota-report'](request)
      .catch(() => {})
  }

  #client(
    name: string,
    info: Pick<ProcessInfo, 'name'> & Partial<ProcessInfo>,
    top?: AnyXlatorDefinition,
    mountPlan?: MountPlan,
  ): SimulatedClient {
    const host = this.hosts.add(`${this.#prefix}${name}`)
    const definitions = top === undefined ? [] : [{ ...top, type: 'testing/top' }]
    const options = this.#boot(host, { process: { hostname: name, ...info }, definitions })
    const mount = mountPlan && new SimulatedMount(this.#kernel(host, mountPlan), mountPlan, options)
    const holder = mount ?? { process: new GraphProcess(options) }
    return Object.defineProperties(host, {
      mount: { value: mount, configurable: true },
      process: { get: () => holder.process, configurable: true },
      volume: { get: () => holder.process.volume, configurable: true },
    }) as SimulatedClient
  }

  /** It runs on while the mount's process is paused. */
  #kernel(host: Host, { pageBytes }: MountPlan): Kernel {
    const rng = new SeededRandom(this.plan.seed, `kernel ${host.name}`)
    const latency = (): number =>
      rng.between(0, rng.chance(0.02) ? WAKE_MS_MAX.preempted : WAKE_MS_MAX.usual)
    return new Kernel({ clock: this.timeline.clock(() => host.up), latency, pageBytes })
  }

  #boot(
    host: Host,
    options: Pick<GraphProcessOptions, 'process'> & Partial<GraphProcessOptions>,
  ): GraphProcessOptions {
    return {
      ...options,
      env: this.hosts.boot(host),
      xlatorOptions: xlatorOptionsOf(this.plan),
      definitions: [smallShards(this.plan), ...(options.definitions ?? [])],
    }
  }
}

export function healersOf(graph: Graph): Healer[] {
  return [...graph.xlators()].flatMap(({ xlator }) => healerOf(xlator) ?? [])
}

/** Undefined if the brick is not part of the definition. */
function volfileOf({ name }: SimulatedBrick, definition: Volume): string | undefined {
  const index = definition.bricks.findIndex(({ hostname }) => hostname === name)
  const place = { workDirectory: `/${name}/glusterd`, peer: name }
  return index < 0 ? undefined : brickVolfile(definition, index, place)
}
