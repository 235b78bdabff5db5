/**
 * How a client reports acknowledged writes that have failed later, or that a power failure has undone
 * (xlators/src/cluster/shared/unsynced-writes.ts finds those). The rule is Linux's for a failed writeback:
 *
 * - Each descriptor that is open gets the error from its next fsync.
 * - Until one has, so does each descriptor that is opened later.
 * - Only a program's own fsync consumes an error. A write or a close may report it too.
 */

import { Errno } from '../base/errno.ts'
import { mayLoseData } from '../fops/error-causes.ts'
import type { Fd } from '../fops/fd.ts'
import { type Ctx, type Failure, failure, type Fops, type Reply } from '../fops/fops.ts'
import type { Gfid } from '../base/gfid.ts'
import type { Graph } from '../graph.ts'
import type { Inode } from '../fops/inode.ts'
import type { Limited } from '../env/limits.ts'
import { asFinal } from './next-graph.ts'
import { type SavedErrors, UnreportedErrors } from './unreported-errors.ts'
import { UnsyncedEntries } from './unsynced-entries.ts'

export interface CacheWatcher {
  /**
   * A sync of a file, or of the whole brick, is being sent. Call the result if it succeeds. `isFull`: it stores xattrs
   * too. `commits`: it also commits the file's appends in the undo log.
   */
  syncing(gfid: Gfid | undefined, isFull: boolean, commits?: boolean): () => void
  /** The disk has failed a sync of the file. Its kernel may have dropped the unsynced data, and reports that only once. */
  syncFailed(gfid: Gfid): void
  /** The brick is back without its kernel's cache. Called before any fop reaches it. */
  lost(): void
}

/** The connection to a brick, as the keeper of its set's unsynced writes sees it. */
export interface CacheLink {
  readonly isConnected: boolean
  /** The brick reports the loss of its cache. GlusterFS's bricks do not. */
  readonly reportsLoss: boolean
  /** The monotonic time of the brick's last successful reply. */
  readonly repliedAt: number
  /** Names the brick's last loss, as of this link's last connection. Undefined before the first. */
  readonly lastLoss: string | undefined
  /** The brick's host and path. */
  readonly place: () => string
  /** Continues an earlier graph's link. Returns false if the brick may have lost its cache since that link knew it. */
  continueFrom(earlier: CacheLink): boolean
  /** Replaces the watcher. Without this call, the link keeps the writes itself, as a set of one. */
  attach(watcher: CacheWatcher): void
}

export type CachingBrick = Pick<Fops, 'fsync'> & {
  readonly name: string
  readonly cacheLink?: CacheLink | undefined
}

/** The reply of a sync that has succeeded, but without an earlier write. Compare it by identity. */
export const WRITES_LOST: Failure = Object.freeze(failure(Errno.EIO))

/** `missing`: a lookup has not found the part, so either another client or a power failure has removed it. */
export type PartFate = 'deleted' | 'missing'

/** A set of bricks in one graph, as the keeper of the writes that it has acknowledged but not synced. */
export interface WriteKeeper {
  readonly graph: number
  readonly leaves: readonly string[]
  /** Without `gfid`: of any file. */
  hasUnsynced(gfid?: Gfid): boolean
  /** Syncs its bricks, and records the loss of the file's writes that this does not cover. */
  settle(gfid: Gfid): Promise<void>
  /** Records the loss of the writes to the file's parts, up to a monotonic time, that are still in doubt. */
  loseDoubtedParts(file: Gfid, before: number): void
  /** Drops the writes to a part that has been deleted, unless a power failure may have removed it. */
  dropPart(part: Gfid, fate: PartFate): void
  /** Records the loss of all its writes. */
  loseUnsynced(): void
  /** Settles all writes, but leaves those that it cannot decide to `heir`, the same set in the next graph. */
  retire(heir: WriteKeeper | undefined): Promise<void>
}

export type SavedLosses = Readonly<Record<'undone' | 'failed', SavedErrors>>

/** The losses that a process has yet to report. They belong to no set or graph, because a file outlives both. */
export class LostWrites {
  readonly unsyncedEntries: UnsyncedEntries
  readonly #keepers = new Set<WriteKeeper>()
  readonly #undone: UnreportedErrors
  readonly #failed: UnreportedErrors
  /** The number of internal syncs in progress. */
  readonly #internalSyncs = new WeakMap<Fd, number>()
  readonly #wholes = new WeakMap<Inode, Gfid>()
  #isUnreportedToMount = false

  constructor(env: Limited = {}) {
    this.unsyncedEntries = new UnsyncedEntries(env)
    this.#undone = new UnreportedErrors(env)
    this.#failed = new UnreportedErrors(env)
  }

  register(keeper: WriteKeeper): void {
    this.#keepers.add(keeper)
  }

  /** A lost write to `part` is reported by `file`. No program has a descriptor of the part, which may not even survive. */
  addPart(part: Inode, file: Gfid): void {
    this.#wholes.set(part, file)
  }

  /** The file no longer needs the writes to the part, and no fsync would reach them. */
  removePart(part: Gfid, fate: PartFate): void {
    for (const keeper of this.#keepers) keeper.dropPart(part, fate)
  }

  /** The file of which the inode is a part, if any. */
  wholeOf(inode: Inode | undefined): Gfid | undefined {
    return inode && this.#wholes.get(inode)
  }

  /**
   * Call after an fsync, begun at the monotonic time `since`, has succeeded on all parts of the file that
   * exist. That has settled their writes, so a write that is still in doubt has vanished with its part.
   */
  loseVanishedParts(file: Gfid, since: number): void {
    for (const keeper of this.#keepers) keeper.loseDoubtedParts(file, since)
  }

  /** Returns false if the file's loss is known already. */
  record(gfid: Gfid): boolean {
    const isNew = this.#undone.get(gfid) === undefined
    this.#isUnreportedToMount = true
    this.#undone.add(gfid, WRITES_LOST)
    return isNew
  }

  /** Call after an fsync has succeeded. Returns true if it must fail nevertheless. */
  report(fd: Fd): boolean {
    const { inode } = fd
    if (this.#undone.get(inode.gfid) !== undefined) flagLostWrites(inode)
    else if (!fd.writesLost) return false
    if (this.#internalSyncs.has(fd)) return true
    this.#undone.delete(inode.gfid)
    fd.writesLost = false
    return true
  }

  /** A write that was acknowledged through `fd` has failed, or a sync that no program waits for. */
  recordFailure(fd: Fd, failed: Failure): void {
    const error = asFinal(failed)
    this.#isUnreportedToMount = true
    this.#failed.add(fd.inode.gfid, error)
    for (const each of [fd, ...fd.inode.fds]) each.writeError = error
  }

  /** Call at the end of an fsync, whatever its result. Returns the error with which it must fail. */
  reportFailure(fd: Fd, reply: { readonly ok: true } | Failure): Failure | undefined {
    // The disk's own error reports the writes that it has dropped.
    if (!reply.ok && mayLoseData('fsync', reply)) this.report(fd)
    const { inode } = fd
    const unreported = this.#failed.get(inode.gfid)
    if (unreported !== undefined)
      for (const each of [fd, ...inode.fds]) each.writeError = unreported
    const error = fd.writeError
    if (error === undefined || this.#internalSyncs.has(fd)) return error
    this.#failed.delete(inode.gfid)
    fd.writeError = undefined
    return error
  }

  /** True if a descriptor that is opened now would get an error. */
  isUnreported(gfid: Gfid): boolean {
    return (this.#undone.get(gfid) ?? this.#failed.get(gfid)) !== undefined
  }

  /**
   * Runs an fsync through `fd` that no program has asked for. An earlier error stays for the program's own
   * fsync, and the result is then undefined, as after a success. Returns any other failure.
   */
  async syncInternally(fd: Fd, sync: () => Promise<Reply<'fsync'>>): Promise<Failure | undefined> {
    const syncs = this.#internalSyncs
    syncs.set(fd, (syncs.get(fd) ?? 0) + 1)
    const reply = await sync().finally(() => {
      const left = (syncs.get(fd) ?? 1) - 1
      if (left === 0) syncs.delete(fd)
      else syncs.set(fd, left)
    })
    return reply.ok || reply === fd.writeError || reply === WRITES_LOST ? undefined : reply
  }

  /** True if a power failure could still undo some write. */
  get hasUnsynced(): boolean {
    return this.#keepers.values().some(keeper => keeper.hasUnsynced())
  }

  /** Call when this process could not sync its writes, and will not learn what becomes of them. */
  loseUnsynced(): void {
    for (const keeper of this.#keepers) keeper.loseUnsynced()
  }

  /** Call after `syncBricks`. The next process would not notice the loss of a write that is still unsynced. */
  save(): SavedLosses {
    this.loseUnsynced()
    return { undone: this.#undone.save(), failed: this.#failed.save() }
  }

  /** Takes over the losses of the mount's previous process. */
  restore({ undone, failed }: SavedLosses): void {
    this.#undone.restore(undone)
    this.#failed.restore(failed)
  }

  /** Like `report`, for a sync of the mount. */
  reportToMount(): boolean {
    const isLost = this.#isUnreportedToMount
    this.#isUnreportedToMount = false
    return isLost
  }

  /**
   * Settles the writes that the file has left outside `leaves` of `graph`, where it has just been
   * synced: before a migration or a graph switch. Returns undefined if there are none.
   */
  settleElsewhere(
    gfid: Gfid,
    graph: number,
    leaves: readonly string[],
  ): Promise<unknown> | undefined {
    let settling: Promise<void>[] | undefined
    for (const keeper of this.#keepers) {
      if (!keeper.hasUnsynced(gfid)) continue
      if (keeper.graph === graph && keeper.leaves.every(leaf => leaves.includes(leaf))) continue
      settling = [...(settling ?? []), keeper.settle(gfid)]
    }
    return settling && Promise.all(settling)
  }

  /** Call before an old graph stops, when the next one serves all calls. */
  async retire(graph: number, next: number): Promise<void> {
    const ofGraph = (id: number): WriteKeeper[] =>
      [...this.#keepers].filter(keeper => keeper.graph === id)
    const [retiring, heirs] = [ofGraph(graph), ofGraph(next)]
    await Promise.all(
      retiring.map(keeper => {
        // A set registers after its bricks, and replaces each one's own keeper.
        const heir = heirs.findLast(({ leaves }) => leaves.includes(keeper.leaves[0] ?? ''))
        return keeper.retire(heir?.leaves.join() === keeper.leaves.join() ? heir : undefined)
      }),
    )
    for (const keeper of retiring) this.#keepers.delete(keeper)
  }
}

/** Call after a write that has outlasted the switch from `old`. No fsync of the next graph would wait for it. */
export async function syncLateWrite(old: Graph, ctx: Ctx, fd: Fd): Promise<void> {
  const { lostWrites } = old.info
  const sync = (): Promise<Reply<'fsync'>> => old.top.fsync(ctx, { fd, datasync: false })
  const failed = await lostWrites.syncInternally(fd, sync)
  if (failed !== undefined) lostWrites.recordFailure(fd, failed)
}

/** Makes the next fsync through each open descriptor of the file fail. */
export function flagLostWrites(inode: Inode): void {
  for (const fd of inode.fds) fd.writesLost = true
}
