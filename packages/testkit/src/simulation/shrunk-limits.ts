/** The values that a seed gives to some of the product's limits, so that its workload crosses them. */

import { LIMITS, type LimitName } from '@ashlar/core'
import { SeededRandom } from '../seeded-random.ts'

export type ShrunkLimits = Readonly<Partial<Record<LimitName, number>>>

export const LIMIT_NAMES = Object.keys(LIMITS) as LimitName[]

/** The share of the seeds that keep all limits, and the share of the limits that each other seed shrinks. */
const UNSHRUNK_SHARE = 0.2
const SHRUNK_SHARE = 0.3
/** Those other seeds all shrink these: no file would have a record of its changed ranges otherwise. */
const OF_RECORDS: readonly LimitName[] = ['unrecordedFileBytes', 'changedRangeBytes']

/** A size follows the seed's unit of data: the largest file has 24 cells. */
function choices(cell: number): Readonly<Record<LimitName, readonly number[]>> {
  return {
    queuedReplyBytes: [cell, 8 * cell],
    // An entry with its attributes takes about 200 bytes.
    listingBytes: [512, 1024],
    inlineWriteBytes: [0, 2 * cell],
    watchedObjects: [2, 6],
    watchedChanges: [1, 4],
    recentHeals: [1, 2],
    recentRemovals: [4],
    failedOpens: [1, 4],
    recentUnlocks: [2, 8],
    journalBatchItems: [1, 4],
    grantHistoryFiles: [1],
    absentIdleClients: [1, 2],
    undoLogSharedBytes: [8 * cell, 64 * cell],
    mirrorNames: [0, 2],
    mirrorVerifiedObjects: [1, 3],
    undoRecordBytes: [2 * cell, 4 * cell],
    undoFileRecords: [2, 8],
    blamingDirectories: [0, 1],
    recentEntries: [1, 3],
    openRecords: [1, 2],
    uncheckedReadBytes: [0, 4 * cell],
    // The model has written a page back after 35 s.
    writebackMs: [40_000],
    unsyncedFiles: [1, 2],
    unsyncedDirectories: [1, 12],
    busyLockMs: [200, 2000],
    postOpSteps: [1, 3],
    clientCopyBytes: [0, 0, cell],
    brickCopyBytes: [2 * cell, 8 * cell],
    listedEntries: [1, 3],
    contentListingBytes: [512, 1024],
    undoWindowBytes: [1, 8 * cell],
    // A multiple of a fragment's chunk.
    recoveryRunBytes: [2 * cell, 4 * cell],
    shardParallelBlocks: [1],
    shardSyncedBlocks: [1, 2],
    shardProbedBlocks: [0, 1],
    unpooledScratchBytes: [0, 4 * cell],
    unpooledWriteBytes: [0, 2 * cell],
    heldWriteBytes: [cell, 4 * cell],
    pendingWrites: [1, 2],
    copiedWriteBytes: [4 * cell],
    shardUnlockedBlocks: [1],
    shardUnlockedWrites: [0, 1],
    idleLocks: [1, 2],
    recordedChanges: [1, 4],
    grantedNames: [1, 2],
    grantedNamesOfMount: [2, 6],
    unreportedErrors: [0, 1],
    // By default a window has 8 units on replicate, and 32 on disperse, where it must hold a stripe.
    healWindowUnitBytes: [cell / 4, cell / 2],
    unrecordedFileBytes: [0],
    changedRangeBytes: [cell, 2 * cell],
    rangeRecords: [16, 64],
    changedNames: [2, 8],
    changedNamesOfBrick: [4, 16],
    batchBytes: [1, 16 * cell],
    comparedNames: [1, 4],
    caughtUpInodes: [1, 3],
    healedNames: [1, 3],
    batchFileBytes: [2 * cell, 8 * cell],
    migrationBlockBytes: [2 * cell, 16 * cell],
    migrationWindowBlocks: [1, 2],
    migrationStubBytes: [0, 4 * cell],
  }
}

/** Each limit has a random stream of its own, so a new one leaves the choices for the others as they are. */
export function shrinkLimits(
  seed: number,
  cellBytes: number,
  always: readonly LimitName[] = [],
): ShrunkLimits {
  const share = new SeededRandom(seed, 'limits').chance(UNSHRUNK_SHARE) ? 0 : SHRUNK_SHARE
  const shrunk = LIMIT_NAMES.flatMap(name => {
    const rng = new SeededRandom(seed, name)
    const isShrunk =
      rng.chance(share) || always.includes(name) || (share > 0 && OF_RECORDS.includes(name))
    return isShrunk ? [[name, rng.pick(choices(cellBytes)[name])] as const] : []
  })
  return Object.fromEntries(shrunk)
}
