/**
 * ChangingNames: directories in which clients have locked names to change them (core/changing-lock.ts). Nothing
 * is noted of a name before it is changed, as long as all copies take part. A client that is lost may have got names
 * changed on a few bricks only: the directory is dirty then, and the healer compares its copies. So it is when the
 * brick itself was killed, as all its copies and their clients may have been.
 */

import {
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
import { ChangeKind, countersOf, METADATA_START } from '../../afr-changelog.ts'
import type { ChangedLately } from './changed-lately.ts'
import { addDirty, type DirtyList } from './dirty-list.ts'

/** Domains of locks that are not replicate's (xlators/cluster/dht/src/dht-common.h). */
const DISTRIBUTE_DOMAINS = 'dht.'
const NAMES = countersOf(ChangeKind.ENTRY, 1)
const ATTRIBUTES = countersOf(ChangeKind.METADATA, 1)

export class ChangingNames {
  readonly #list: DirtyList
  readonly #lists: readonly ChangedLately[]
  /** By client: its locks, and the directories they are in. */
  readonly #locks = new Map<string, Map<string, Gfid>>()

  /** `lists`: where the directories are kept for the next start. */
  constructor(list: DirtyList, lists: readonly ChangedLately[]) {
    this.#list = list
    this.#lists = lists
  }

  /** What may have been changed on some bricks only before the brick was killed is dirty. */
  async recover(changed: Iterable<Gfid>, child: Subvolume): Promise<void> {
    for (const gfid of changed) {
      const inode = this.#list.inodes.obtain(gfid)
      const found = await child.lookup(ROOT_CTX, { loc: inodeLoc(inode) })
      if (!found.ok) continue
      await addDirty(this.#list, inode, ATTRIBUTES)
      if (found.stat.isDirectory) await addDirty(this.#list, inode, NAMES)
    }
  }

  /** A lock was granted, or given back. */
  locked(ctx: Ctx, args: FopArgs['entrylk']): void {
    const { loc, name, command } = args
    const { gfid } = loc.inode
    const lock = `${gfid}${ctx.lkOwner}/${name ?? ''}`
    const locks = this.#locks.get(ctx.client)
    if (command === EntrylkCommand.UNLOCK) {
      if (locks?.delete(lock) !== true) return
      if (locks.size === 0) this.#locks.delete(ctx.client)
      for (const list of this.#lists) list.end(gfid)
    } else if (saysChanges(ctx, args) && locks?.has(lock) !== true) {
      if (locks === undefined) this.#locks.set(ctx.client, new Map([[lock, gfid]]))
      else locks.set(lock, gfid)
      for (const list of this.#lists) list.begin(gfid)
    }
  }

  /** The directories in which a client was changing names are dirty when it is lost. */
  clientGone(client: string): void {
    const directories = [...(this.#locks.get(client)?.values() ?? [])]
    this.#locks.delete(client)
    for (const gfid of new Set(directories))
      void addDirty(this.#list, this.#list.inodes.obtain(gfid), NAMES)
    for (const list of this.#lists) for (const gfid of directories) list.end(gfid)
  }
}

/** Clients of GlusterFS do not say so, but lock names for nothing else, healing and distribute's own locks apart. */
function saysChanges(ctx: Ctx, { domain, type, xdata }: FopArgs['entrylk']): boolean {
  if (xdata?.has(LOCK_CHANGES) === true) return true
  return ctx.pid >= 0 && type === EntrylkType.WRLCK && !domain.startsWith(DISTRIBUTE_DOMAINS)
}

/** An inodelk of a client that will change attributes under it. */
export function changesAttributes(ctx: Ctx, { flock }: FopArgs['inodelk']): boolean {
  return ctx.pid >= 0 && flock.type === LockType.WRLCK && flock.start === METADATA_START
}
