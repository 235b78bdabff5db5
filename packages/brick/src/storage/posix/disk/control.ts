/** What protocol/server may ask of a brick's disk. */

import type { Gfid } from '@ashlar/core'

/** An object that a request uses: an inode, or with `name` an entry of it. */
export interface Target {
  readonly gfid: Gfid
  readonly name?: string
  /** The request also uses the gfid handle of the entry's object. */
  readonly withHandle?: boolean
  /** The request lists the directory from this offset. */
  readonly listsFrom?: bigint
}

/** Keeps protocol/server from running a request that would block the event loop. */
export interface DiskControl {
  /** Requests have lately had to wait for metadata. */
  readonly slow: boolean
  /** Reads an object's metadata into the kernel's caches, on threads. */
  warm(target: Target): Promise<void>
  /** Call before a change, and wait for the result: the file system may be frozen. */
  writable(): Promise<void> | undefined
  /** Starts a test write, unless one is running or has just ended. */
  test(): void
  /** How long the running test write has waited without any progress of the disk. */
  stalledMs(): number
}
