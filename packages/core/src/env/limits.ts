/**
 * The sizes, counts and timeouts of the data path that are not options. Production has these values, and no switch.
 * The simulator passes smaller ones through `Env`, so that its few small files reach the code beyond each limit.
 */

import { BATCH_FILE_BYTES_MAX } from '../fops/batches.ts'

const KiB = 1024
const MiB = 1024 * KiB

export const LIMITS = {
  // Connections.
  /** Unsent output at which a server pauses reading from a trusted connection. */
  queuedReplyBytes: 16 * MiB,

  // A brick.
  /** The size of one readdir, as clients count it. */
  listingBytes: 256 * KiB,
  /** A larger write runs on a worker thread, while the loop receives the next. */
  inlineWriteBytes: 256 * KiB - 1,
  /** Objects in a generation of the watches. More start the next generation early. */
  watchedObjects: 250_000,
  /** Changes that are remembered for a client that starts to watch. */
  watchedChanges: 10_000,
  /** Inodes whose last heal is remembered. Beyond this, all count as just healed. */
  recentHeals: 16_384,
  /** Removed inodes in a generation of the brick's record. A call that races with a forgotten removal can fail with ENOTCONN. */
  recentRemovals: 8192,
  /** Files in a generation of the record of failed opens. Once one has been forgotten, any deleted file awaits its clients. */
  failedOpens: 65_536,
  /** Inodes in a generation of the record of unlocks. All others get the latest forgotten time. */
  recentUnlocks: 4096,
  /** Items that a batch of the journal remembers in order to record each only once. */
  journalBatchItems: 32_768,
  /** Files in the history of granted POSIX locks. Beyond this, the one with the oldest grant is forgotten. */
  grantHistoryFiles: 16_384,
  /** Absent clients without locks that are remembered: as many as a brick has connections. */
  absentIdleClients: 16_384,
  /** The space of the undo log that writers share. Beyond it they are held back. */
  undoLogSharedBytes: 64 * MiB,
  /** Names of a directory that the mirror holds of its destination. Of further ones, only those that the source lacks. */
  mirrorNames: 4096,
  /** Objects that the mirror remembers as verified. One that is forgotten is only compared once more. */
  mirrorVerifiedObjects: 1_000_000,
  /** A longer write gets several records in the undo log. */
  undoRecordBytes: 256 * KiB,
  /** A file's undo records. Beyond this, its writer is asked to release them. */
  undoFileRecords: 8192,
  /** New entries in a generation of the record for first locks. Once one has been dropped early, all count as new. */
  recentEntries: 16_384,
  /** Directories with a new blame that an fsync on btrfs stores one by one. Beyond this, it syncs the whole brick. */
  blamingDirectories: 64,
  /** Records of changes that a brick keeps open. */
  openRecords: 64,
  /** A brick or a stripe first limits a longer read to the file's size, and then allocates memory for it. */
  uncheckedReadBytes: MiB,

  // A client.
  /** A brick that still replies so long after a write has written it back. Linux does that after 30 s. */
  writebackMs: 300_000,
  /** Each time that so many more files have unsynced writes, the client syncs the bricks. Abandoned writes to further files count as lost. */
  unsyncedFiles: 50_000,
  /** Directories with unsynced entries, once for each brick. Beyond this, any directory's sync may need all subvolumes. */
  unsyncedDirectories: 65_536,
  /** A writer that never pauses releases its eager lock after this time. Only then can the bricks empty their records of changes. */
  busyLockMs: 30_000,
  /** Post-ops and unlocks in one compound. */
  postOpSteps: 16,
  /** Up to this length, the client copies a replicated range itself, which takes fewer round trips. */
  clientCopyBytes: MiB,
  /** What replicas copy for one request. Without reflinks, writers and snapshots wait for that long. */
  brickCopyBytes: 32 * MiB,
  /** Objects in the cache of listings. Further ones are not stored. */
  listedEntries: 20_000,
  /** The size of a dispersed readdirp that fetches contents, about 128 entries. Those of a longer one could expire before its reply. */
  contentListingBytes: 24 * KiB,
  /** The previous bytes that a dispersed set's writes in flight make one brick store. A single write may exceed it. */
  undoWindowBytes: 8 * MiB,
  /** The most that the recovery of a dispersed file reads from one brick, or writes to it, with one request. */
  recoveryRunBytes: 256 * KiB,
  /** Blocks of a sharded file that one fop changes or syncs concurrently. */
  shardParallelBlocks: 16,
  /** For more blocks than this, a sync of the whole bricks replaces a lookup and an fsync of each. */
  shardSyncedBlocks: 256,
  /** A longer run of blocks is found by listing `/.shard`, instead of one lookup for each. */
  shardProbedBlocks: 2048,
  /** Stripe and disperse take a larger buffer from a pool, and use it again. */
  unpooledScratchBytes: 64 * KiB - 1,
  /** The bridge and write-behind copy a larger write into a pool's buffer. */
  unpooledWriteBytes: 32 * KiB - 1,
  /** write-behind does not hold a new file's larger write, whose transfer matters more than a round trip. */
  heldWriteBytes: MiB - 1,
  /** With this many pending writes to a file, write-behind acknowledges no further one early. */
  pendingWrites: 1024,
  /** A larger write takes over the buffer of the kernel's request. */
  copiedWriteBytes: 512 * KiB - 1,
  /** A longer change takes the size lock at once, instead of first listing its missing blocks. */
  shardUnlockedBlocks: 1024,
  /** Overwrites that each read the size. Further ones share the size lock, until a close or another client's request. */
  shardUnlockedWrites: 16,
  /** Eager locks that a set holds without using them. Beyond this, it releases the oldest. */
  idleLocks: 8192,
  /** Changes in a generation of a cache's record. A reply from before a forgotten one is not cached. */
  recordedChanges: 50_000,
  /** A directory's names that the kernel may cache for long. This bounds the time to revoke them. */
  grantedNames: 16_384,
  /** Those of all directories. Beyond this, the mount revokes them. */
  grantedNamesOfMount: 500_000,
  /** Files with a write error that no sync has reported. Further ones go into a Bloom filter, so another file's sync can fail too. */
  unreportedErrors: 50_000,

  // Heals.
  /** A brick records the changed ranges of a larger file or fragment. */
  unrecordedFileBytes: 8 * MiB,
  /** The size of such a range, in a file of up to 256 GiB. */
  changedRangeBytes: MiB,
  /** A brick's files with a record. Further ones are healed whole. */
  rangeRecords: 262_144,
  /** The changed names that a brick records for a dispersed directory. Beyond this, the heal lists it. */
  changedNames: 4096,
  /** All those names and their directories. Beyond this, the oldest directory loses its record. */
  changedNamesOfBrick: 131_072,
  /** The unit of the options that set the window of a data heal. */
  healWindowUnitBytes: 128 * KiB,
  /** A brick ends a batch with the file that reaches this size, which includes xattrs. */
  batchBytes: 2 * MiB,
  /** Entries of one brick's directory that an entry heal holds in memory. Beyond this, it compares sums. */
  comparedNames: 16_384,
  /** Inodes that a catch-up remembers. A further one is compared again for each history that lists it. */
  caughtUpInodes: 500_000,
  /** Names that are healed under one lock of their directory, for which clients have to wait. */
  healedNames: 32,
  /** A brick leaves a larger file out of a batch. */
  batchFileBytes: BATCH_FILE_BYTES_MAX,

  // Migrations.
  /** The data that one request copies. */
  migrationBlockBytes: MiB,
  /** Blocks of one file in flight. */
  migrationWindowBlocks: 4,
  /** A larger source is truncated after its migration, so that a client's open fd does not keep its space. */
  migrationStubBytes: MiB,
} satisfies Record<string, number>

export type LimitName = keyof typeof LIMITS

/** A simulation's limits. */
export interface Limits {
  readonly values: Readonly<Record<LimitName, number>>
  /** An amount has exceeded the limit. */
  crossed(name: LimitName): void
}

/** The part of `Env` that has the limits. */
export interface Limited {
  readonly limits?: Limits | undefined
}

/** Returns a limit. `amount` is the size or count to which the caller applies it. */
export function limitOf({ limits }: Limited, name: LimitName, amount = 0): number {
  if (limits === undefined) return LIMITS[name]
  const limit = limits.values[name]
  if (amount > limit) limits.crossed(name)
  return limit
}

export function exceeds({ limits }: Limited, name: LimitName, amount: number): boolean {
  const isExceeded = amount > (limits?.values ?? LIMITS)[name]
  if (isExceeded) limits?.crossed(name)
  return isExceeded
}

/** True if a table with `count` items has no room for another. */
export function isAtLimit(env: Limited, name: LimitName, count: number): boolean {
  return exceeds(env, name, count + 1)
}
