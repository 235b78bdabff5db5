/**
 * Capabilities: the guarantees of a subvolume beyond those of a GlusterFS brick. Each stands for one
 * thing. A brick lists their names in its reply to SETVOLUME, so a name never changes.
 *
 * protocol/client reports those of its brick. A translator with one child inherits the child's. A
 * translator with several children has none unless it implements `capabilities`, and should report
 * only those that its own logic preserves and that all its children have.
 */

export const NO_CAPABILITIES = {
  /** A compound takes one round trip. Without this, independent steps are faster in parallel. */
  compounds: false,
  /** In a compound, steps may follow a write. */
  stepsAfterWrite: false,
  /** A lock that carries `LOCK_CHANGES` implies replicate's pre-op. */
  implicitPreOp: false,
  /** The holder of an entry lock is notified when another client waits for it. */
  reportsEntryContention: false,
  /** An fsyncdir with `SYNC_WHOLE_BRICK` makes every file durable. */
  syncsWholeBrick: false,
  /** Unlink honours `UNLINK_GFID`, `UNLINK_LAST` and `UNLINK_NO_LINKTO` atomically. */
  conditionalUnlink: false,
  /**
   * Unlink and rename do not wait for the inode locks of distribute or a heal. On GlusterFS bricks they can, and
   * deadlock if the lock holder waits for the entry lock.
   */
  removesLockedFiles: false,
  /** An rmdir whose `RMDIR_GFID` does not match fails without waiting for that directory's locks. */
  checksRmdirFirst: false,
  /** A mkdir with the gfid of a directory that exists under another name moves that directory. */
  mkdirMovesDirectory: false,
  /**
   * Entries are resolved through directory handles, which a concurrent or failed rename leaves
   * intact. GlusterFS bricks resolve paths, and can then return a false ENOENT or lose the handle.
   */
  stableHandles: false,
  /** `GFID_TO_PATH` is safe to request. It can crash a GlusterFS brick. */
  listsPaths: false,
  /** readdirp returns the gfid of every entry without being asked for it. */
  listsGfids: false,
  /** The client moves its POSIX locks when a file migrates. GlusterFS's lock-migration does that itself. */
  clientMovesLocks: false,
  /** flush does nothing but release the owner's locks. */
  flushOnlyUnlocks: false,
  /** A write's own flags decide whether it appends, and not those of its fd. */
  writesInPlace: false,
  /** A translator's request on behalf of a user passes root-squash without a special pid. */
  honoursDelegation: false,
  /** The brick sends change notifications to a client that subscribes (change-watch.ts). */
  changeWatches: false,
  /** The subscription reports whether `BrickRules.SETATTR` applies. */
  reportsSetattrRule: false,
  /** The brick records the names that change in a directory during its heal. */
  entryWatches: false,
  /** The brick records the ranges and names that it has changed since an inode was clean. */
  changeRecords: false,
  /** The brick can be told that another replica has returned. */
  catchUp: false,
  /** The brick lists its damaged files, and can set their data aside. */
  inspection: false,
  /** The brick refuses a change unless the owners in `LOCK_OWNERS` hold an internal lock. */
  checksLockOwners: false,
  /** copy_file_range copies less than requested only at the source's end or on a full disk, whatever the file system. */
  copiesWholeRanges: false,
  /** In a compound, an fxattrop that follows a short write fails with ENOSPC. */
  countsOnlyWholeWrites: false,
  /** A lookup serves `UNLOCKED_MS`. */
  reportsUnlockedTime: false,
  /** The brick serves `UNINDEXED_COUNT`. */
  countsUnindexed: false,
  /** A group list may begin with the caller's `Privileges`. Other bricks would take them for gids. */
  honoursPrivileges: false,
  /** The brick serves the keys of formats/src/inode-states.ts. */
  inodeStates: false,
  /** The brick honours `ONLY_SUBVOLUME`. Other bricks would try to store it as an xattr. */
  checksOnlySubvolume: false,
}

export type Capability = keyof typeof NO_CAPABILITIES
export type Capabilities = Readonly<Record<Capability, boolean>>

/** In the reply to SETVOLUME: the brick's capabilities, separated by commas. The request lists `inodeStates` if the client has it. */
export const CAPABILITIES_KEY = 'ashlar-capabilities'
export const CAPABILITY_NAMES = Object.keys(NO_CAPABILITIES) as readonly Capability[]

/** Ignores the names that only a later release knows. */
export function capabilitiesNamed(names: readonly string[]): Capabilities {
  const named = { ...NO_CAPABILITIES }
  for (const name of CAPABILITY_NAMES) named[name] = names.includes(name)
  return named
}

/** The capabilities of this release's bricks. */
export const ALL_CAPABILITIES = capabilitiesNamed(CAPABILITY_NAMES)

/** What all translators with several children preserve. */
export const PRESERVED_BY_SETS: readonly Capability[] = [
  'removesLockedFiles',
  'stableHandles',
  'listsPaths',
  'clientMovesLocks',
  'inodeStates',
]

/** Those of `preserved` that every child has; none if there is no child. */
export function sharedCapabilities(
  children: readonly Capabilities[],
  preserved: readonly Capability[],
): Capabilities {
  const shared = { ...NO_CAPABILITIES }
  if (children.length === 0) return shared
  for (const name of preserved) shared[name] = children.every(child => child[name])
  return shared
}
