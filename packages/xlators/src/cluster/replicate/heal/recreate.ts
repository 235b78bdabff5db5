/**
 * Creates and removes entries on a sink. A new inode is empty, so the other replicas blame the sink
 * for all of it before it is created; the heal index then leads self-heal to it. In a partial heal,
 * and while a new brick is filled, the sink also blames itself: it could otherwise form a quorum
 * without those replicas, in which no changelog shows that its replica is empty.
 * Source: xlators/cluster/afr/src/afr-self-heal-entry.c, afr-self-heal-common.c.
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type Failure,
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
import {
  blamedBy,
  ChangeKind,
  type ChildMask,
  type Counters,
  encodeCounters,
  has,
  judgeReplicas,
  NO_CHILDREN,
  only,
  where,
  without,
} from '@ashlar/formats'
import { untouched } from '../../shared/heal/context.ts'
import { syncBricks, syncInode } from '../../shared/heal/sync.ts'
import { isWithin } from '../../shared/paths-on-brick.ts'
import { failuresIn } from '../../shared/replies.ts'
import { AnonymousInodeDirectory } from './anonymous-inode.ts'
import { awaitNotice } from './blame-notice.ts'
import { isDuplicate, removeDuplicate } from './duplicate-directory.ts'
import {
  type Replicas,
  directionOf,
  isAbsent,
  isReplica,
  logsOf,
  parseReplica,
  statOf,
  withGfid,
} from './replicas.ts'
import type { HealJob } from './job.ts'
import { confirmAbsent } from './name-lookup.ts'
import { moveHere } from './moved-directory.ts'
import type { NameAction } from './name-plan.ts'
import { replaceOnCurrent } from './replacement.ts'
import { setAside } from './set-aside.ts'
import { ctimeOf } from './split-brain.ts'
import { copiesElsewhere, removeTree } from './tree-removal.ts'
import { blameStep, touchCounters } from './undo.ts'

const TARGET_BYTES = 4096

/** Carries out what was planned for a name of the job's directory. */
export class NameWorker {
  readonly #job: HealJob
  readonly #anonymous: AnonymousInodeDirectory | undefined
  /** The bricks that blame themselves for the directory, because it was created empty there. */
  #unfilled: ChildMask = NO_CHILDREN
  #blamed: ChildMask = NO_CHILDREN
  /** The directory is only dirty, so other clients may take the set to be in sync. */
  #looksInSync = false

  constructor(job: HealJob) {
    this.#job = job
    this.#anonymous = AnonymousInodeDirectory.of(job.set, job.ctx)
  }

  /** Call with the directory's replicas, as read under the lock. */
  begin(directory: Replicas): void {
    this.#unfilled = judgeReplicas(this.#job.set, ChangeKind.ENTRY, logsOf(directory)).unfilled
    this.#blamed = blamedBy(ChangeKind.ENTRY, logsOf(directory))
    this.#looksInSync =
      this.#blamed === NO_CHILDREN && directionOf(this.#job.set, directory, ChangeKind.ENTRY).dirty
  }

  /** Call after the directory's locks have been released. */
  async end(): Promise<void> {
    await this.#anonymous?.[Symbol.asyncDispose]()
  }

  async perform(
    name: string,
    replicas: Replicas,
    action: NameAction,
  ): Promise<Failure | undefined> {
    if (action.kind === 'create') return this.#create(name, replicas, action)
    const remove = (): Promise<Failure | undefined> => this.#remove(name, replicas, action.on)
    if (action.kind === 'remove')
      return (await this.#removeStale(name, replicas, action.stale)) ?? remove()
    const create = (): Promise<Failure | undefined> => this.#create(name, replicas, action)
    if (!has(this.#blamed, action.on))
      return replaceOnCurrent(this.#job, action.on, { remove, create })
    return (await remove()) ?? create()
  }

  #loc(name: string): Loc {
    return entryLoc(this.#job.inode, name, this.#job.set.self.inodes.create())
  }

  /** Holds a reference to the inode of `stat` while `action` runs. */
  async #holding<R>(stat: Iatt, action: (inode: Inode) => Promise<R>): Promise<R> {
    const { inodes } = this.#job.set.self
    using inode = inodes.ref(inodes.link(inodes.create(), { gfid: stat.gfid, type: stat.type }))
    return await action(inode)
  }

  // Removing entries.

  /** The brick must store this before its accuser's removal, or its replica could return unblamed. */
  async #removeStale(
    name: string,
    replicas: Replicas,
    on: number | undefined,
  ): Promise<Failure | undefined> {
    if (on === undefined) return undefined
    const { set, inode: directory } = this.#job
    const kept = await setAside(this.#job, statOf(replicas, on).gfid, on)
    if (kept !== 'kept') return failure(kept === 'unsupported' ? Errno.EOPNOTSUPP : kept.errno)
    const failed = await this.#remove(name, replicas, on)
    return failed ?? failuresIn(await syncBricks(set, only(on), directory))[0]
  }

  async #remove(name: string, replicas: Replicas, on: number): Promise<Failure | undefined> {
    const { set, ctx, inode: directory } = this.#job
    const failed = await this.#removeEntry(name, replicas, on)
    if (failed?.errno !== Errno.ENOENT) return failed
    // It may have been renamed into place meanwhile.
    const left = await confirmAbsent({ set, ctx, child: set.child(on) }, directory, name)
    return isAbsent(parseReplica(set, left)) ? undefined : failure(Errno.EAGAIN)
  }

  async #removeEntry(name: string, replicas: Replicas, on: number): Promise<Failure | undefined> {
    const { set, ctx, inode: directory } = this.#job
    const child = set.child(on)
    const stat = statOf(replicas, on)
    const anonymous = this.#anonymous
    const removal = { set, ctx, anonymous, members: this.#job.members, on }
    // A directory has one name. Bricks that also have it under this name will lose it too, so they
    // do not count as another place.
    const alike = stat.isDirectory ? withGfid(replicas, stat.gfid) : NO_CHILDREN
    // If another brick has the inode, it was renamed, and this brick will need it.
    const elsewhere = await copiesElsewhere(removal, stat.gfid, alike)
    // A migration replaces a linkto file with a special file of the same gfid, or the reverse.
    const isReplaced = elsewhere.some(each => isReplica(each) && each.stat.type !== stat.type)
    if (elsewhere.length > 0 && !isReplaced) {
      const entry = { parent: directory.gfid, name }
      const duplicate =
        stat.isDirectory && (await this.#holding(stat, inode => isDuplicate(removal, inode, entry)))
      if (duplicate === true) return removeDuplicate(removal, directory, name, stat.gfid)
      if (duplicate !== false) return duplicate
      const last = stat.isDirectory || stat.nlink <= 1
      const put = last
        ? await anonymous?.put(child, directory, name, stat.gfid)
        : // Its other hard links may be removed too.
          await this.#holding(stat, async inode => anonymous?.keep(child, inode))
      if (anonymous !== undefined && (last || put !== undefined)) return put
      // A renamed directory is moved by the entry heal of its new parent.
      if (stat.isDirectory) return failure(Errno.EAGAIN)
      // The last link may hold the only good data. A data heal or the new name must come first.
      const lacking = blamedBy(ChangeKind.DATA, [logsOf(replicas)[on]]) & removal.members
      if (last && without(lacking, only(on)) !== NO_CHILDREN) {
        // Sinks that have only this name for the file would wait for each other.
        const holders = withGfid(replicas, stat.gfid)
        const losing = where(set.count, at => has(holders, at) && statOf(replicas, at).nlink <= 1)
        if ((await copiesElsewhere(removal, stat.gfid, losing)).length > 0)
          return failure(Errno.EAGAIN)
      }
    }
    if (stat.isDirectory) return removeTree(removal, directory, name, stat.gfid)
    // A GlusterFS brick delays the unlink of a file that another client has locked.
    const unlinked =
      anonymous !== undefined && !set.isAshlar(on)
        ? await anonymous.discard(child, directory, name)
        : await this.#unlink(child, name)
    if (unlinked !== undefined || stat.nlink <= 1) return unlinked
    const [latest] = elsewhere
      .filter(isReplica)
      .map(replica => replica.stat)
      .toSorted((one, other) => (ctimeOf(one) > ctimeOf(other) ? -1 : 1))
    if (latest !== undefined) await this.#copyCtime(child, latest)
    return undefined
  }

  async #unlink(child: Subvolume, name: string): Promise<Failure | undefined> {
    const reply = await child.unlink(this.#job.ctx, { loc: this.#loc(name), xflags: 0 })
    return reply.ok ? undefined : reply
  }

  /**
   * Copies the ctime to a sink after a link or unlink, which changed it on the other bricks without
   * any metadata blame. Bricks keep the later ctime. Errors are ignored.
   */
  async #copyCtime(child: Subvolume, stat: Iatt): Promise<void> {
    const ctx: Ctx = {
      ...this.#job.ctx,
      time: { ...untouched(stat), flags: MdataFlag.CTIME },
    }
    await this.#holding(stat, inode => child.setattr(ctx, { loc: inodeLoc(inode), stat, valid: 0 }))
  }

  // Creating entries.

  async #create(
    name: string,
    replicas: Replicas,
    { on, from }: { readonly on: number; readonly from: number },
  ): Promise<Failure | undefined> {
    const { set, ctx } = this.#job
    const stat = statOf(replicas, from)
    const child = set.child(on)
    return this.#holding(stat, async inode => {
      const there = await child.lookup(ctx, { loc: inodeLoc(inode) })
      if (!there.ok && !isAbsent(there)) return there
      if (there.ok) {
        const failed = await this.#name(name, child, inode, stat)
        if (failed === undefined) await this.#copyCtime(child, stat)
        return failed
      }
      const blamed = await this.#markNew(inode, replicas, from, on)
      if (blamed === undefined && this.#looksInSync && stat.isRegular && stat.size > 0)
        await awaitNotice(this.#job, { gfid: stat.gfid, from, on })
      const blamesItself =
        this.#job.isPartial ||
        (has(this.#unfilled, on) && set.hasQuorum(without(set.all, withGfid(replicas, stat.gfid))))
      const failed =
        blamed ??
        (await this.#createInode(name, child, set.child(from), { inode, stat, blamesItself }))
      // Adds the inode to the sink's heal index. The other replicas have indexed it already.
      if (failed === undefined && blamesItself)
        await child.compound(ctx, { steps: [touchCounters(set, inode)] })
      return failed
    })
  }

  /**
   * Links or moves an inode that the brick has under another name, or in the anonymous directory.
   */
  async #name(
    name: string,
    child: Subvolume,
    inode: Inode,
    stat: Iatt,
  ): Promise<Failure | undefined> {
    const { ctx, inode: directory } = this.#job
    // On this brick the new parent may still be inside the directory, until another entry heal
    // moves it out.
    if (stat.isDirectory && (await isWithin(child, ctx, directory, inode)))
      return failure(Errno.EAGAIN)
    if (
      this.#anonymous !== undefined &&
      (await this.#anonymous.take(child, inode.gfid, directory, name))
    )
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
    // GlusterFS also returns EEXIST if the file has a stale gfid2path xattr for this name. A rename
    // is not affected, so link through the anonymous directory.
    if (there.ok || this.#anonymous === undefined) return reply
    const kept = await this.#anonymous.keep(child, inode)
    if (kept !== undefined) return kept
    return (await this.#anonymous.take(child, inode.gfid, directory, name)) ? undefined : reply
  }

  /** Blames the sink on the other replicas for everything in the inode that it is about to get. */
  async #markNew(
    inode: Inode,
    replicas: Replicas,
    from: number,
    on: number,
  ): Promise<Failure | undefined> {
    const { set, ctx } = this.#job
    const stat = statOf(replicas, from)
    const wanted = newEntryBlame(stat, set.options['granular-entry-heal'])
    const holders = withGfid(replicas, stat.gfid)
    const marked = (index: number): boolean => {
      const replica = replicas[index]
      const counters = isReplica(replica) ? replica.log.pending[on] : undefined
      return wanted.every((value, kind) => value === 0 || (counters?.[kind] ?? 0) > 0)
    }
    const unmarked: ChildMask = where(
      replicas.length,
      index => has(holders, index) && index !== on && !marked(index),
    )
    const replies = await set.onAll(unmarked, child =>
      child.compound(ctx, { steps: [blameStep(set, inode, only(on), wanted)] }),
    )
    for (const reply of replies) {
      const last = reply?.ok === true ? reply.replies.at(-1) : reply
      if (last !== undefined && !last.ok) return last
    }
    // After a power failure without this blame, the empty inode would pass for a good replica.
    const fills = stat.isRegular || stat.isDirectory
    return fills ? failuresIn(await syncInode(set, unmarked, inode))[0] : undefined
  }

  async #createInode(
    name: string,
    child: Subvolume,
    from: Subvolume,
    { inode, stat, blamesItself }: { inode: Inode; stat: Iatt; blamesItself: boolean },
  ): Promise<Failure | undefined> {
    // A GlusterFS brick stores a new directory's times only if the flags name them.
    const time = { ...untouched(stat), flags: MdataFlag.CTIME | MdataFlag.MTIME | MdataFlag.ATIME }
    const ctx: Ctx = { ...this.#job.ctx, uid: stat.uid, gid: stat.gid, time }
    const loc = this.#loc(name)
    const xdata = internalFop().setGfid('gfid-req', stat.gfid)
    if (blamesItself) {
      const { pendingKeys, options } = this.#job.set
      const counters = newEntryBlame(stat, options['granular-entry-heal'])
      xdata.setBytes(pendingKeys[child.index] as string, encodeCounters(counters))
    }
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
      // Without the linkto xattr, distribute would take it for a user's file, and the brick would
      // refuse to unlink it as a linkto file.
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

/** The counters that blame a sink for everything in a new inode. */
export function newEntryBlame(stat: Iatt, granular: boolean): Counters {
  // On a directory, the data counter requests a full entry heal.
  if (stat.isDirectory) return [granular ? 1 : 0, 1, 1]
  return stat.isRegular ? [1, 1, 0] : [0, 1, 0]
}
