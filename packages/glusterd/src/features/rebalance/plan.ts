/** Builds the record of a job that runs the rebalance process. */

import type { MigrationJob } from '../../model/definition/job.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  isArbiter,
  leafCount,
  serversOf,
  type Volume,
} from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'

/** The values that layouts have on a new volume and after a directory heal. */
const RESERVED_COMMIT_HASH_MAX = 1

export interface JobPlan {
  readonly kind: MigrationJob['kind']
  readonly force: boolean
  /** The bricks to empty. Without any, all subvolumes are scanned. */
  readonly bricks: readonly Brick[]
}

/**
 * The connected servers of a subvolume's data bricks share its files. Throws PEER_UNREACHABLE if
 * a subvolume has none.
 */
export function newJob({ pool }: CommandContext, volume: Volume, plan: JobPlan): MigrationJob {
  const ids = plan.bricks.map(({ id }) => id)
  const shares = inSets(volume.bricks, leafCount(volume)).map(set => {
    const [first] = set as [Brick]
    const usable = set.filter(
      (brick, index) => !isArbiter(volume, index) && pool.links.isConnected(brick.peer),
    )
    if (usable.length === 0) throw notConnected(first)
    return ids.length === 0 || ids.includes(first.id) ? serversOf(usable) : []
  })
  const { random } = pool.env
  return {
    id: newJobId(pool.env),
    kind: plan.kind,
    volume: volume.name,
    stopped: false,
    workers: [...new Set(shares.flat())],
    parameters: {
      force: plan.force,
      commitHash: Math.max(RESERVED_COMMIT_HASH_MAX + 1, random.bytes(4).readUInt32BE()),
      bricks: ids,
      shares,
      planned: true,
    },
  }
}
