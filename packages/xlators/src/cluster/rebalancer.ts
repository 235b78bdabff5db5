/** Creates the rebalancer of a graph. It needs distribute, and the state of the replica sets below it. */

import type { Fops, Graph } from '@ashlar/core'
import { distributionOf } from './distribute/index.ts'
import type { Checkpoint, RebalanceJob } from './distribute/rebalance/job.ts'
import type { BrickOf } from './distribute/rebalance/nameless-files.ts'
import { NewSubvolumes } from './distribute/rebalance/new-subvolumes.ts'
import { Rebalancer } from './distribute/rebalance/rebalancer.ts'
import { uncertainSetsOf } from './distribute/rebalance/retry.ts'
import type { Distribution } from './distribute/volume.ts'

function distributionIn(graph: Graph): Distribution | undefined {
  return [...graph.xlators()]
    .map(({ xlator }) => distributionOf(xlator))
    .find(each => each !== undefined)
}

/** Returns undefined unless the graph distributes over more than the `before` old subvolumes. */
export function newSubvolumesOf(graph: Graph, before: number): NewSubvolumes | undefined {
  const volume = distributionIn(graph)
  const valid =
    volume !== undefined &&
    Number.isInteger(before) &&
    before > 0 &&
    before < volume.children.length
  return valid ? new NewSubvolumes(volume, before) : undefined
}

/** Returns undefined if the graph has no cluster/distribute. */
export function rebalancerOf(
  graph: Graph,
  job: RebalanceJob,
  checkpoint?: Checkpoint,
): Rebalancer | undefined {
  const volume = distributionIn(graph)
  const uncertainSets = (): string[] => uncertainSetsOf(graph)
  const brickOf: BrickOf = leaf => graph.xlator(leaf) as Fops
  return volume && new Rebalancer({ volume, job, uncertainSets, brickOf }, checkpoint)
}
