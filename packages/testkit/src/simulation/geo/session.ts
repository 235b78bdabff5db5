/**
 * The shape `geo-replication`: clients change a primary while the worker, the receiver, bricks, whole sites and the
 * link fail, and while the primary grows. At each checkpoint, taken at rest, the secondary must equal it.
 * Some runs end with the loss of the primary, and the promotion of the secondary.
 */

import { createHash } from 'node:crypto'
import { controlOf } from '@ashlar/host'
import {
  GEO_CONSUMER,
  GeoReceiver,
  GeoWorker,
  rollBackSecondary,
  type WorkerSettings,
} from '@ashlar/services'
import { type Rebalancer, rebalancerOf } from '@ashlar/xlators'
import { SeededRandom } from '../../seeded-random.ts'
import { good } from '../../test-volume.ts'
import { describeTree, TreeChurn } from '../../tree-churn.ts'
import type { SimulatedClient } from '../cluster.ts'
import { SimulatedHosts } from '../hosts.ts'
import { CELLS_MAX } from '../oracle/cells.ts'
import { shrinkLimits } from '../shrunk-limits.ts'
import type { Simulation } from '../simulate.ts'
import { Site, type SitePlan } from './site.ts'

const RECEIVER_PORT = 24_008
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
/** The worker trusts the times of a file that has not changed for five minutes. */
const QUIET_MS = 310_000
const TABLES = ['/table.0', '/table.1', '/table.2']
const TABLE_BYTES = 4096
/** More than one command carries. */
const LARGE_BYTES = 300 * 1024
const INCIDENTS = {
  worker: 3,
  receiver: 3,
  link: 3,
  silence: 1,
  primary: 3,
  secondary: 3,
  power: 1,
  cursor: 1,
  blackout: 2,
}

export function simulateGeoReplication(seed: number): Promise<Simulation> {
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
  #worker!: { readonly host: SimulatedClient; readonly worker: GeoWorker }
  #receiver!: SimulatedClient
  #clients: { client: SimulatedClient; churn: TreeChurn }[] = []
  #operations = 0
  #migrated = 0

  constructor(seed: number) {
    const rng = new SeededRandom(seed, 'geo-replication')
    const plan = (): SitePlan => ({
      kind: rng.weighted({ distribute: 3, replicate: 3, disperse: 2, stripe: 1 }),
      subvolumes: rng.chance(0.4) ? 2 : 1,
      sharded: rng.chance(0.25),
    })
    const limits = shrinkLimits(seed, FILE_BYTES / CELLS_MAX)
    this.#rng = rng
    this.#hosts = new SimulatedHosts(seed, text => this.#note(text), limits)
    this.#primary = new Site(this.#hosts, 'primary', plan())
    this.#secondary = new Site(this.#hosts, 'secondary', plan())
    this.#settings = {
      ...{ session: 'session', worker: 'server', primary: 'primary', secondary: 'secondary' },
      ...{ bytesPerSecond: rng.pick([0, 0, 200_000]), compress: rng.chance(0.5), jobs: 1 },
      ...{ ignoreDeletes: false, xattrs: true, acls: true, distrust: false, checkpoint: null },
      addresses: [],
      snapshot: null,
      intervalMs: IDLE_INTERVAL_MS,
    }
  }

  async run(): Promise<Simulation> {
    const { timeline } = this.#hosts
    const description = [this.#primary, this.#secondary]
      .map(({ plan }) => `${plan.sharded ? 'sharded ' : ''}${plan.subvolumes} x ${plan.kind}`)
      .join(' to ')
    this.#note(description)
    if (!(await this.#hosts.run(() => this.#scenario(), EPOCHS * 1_000_000)))
      this.#problems.push('hang: the simulation hangs')
    this.#problems.push(...this.#hosts.bugs.map(bug => `no-bug: ${bug}`))
    return {
      description,
      problems: this.#problems,
      knownFaults: [],
      lines: this.#lines,
      excerpt: this.#lines.filter(line => line.includes(' --- ')),
      digest: createHash('sha256').update(this.#lines.join('\n')).digest('hex'),
      operations: this.#operations,
      disturbed: 0,
      crossed: [...this.#hosts.crossed],
      heals: this.#hosts.heals,
      events: timeline.count,
      migrated: this.#migrated,
    }
  }

  async #scenario(): Promise<void> {
    const rng = this.#rng
    for (const site of [this.#primary, this.#secondary]) await site.cluster.start()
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
    // Only ext4's fdatasync leaves out the xattr that has a file's times.
    const overwrites = rng.chance(this.#primary.cluster.plan.fileSystem === 'ext4' ? 0.9 : 0.1)
    if (this.#problems.length === 0 && overwrites) await this.#overwriteBeforeBlackout()
    if (this.#problems.length === 0 && rng.chance(0.3)) await this.#disaster()
  }

  /** The primary is lost during a round, perhaps with the secondary's power. No file may be partly written. */
  async #disaster(): Promise<void> {
    const [rng, hosts] = [this.#rng, this.#hosts]
    await this.#mount()
    const { volume } = (this.#clients[0] as { client: SimulatedClient }).client
    const write = async (path: string, letter: string, offset: number): Promise<void> => {
      if (!(await volume.lookup(path)).ok) good(await volume.mknod(path))
      using fd = await volume.open(path)
      good(await volume.writeFd(fd, letter.repeat(LARGE_BYTES), offset))
    }
    const large = async (site: Site): Promise<string[]> =>
      (await this.#tree(site)).filter(line => line.startsWith('/large.'))
    await write('/large.old', 'o', 0)
    await this.#checkpoint(EPOCHS + 2)
    hosts.kill(this.#worker.host, true)
    const before = await large(this.#secondary)
    await write('/large.old', 'n', rng.integer(LARGE_BYTES))
    if (rng.chance(0.5)) await write('/large.new', 'n', 0)
    await this.#pause(REST_MS)
    const whole = [...before, ...(await large(this.#primary))]
    await this.#startWorker()
    const { worker, host } = this.#worker
    const sentBytes = rng.integer(
      worker.status.sentBytes + (this.#settings.compress ? 1500 : LARGE_BYTES),
    )
    for (let ms = 0; ms < 10_000 && !(this.#isBusy() && worker.status.sentBytes > sentBytes); ms++)
      await this.#pause(1)
    await this.#pause(rng.between(0, 20))
    this.#note('--- the primary is lost')
    hosts.kill(host, false)
    if (rng.chance(0.5)) await this.#blackout(this.#secondary, () => this.#pause(100))
    else hosts.kill(this.#receiver, true)
    const { env, graph } = (await this.#secondary.startUncached('promotion')).process
    await this.#pause(REST_MS)
    const report = await rollBackSecondary(env, graph, { hasWorm: false, epoch: '' })
    this.#note(`--- promoted: ${JSON.stringify(report)}`)
    const after = await large(this.#secondary)
    if (!after.some(line => line.startsWith('/large.old ')))
      this.#problems.push('data: the promoted secondary lacks /large.old')
    for (const line of after.filter(each => !whole.includes(each)))
      this.#problems.push(`data: the promoted secondary has a partly written ${line}`)
  }

  /** A database overwrites quiet files and syncs their data. Then the primary loses power, with its journals. */
  async #overwriteBeforeBlackout(): Promise<void> {
    const rng = this.#rng
    const { volume } = (this.#clients[0] as { client: SimulatedClient }).client
    for (const path of TABLES) await volume.write(path, 'o'.repeat(TABLE_BYTES))
    await this.#pause(QUIET_MS)
    // The kernels have written the files back by now.
    for (const { disk } of this.#primary.cluster.bricks) disk.files.syncAll()
    await this.#checkpoint(EPOCHS)
    for (const path of rng.shuffled(TABLES).slice(rng.integer(TABLES.length))) {
      const fd = await volume.open(path)
      good(await volume.writeFd(fd, 'new', rng.integer(TABLE_BYTES - 3)))
      good(await volume.top.fsync(volume.ctx, { fd, datasync: true }))
      this.#note(`${path} is overwritten`)
    }
    await this.#pause(rng.between(0, rng.pick([1, 1, 300, 3000])))
    await this.#blackout(this.#primary, () => this.#pause(rng.between(0, 5000)))
    await this.#startWorker()
    await this.#checkpoint(EPOCHS + 1)
  }

  /** All machines of a site lose power. Its bricks and its self-heal daemon start again. */
  async #blackout({ cluster }: Site, outage: () => Promise<void>): Promise<void> {
    this.#note(`--- all machines of the ${cluster.definition.name} lose power`)
    for (const host of [...cluster.clients, ...cluster.daemons]) cluster.stopClient(host, false)
    for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
    await outage()
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await cluster.startHealer()
  }

  async #mount(): Promise<void> {
    const { seed } = this.#hosts
    for (const { client } of this.#clients.splice(0)) this.#hosts.kill(client, true)
    while (this.#clients.length < 2) {
      const client = await this.#primary.cluster.addClient()
      await this.#pause(100)
      await client.volume.lookup('/')
      const rng = new SeededRandom(seed, client.name)
      this.#clients.push({ client, churn: new TreeChurn(client.volume, rng, FILE_BYTES) })
    }
  }

  async #churn(): Promise<void> {
    const work = async ({ churn, client }: { churn: TreeChurn; client: SimulatedClient }) => {
      for (let step = 0; step < STEPS; step++) {
        await this.#pause(this.#rng.between(0, STEP_MS_MAX))
        this.#note(`${client.name} ${await churn.step()}`)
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
        hosts.kill(kind === 'worker' ? this.#worker.host : this.#receiver, true)
        await outage()
        await (kind === 'worker' ? this.#startWorker() : this.#startReceiver())
      } else if (kind === 'link' || kind === 'silence') {
        const ends = [this.#worker.host.name, this.#receiver.name] as const
        hosts.network.set(...ends, kind === 'link' ? 'cut' : 'silent')
        await outage()
        hosts.network.set(...ends, 'good')
      } else if (kind === 'blackout') {
        await this.#blackout(this.#secondary, outage)
        await this.#startReceiver()
      } else if (kind === 'cursor') {
        // As after an overflow of the journal.
        const graph = rng.pick(this.#primary.cluster.bricks).process?.graph
        controlOf(graph, 'features/changelog')?.['retain-consumers']({
          consumers: GEO_CONSUMER,
          ids: [],
        })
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
    const brick = this.#rng.pick(site.cluster.bricks)
    this.#note(`--- ${brick.name} stops`)
    site.cluster.stopBrick(brick, kind === 'power')
    await outage()
    await site.cluster.startBrick(brick)
  }

  #isBusy(): boolean {
    const { entries, data, meta } = this.#worker.worker.status.pending
    return entries + data + meta > 0
  }

  /** glusterd replaces the worker when the bricks change. */
  async #addBricks(): Promise<void> {
    this.#note('--- add-brick')
    await this.#primary.addSubvolume()
    this.#hosts.kill(this.#worker.host, true)
    await this.#mount()
    await this.#startWorker()
  }

  async #rebalance(): Promise<void> {
    const host = await this.#primary.startRebalance()
    const { volume } = host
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
    const host = await this.#primary.startUncached('worker')
    const worker = new GeoWorker(host.process.env, host.process.graph, () => this.#settings)
    this.#worker = { host, worker }
    worker
      .run()
      .catch((bug: Error) => this.#problems.push(`no-bug: the worker threw: ${bug.stack}`))
  }

  async #startReceiver(): Promise<void> {
    this.#receiver = await this.#secondary.startUncached('receiver')
    const { name, process } = this.#receiver
    const address = { host: name, port: RECEIVER_PORT }
    this.#settings = { ...this.#settings, addresses: [address] }
    await this.#pause(100)
    await new GeoReceiver(process.env, process.graph).listen(address)
  }

  async #checkpoint(epoch: number): Promise<void> {
    await this.#pause(REST_MS)
    await this.#healed(this.#primary)
    const id = `checkpoint ${epoch}`
    this.#note(`--- ${id}`)
    this.#settings = { ...this.#settings, checkpoint: { id, time: 0 } }
    const { worker } = this.#worker
    if (!(await this.#until(() => worker.status.checkpoint?.id === id, WAIT_MS_MAX)))
      return void this.#problems.push(
        `hang: ${id} is not reached: ${JSON.stringify(worker.status)}`,
      )
    const [primary = [], secondary = []] = await Promise.all(
      [this.#primary, this.#secondary].map(site => this.#tree(site)),
    )
    for (const line of primary.filter(each => !secondary.includes(each)))
      this.#problems.push(`data: ${id}: only the primary has ${line}`)
    for (const line of secondary.filter(each => !primary.includes(each)))
      this.#problems.push(`data: ${id}: only the secondary has ${line}`)
  }

  async #tree(site: Site): Promise<string[]> {
    const host = await site.startUncached('reader')
    const { volume } = host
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
    return this.#hosts.timeline.sleep(ms)
  }

  #note(text: string): void {
    this.#lines.push(`${this.#hosts.timeline.now.toFixed(1)} ${text}`)
  }
}
