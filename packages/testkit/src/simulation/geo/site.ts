/** Site: one of the two volumes of a simulated session, and the processes that use it. */

import { SpecialPid } from '@ashlar/core'
import {
  changed,
  distributeCount,
  leafCount,
  rebalanceVolfile,
  uncachedGraph,
} from '@ashlar/glusterd/volumes'
import { type SimulatedClient, SimulatedCluster } from '../cluster.ts'
import type { SimulatedHosts } from '../hosts.ts'
import { makePlan } from '../plan.ts'
import { pendingHeals } from '../stored.ts'

export interface SitePlan {
  readonly kind: 'distribute' | 'replicate' | 'disperse' | 'stripe'
  /** Subvolumes of distribute at the start. */
  readonly subvolumes: number
  readonly sharded: boolean
}

export class Site {
  readonly plan: SitePlan
  readonly cluster: SimulatedCluster

  constructor(hosts: SimulatedHosts, name: string, plan: SitePlan) {
    const { kind, subvolumes, sharded } = plan
    const bare = makePlan(hosts.seed, { shape: 'distribute' })
    this.plan = plan
    this.cluster = new SimulatedCluster(
      {
        ...bare,
        clients: 0,
        setSize: this.isRedundant ? 3 : 1,
        sets: subvolumes * (kind === 'stripe' ? 2 : 1),
        stripe: kind === 'stripe' ? { count: 2, coalesce: true } : undefined,
        disperse: kind === 'disperse' ? { redundancy: 1, undoLog: 'sync' } : undefined,
        blockBytes: 16 * 1024,
        volumeOptions: { ...bare.volumeOptions, ...(sharded && { 'features.shard': 'on' }) },
      },
      () => {},
      { hosts, name },
    )
  }

  get isRedundant(): boolean {
    return this.plan.kind === 'replicate' || this.plan.kind === 'disperse'
  }

  get subvolumes(): number {
    return distributeCount(this.cluster.definition)
  }

  get isHealed(): boolean {
    return this.cluster.bricks.every(brick => pendingHeals(brick).length === 0)
  }

  /** Clients that were started earlier do not see the new bricks. */
  async addSubvolume(): Promise<void> {
    const { cluster } = this
    const { name, bricks } = cluster.definition
    const added = Array.from({ length: leafCount(cluster.definition) }, (_, n) =>
      cluster.newBrick(`${name}-client-${bricks.length + n}`),
    )
    cluster.publish(changed(cluster.definition, { bricks: [...bricks, ...added] }))
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
  }

  /** Starts a process with the graph that geo-replication uses. */
  startUncached(name: string): Promise<SimulatedClient> {
    const volfile = uncachedGraph(this.cluster.definition).print()
    return this.cluster.addDaemon(name, volfile, SpecialPid.GSYNCD)
  }

  startRebalance(): Promise<SimulatedClient> {
    const volfile = rebalanceVolfile(this.cluster.definition)
    return this.cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
  }
}
