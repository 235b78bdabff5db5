/**
 * @packageDocumentation
 * The brick's engine: its storage, the translators above it, and its server.
 */

import type { AnyXlatorDefinition } from '@ashlar/core'
import { accessControl, posixAcl } from './features/access-control/index.ts'
import { arbiter } from './features/arbiter/index.ts'
import { barrier } from './features/barrier/index.ts'
import { index } from './features/index/index.ts'
import { locks } from './features/locks/index.ts'
import { readOnly } from './features/read-only/index.ts'
import { upcall } from './features/upcall/index.ts'
import { worm } from './features/worm/index.ts'
import { server } from './server/index.ts'
import { bitrotStub } from './storage/bitrot/index.ts'
import { brickStorage } from './storage/index.ts'
import { changelog } from './storage/journal/changelog.ts'
import { quota } from './storage/quota/index.ts'

export const brickXlators: readonly AnyXlatorDefinition[] = [
  accessControl,
  posixAcl,
  arbiter,
  barrier,
  bitrotStub,
  changelog,
  index,
  locks,
  brickStorage,
  quota,
  readOnly,
  server,
  upcall,
  worm,
]

export { accessControl } from './features/access-control/index.ts'
export type { IndexControl } from './features/index/changed/index.ts'
export type { PairControl } from './features/index/pair/index.ts'
export { arbiter } from './features/arbiter/index.ts'
export { locks } from './features/locks/index.ts'
export { upcall } from './features/upcall/index.ts'
export { addressMatches, isHostName, patternsFor } from './server/address-list.ts'
export { server, Server } from './server/index.ts'
export {
  type PendingCall,
  pendingCall,
  type ServedClient,
  type ServerControl,
} from './server/serving.ts'
export { BitrotControl } from './storage/bitrot/control.ts'
export {
  encodeSignature,
  encodeVersion,
  FIRST_VERSION,
  SIGNATURE_KEY,
  VERSION_KEY,
} from './storage/bitrot/format.ts'
export { bitrotStub } from './storage/bitrot/index.ts'
export { DAMAGE_LISTS } from './storage/bitrot/marks.ts'
export type { BitrotReport, BitrotSettings } from './storage/bitrot/protocol.ts'
export { claimBrickDirectory } from './storage/brick-claim.ts'
export { removeTree } from './storage/remove-tree.ts'
export type { PosixControl } from './storage/index.ts'
export {
  INCOMING_MARKER,
  type MoveReport,
  type MoveRequest,
} from './storage/brick-move/protocol.ts'
export type { ChangelogControl } from './storage/journal/changelog.ts'
export type { Omitted } from './storage/mirror/omissions.ts'
export { BEHIND_FILE } from './storage/posix/custody.ts'
export { posix } from './storage/posix/index.ts'
export { freshMdata, MDATA_KEY, printMdata } from './storage/posix/mdata.ts'
export { recordKey as gfid2pathKey } from './storage/posix/names-record.ts'
export { createTree } from './storage/posix/setup.ts'
export { accessRulesFile, type AccessRulesRecord } from './storage/access-rules.ts'
export { placeFile, type PlaceRecord, readPlace } from './storage/posix/place.ts'
export { QuotaControl } from './storage/quota/control.ts'
export { quotaOptions } from './storage/quota/options.ts'
export {
  addUsage,
  amountOf,
  type Demand,
  largerUsage,
  type Limit,
  LIMIT_KINDS,
  type LimitKind,
  type LimitRecord,
  noUsage,
  type QuotaSettings,
  type Total,
  type TotalsRequest,
  type Usage,
  type UsageReport,
} from './storage/quota/protocol.ts'
export { beginRefill, type RefillTally, TALLY_FILE } from './storage/refill/tally.ts'
export { type SnapshotBrick, takeSnapshot } from './storage/snapshot/coordinator.ts'
export { type EmptyBricks, markForEmptyBricks } from './storage/snapshot/empty-bricks.ts'
export {
  createBrickDirectory,
  deleteSnapshot,
  dropSpare,
  listSnapshots,
  publishRebuilt,
  purgeSnapshots,
  purgeSnapshotsDurably,
  writeRecord as writeSnapshotRecord,
} from './storage/snapshot/layout.ts'
export { type HeldSpace, type HeldSpan, measureHeldSpace } from './storage/snapshot/held-space.ts'
export { measureSnapshot, methodOf as snapshotMethodOf } from './storage/snapshot/space.ts'
export {
  type MirrorProgress,
  type SnapshotMethod,
  snapshotPath,
  type SnapshotReport,
  SNAPSHOTS_DIRECTORY,
  type SnapshotUsage,
} from './storage/snapshot/protocol.ts'
export { cloneSnapshot, emptyBrick, restoreSnapshot } from './storage/snapshot/restore.ts'
export type { SetMember } from './storage/snapshot/stale-copies.ts'
export { findRetainedFile } from './storage/snapshot/retention.ts'
export {
  checkRestore,
  type RestoreNeeds,
  type SnapshotDamage,
} from './storage/snapshot/restore-check.ts'
export {
  currentHolders,
  isServedBy,
  judgeCopies,
  type SnapshotSet,
  type StaleCopy,
  type UnhealedObject,
  unhealedObjects,
  type UnhealedPage,
  type Witness,
} from './storage/snapshot-heal/freshness.ts'
export { markStaleCopies } from './storage/snapshot-heal/marking.ts'
export { type RebuildOutcome, rebuildSnapshot } from './storage/snapshot-heal/rebuild.ts'
export { repairSnapshot } from './storage/snapshot-heal/repair.ts'
export type { SnapshotHeal } from './storage/snapshot-heal/sources.ts'
export { entryFates, xattrFates } from './storage/state-table.ts'
export { BrickServices } from './services.ts'
