/**
 * @packageDocumentation
 * The translators of client graphs, in GlusterFS's own families.
 */

import type { AnyXlatorDefinition } from '@ashlar/core'
import { disperse } from './cluster/disperse/index.ts'
import { distribute } from './cluster/distribute/index.ts'
import { replicate } from './cluster/replicate/index.ts'
import { stripe } from './cluster/stripe/index.ts'
import { ioStats } from './debug/io-stats/index.ts'
import { shard } from './features/shard/index.ts'
import { snapviewClient } from './features/snapview/client.ts'
import { snapviewServer } from './features/snapview/server.ts'
import { utime } from './features/utime/index.ts'
import { mdCache } from './performance/md-cache/index.ts'
import { openBehind } from './performance/open-behind/index.ts'
import { ioCache, readAhead } from './performance/pass-through.ts'
import { quickRead } from './performance/quick-read/index.ts'
import { writeBehind } from './performance/write-behind/index.ts'
import { client } from './protocol/client/index.ts'

export const clientXlators: readonly AnyXlatorDefinition[] = [
  client,
  disperse,
  distribute,
  ioCache,
  ioStats,
  mdCache,
  openBehind,
  quickRead,
  readAhead,
  replicate,
  shard,
  snapviewClient,
  snapviewServer,
  stripe,
  utime,
  writeBehind,
]

export { syncBricks } from './barriers.ts'
export { checkAttributes } from './cluster/compare/attributes.ts'
export { checkData } from './cluster/compare/data.ts'
export { checkEntries } from './cluster/compare/entries.ts'
export {
  CommandFailed,
  type Draft,
  Examination,
  Interrupted,
  type Remedy,
  repairedKeeping,
  toGfid,
} from './cluster/compare/examination.ts'
export type { Finding } from './cluster/compare/finding.ts'
export { RepairWatch } from './cluster/compare/repair-watch.ts'
export { Codec } from './cluster/disperse/code/codec.ts'
export { rebuildLog } from './cluster/disperse/undo/rebuilt-log.ts'
export { disperse } from './cluster/disperse/index.ts'
export { expectedMovement } from './cluster/distribute/rebalance/balance.ts'
export type {
  Checkpoint,
  RebalanceJob,
  RebalanceProgress,
} from './cluster/distribute/rebalance/job.ts'
export { Rebalancer } from './cluster/distribute/rebalance/rebalancer.ts'
export { newSubvolumesOf, rebalancerOf } from './cluster/rebalancer.ts'
export { replicate } from './cluster/replicate/index.ts'
export { ChildSet } from './cluster/shared/child-set.ts'
export { HEAL_CTX, untouched } from './cluster/shared/heal/context.ts'
export {
  type BrickHealInfo,
  type CrawlStatistics,
  type HealEntry,
  type Healer,
  healerOf,
  type HealInfoWanted,
  type HealingXlator,
  type HealState,
  type Resolution,
  type Resolved,
} from './cluster/shared/heal/healer.ts'
export type { Redundancy } from './cluster/shared/heal/redundancy.ts'
export { directoryNames, placeByNames } from './cluster/shared/paths-on-brick.ts'
export { succeeded } from './cluster/shared/replies.ts'
export { blocksOf, type Geometry, toFile } from './cluster/stripe/geometry.ts'
export { PIECE_XATTRS, readLabel } from './cluster/stripe/piece-xattrs.ts'
export type { IoStatsControl } from './debug/io-stats/index.ts'
export type { MeterReading } from './debug/io-stats/meter.ts'
export { glusterName, type PeriodReport } from './debug/io-stats/statistics.ts'
export { requestingXattrs } from './features/shard/sharded-file.ts'
export { isPassive, passThrough } from './passive.ts'
export { Peer } from './protocol/client/peer.ts'
