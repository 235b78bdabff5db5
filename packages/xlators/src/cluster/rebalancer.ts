/** Creates the rebalancer of a graph. It needs distribute, and the state of the replica sets below it. */

import type { Graph } from '@ashlar/core'
import { distributionOf } from './distribute/index.ts'
import type { Checkpoint, RebalanceJob } from './distribute/rebalance/job.ts'
import { Rebalancer } from './distribute/rebalance/rebalancer.ts'
import { uncertainSetsOf } from './distribute/rebalance/retry.ts'

/** Returns undefined if the graph has no cluster/distribute. */
export function rebalancerOf(
  graph: Graph,
  job: RebalanceJob,
  checkpoint?: Checkpoint,
): Rebalancer | undefined {
  const nodes = [...graph.xlators()]
  const volume = nodes.map(({ xlator }) => distributionOf(xlator)).find(each => each !== undefined)
  const uncertainSets = (): string[] => uncertainSetsOf(graph)
  return volume && new Rebalancer({ volume, job, uncertainSets }, checkpoint)
}
