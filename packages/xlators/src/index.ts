/**
 * @packageDocumentation
 * The translators, one folder each, in GlusterFS's own families.
 */

import type { AnyXlatorDefinition } from '@ashlar/core'
import { disperse } from './cluster/disperse/index.ts'
import { distribute } from './cluster/distribute/index.ts'
import { replicate } from './cluster/replicate/index.ts'
import { stripe } from './cluster/stripe/index.ts'
import { client } from './protocol/client/index.ts'
import { server } from './protocol/server/index.ts'
import { accessControl, posixAcl } from './features/access-control/index.ts'
import { arbiter } from './features/arbiter/index.ts'
import { changelog } from './storage/journal/changelog.ts'
import { barrier } from './features/barrier/index.ts'
import { index } from './features/index/index.ts'
import { locks } from './features/locks/index.ts'
import { readOnly } from './features/read-only/index.ts'
import { shard } from './features/shard/index.ts'
import { snapviewClient } from './features/snapview/client.ts'
import { snapviewServer } from './features/snapview/server.ts'
import { ioCache } from './performance/io-cache/index.ts'
import { mdCache } from './performance/md-cache/index.ts'
import { openBehind } from './performance/open-behind/index.ts'
import { quickRead } from './performance/quick-read/index.ts'
import { readAhead } from './performance/read-ahead/index.ts'
import { writeBehind } from './performance/write-behind/index.ts'
import { ioStats } from './debug/io-stats/index.ts'
import { upcall } from './features/upcall/index.ts'
import { utime } from './features/utime/index.ts'
import { bitrotStub } from './storage/bitrot/index.ts'
import { worm } from './features/worm/index.ts'
import { movablePosix } from './storage/brick-move/index.ts'
import { quota } from './storage/quota/index.ts'

export * from './cluster/shared/heal/healer.ts'
export { Crawler, type Subdirectory, type Visit } from './crawl/crawler.ts'
export type { Checker, CheckProgress } from './cluster/check/checker.ts'
export { checkerOf, checkTop, checkVolfile } from './cluster/check/index.ts'
export type * from './cluster/check/job.ts'
export type * from './cluster/check/finding.ts'
export { rebalancerOf } from './cluster/rebalancer.ts'
export type * from './cluster/distribute/rebalance/job.ts'
export type { Rebalancer } from './cluster/distribute/rebalance/rebalancer.ts'
export { Codec } from './cluster/disperse/code/codec.ts'
export * from './protocol/server/serving.ts'
export { controlOf, type XlatorControls } from './controls.ts'
export {
  INCOMING_MARKER,
  type MoveReport,
  type MoveRequest,
} from './storage/brick-move/protocol.ts'
export type * from './storage/bitrot/protocol.ts'
export type { JournalCursor } from './journal-protocol.ts'
export type { JournalRecord } from './storage/journal/records.ts'
export { RemoteJournal, remoteJournals } from './storage/journal/remote.ts'
export { Receiver as GeoReceiver } from './geo-replication/receiver/receiver.ts'
export { isReplicatedName } from './geo-replication/rules.ts'
export { geoVolfile } from './geo-replication/volume.ts'
export * from './geo-replication/worker/status.ts'
export { Link as GeoLink } from './geo-replication/worker/link.ts'
export { GeoWorker } from './geo-replication/worker/worker.ts'
export { BrickError } from './storage/posix/index.ts'
export {
  PLACE_FILE,
  placeFileOf,
  type PlaceRecord,
  readPlace,
  writePlace,
} from './storage/posix/place.ts'
export { quotaOptions } from './storage/quota/options.ts'
export * from './storage/quota/protocol.ts'
export * from './storage/snapshot/index.ts'
export { claimBrickDirectory } from './storage/brick-claim.ts'
export * from './passive.ts'
export {
  blockCount,
  decodeShardXattrs,
  parseBlockName,
  SHARD_BLOCK_SIZE_KEY,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
  SHARD_FILE_SIZE_KEY,
  SHARD_MARKER_DIRECTORY,
} from './features/shard/format.ts'
export { tlsOf, tlsOptions } from './protocol/tls.ts'

/** All translators, by type. */
export const xlators: ReadonlyMap<string, AnyXlatorDefinition> = new Map(
  [
    accessControl,
    arbiter,
    barrier,
    bitrotStub,
    changelog,
    client,
    disperse,
    distribute,
    index,
    ioCache,
    ioStats,
    locks,
    mdCache,
    openBehind,
    movablePosix,
    posixAcl,
    quickRead,
    quota,
    readAhead,
    readOnly,
    replicate,
    server,
    shard,
    snapviewClient,
    snapviewServer,
    stripe,
    upcall,
    utime,
    worm,
    writeBehind,
  ].map(definition => [definition.type, definition]),
)

// For the simulator, whose bricks apply the same index rules to other storage.
export {
  CHANGED_KEPT_MS,
  RecentChanges,
  type GfidList,
  UNSYNCED_KEPT_MS,
} from './features/index/recent-changes.ts'
export { ChangingFiles } from './features/index/changing-files.ts'
export { changesAttributes, ChangingNames } from './features/index/changing-names.ts'
export type { HistoryMedium } from './features/index/history.ts'
export { withPowerSafety } from './features/index/power-safety.ts'
export { BEHIND_FILE } from './storage/posix/custody.ts'
export { WatchList } from './features/index/watch-list.ts'
export { TornFiles } from './features/index/torn-files.ts'
export { serveJournal } from './storage/journal/changelog.ts'
export { IPC_JOURNAL } from './journal-protocol.ts'
export { type BrickView, itemsIn } from './storage/journal/items.ts'
export { Journal } from './storage/journal/journal.ts'
export type { JournalStore } from './storage/journal/store.ts'
export { withUndoLog } from './storage/undo-log/index.ts'
export type { Medium as UndoMedium } from './storage/undo-log/medium.ts'
export type { DirtyList } from './features/index/dirty-list.ts'
export { glusterName, type PeriodReport } from './debug/io-stats/statistics.ts'
export type { MeterReading } from './debug/io-stats/meter.ts'

export * from './find/cursors.ts'
export * from './find/finder.ts'
export type { FindLine } from './find/replay.ts'
