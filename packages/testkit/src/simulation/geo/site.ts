/** Site: one of the two volumes of a simulated session, and the processes that use it. */

import { type AnyXlatorDefinition, type Env, gfidText } from '@ashlar/core'
import { xlators } from '@ashlar/host'
import { SeededRandom } from '../../seeded-random.ts'
import { TestVolume } from '../../test-volume.ts'
import { type Host, type SimulatedHosts } from '../hosts.ts'
import { Disk } from '../disk.ts'
import { healIndex } from '../heal-index.ts'
import { simulatedStorage } from '../storage.ts'
import { type Layer, layerText } from '../volume-model.ts'
import { MemoryJournalStore, simulatedJournal } from './journal.ts'

const PORT = 49_152
const SHARD = xlators.get('features/shard') as AnyXlatorDefinition
/** With blocks that are small enough for the files of the workload to have several. */
const SMALL_SHARDS = {
  ...SHARD,
  options: { ...SHARD.options, 'shard-block-size': { kind: 'size', default: '16KB', doc: '' } },
} as AnyXlatorDefinition

export interface SitePlan {
  readonly kind: 'distribute' | 'replicate' | 'disperse' | 'stripe'
  /** Subvolumes of distribute at the start. */
  readonly subvolumes: number
  readonly sharded: boolean
  readonly journalBytes: number
}

export interface SiteBrick {
  readonly host: Host
  readonly disk: Disk
  readonly journal: MemoryJournalStore
}

export interface SiteProcess {
  readonly host: Host
  readonly volume: TestVolume
}

const WIDTHS = { distribute: 1, replicate: 3, disperse: 3, stripe: 2 } as const

export class Site {
  readonly name: string
  readonly plan: SitePlan
  readonly bricks: SiteBrick[] = []
  readonly #hosts: SimulatedHosts
  #healer: SiteProcess | undefined

  constructor(hosts: SimulatedHosts, name: string, plan: SitePlan) {
    this.#hosts = hosts
    this.name = name
    this.plan = plan
  }

  get isRedundant(): boolean {
    return this.plan.kind === 'replicate' || this.plan.kind === 'disperse'
  }

  get subvolumes(): number {
    return this.bricks.length / WIDTHS[this.plan.kind]
  }

  get isHealed(): boolean {
    return this.bricks.every(({ disk }) => disk.pending.size + disk.dirty.size === 0)
  }

  /** Processes that were started earlier do not see the new bricks. */
  async addSubvolumes(count: number): Promise<void> {
    const hosts = this.#hosts
    for (let added = 0; added < count * WIDTHS[this.plan.kind]; added++) {
      const host = hosts.add(`${this.name}-brick-${this.bricks.length}`)
      const rng = new SeededRandom(hosts.seed, `disk ${host.name}`)
      const brick = {
        host,
        disk: new Disk({ name: host.name, env: hosts.env(host), rng }),
        journal: new MemoryJournalStore(),
      }
      this.bricks.push(brick)
      await this.startBrick(brick)
    }
    if (this.#healer !== undefined) hosts.kill(this.#healer.host, true)
    if (this.isRedundant) this.#healer = await this.join(`healer-${this.bricks.length}`, 'healer')
  }

  async startBrick({ host, disk, journal }: SiteBrick): Promise<void> {
    const layers: Layer[] = [
      { name: 'storage', type: 'testing/simulated-storage', subvolumes: [] },
      { name: 'journal', type: 'testing/journal', subvolumes: ['storage'] },
      { name: 'locks', type: 'features/locks', subvolumes: ['journal'] },
      { name: 'index', type: 'testing/heal-index', subvolumes: ['locks'] },
      {
        name: 'server',
        type: 'protocol/server',
        options: { 'listen-port': String(PORT), 'auth.addr.index.allow': '*' },
        subvolumes: ['index'],
      },
    ]
    const env = this.#hosts.boot(host)
    await TestVolume.start({
      brick: true,
      env,
      uuid: gfidText(env.random.uuid()),
      definitions: [
        ...xlators.values(),
        simulatedStorage(disk),
        simulatedJournal(disk, journal, this.plan.journalBytes),
        healIndex(disk),
      ],
      volfile: layers.map(layerText).join('\n'),
    })
  }

  stopBrick({ host, disk, journal }: SiteBrick, power: boolean): void {
    this.#hosts.kill(host, !power)
    if (!power) return
    disk.lose()
    journal.forgetState()
  }

  /** Starts a process on the host `name`, which must not have one. */
  async join(
    name: string,
    role: 'client' | 'healer' | 'rebalance' | 'geo',
  ): Promise<SiteProcess & { env: Env }> {
    const host = this.#hosts.add(`${this.name}-${name}`)
    const env = this.#hosts.boot(host)
    const volume = await TestVolume.start({
      env,
      uuid: gfidText(env.random.uuid()),
      definitions: [...xlators.values(), SMALL_SHARDS],
      volfile: this.#layers(role).map(layerText).join('\n'),
    })
    volume.ctx = { ...volume.ctx, lkOwner: host.name }
    return { host, volume, env }
  }

  #layers(role: string): Layer[] {
    const { name, plan } = this
    const width = WIDTHS[plan.kind]
    const clients = this.bricks.map(
      ({ host }, index): Layer => ({
        name: `${name}-client-${index}`,
        type: 'protocol/client',
        options: {
          'remote-host': host.name,
          'remote-port': String(PORT),
          'remote-subvolume': 'index',
          'ping-timeout': '5',
        },
        subvolumes: [],
      }),
    )
    const sets = Array.from({ length: width === 1 ? 0 : this.subvolumes }, (_, index): Layer => {
      const subvolumes = clients.slice(index * width, (index + 1) * width).map(each => each.name)
      const healing = {
        'iam-self-heal-daemon': role === 'healer' ? 'yes' : 'off',
        'heal-timeout': '60',
      }
      const options = {
        distribute: {},
        replicate: {
          ...healing,
          ...(role === 'geo' && { 'lookup-all-bricks': 'on' }),
          'afr-pending-xattr': subvolumes.join(','),
          'volume-id': gfidText(new SeededRandom(0, name).uuid()),
        },
        disperse: { ...healing, redundancy: '1' },
        stripe: { 'block-size': '6000' },
      }[plan.kind]
      return {
        name: `${name}-${plan.kind}-${index}`,
        type: `cluster/${plan.kind}`,
        options,
        subvolumes,
      }
    })
    const types =
      role === 'healer'
        ? ['debug/io-stats']
        : [
            'cluster/distribute',
            ...(role === 'rebalance'
              ? []
              : [...(plan.sharded ? ['features/shard'] : []), 'features/utime']),
          ]
    let below = (sets.length > 0 ? sets : clients).map(each => each.name)
    const above = types.map((type): Layer => {
      const layer = {
        name: `${name}-${type === 'cluster/distribute' ? 'dht' : type.split('/')[1]}`,
        type,
        subvolumes: below,
      }
      below = [layer.name]
      return layer
    })
    return [...clients, ...sets, ...above]
  }
}
