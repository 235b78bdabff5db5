/** A simulated volume for a directed test, which chooses every fault and call itself. */

import { assert, SpecialPid } from '@ashlar/core'
import type { BridgeOptions } from '@ashlar/fuse'
import { changed, grown, leafCount, rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { rebalancerOf } from '@ashlar/xlators'
import { type SimulatedClient, SimulatedCluster } from './cluster.ts'
import type { SimulatedMount } from './mount/mount.ts'
import type { Plan } from './plan.ts'

/** Longer than a ping timeout, a reconnect and a sweep of the self-heal daemon. */
const SETTLE_MS = 90_000

type Rebalancer = NonNullable<ReturnType<typeof rebalancerOf>>
type Job = Parameters<typeof rebalancerOf>[1]
type Files = SimulatedCluster['bricks'][number]['disk']['files']
type Dice = Parameters<Files['losePower']>[0]

/** With these dice, a disk loses everything that it has not synced. */
export const LOSE_ALL: Dice = { integer: () => 0, chance: () => false }

/** Lets `dice` instead of the seed decide what each power failure of this disk loses. */
export function chooseLosses(files: Files, dice: Dice): void {
  files.losePower = files.losePower.bind(files, dice)
}

export class DirectedVolume {
  readonly cluster: SimulatedCluster

  private constructor(plan: Plan) {
    this.cluster = new SimulatedCluster(plan, () => {})
  }

  /** Resolves when all clients are connected. */
  static async start(plan: Plan): Promise<DirectedVolume> {
    const volume = new DirectedVolume(plan)
    await volume.cluster.start()
    await volume.pass(200)
    return volume
  }

  client(index: number): SimulatedClient {
    return this.cluster.clients[index] as SimulatedClient
  }

  /** Adds a client with a mount. */
  async mount(
    options: BridgeOptions = {},
  ): Promise<SimulatedClient & { readonly mount: SimulatedMount }> {
    const client = await this.cluster.addClient({ options, pageBytes: 4096 })
    const mounted = client as SimulatedClient & { readonly mount: SimulatedMount }
    await this.pass(200)
    await this.finish(mounted.mount.start())
    return mounted
  }

  /** Runs the timeline until the call has ended. Returns false if that takes more than `ms`. */
  endsWithin(ms: number, call: Promise<unknown>): Promise<boolean> {
    const { timeline } = this.cluster
    let ended = false
    void Promise.allSettled([call]).then(() => (ended = true))
    return timeline.run(timeline.now + ms, () => ended)
  }

  async pass(ms = SETTLE_MS): Promise<void> {
    const { timeline } = this.cluster
    await timeline.run(timeline.now + ms)
  }

  /** Runs the timeline until the call has ended. Throws if it hangs. */
  async finish<T>(call: Promise<T>): Promise<T> {
    if (!(await this.endsWithin(SETTLE_MS, call))) throw new Error('a call hangs')
    return call
  }

  /** Adds a subvolume of distribute, of which only these clients learn. */
  async addSubvolume(informed: readonly SimulatedClient[]): Promise<void> {
    const { cluster } = this
    const { bricks } = cluster.definition
    const added = Array.from({ length: leafCount(cluster.definition) }, (_, index) =>
      cluster.newBrick(`gv0-client-${bricks.length + index}`),
    )
    cluster.publish(grown(changed(cluster.definition, { bricks: [...bricks, ...added] })))
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    for (const client of informed) await this.finish(cluster.update(client))
  }

  newRebalancer(kind: 'rebalance' | 'fix-layout' = 'rebalance'): Promise<Rebalancer> {
    const { definition, sets } = this.cluster
    const shares = sets.map((_, subvolume) => ({ subvolume, part: 0, parts: 1 }))
    return this.#newJob(rebalanceVolfile(definition), { kind, shares })
  }

  /** One server's part of a remove-brick, of which the clients do not learn. */
  newDrain(subvolume: number, part = 0, parts = 1): Promise<Rebalancer> {
    const { definition, plan } = this.cluster
    const bricks = definition.bricks.map((brick, index) => ({
      ...brick,
      decommissioned: Math.floor(index / plan.setSize) === subvolume,
    }))
    const volfile = rebalanceVolfile(changed(definition, { bricks }))
    return this.#newJob(volfile, { kind: 'remove-brick', shares: [{ subvolume, part, parts }] })
  }

  async #newJob(volfile: string, job: Pick<Job, 'kind' | 'shares'>): Promise<Rebalancer> {
    const { process } = await this.cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
    await this.pass(1000)
    const rebalancer = rebalancerOf(process.graph, { force: true, commitHash: 7, ...job })
    assert(rebalancer !== undefined, 'the graph has a distribute translator')
    return rebalancer
  }

  async rebalance(): Promise<void> {
    await this.finish((await this.newRebalancer()).run())
    await this.pass(5000)
  }

  /** All bricks lose power and whatever was not synced, and start again. The clients survive. */
  async blackout(): Promise<void> {
    const { cluster } = this
    for (const brick of cluster.bricks) {
      chooseLosses(brick.disk.files, LOSE_ALL)
      cluster.stopBrick(brick, true)
    }
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await this.pass()
  }

  /** Kills and restarts every brick in turn, with a heal after each. */
  async restartInTurn(): Promise<void> {
    for (const index of this.cluster.bricks.keys()) {
      this.cluster.stopBrick(index, false)
      await this.pass(6000)
      await this.cluster.startBrick(index)
      await this.pass(10_000)
    }
  }
}
