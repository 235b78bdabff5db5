/** The marks of one rename over a file of another subvolume (contested-mark.ts). */

import {
  type Ctx,
  Errno,
  type Failure,
  type FopArgs,
  type Iatt,
  isGone,
  isOutcomeUnknown,
  type Subvolume,
} from '@ashlar/core'
import { lookupName } from '../contested-entries.ts'
import {
  type ContestedEntry,
  modifiedAt,
  removeMark,
  storeMark,
  syncMark,
} from '../contested-mark.ts'
import { syncName } from '../name-sync.ts'
import type { Places } from './rename-check.ts'
import type { Distribution } from '../volume.ts'

type Role = 'source' | 'target'

export class RenameMarks {
  readonly #volume: Distribution
  readonly #ctx: Ctx
  readonly #args: FopArgs['rename']
  readonly #places: Places
  readonly #entries = new Map<Role, ContestedEntry>()

  constructor(volume: Distribution, ctx: Ctx, args: FopArgs['rename'], places: Places) {
    this.#volume = volume
    this.#ctx = ctx
    this.#args = args
    this.#places = places
  }

  /** The entries that a failure can leave behind, with or without a stored mark. */
  get entries(): ContestedEntry[] {
    return [...this.#entries.values()]
  }

  /** Call before the source gets the target's name as a second link. The sync of that link covers the mark. */
  async markSource(): Promise<Failure | undefined> {
    const { sourceCached, source } = this.#places
    if (source === undefined || !this.#add('source', sourceCached, source)) return undefined
    return this.#store('source', source)
  }

  /** Call before the hashed subvolume stops leading to the target, whose data file is `on` another one. */
  async markTarget(on: Subvolume | undefined): Promise<Failure | undefined> {
    const { target, targetHashed } = this.#places
    if (on === undefined || target === undefined || !this.#add('target', on, target))
      return undefined
    const { newloc } = this.#args
    // A marked file counts as replaced once its linkto file is missing, so that must be durable first.
    const [linkto, unsynced] = await Promise.all([
      lookupName(this.#volume, this.#ctx, targetHashed, newloc),
      syncName(this.#volume, this.#ctx, targetHashed, newloc),
    ])
    if (unsynced !== undefined) return unsynced
    if (!linkto.ok) return isGone(linkto) ? undefined : linkto
    if (linkto.stat.gfid !== target.gfid) return undefined
    return (await this.#store('target', target)) ?? this.#sync(this.#entries.get('target'))
  }

  async unmark(role: Role): Promise<Failure | undefined> {
    const entry = this.#entries.get(role)
    if (entry?.modified === undefined) return undefined
    this.#entries.set(role, { ...entry, modified: undefined })
    return removeMark(this.#ctx, entry)
  }

  /** Call before a rollback, during which the target briefly has no linkto file. */
  async keepTarget(): Promise<boolean> {
    const entry = this.#entries.get('target')
    const failed = (await this.unmark('target')) ?? (await this.#sync(entry))
    return failed === undefined
  }

  /** Returns false if no mark may be stored: on GlusterFS's bricks a rename can outlast its locks. */
  #add(role: Role, on: Subvolume, stat: Iatt): boolean {
    const { inodes } = this.#volume.self
    const { pargfid, name } = this.#args.newloc
    const { sourceCached, sourceHashed, targetCached = on, targetHashed } = this.#places
    const inode = inodes.link(inodes.create(), stat)
    this.#entries.set(role, {
      on,
      inode,
      pargfid,
      name,
      hashed: targetHashed.name,
      modified: undefined,
    })
    const locked = [sourceCached, sourceHashed, targetCached, targetHashed]
    return locked.every(child => child.capabilities().isAshlar)
  }

  /** A full brick, or one that squashes this client, refuses the mark. The rename then goes on without it. */
  async #store(role: Role, stat: Iatt): Promise<Failure | undefined> {
    const entry = { ...(this.#entries.get(role) as ContestedEntry), modified: modifiedAt(stat) }
    const failed = await storeMark(this.#ctx, entry)
    // WORM refuses the mark of each file that no rename may replace. Going on would hide that file.
    if (failed?.errno === Errno.EROFS) return failed
    if (failed !== undefined && !isOutcomeUnknown('setxattr', failed)) return undefined
    this.#entries.set(role, entry)
    return failed
  }

  async #sync(entry: ContestedEntry | undefined): Promise<Failure | undefined> {
    return entry?.modified === undefined ? undefined : syncMark(this.#volume, this.#ctx, entry)
  }
}
