/**
 * The shape `geo-replication`: clients change a primary while the worker, the receiver, bricks and the
 * link fail, and while the primary grows. At each checkpoint, taken at rest, the secondary must equal it.
 */

import { createHash } from 'node:crypto'
import { delay } from '@ashlar/core'
import { GeoReceiver, GeoWorker, type WorkerSettings } from '@ashlar/services'
import { type Rebalancer, rebalancerOf } from '@ashlar/xlators'
import { SeededRandom } from '../../seeded-random.ts'
import { describeTree, TreeChurn } from '../../tree-churn.ts'
import { SimulatedHosts } from '../hosts.ts'
import { Site, type SitePlan, type SiteProcess } from './site.ts'

const RECEIVER = { host: 'secondary-receiver', port: 24_008 }
const EPOCHS = 2
const STEPS = 11
const STEP_MS_MAX = 120
const FILE_BYTES = 48 * 1024
/** For a step of the scenario. */
const WAIT_MS_MAX = 120_000
const HEAL_MS_MAX = 200_000
/** Longer than the delayed post-ops and the shards' delayed mtimes. */
const REST_MS = 3000
/** Rounds without changes only cost time. */
const IDLE_INTERVAL_MS = 3000
const INCIDENTS = {
  worker: 3,
  receiver: 3,
  link: 3,
  silence: 1,
  primary: 3,
  secondary: 3,
  power: 1,
}

export interface GeoSimulation {
  readonly description: string
  readonly problems: readonly string[]
  readonly lines: readonly string[]
  readonly digest: string
  readonly operations: number
  readonly events: number
  readonly migrated: number
}

export function simulateGeoReplication(seed: number): Promise<GeoSimulation> {
  return new GeoRun(seed).run()
}

class GeoRun {
  readonly #rng: SeededRandom
  readonly #hosts: SimulatedHosts
  readonly #primary: Site
  readonly #secondary: Site
  readonly #lines: string[] = []
  readonly #problems: string[] = []
  #settings: WorkerSettings
  #worker!: SiteProcess & { worker: GeoWorker }
  #receiver!: SiteProcess
  #clients: { process: SiteProcess; churn: TreeChurn }[] = []
  #operations = 0
  #migrated = 0

  constructor(seed: number) {
    const rng = new SeededRandom(seed, 'geo-replication')
    const plan = (): SitePlan => ({
      kind: rng.weighted({ distribute: 3, replicate: 3, disperse: 2, stripe: 1 }),
      subvolumes: rng.chance(0.4) ? 2 : 1,
      sharded: rng.chance(0.25),
      journalBytes: rng.chance(0.15) ? 2000 : 2 ** 30,
    })
    this.#rng = rng
    this.#hosts = new SimulatedHosts(seed, text => this.#note(text))
    this.#primary = new Site(this.#hosts, 'primary', plan())
    this.#secondary = new Site(this.#hosts, 'secondary', plan())
    this.#settings = {
      ...{ session: 'session', worker: 'server', primary: 'primary', secondary: 'secondary' },
      ...{ bytesPerSecond: rng.pick([0, 0, 200_000]), compress: rng.chance(0.5), jobs: 1 },
      ...{ ignoreDeletes: false, xattrs: true, acls: true, distrust: false, checkpoint: null },
      addresses: [RECEIVER],
      snapshot: null,
      intervalMs: IDLE_INTERVAL_MS,
    }
  }

  async run(): Promise<GeoSimulation> {
    const { timeline } = this.#hosts
    const description = [this.#primary, this.#secondary]
      .map(({ plan }) => `${plan.sharded ? 'sharded ' : ''}${plan.subvolumes} x ${plan.kind}`)
      .join(' to ')
    this.#note(description)
    let ended = false
    this.#scenario()
      .catch((bug: Error) => this.#problems.push(`the scenario threw: ${bug.stack}`))
      .finally(() => (ended = true))
    if (!(await timeline.run(EPOCHS * 1_000_000, () => ended)))
      this.#problems.push('something hangs')
    return {
      description,
      problems: this.#problems,
      lines: [...this.#lines, ...this.#problems],
      digest: createHash('sha256').update(this.#lines.join('\n')).digest('hex'),
      operations: this.#operations,
      events: timeline.count,
      migrated: this.#migrated,
    }
  }

  async #scenario(): Promise<void> {
    const rng = this.#rng
    for (const site of [this.#primary, this.#secondary])
      await site.addSubvolumes(site.plan.subvolumes)
    await this.#mount()
    await this.#churn()
    await this.#startReceiver()
    await this.#startWorker()
    const growsAt = rng.chance(0.4) ? rng.integer(EPOCHS) : -1
    for (let epoch = 0; epoch < EPOCHS && this.#problems.length === 0; epoch++) {
      if (epoch === growsAt) await this.#addBricks()
      await Promise.all([this.#churn(), this.#incidents(), epoch === growsAt && this.#rebalance()])
      await this.#checkpoint(epoch)
    }
  }

  async #mount(): Promise<void> {
    const { seed } = this.#hosts
    for (const { process } of this.#clients) this.#hosts.kill(process.host, true)
    this.#clients = []
    for (const name of ['client-0', 'client-1']) {
      const process = await this.#primary.join(name, 'client')
      await this.#pause(100)
      await process.volume.lookup('/')
      const rng = new SeededRandom(seed, `${name} ${process.host.life}`)
      this.#clients.push({ process, churn: new TreeChurn(process.volume, rng, FILE_BYTES) })
    }
  }

  async #churn(): Promise<void> {
    const work = async ({ churn, process }: { churn: TreeChurn; process: SiteProcess }) => {
      for (let step = 0; step < STEPS; step++) {
        await this.#pause(this.#rng.between(0, STEP_MS_MAX))
        this.#note(`${process.host.name} ${await churn.step()}`)
        this.#operations += 1
      }
    }
    this.#settings = { ...this.#settings, intervalMs: this.#rng.pick([150, 400]) }
    await Promise.all(this.#clients.map(work))
    this.#settings = { ...this.#settings, intervalMs: IDLE_INTERVAL_MS }
  }

  /** One after the other, so that no set loses two bricks. */
  async #incidents(): Promise<void> {
    const [rng, hosts] = [this.#rng, this.#hosts]
    for (let left = rng.integer(4); left > 0; left--) {
      await this.#pause(rng.between(0, (STEPS * STEP_MS_MAX) / 3))
      // The receiver's work is a small part of the time, and is the interesting moment.
      for (let waited = 0; waited < 100 && !this.#isBusy(); waited++) await this.#pause(5)
      await this.#pause(rng.between(0, 10))
      const kind = rng.weighted(INCIDENTS)
      const outage = (): Promise<void> =>
        this.#pause(rng.between(0, rng.chance(0.1) ? 40_000 : 500))
      this.#note(`--- ${kind} fails`)
      if (kind === 'worker' || kind === 'receiver') {
        hosts.kill((kind === 'worker' ? this.#worker : this.#receiver).host, true)
        await outage()
        await (kind === 'worker' ? this.#startWorker() : this.#startReceiver())
      } else if (kind === 'link' || kind === 'silence') {
        const ends = [this.#worker.host.name, RECEIVER.host] as const
        hosts.network.set(...ends, kind === 'link' ? 'cut' : 'silent')
        await outage()
        hosts.network.set(...ends, 'good')
      } else await this.#failBrick(kind, outage)
    }
  }

  /** A primary without redundancy would lose its own consistency, so its bricks do not fail. */
  async #failBrick(
    kind: 'primary' | 'secondary' | 'power',
    outage: () => Promise<void>,
  ): Promise<void> {
    const onPrimary = kind === 'primary' || (kind === 'power' && this.#rng.chance(0.5))
    const site = onPrimary && this.#primary.isRedundant ? this.#primary : this.#secondary
    if (site.isRedundant && !site.isHealed && !(await this.#healed(site))) return
    const brick = this.#rng.pick(site.bricks)
    this.#note(`--- ${brick.host.name} stops`)
    site.stopBrick(brick, kind === 'power')
    await outage()
    await site.startBrick(brick)
  }

  #isBusy(): boolean {
    const { entries, data, meta } = this.#worker.worker.status.pending
    return entries + data + meta > 0
  }

  /** glusterd replaces the worker when the bricks change. */
  async #addBricks(): Promise<void> {
    this.#note('--- add-brick')
    await this.#primary.addSubvolumes(1)
    this.#hosts.kill(this.#worker.host, true)
    await this.#mount()
    await this.#startWorker()
  }

  async #rebalance(): Promise<void> {
    const { host, volume } = await this.#primary.join('rebalance', 'rebalance')
    const shares = Array.from({ length: this.#primary.subvolumes }, (_, subvolume) => ({
      subvolume,
      part: 0,
      parts: 1,
    }))
    const job = { kind: 'rebalance', force: true, commitHash: 2, shares } as const
    const rebalancer = rebalancerOf(volume.graph, job, undefined) as Rebalancer
    await rebalancer.run()
    await volume.stop()
    this.#hosts.kill(host, true)
    this.#migrated += rebalancer.checkpoint.files
  }

  async #startWorker(): Promise<void> {
    const process = await this.#primary.join('worker', 'geo')
    const worker = new GeoWorker(process.env, process.volume.graph, () => this.#settings)
    this.#worker = { ...process, worker }
    worker.run().catch((bug: Error) => this.#problems.push(`the worker threw: ${bug.stack}`))
  }

  async #startReceiver(): Promise<void> {
    const process = await this.#secondary.join('receiver', 'geo')
    this.#receiver = process
    await this.#pause(100)
    await new GeoReceiver(process.env, process.volume.graph).listen(RECEIVER)
  }

  async #checkpoint(epoch: number): Promise<void> {
    await this.#pause(REST_MS)
    await this.#healed(this.#primary)
    const id = `checkpoint ${epoch}`
    this.#note(`--- ${id}`)
    this.#settings = { ...this.#settings, checkpoint: { id, time: 0 } }
    const { worker } = this.#worker
    if (!(await this.#until(() => worker.status.checkpoint?.id === id, WAIT_MS_MAX)))
      return void this.#problems.push(`${id} is not reached: ${JSON.stringify(worker.status)}`)
    const [primary = [], secondary = []] = await Promise.all(
      [this.#primary, this.#secondary].map(site => this.#tree(site)),
    )
    for (const line of primary.filter(each => !secondary.includes(each)))
      this.#problems.push(`${id}: only the primary has ${line}`)
    for (const line of secondary.filter(each => !primary.includes(each)))
      this.#problems.push(`${id}: only the secondary has ${line}`)
  }

  async #tree(site: Site): Promise<string[]> {
    const { host, volume } = await site.join('reader', 'geo')
    await this.#pause(100)
    const lines = await describeTree(volume)
    await volume.stop()
    this.#hosts.kill(host, true)
    return lines
  }

  #healed(site: Site): Promise<boolean> {
    return this.#until(() => site.isHealed, HEAL_MS_MAX)
  }

  async #until(condition: () => boolean, limitMs: number): Promise<boolean> {
    const endsAt = this.#hosts.timeline.now + limitMs
    while (!condition() && this.#hosts.timeline.now < endsAt) await this.#pause(100)
    return condition()
  }

  #pause(ms: number): Promise<void> {
    return delay(
      this.#hosts.timeline.clock(() => true),
      ms,
    )
  }

  #note(text: string): void {
    this.#lines.push(`${this.#hosts.timeline.now.toFixed(1)} ${text}`)
    if (text.includes(' C ')) this.#problems.push(`critical: ${text}`)
  }
}
