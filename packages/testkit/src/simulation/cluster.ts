/**
 * SimulatedCluster: the bricks of a volume, clients of it, and its self-heal daemon, each with the
 * graph that it has in a process of its own, on one timeline and one network.
 */

import { gfidText } from '@ashlar/core'
import { type Healer, healerOf } from '@ashlar/xlators'
import { xlators } from '@ashlar/host'
import { TestVolume } from '../test-volume.ts'
import { SeededRandom } from '../seeded-random.ts'
import { Disk } from './disk.ts'
import { healIndex } from './heal-index.ts'
import { type Host, SimulatedHosts } from './hosts.ts'
import { modelOf } from './models/index.ts'
import type { SimulatedNetwork } from './network.ts'
import type { Plan } from './plan.ts'
import { simulatedStorage } from './storage.ts'
import type { Timeline } from './timeline.ts'
import { type Layer, layerText, type VolumeModel } from './volume-model.ts'

const VOLUME = 'gv0'
const PORT = 49_152

/** A brick: its disk, and its graph while it runs. */
export interface SimulatedBrick extends Host {
  disk: Disk
  volume: TestVolume | undefined
}

export interface SimulatedClient extends Host {
  readonly volume: TestVolume
}

export class SimulatedCluster {
  readonly plan: Plan
  readonly model: VolumeModel
  readonly timeline: Timeline
  readonly network: SimulatedNetwork
  readonly bricks: SimulatedBrick[] = []
  readonly clients: SimulatedClient[] = []
  readonly #hosts: SimulatedHosts
  readonly #volumeId: string
  #daemon: SimulatedClient | undefined
  /** Clients that there have been. */
  #joined = 0
  #rebalances = 0

  /** `trace` gets a line for everything that is logged. */
  constructor(plan: Plan, trace: (text: string) => void) {
    this.plan = plan
    this.model = modelOf(plan)
    this.#hosts = new SimulatedHosts(plan.seed, trace)
    this.timeline = this.#hosts.timeline
    this.network = this.#hosts.network
    this.#volumeId = gfidText(new SeededRandom(plan.seed, 'volume').uuid())
  }

  async start(): Promise<void> {
    for (let i = 0; i < this.plan.sets * this.plan.setSize; i++) {
      const name = `brick-${i}`
      const host = this.#hosts.add(name)
      const brick: SimulatedBrick = Object.assign(host, {
        disk: this.#disk(host, `disk ${name}`),
        volume: undefined,
      })
      this.bricks.push(brick)
      await this.startBrick(i)
    }
    this.#daemon = await this.#join('healer', true)
    for (let i = 0; i < this.plan.clients; i++) await this.addClient()
  }

  brick(index: number): SimulatedBrick {
    return this.bricks[index] as SimulatedBrick
  }

  /** Child name of a brick, as clients and changelogs have it. */
  childName(index: number): string {
    return `${VOLUME}-client-${index}`
  }

  async startBrick(index: number): Promise<void> {
    const brick = this.brick(index)
    if (brick.volume !== undefined) return
    const env = this.#hosts.boot(brick)
    const type = this.model.brickLayer(index)
    const below = type?.split('/')[1] ?? 'storage'
    const layer =
      type === undefined ? '' : `${layerText({ name: below, type, subvolumes: ['storage'] })}\n`
    brick.volume = await TestVolume.start({
      brick: true,
      env,
      uuid: gfidText(new SeededRandom(this.plan.seed, `${brick.name} ${brick.life}`).uuid()),
      definitions: [
        ...xlators.values(),
        simulatedStorage(brick.disk, this.plan.disperse?.undoLog),
        healIndex(brick.disk),
      ],
      volfile: `volume storage
  type testing/simulated-storage
end-volume
${layer}volume locks
  type features/locks
  subvolumes ${below}
end-volume
volume index
  type testing/heal-index
  subvolumes locks
end-volume
volume server
  type protocol/server
  option listen-port ${PORT}
  option auth.addr.index.allow *
  subvolumes index
end-volume`,
    })
  }

  /**
   * Kills a brick. `power`: its machine loses power, and unsynced data. Returns a description of
   * the losses.
   */
  stopBrick(index: number, power: boolean): string[] {
    const brick = this.brick(index)
    if (brick.volume === undefined) return []
    this.#hosts.kill(brick, !power)
    brick.volume = undefined
    return power ? brick.disk.lose() : []
  }

  /** An empty brick takes a brick's place, in the order in which glusterd does it. */
  async replaceBrick(index: number): Promise<void> {
    this.stopBrick(index, false)
    const brick = this.brick(index)
    brick.disk = this.#disk(brick, `new disk ${brick.name}`)
    await this.admitBrick(index)
  }

  /** Has the other bricks blame a stopped brick for the root, and starts it. */
  async admitBrick(index: number): Promise<void> {
    const healer = this.healers[Math.floor(index / this.plan.setSize)]
    const failed = await healer?.markEmpty(this.childName(index))
    if (failed !== undefined) throw new Error(`not marked as empty: ${failed.errno}`)
    await this.startBrick(index)
  }

  async addClient(): Promise<SimulatedClient> {
    const client = await this.#join(`client-${this.#joined++}`, false)
    this.clients.push(client)
    return client
  }

  /** `leaving`: the subvolume that it drains. */
  addRebalanceProcess(leaving: number | undefined): Promise<SimulatedClient> {
    const name = leaving === undefined ? undefined : this.#setLayers(false)[leaving]?.name
    const options = name === undefined ? {} : { 'decommissioned-bricks': name }
    return this.#join(`rebalance-${this.#rebalances++}`, false, options)
  }

  /** A client's process ends in the midst of its work. */
  stopClient(client: SimulatedClient, told: boolean): void {
    this.#hosts.kill(client, told)
  }

  get healer(): SimulatedClient {
    return this.#daemon as SimulatedClient
  }

  /** The healers of all sets, as the daemon has them. */
  get healers(): Healer[] {
    const { graph } = this.healer.volume
    return this.#setLayers(true).map(({ name }) => {
      const xlator = graph.xlator(name)
      return (xlator === undefined ? undefined : healerOf(xlator)) as Healer
    })
  }

  /** Whether a client has its connection to a brick. */
  reaches(client: SimulatedClient, index: number): boolean {
    return client.volume.graph.xlator(this.childName(index))?.dump?.()['ready'] === true
  }

  #disk(host: Host, seedName: string): Disk {
    const rng = new SeededRandom(this.plan.seed, seedName)
    return new Disk({ name: host.name, env: this.#hosts.env(host), rng })
  }

  async #join(
    name: string,
    daemon: boolean,
    distribute: Layer['options'] = {},
  ): Promise<SimulatedClient> {
    const host = this.#hosts.add(name)
    host.life = 1
    const volume = new TestVolume({
      env: this.#hosts.env(host),
      uuid: gfidText(new SeededRandom(this.plan.seed, `uuid ${name}`).uuid()),
      definitions: xlators.values(),
      volfile: this.#clientVolfile(daemon, distribute),
    })
    // One owner of locks for each client's programs.
    volume.ctx = { ...volume.ctx, lkOwner: name }
    await volume.graph.start()
    return Object.assign(host, { volume })
  }

  #setLayers(daemon: boolean): Layer[] {
    const { sets, setSize } = this.plan
    return Array.from({ length: sets }, (_, index) => {
      const members = Array.from({ length: setSize }, (_, i) => this.childName(index * setSize + i))
      return this.model.setLayer({
        volume: VOLUME,
        volumeId: this.#volumeId,
        index,
        members,
        daemon,
      })
    })
  }

  #clientVolfile(daemon: boolean, distribute: Layer['options'] = {}): string {
    const layers: Layer[] = this.bricks.map((brick, index) => ({
      name: this.childName(index),
      type: 'protocol/client',
      options: {
        'remote-host': brick.name,
        'remote-port': String(PORT),
        'remote-subvolume': 'index',
        ...this.plan.timeouts,
      },
      subvolumes: [],
    }))
    let tops: string[] = []
    const stack = (next: readonly Layer[]): void => {
      layers.push(...next)
      if (next.length > 0) tops = next.map(layer => layer.name)
    }
    const over = (name: string, type: string, options = {}): void =>
      stack([{ name, type, options, subvolumes: tops }])
    stack(this.#setLayers(daemon))
    if (daemon) over('glustershd', 'debug/io-stats')
    else {
      stack(this.model.groupLayers(VOLUME, tops))
      if (tops.length > 1) over(`${VOLUME}-dht`, 'cluster/distribute', distribute)
      over(`${VOLUME}-utime`, 'features/utime')
    }
    return layers.map(layerText).join('\n')
  }
}
