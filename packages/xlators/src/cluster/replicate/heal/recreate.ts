/**
 * Making on one brick what another has under a name, and removing what should not be there. What is
 * new on the brick is empty: before it is made its other copies note that everything of it is to be
 * healed, so that the index leads the healer to it.
 * Source: xlators/cluster/afr/src/afr-self-heal-entry.c, afr-self-heal-common.c.
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Gfid,
  hasLinktoMode,
  type Iatt,
  type Inode,
  inodeLoc,
  internalFop,
  LINKTO_KEY,
  type Loc,
  MdataFlag,
  S_IFMT,
  type Subvolume,
} from '@ashlar/core'
import type { Counters } from '../../../afr-changelog.ts'
import { type ChildMask, has, NO_CHILDREN, only, where } from '../../shared/child-mask.ts'
import { untouched } from '../../shared/heal/context.ts'
import { isWithin } from '../../shared/paths-on-brick.ts'
import { Aside } from './aside.ts'
import { type Copies, isAbsent, isCopy, readCopy, statOf } from './copies.ts'
import type { HealJob } from './job.ts'
import { lookAgain } from './look-at-name.ts'
import { moveHere } from './moved-directory.ts'
import type { NameAction } from './name-plan.ts'
import { ctimeOf } from './split-brain.ts'
import { copiesElsewhere, removeTree } from './tree-removal.ts'
import { blameStep } from './undo.ts'

const TARGET_BYTES = 4096

/** Who has the object by the name that the copies are of. */
function holdersOf(copies: Copies, gfid: Gfid): ChildMask {
  return where(copies.length, index => {
    const copy = copies[index]
    return isCopy(copy) && copy.stat.gfid === gfid
  })
}

/** Carries out what was planned for a name of the job's directory. */
export class NameWorker {
  readonly #job: HealJob
  readonly #aside: Aside | undefined

  constructor(job: HealJob) {
    this.#job = job
    this.#aside = Aside.of(job.set, job.ctx)
  }

  /** After the locks of the directory have been given back. */
  async end(): Promise<void> {
    await this.#aside?.end()
  }

  async perform(name: string, copies: Copies, action: NameAction): Promise<Failure | undefined> {
    if (action.kind === 'create') return this.#create(name, copies, action)
    const removed = await this.#remove(name, copies, action.on)
    if (removed !== undefined || action.kind === 'remove') return removed
    return this.#create(name, copies, action)
  }

  #loc(name: string): Loc {
    return entryLoc(this.#job.inode, name, this.#job.set.self.inodes.create())
  }

  /** The inode of a copy, for as long as `action` takes. */
  async #holding<R>(stat: Iatt, action: (inode: Inode) => Promise<R>): Promise<R> {
    const { inodes } = this.#job.set.self
    const inode = inodes.ref(inodes.link(inodes.create(), { gfid: stat.gfid, type: stat.type }))
    try {
      return await action(inode)
    } finally {
      inodes.unref(inode)
    }
  }

  // Removing

  async #remove(name: string, copies: Copies, on: number): Promise<Failure | undefined> {
    const { set, ctx, inode: directory } = this.#job
    const failed = await this.#takeAway(name, copies, on)
    if (failed?.errno !== Errno.ENOENT) return failed
    // It may have got its new name in the meantime.
    const left = await lookAgain({ set, ctx, child: set.child(on) }, directory, name)
    return isAbsent(readCopy(set, left)) ? undefined : failure(Errno.EAGAIN)
  }

  async #takeAway(name: string, copies: Copies, on: number): Promise<Failure | undefined> {
    const { set, ctx, inode: directory } = this.#job
    const child = set.child(on)
    const stat = statOf(copies, on)
    const aside = this.#aside
    const removal = { set, ctx, aside, on }
    // A directory has one name: who has it by this one, as this brick has, is to lose it, too.
    const alike = stat.isDirectory ? holdersOf(copies, stat.gfid) : NO_CHILDREN
    // It was moved, and will be wanted here.
    const elsewhere = await copiesElsewhere(removal, stat.gfid, alike)
    if (elsewhere.length > 0) {
      const last = stat.isDirectory || stat.nlink <= 1
      const put = last
        ? await aside?.put(child, directory, name, stat.gfid)
        : // Its other names may be going, too.
          await this.#holding(stat, async inode => aside?.keep(child, inode))
      if (aside !== undefined && (last || put !== undefined)) return put
      // It was moved, and is to be moved here too, by the heal of where it is now.
      if (stat.isDirectory) return failure(Errno.EAGAIN)
    }
    if (stat.isDirectory) return removeTree(removal, directory, name, stat.gfid)
    const unlinked =
      aside !== undefined && !set.supports(on, 'removesLockedFiles')
        ? await aside.discard(child, directory, name)
        : await this.#unlink(child, name)
    if (unlinked !== undefined || stat.nlink <= 1) return unlinked
    const [latest] = elsewhere
      .filter(isCopy)
      .map(copy => copy.stat)
      .toSorted((one, other) => (ctimeOf(one) > ctimeOf(other) ? -1 : 1))
    if (latest !== undefined) await this.#changeLike(child, latest)
    return undefined
  }

  async #unlink(child: Subvolume, name: string): Promise<Failure | undefined> {
    const reply = await child.unlink(this.#job.ctx, { loc: this.#loc(name), xflags: 0 })
    return reply.ok ? undefined : reply
  }

  /**
   * What happened to a name changed the ctime of what it leads to, on the bricks that took part, and nothing else
   * there is to be healed. Bricks keep the later one. No heal fails for it.
   */
  async #changeLike(child: Subvolume, stat: Iatt): Promise<void> {
    const ctx: Ctx = {
      ...this.#job.ctx,
      time: { ...untouched(stat), flags: MdataFlag.CTIME },
    }
    await this.#holding(stat, inode => child.setattr(ctx, { loc: inodeLoc(inode), stat, valid: 0 }))
  }

  // Making

  async #create(
    name: string,
    copies: Copies,
    { on, from }: { readonly on: number; readonly from: number },
  ): Promise<Failure | undefined> {
    const { set, ctx } = this.#job
    const stat = statOf(copies, from)
    const child = set.child(on)
    return this.#holding(stat, async inode => {
      const there = await child.lookup(ctx, { loc: inodeLoc(inode) })
      if (!there.ok && !isAbsent(there)) return there
      if (there.ok) {
        const failed = await this.#name(name, child, inode, stat)
        if (failed === undefined) await this.#changeLike(child, stat)
        return failed
      }
      const blamed = await this.#markNew(inode, copies, from, on)
      return blamed ?? this.#make(name, child, set.child(from), inode, stat)
    })
  }

  /** The brick has the object under another name, or has put it aside. */
  async #name(
    name: string,
    child: Subvolume,
    inode: Inode,
    stat: Iatt,
  ): Promise<Failure | undefined> {
    const { ctx, inode: directory } = this.#job
    // Its new place may be within it here, until that has been moved out by the heal of where it belongs.
    if (stat.isDirectory && (await isWithin(child, ctx, directory, inode)))
      return failure(Errno.EAGAIN)
    if (this.#aside !== undefined && (await this.#aside.take(child, inode.gfid, directory, name)))
      return undefined
    if (!stat.isDirectory) return this.#link(name, child, inode)
    return moveHere(this.#job, child, inode, name)
  }

  async #link(name: string, child: Subvolume, inode: Inode): Promise<Failure | undefined> {
    const { ctx, inode: directory } = this.#job
    const newloc = entryLoc(directory, name, inode)
    const reply = await child.link(ctx, { oldloc: inodeLoc(inode), newloc, xdata: internalFop() })
    if (reply.ok) return undefined
    if (reply.errno !== Errno.EEXIST) return reply
    const there = await child.lookup(ctx, { loc: this.#loc(name) })
    if (there.ok && there.stat.gfid === inode.gfid) return undefined
    // GlusterFS says so, too, where the file has a stale record of that name (gfid2path): to a rename it
    // does not matter.
    if (there.ok || this.#aside === undefined) return reply
    const kept = await this.#aside.keep(child, inode)
    if (kept !== undefined) return kept
    return (await this.#aside.take(child, inode.gfid, directory, name)) ? undefined : reply
  }

  /** The other copies blame the brick for all of what it is about to get. */
  async #markNew(
    inode: Inode,
    copies: Copies,
    from: number,
    on: number,
  ): Promise<Failure | undefined> {
    const { set, ctx } = this.#job
    const stat = statOf(copies, from)
    const wanted = newEntryMarks(stat, set.options['granular-entry-heal'])
    const holders = holdersOf(copies, stat.gfid)
    const marked = (index: number): boolean => {
      const copy = copies[index]
      const counters = isCopy(copy) ? copy.log.pending[on] : undefined
      return wanted.every((value, kind) => value === 0 || (counters?.[kind] ?? 0) > 0)
    }
    const unmarked: ChildMask = where(
      copies.length,
      index => has(holders, index) && index !== on && !marked(index),
    )
    const replies = await set.onAll(unmarked, child =>
      child.compound(ctx, { steps: [blameStep(set, inode, only(on), wanted)] }),
    )
    for (const reply of replies) {
      const last = reply?.ok === true ? reply.replies.at(-1) : reply
      if (last !== undefined && !last.ok) return last
    }
    return undefined
  }

  async #make(
    name: string,
    child: Subvolume,
    from: Subvolume,
    inode: Inode,
    stat: Iatt,
  ): Promise<Failure | undefined> {
    // GlusterFS's brick stores times of a new directory only when it is told that they are touched.
    const time = { ...untouched(stat), flags: MdataFlag.CTIME | MdataFlag.MTIME | MdataFlag.ATIME }
    const ctx: Ctx = { ...this.#job.ctx, uid: stat.uid, gid: stat.gid, time }
    const loc = this.#loc(name)
    const xdata = internalFop().setGfid('gfid-req', stat.gfid)
    if (stat.isDirectory) {
      const reply = await child.mkdir(ctx, { loc, mode: stat.mode & ~S_IFMT, umask: 0, xdata })
      return reply.ok ? undefined : reply
    }
    if (stat.isSymlink) {
      const read = await from.readlink(this.#job.ctx, { loc: inodeLoc(inode), size: TARGET_BYTES })
      if (!read.ok) return read
      const reply = await child.symlink(ctx, { loc, target: read.target, umask: 0, xdata })
      return reply.ok ? undefined : reply
    }
    if (hasLinktoMode(stat)) {
      // Without it distribute would take the file for a user's, and the brick would not let it go.
      const read = await from.getxattr(this.#job.ctx, { loc: inodeLoc(inode), name: LINKTO_KEY })
      const leads = read.ok ? read.dict.getBytes(LINKTO_KEY) : undefined
      if (leads !== undefined) xdata.setBytes(LINKTO_KEY, leads)
      else if (!read.ok && read.errno !== Errno.ENODATA) return read
    }
    const reply = await child.mknod(ctx, { loc, mode: stat.mode, rdev: stat.rdev, umask: 0, xdata })
    if (!reply.ok) return reply
    return reply.stat.gfid === stat.gfid ? undefined : failure(Errno.EIO)
  }
}

/** What of a new object is to be healed: all that it can have. */
export function newEntryMarks(stat: Iatt, granular: boolean): Counters {
  // Of a directory the counter of data says that all its names are to be looked at.
  if (stat.isDirectory) return [granular ? 1 : 0, 1, 1]
  return stat.isRegular ? [1, 1, 0] : [0, 1, 0]
}
