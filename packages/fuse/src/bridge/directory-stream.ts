/**
 * A directory listing in progress. Entries are fetched from the graph in large batches and returned
 * to the kernel in the small ones that it requests, which saves round trips. Distribute
 * prefetches the next batch meanwhile.
 *
 * The kernel caches the dentry and attributes of each entry. A batch fetched before a change
 * through this mount would restore stale ones, and a name could then open the wrong file. Such a
 * batch is discarded, and the rest of the listing gets small batches, since a caller that
 * modifies the directory while listing it would invalidate every large one.
 */

import {
  type Ctx,
  DIRECTORY_BATCH_MS_MAX,
  type Dirent,
  type DirentPlus,
  type Failure,
  type Fd,
  type Graph,
} from '@ashlar/core'

/** Batch size in bytes, as GlusterFS counts them. */
const BATCH_BYTES = 128 * 1024

export interface Batch {
  readonly entries: readonly (Dirent | DirentPlus)[]
  /** With attributes. */
  readonly plus: boolean
  /** The cookie that the first entry follows. */
  readonly from: bigint
  /** Nothing follows the last entry. */
  readonly eof: boolean
  /** See `ReaddirReply.isPartial`. */
  readonly isPartial: boolean
  readonly fetchedAt: number
  /** The mount's change counter when the batch was requested. */
  readonly changes: number
}

export class DirectoryStream {
  #batch: Batch | undefined
  /** The kernel's position in the batch, and the cookie before that entry. */
  #index = 0
  #cookie = 0n
  /** The mount has made a change during this listing. */
  #disturbed = false

  /** Returns the batch with the entries after `cookie`, fetching it if needed. */
  async at(source: BatchSource, cookie: bigint): Promise<Batch | Failure> {
    const current = this.#batch
    if (
      current !== undefined &&
      this.#cookie === cookie &&
      cookie !== 0n &&
      (current.plus || !source.plus) &&
      this.#holds(current, source) &&
      (this.#index < current.entries.length || current.eof)
    )
      return current
    const batch = await fetchBatch(source, cookie, this.#disturbed ? source.size : BATCH_BYTES)
    if ('ok' in batch) return batch
    this.#batch = batch
    this.#index = 0
    this.#cookie = cookie
    return batch
  }

  /** Index of the first entry of the batch not yet returned to the kernel. */
  get index(): number {
    return this.#index
  }

  /** The listing has skipped a subvolume. No other graph knows that, so none may continue it. */
  get isPartial(): boolean {
    return this.#batch?.isPartial === true
  }

  /** Records that the entries before `index`, ending at `cookie`, were returned. */
  advance(index: number, cookie: bigint): void {
    this.#index = index
    this.#cookie = cookie
  }

  /** True if a batch fetched before this request is still valid. */
  #holds({ changes, fetchedAt }: Batch, source: BatchSource): boolean {
    if (changes !== source.changes) this.#disturbed = true
    return changes === source.changes && source.now - fetchedAt < DIRECTORY_BATCH_MS_MAX
  }
}

/** Where a listing gets its entries from. */
export interface BatchSource {
  readonly graph: Graph
  readonly fd: Fd
  readonly ctx: Ctx
  readonly plus: boolean
  /** Size of the kernel's buffer in bytes. */
  readonly size: number
  readonly now: number
  /** The mount's current change counter. */
  readonly changes: number
}

async function fetchBatch(
  source: BatchSource,
  from: bigint,
  size: number,
): Promise<Batch | Failure> {
  const { graph, ctx, plus, now, changes } = source
  const fd = source.fd.ref()
  const args = { fd, size, offset: from }
  const reply = plus ? await graph.top.readdirp(ctx, args) : await graph.top.readdir(ctx, args)
  fd.unref()
  if (!reply.ok) return reply
  const { entries, isPartial = false } = reply
  const eof = reply.eof || entries.length === 0
  return { entries, plus, from, eof, isPartial, fetchedAt: now, changes }
}
