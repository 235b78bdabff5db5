/**
 * IndexView: reads one brick's heal index (`.glusterfs/indices`) through features/index: the
 * pending and the dirty gfids, and the granular entry index of each directory.
 * Source: xlators/features/index/src/index.c, xlators/cluster/afr/src/afr-self-heald.c.
 */

import {
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Gfid,
  gfidFromBytes,
  gfidText,
  type Inode,
  inodeLoc,
  parseGfid,
  S_IFDIR,
  type Subvolume,
  WITHOUT_LOCKED,
} from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'
import { HEAL_CTX } from './context.ts'
import { readDirectory } from './directory-reader.ts'

/** Virtual xattrs of the root that return the gfid of each index directory. */
export const IndexKind = {
  PENDING: 'glusterfs.xattrop_index_gfid',
  DIRTY: 'glusterfs.xattrop_dirty_gfid',
  NAMES: 'glusterfs.xattrop_entry_changes_gfid',
} as const
export type IndexKind = (typeof IndexKind)[keyof typeof IndexKind]

/** Of `search`. Busy clients keep adding directories. */
const PASSES_MAX = 8
/** The rmdir flag that removes a whole tree. */
const WHOLE = 1
/** Virtual xattrs of the root that return the number of entries. */
const COUNTS = {
  [IndexKind.PENDING]: 'glusterfs.xattrop_index_count',
  [IndexKind.DIRTY]: 'glusterfs.xattrop_dirty_count',
} as const

export interface Indexed {
  readonly gfid: Gfid
  /** The brick reports the inode as a directory; false also if the brick does not have it. */
  readonly directory: boolean
}

export class IndexView {
  readonly #set: ChildSet
  readonly #child: Subvolume
  readonly #ctx: Ctx

  constructor(set: ChildSet, index: number, ctx: Ctx) {
    this.#set = set
    this.#child = set.child(index)
    this.#ctx = ctx
  }

  /** The brick's name. */
  get brick(): string {
    return this.#child.name
  }

  /** The number of entries of a kind that need a heal. */
  async count(kind: keyof typeof COUNTS = IndexKind.PENDING): Promise<number | Failure> {
    const loc = inodeLoc(this.#set.self.inodes.root)
    const name = COUNTS[kind]
    const xdata = new Dict().setInt(WITHOUT_LOCKED, 1)
    const reply = await this.#child.getxattr(this.#ctx, { loc, name, xdata })
    return reply.ok ? (reply.dict.getNumber(name) ?? 0) : reply
  }

  /**
   * Like `each`, with every page in a random order. The daemons of several servers have the same
   * entries, and in the same order they would compete for the lock of each one.
   */
  eachShuffled(
    kind: IndexKind,
    page: (entries: readonly Indexed[]) => Promise<boolean>,
  ): Promise<Failure | undefined> {
    const { random } = this.#set.env
    return this.each(kind, entries => {
      const ranked = entries.map(entry => ({ entry, rank: random.integer(2 ** 30) }))
      return page(ranked.sort((one, other) => one.rank - other.rank).map(({ entry }) => entry))
    })
  }

  /** Calls `page` with the entries of a kind, a page at a time, until it returns false. */
  async each(
    kind: IndexKind,
    page: (entries: readonly Indexed[]) => Promise<boolean>,
  ): Promise<Failure | undefined> {
    return this.#within(kind, directory =>
      readDirectory(
        {
          set: this.#set,
          child: this.#child,
          ctx: this.#ctx,
          directory,
          xdata: new Dict().setInt('get-gfid-type', 1),
        },
        entries =>
          page(
            entries.flatMap(({ name, type }) => {
              const gfid = parseGfid(name)
              return gfid === undefined ? [] : [{ gfid, directory: type === DT_DIR }]
            }),
          ),
      ),
    )
  }

  /**
   * Like `each`, for a caller that concludes from finding nothing that nothing is pending. The heal of a listed
   * directory can end before the caller inspects it, and add its entries behind the listing. So unless `isFound`,
   * the index is read again while it has new directories. `page` gets each entry once. Fails with EAGAIN
   * if that does not end.
   */
  async search(
    kind: IndexKind,
    isFound: () => boolean,
    page: (entries: readonly Indexed[]) => Promise<boolean>,
  ): Promise<Failure | undefined> {
    const seen = new Set<Gfid>()
    for (let passes = 1; ; passes++) {
      let hasDirectory = false
      let goesOn = true
      const failed = await this.each(kind, async entries => {
        const fresh = entries.filter(({ gfid }) => !seen.has(gfid))
        for (const { gfid } of fresh) seen.add(gfid)
        hasDirectory ||= fresh.some(entry => entry.directory)
        return (goesOn = await page(fresh))
      })
      const isDone = !goesOn || !hasDirectory || isFound()
      if (failed !== undefined || isDone) return failed
      if (passes === PASSES_MAX) return failure(Errno.EAGAIN)
    }
  }

  /** Removes a gfid from the index. */
  async remove(
    kind: typeof IndexKind.PENDING | typeof IndexKind.DIRTY,
    gfid: Gfid,
  ): Promise<Failure | undefined> {
    return this.#within(kind, async directory => {
      const loc = entryLoc(directory, gfidText(gfid), this.#set.self.inodes.create())
      const reply = await this.#child.unlink(this.#ctx, { loc, xflags: 0 })
      return reply.ok || reply.errno === Errno.ENOENT ? undefined : reply
    })
  }

  /**
   * Reads a directory's granular entry index, a page at a time. A missing index is not a failure.
   */
  async eachName(
    of: Gfid,
    page: (names: readonly string[]) => Promise<boolean>,
  ): Promise<Failure | undefined> {
    return this.#withNames(of, directory =>
      readDirectory({ set: this.#set, child: this.#child, ctx: this.#ctx, directory }, entries =>
        page(entries.map(entry => entry.name)),
      ),
    )
  }

  /** Removes names from a directory's granular entry index. */
  async removeNames(of: Gfid, names: Iterable<string>): Promise<Failure | undefined> {
    return this.#withNames(of, async directory => {
      for (const name of names) {
        const loc = entryLoc(directory, name, this.#set.self.inodes.create())
        const reply = await this.#child.unlink(this.#ctx, { loc, xflags: 0 })
        if (!reply.ok && reply.errno !== Errno.ENOENT) return reply
      }
      return undefined
    })
  }

  /** Removes a directory's whole granular entry index. */
  async removeAllNames(of: Gfid): Promise<Failure | undefined> {
    return this.#within(IndexKind.NAMES, async all => {
      const loc = entryLoc(all, gfidText(of), this.#set.self.inodes.create())
      const reply = await this.#child.rmdir(this.#ctx, { loc, xflags: WHOLE })
      return reply.ok || reply.errno === Errno.ENOENT ? undefined : reply
    })
  }

  async #withNames(
    of: Gfid,
    action: (directory: Inode) => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const { inodes } = this.#set.self
    return this.#within(IndexKind.NAMES, async all => {
      const loc = entryLoc(all, gfidText(of), inodes.create())
      const reply = await this.#child.lookup(this.#ctx, { loc })
      if (!reply.ok) return reply.errno === Errno.ENOENT ? undefined : reply
      return this.#holding(reply.stat.gfid, action)
    })
  }

  /**
   * Runs `action` on an index directory. Its gfid changes with each start of the brick, so it is
   * not cached.
   */
  async #within(
    kind: IndexKind,
    action: (directory: Inode) => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const loc = inodeLoc(this.#set.self.inodes.root)
    const reply = await this.#child.getxattr(this.#ctx, { loc, name: kind })
    if (!reply.ok) return reply
    const bytes = reply.dict.getBytes(kind)
    if (bytes === undefined || bytes.length < 16) return failure(Errno.EINVAL)
    return this.#holding(gfidFromBytes(bytes), action)
  }

  async #holding(
    gfid: Gfid,
    action: (directory: Inode) => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const { inodes } = this.#set.self
    using directory = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFDIR }))
    // A GlusterFS brick needs a lookup of the directory before any other fop.
    const found = await this.#child.lookup(this.#ctx, { loc: inodeLoc(directory) })
    return found.ok ? await action(directory) : found
  }
}

/** DT_DIR of readdir. */
const DT_DIR = 4

/** Number of entries of each brick's index. */
export async function indexCounts(set: ChildSet): Promise<(number | undefined)[]> {
  const counts = await set.onAll(set.up, (_child, index) =>
    new IndexView(set, index, HEAL_CTX).count(),
  )
  return counts.map(count => (typeof count === 'number' ? count : undefined))
}
