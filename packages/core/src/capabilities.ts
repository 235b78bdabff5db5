/**
 * Capabilities: the guarantees of a subvolume beyond those of a GlusterFS brick.
 *
 * protocol/client reports those of its brick. A translator with one child inherits the child's. A
 * translator with several children has none unless it implements `capabilities`, and should report
 * only those that its own logic preserves and that all its children have.
 */

export interface Capabilities {
  /** A compound takes one round trip. Without this, independent steps are faster in parallel. */
  readonly compounds: boolean
  /** Unlink honours `UNLINK_GFID`, `UNLINK_LAST` and `UNLINK_NO_LINKTO` atomically. */
  readonly conditionalUnlink: boolean
  /**
   * Unlink and rename do not wait for the inode locks of distribute or a heal. On GlusterFS bricks they can, and
   * deadlock if the lock holder waits for the entry lock.
   */
  readonly removesLockedFiles: boolean
  /** An rmdir whose `RMDIR_GFID` does not match fails without waiting for that directory's locks. */
  readonly checksRmdirFirst: boolean
  /** A mkdir with the gfid of a directory that exists under another name moves that directory. */
  readonly mkdirMovesDirectory: boolean
  /**
   * Entries are resolved through directory handles, which a concurrent or failed rename leaves
   * intact. GlusterFS bricks resolve paths, and can then return a false ENOENT or lose the handle.
   */
  readonly stableHandles: boolean
}

export const NO_CAPABILITIES: Capabilities = {
  compounds: false,
  conditionalUnlink: false,
  removesLockedFiles: false,
  checksRmdirFirst: false,
  mkdirMovesDirectory: false,
  stableHandles: false,
}

/** The capabilities of an Ashlar brick. */
export const ALL_CAPABILITIES: Capabilities = {
  compounds: true,
  conditionalUnlink: true,
  removesLockedFiles: true,
  checksRmdirFirst: true,
  mkdirMovesDirectory: true,
  stableHandles: true,
}

/** Those of `preserved` that every child has; none if there is no child. */
export function sharedCapabilities(
  children: readonly Capabilities[],
  preserved: readonly (keyof Capabilities)[],
): Capabilities {
  const shared = { ...NO_CAPABILITIES }
  if (children.length === 0) return shared
  for (const name of preserved) shared[name] = children.every(child => child[name])
  return shared
}
