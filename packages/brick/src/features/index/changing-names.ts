/**
 * ChangingNames: directories in which clients hold entry locks for a change
 * (core/changing-lock.ts).
 *
 * With the optimistic changelog, entry operations have no pre-op while all replicas take part. A
 * client that disconnects may have changed only some bricks, so its directories are marked dirty
 * and self-heal compares them. The same happens after the brick was killed, since all replicas and
 * clients may have been. Metadata changes have no pre-op either, and get the same treatment.
 */

import {
  claimsToHeal,
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  type FopArgs,
  type Gfid,
  inodeLoc,
  LOCK_CHANGES,
  LockType,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import { ChangeKind, countersOf, isDistributeDomain, METADATA_START } from '@ashlar/formats'
import type { RecentChanges } from './recent-changes.ts'
import { addDirty, type DirtyList } from './dirty-list.ts'

const NAMES = countersOf(ChangeKind.ENTRY, 1)
const ATTRIBUTES = countersOf(ChangeKind.METADATA, 1)

export class ChangingNames {
  readonly #list: DirtyList
  readonly #lists: readonly RecentChanges[]
  /** By client: its locks, and the directories they are in. */
  readonly #locks = new Map<string, Map<string, Gfid>>()
  /** By client: its metadata locks, and their inodes. */
  readonly #attributeLocks = new Map<string, Map<string, Gfid>>()

  /** `lists` persist the directories for the next start. */
  constructor(list: DirtyList, lists: readonly RecentChanges[]) {
    this.#list = list
    this.#lists = lists
  }

  /**
   * At start: marks as dirty the inodes that were being changed when the brick was killed, and the
   * directories among `unsynced`.
   */
  async recover(
    changed: ReadonlySet<Gfid>,
    unsynced: readonly Gfid[],
    child: Subvolume,
  ): Promise<void> {
    for (const gfid of new Set([...changed, ...unsynced])) {
      const inode = this.#list.inodes.obtain(gfid)
      const found = await child.lookup(ROOT_CTX, { loc: inodeLoc(inode) })
      if (!found.ok || !(found.stat.isDirectory || changed.has(gfid))) continue
      await addDirty(this.#list, inode, ATTRIBUTES)
      if (found.stat.isDirectory) await addDirty(this.#list, inode, NAMES)
    }
  }

  /** Call after an entrylk was granted or released. */
  locked(ctx: Ctx, args: FopArgs['entrylk']): void {
    const { loc, name, command } = args
    const { gfid } = loc.inode
    const lock = `${gfid}${ctx.lkOwner}/${name ?? ''}`
    const locks = this.#locks.get(ctx.client)
    if (command === EntrylkCommand.UNLOCK) {
      if (locks?.delete(lock) !== true) return
      if (locks.size === 0) this.#locks.delete(ctx.client)
      for (const list of this.#lists) list.end(gfid)
    } else if (isForChange(ctx, args) && locks?.has(lock) !== true) {
      if (locks === undefined) this.#locks.set(ctx.client, new Map([[lock, gfid]]))
      else locks.set(lock, gfid)
      for (const list of this.#lists) list.begin(gfid)
    }
  }

  /** Call after an inodelk was granted or released. */
  lockedInode(ctx: Ctx, args: FopArgs['inodelk']): void {
    if (args.flock.start !== METADATA_START) return
    const { gfid } = args.loc.inode
    const lock = `${gfid}${ctx.lkOwner}`
    const locks = this.#attributeLocks.get(ctx.client)
    if (args.flock.type === LockType.UNLCK) locks?.delete(lock)
    else if (changesAttributes(ctx, args))
      this.#attributeLocks.set(ctx.client, (locks ?? new Map<string, Gfid>()).set(lock, gfid))
  }

  /** Marks as dirty the inodes on which a disconnected client held entry or metadata locks. */
  clientGone(client: string): void {
    for (const gfid of new Set(this.#attributeLocks.get(client)?.values()))
      void addDirty(this.#list, this.#list.inodes.obtain(gfid), ATTRIBUTES)
    this.#attributeLocks.delete(client)
    const directories = [...(this.#locks.get(client)?.values() ?? [])]
    this.#locks.delete(client)
    for (const gfid of new Set(directories))
      void addDirty(this.#list, this.#list.inodes.obtain(gfid), NAMES)
    for (const list of this.#lists) for (const gfid of directories) list.end(gfid)
  }
}

/**
 * True if the lock is for a change. GlusterFS clients send no LOCK_CHANGES, but apart from heals
 * and distribute they take entry locks for nothing else.
 */
function isForChange(ctx: Ctx, { domain, type, xdata }: FopArgs['entrylk']): boolean {
  if (xdata?.has(LOCK_CHANGES) === true) return true
  return !isHealer(ctx) && type === EntrylkType.WRLCK && !isDistributeDomain(domain)
}

/** True for the inodelk of a client's metadata transaction. */
export function changesAttributes(ctx: Ctx, { flock }: FopArgs['inodelk']): boolean {
  return !isHealer(ctx) && flock.type === LockType.WRLCK && flock.start === METADATA_START
}

/** An interrupted heal leaves its blame. Other daemons, such as rebalance, change replicas as any client does. */
function isHealer(ctx: Ctx): boolean {
  return ctx.pid < 0 && claimsToHeal(ctx)
}
