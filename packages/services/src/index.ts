/**
 * @packageDocumentation
 * Programs that only use a client graph: geo-replication, glusterfind and the check.
 */

export { checkerOf, checkTop } from './check/index.ts'
export type { CheckCheckpoint, CheckJob } from './check/job.ts'
export { Cursors, FIND_CONSUMER } from './find/cursors.ts'
export { type Finder, IncompleteList, listByCrawl, listChanges } from './find/finder.ts'
export type { FindLine } from './find/replay.ts'
export type { Worm as GeoWorm } from './geo-replication/protocol.ts'
export { rollBackSecondary } from './geo-replication/receiver/promotion.ts'
export { Receiver as GeoReceiver } from './geo-replication/receiver/receiver.ts'
export type { RollbackReport as GeoRollbackReport } from './geo-replication/receiver/rollback.ts'
export { undoPrefixOf } from './geo-replication/receiver/undo-segments.ts'
export { isReplicatedName } from './geo-replication/rules.ts'
export { Link as GeoLink } from './geo-replication/worker/link.ts'
export {
  GEO_CONSUMER,
  INITIAL_STATUS,
  type WorkerFault,
  type WorkerSettings,
  type WorkerStatus,
} from './geo-replication/worker/status.ts'
export { GeoWorker } from './geo-replication/worker/worker.ts'
export { RemoteJournal } from './remote-journal.ts'
