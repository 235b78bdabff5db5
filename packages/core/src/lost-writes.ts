/** How a client learns, and reports, that a power failure has undone writes. xlators/src/cluster/shared/unsynced-writes.ts has the rule. */

import { Errno } from './errno.ts'
import { type Failure, failure, type Fops } from './fops.ts'
import type { Gfid } from './gfid.ts'
import type { Inode } from './inode.ts'

export interface CacheWatcher {
  /** A sync of a file, or of the whole brick, is being sent. Call the result if it succeeds. */
  syncing(gfid: Gfid | undefined): () => void
  /** The brick is back without its kernel's cache. Called before any fop reaches it. */
  lost(): void
}

/** The connection to a brick, as the keeper of its set's unsynced writes sees it. */
export interface CacheLink {
  readonly isConnected: boolean
  /** The brick reports the loss of its cache. GlusterFS's and those up to 0.3.0 do not. */
  readonly reportsLoss: boolean
  /** The monotonic time of the brick's last successful reply. */
  readonly repliedAt: number
  /** Replaces the watcher. Without this call, the link keeps the writes itself, as a set of one. */
  attach(watcher: CacheWatcher): void
}

export type CachingBrick = Pick<Fops, 'fsync'> & { readonly cacheLink?: CacheLink | undefined }

/** The reply of a sync that has succeeded, but without an earlier write. Compare it by identity. */
export const WRITES_LOST: Failure = Object.freeze(failure(Errno.EIO))

/** Makes the next fsync through each open descriptor of the file fail. */
export function flagLostWrites(inode: Inode): void {
  for (const fd of inode.fds) fd.writesLost = true
}
