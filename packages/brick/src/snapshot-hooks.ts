/**
 * What a brick's snapshot needs from features/index and features/locks, and what the index needs
 * from the disk. They do not know storage/posix, so the three share this object.
 */

import type { Gfid, InodeTable, XlatorSelf } from '@ashlar/core'

/** Parks new disperse locks, and finds the granted ones that have changes under them. */
export interface LockDrain {
  /** Starts to tell unused locks from used ones. A lock that was requested earlier counts as used. */
  watch(): void
  /** Call when a change of the inode, or of an entry in it, begins. */
  changed(gfid: Gfid): void
  park(): void
  /** Sends contention upcalls to the holders. */
  recall(): void
  /** True if a client may be in the middle of a transaction. */
  isBusy(): boolean
  /** Passes the parked requests on. */
  resume(): void
  /** Also ends `watch`. */
  end(): void
}

/** The part of `Custody` that records a lost cache. */
export interface BehindFlag {
  readonly behind: boolean
  caughtUp(): void
}

export interface SnapshotHooks {
  /** Absent on a snapshot, which never changes. */
  disk?: { readonly root: string; readonly custody: BehindFlag & { readonly lastStop: string } }
  locks: LockDrain | undefined
  /** Called when an entry of a heal index is added or removed. */
  indexChanged: ((kind: string, folder: string, name: string) => void) | undefined
}

const all = new WeakMap<InodeTable, SnapshotHooks>()

export function snapshotHooksOf({ inodes }: Pick<XlatorSelf, 'inodes'>): SnapshotHooks {
  const hooks = all.get(inodes) ?? { locks: undefined, indexChanged: undefined }
  all.set(inodes, hooks)
  return hooks
}
