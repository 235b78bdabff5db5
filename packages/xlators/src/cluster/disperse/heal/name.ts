/**
 * Heals one entry of a locked directory. A fragment is never deleted while its inode may still
 * exist: a renamed file or directory is linked or moved on the stale brick, and keeps its
 * fragments.
 */

import {
  Dict,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Gfid,
  gfidText,
  type Iatt,
  type Inode,
  inodeLoc,
  internalFop,
  isGone,
  type Loc,
  type LookupReply,
  NULL_GFID,
  type Reply,
  S_IFDIR,
  SetAttr,
  type Subvolume,
} from '@ashlar/core'
import {
  type ChildMask,
  first,
  indices,
  isZeroPair,
  NO_CHILDREN,
  requestState,
  size,
  withInitialState,
} from '@ashlar/formats'
import { LIST_XATTRS } from '../../shared/heal/attributes.ts'
import { HEAL_CTX, untouched } from '../../shared/heal/context.ts'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import { GFIDLESS_LOOKUP, removeEmpty } from '../../shared/heal/gfidless.ts'
import { identityOf } from '../../shared/heal/identity.ts'
import { isWithin, namesOn, placeByNames } from '../../shared/paths-on-brick.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import { groupReplies, type Replies } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change, type InodeLock } from '../inode-lock.ts'
import { parkedName } from '../parked-name.ts'
import { checkEnoughFragments } from './lost-file.ts'
import { volumeXattrs } from './metadata.ts'
import { DISCONNECTED, failedLookup, firstFailure, type Unhealed, unhealed } from './outcome.ts'
import { removedBy } from './removal.ts'
import { hasOnlyStaleNames } from './stale-names.ts'

const TARGET_BYTES_MAX = 4096
/** The object was renamed, and the heal of its new parent must claim it first. */
const DEFERRED = failure(Errno.EAGAIN)

export class NameHealer {
  /** Some brick was changed. */
  progress = false
  /** The temporary names that this healer has created, and that must be healed too. */
  readonly asides = new Set<string>()
  readonly #set: DisperseSet
  /** The inodes whose interrupted removal this healer completes. */
  readonly #removed = new Set<Gfid>()

  constructor(set: DisperseSet) {
    this.#set = set
  }

  async heal(lock: InodeLock, name: string): Promise<Unhealed | undefined> {
    const set = this.#set
    const { inode: parent, present } = lock
    const xdata = requestState().setInt(LIST_XATTRS, 1)
    const replies = await set.onAll(present, child => this.#lookUp(child, parent, name, xdata))
    const unread = failedLookup(set, replies, name)
    if (unread !== undefined) return unread
    const sources = await this.#decide(lock, name, replies)
    if (sources === undefined)
      return unhealed(Errno.EIO, `the bricks do not show whether ${name} should exist`)
    const lost = await checkEnoughFragments(set, lock, name, replies, sources)
    if (lost !== undefined) return lost
    if (!lock.handle.isIntact) return DISCONNECTED
    const source = replies[first(sources)]
    const results = await set.onAll(present & ~sources, async (child, index) => {
      const found = replies[index]
      let failed =
        found?.ok === true ? await this.#remove(child, parent, name, found.stat) : undefined
      if (source?.ok !== true) return failed
      if (failed === DEFERRED && found?.ok === true) {
        const aside = this.#entry(parent, parkedName(found.stat.gfid))
        // Only a heal of the parent removes the temporary name, so the parent enters the index first.
        const marks = await set.addTo(present, lock.ctx, parent, () => ({ dirty: Change.METADATA }))
        if (marks[index]?.ok === false) return marks[index]
        const moved = await this.#rename(child, parent, name, found.stat, aside)
        if (moved !== undefined) return moved
        this.asides.add(aside.name)
      } else if (failed !== undefined) return failed
      failed = (await this.#create(child, parent, name, source, sources)) ?? failed
      return failed
    })
    if (results.includes(DEFERRED))
      return unhealed(Errno.EAGAIN, `${name} waits for the heal of another directory`)
    return firstFailure(set, results, `repair ${name}`)
  }

  /** First removes an empty object without a gfid, which a power failure during its create leaves. */
  async #lookUp(
    child: Subvolume,
    parent: Inode,
    name: string,
    xdata?: Dict,
  ): Promise<Reply<'lookup'>> {
    const loc = this.#entry(parent, name)
    const reply = await child.lookup(HEAL_CTX, { loc, xdata })
    if (reply.ok || reply.errno !== Errno.ENODATA) return reply
    const bare = await child.lookup(HEAL_CTX, { loc, xdata: new Dict().setInt(GFIDLESS_LOOKUP, 1) })
    if (!bare.ok || bare.stat.gfid !== NULL_GFID) return reply
    const failed = this.#changed(await removeEmpty(child, HEAL_CTX, loc, bare.stat))
    return failed ?? failure(Errno.ENOENT)
  }

  /** The bricks whose entry, or lack of one, is right. NO_CHILDREN: the entry must be removed. */
  async #decide(
    lock: InodeLock,
    name: string,
    replies: Replies<LookupReply>,
  ): Promise<ChildMask | undefined> {
    const set = this.#set
    const elected = await this.#elect(lock, replies)
    const entry = elected === undefined ? undefined : replies[first(elected)]
    if (elected === undefined || entry?.ok !== true) return elected
    const removers = await removedBy(set, lock, elected, entry.stat)
    if (removers === undefined) return undefined
    if (removers === NO_CHILDREN) return elected
    const { gfid } = entry.stat
    set.env.log.warning('completing an interrupted removal', { name, gfid: gfidText(gfid) })
    this.#removed.add(gfid)
    // A rename has given the name to another inode.
    for (const group of groupReplies(replies, removers, ({ stat }) => stat.gfid)) {
      const successor = replies[first(group)]
      if (successor?.ok !== true || !(await this.#mayExist(successor.stat))) continue
      return whose(replies, set.all, reply => reply.ok && reply.stat.gfid === successor.stat.gfid)
    }
    return NO_CHILDREN
  }

  /** Decides by the entries alone, without the state of their fragments. */
  async #elect(lock: InodeLock, replies: Replies<LookupReply>): Promise<ChildMask | undefined> {
    const set = this.#set
    const groups = groupReplies(replies, lock.present, ({ stat }) => identityOf(stat))
    const exists = (group: ChildMask): boolean => replies[first(group)]?.ok === true
    const [largest = NO_CHILDREN] = groups
    if (set.hasQuorum(largest)) {
      // Empty replacements are no evidence of a deletion, however many there are.
      const blank = indices(largest).every(index => {
        const state = lock.states[index]
        return state !== undefined && isZeroPair(state.version) && isZeroPair(state.dirty)
      })
      if (exists(largest) || groups.length === 1) return largest
      return blank ? undefined : ((await this.#unknownToStale(lock, replies, groups)) ?? largest)
    }
    // An interrupted operation. The entry is kept if its inode can still be decoded.
    if (lock.present !== set.all) return undefined
    for (const group of groups.filter(each => exists(each) && (each & lock.good) !== NO_CHILDREN)) {
      const { stat } = replies[first(group)] as LookupReply
      if (await this.#mayExist(stat)) return group
    }
    return groups.find(group => !exists(group)) ?? NO_CHILDREN
  }

  /**
   * The largest group lacks the entry. If it is a quorum only with stale bricks that never had the inode, those are
   * no evidence: each name of an interrupted rename would be outvoted. Returns the group that keeps the entry then.
   */
  async #unknownToStale(
    { good, present }: InodeLock,
    replies: Replies<LookupReply>,
    [lacking = NO_CHILDREN, ...others]: readonly ChildMask[],
  ): Promise<ChildMask | undefined> {
    const set = this.#set
    if (present !== set.all || set.hasQuorum(lacking & good)) return undefined
    for (const group of others.filter(each => (each & good) !== NO_CHILDREN)) {
      const entry = replies[first(group)]
      if (entry?.ok !== true || !(await this.#mayExist(entry.stat))) continue
      const found = await set.withInode(entry.stat.gfid, entry.stat.type, inode =>
        set.onAll(lacking & ~good, child => child.lookup(HEAL_CTX, { loc: inodeLoc(inode) })),
      )
      if (succeeded(found) === NO_CHILDREN) return group
    }
    return undefined
  }

  /**
   * False only if the inode is being removed, or more bricks lack it than the redundancy covers.
   * With `named`, so do those on which a power failure has left only its handle.
   */
  #mayExist({ gfid, type }: Iatt, how?: 'named'): Promise<boolean> {
    const set = this.#set
    if (this.#removed.has(gfid)) return Promise.resolve(false)
    return set.withInode(gfid, type, async inode => {
      const replies = await set.onAll(set.up, child =>
        child.lookup(HEAL_CTX, { loc: inodeLoc(inode) }),
      )
      const lacks = (reply: Reply<'lookup'>): boolean =>
        reply.ok
          ? reply.stat.type !== type ||
            (how === 'named' && !reply.stat.isDirectory && reply.stat.nlink === 0)
          : isGone(reply)
      return size(whose(replies, set.all, lacks)) <= set.redundancy
    })
  }

  #entry(parent: Inode, name: string, inode = this.#set.self.inodes.create()): Loc {
    return entryLoc(parent, name, inode)
  }

  #changed(reply: { readonly ok: true } | Failure): Failure | undefined {
    if (!reply.ok) return reply
    this.progress = true
    return undefined
  }

  async #remove(
    child: Subvolume,
    parent: Inode,
    name: string,
    stat: Iatt,
  ): Promise<Failure | undefined> {
    const set = this.#set
    const isNeeded = (stat.isDirectory || stat.nlink <= 1) && (await this.#mayExist(stat, 'named'))
    return set.withInode(stat.gfid, stat.type, async inode => {
      if (isNeeded && (stat.isDirectory || !(await hasOnlyStaleNames(set, inode)))) return DEFERRED
      const args = { loc: this.#entry(parent, name, inode), xflags: 0 }
      if (!stat.isDirectory) return this.#changed(await child.unlink(HEAL_CTX, args))
      const names: string[] = []
      let failed = await readDirectory(
        { set, child, ctx: HEAL_CTX, directory: inode },
        async page => {
          for (const entry of page) names.push(entry.name)
          return true
        },
      )
      for (const inner of names) {
        const found = await this.#lookUp(child, inode, inner)
        if (found.ok) failed = (await this.#remove(child, inode, inner, found.stat)) ?? failed
        else if (!isGone(found)) failed = found
      }
      return failed ?? this.#changed(await child.rmdir(HEAL_CTX, args))
    })
  }

  #rename(
    child: Subvolume,
    parent: Inode,
    name: string,
    stat: Iatt,
    newloc: Loc,
  ): Promise<Failure | undefined> {
    return this.#set.withInode(stat.gfid, stat.type, async inode =>
      this.#changed(
        await child.rename(HEAL_CTX, { oldloc: this.#entry(parent, name, inode), newloc }),
      ),
    )
  }

  #create(
    child: Subvolume,
    parent: Inode,
    name: string,
    source: LookupReply,
    sources: ChildMask,
  ): Promise<Failure | undefined> {
    const set = this.#set
    const { stat } = source
    return set.withInode(stat.gfid, stat.type, async inode => {
      const loc = inodeLoc(inode)
      const existing = await child.lookup(HEAL_CTX, { loc })
      if (existing.ok && stat.isDirectory) return this.#move(child, inode, stat, parent, name)
      if (existing.ok) {
        const newloc = this.#entry(parent, name, inode)
        return this.#changed(await child.link(HEAL_CTX, { oldloc: loc, newloc }))
      }
      if (!isGone(existing)) return existing
      // The dirty mark puts the inode into the heal index before an empty one appears.
      const dirty = stat.isRegular || stat.isDirectory ? Change.DATA : Change.METADATA
      const marks = await set.addTo(sources, HEAL_CTX, inode, () => ({ dirty }))
      if (succeeded(marks) === NO_CHILDREN) return failure(Errno.EIO)
      const made = await this.#make(child, this.#entry(parent, name), inode, source, sources)
      if (!made.ok) return made
      const valid = SetAttr.UID | SetAttr.GID | (stat.isSymlink ? 0 : SetAttr.MODE)
      return this.#changed(await child.setattr(HEAL_CTX, { loc, stat, valid }))
    })
  }

  async #make(
    child: Subvolume,
    loc: Loc,
    inode: Inode,
    source: LookupReply,
    sources: ChildMask,
  ): Promise<Reply<'mknod'>> {
    const set = this.#set
    const { stat } = source
    const { mode, rdev, gfid } = stat
    const ctx = { ...HEAL_CTX, time: untouched(stat) }
    // Distribute's layouts and linkto xattrs must be present from the start.
    const own = [...volumeXattrs(source)].filter(([key]) => key.startsWith('trusted.'))
    const base = internalFop(Dict.from(Object.fromEntries(own))).setGfid('gfid-req', gfid)
    if (stat.isDirectory)
      return child.mkdir(ctx, { loc, mode, umask: 0, xdata: withInitialState(base) })
    if (!stat.isSymlink) {
      const xdata = stat.isRegular ? withInitialState(base, set.config) : base
      return child.mknod(ctx, { loc, mode, rdev, umask: 0, xdata })
    }
    const link = await set
      .child(first(sources))
      .readlink(ctx, { loc: inodeLoc(inode), size: TARGET_BYTES_MAX })
    return link.ok ? child.symlink(ctx, { loc, target: link.target, umask: 0, xdata: base }) : link
  }

  /** Moves a directory that the brick has under its former name. */
  async #move(
    child: Subvolume,
    directory: Inode,
    stat: Iatt,
    parent: Inode,
    name: string,
  ): Promise<Failure | undefined> {
    if (await isWithin(child, HEAL_CTX, parent, directory)) return DEFERRED
    const names = await namesOn(child, HEAL_CTX, directory)
    const place = await placeByNames(child, HEAL_CTX, directory, names)
    if ('ok' in place) return place
    return this.#set.withInode(place.parent, S_IFDIR, from =>
      this.#rename(child, from, place.name, stat, this.#entry(parent, name)),
    )
  }
}
