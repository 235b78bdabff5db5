/**
 * Entry operations. They hold the inode lock of each parent directory, not an entry lock, and count
 * as data changes of the parent. Facts: xlators/cluster/ec/src/ec-dir-write.c.
 */

import {
  type Ctx,
  delay,
  Dict,
  EMPTY_IATT,
  type EntryReply,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  inodeLoc,
  internalFop,
  isGone,
  type Loc,
  NULL_GFID,
  OpenFlag,
  type ParentReply,
  RENAME_GFID,
  renameOnly,
  type RenameReply,
  type Reply,
  RMDIR_GFID,
  ROOT_CTX,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
  SpecialPid,
  type StatReply,
  unsent,
} from '@ashlar/core'
import { type ChildMask, first, has, indices, withInitialState } from '@ashlar/formats'
import { internalCtx } from '../shared/child-set.ts'
import { survivorsIn } from '../shared/link-changes.ts'
import { failuresIn, succeeded } from '../shared/replies.ts'
import { isJustRemoved } from '../shared/sightings.ts'
import type { Replies, Success } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { failoverRules } from './failover-rules.ts'
import { Change, type InodeLock } from './inode-lock.ts'
import type { Inspector } from './inspect.ts'
import { OptionalLock } from './optional-lock.ts'
import { type ChangeCall, EVERYTHING, type Transactions } from './transactions.ts'

/** Attempts to remove a directory that other clients keep replacing; then EBUSY. */
const VICTIM_ATTEMPTS_MAX = 16
/** A rename waits so long for a heal of its directories; then EIO. */
const HEAL_WAIT_MS_MAX = 20_000
const HEAL_POLL_MS = 200
const AWAITS_HEAL: Failure = Object.freeze(failure(Errno.EIO))

export class EntryFops {
  readonly #set: DisperseSet
  readonly #transactions: Transactions
  readonly #inspector: Inspector

  constructor(set: DisperseSet, transactions: Transactions, inspector: Inspector) {
    this.#set = set
    this.#transactions = transactions
    this.#inspector = inspector
  }

  /** Creates a new file; `flags` must include O_EXCL. */
  create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const request = { ...args, xdata: withInitialState(args.xdata, this.#set.config) }
    const pending = this.#lockFor(ctx, args)
    if (pending === undefined)
      return this.#make(ctx, args, (child, guarded) => child.create(guarded, request))
    return this.#transactions.trying([pending], () =>
      this.#make(ctx, args, (child, guarded) => pending.create(child, guarded, request)),
    )
  }

  async mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const set = this.#set
    const type = args.mode & S_IFMT
    if (type !== S_IFREG && type !== 0)
      return this.#make(ctx, args, (child, guarded) => child.mknod(guarded, args))
    const request = { ...args, xdata: withInitialState(args.xdata, set.config) }
    const links: number[] = []
    const reply = await this.#make(ctx, args, async (child, guarded) => {
      const own = await child.mknod(guarded, request)
      if (own.ok) links.push(own.stat.nlink)
      return own
    })
    if (!reply.ok || (links.length === set.count && new Set(links).size === 1)) return reply
    // A linkto file has its file's gfid. A stale brick can still have that file's old fragment under this name,
    // or link the name to it. No entry heal would notice that. An empty change leaves a dirty mark.
    const marked = await set.withInode(reply.stat.gfid, S_IFREG, inode =>
      this.#transactions.run(ctx, inode, Change.METADATA, EVERYTHING, async () => reply),
    )
    return marked.ok || isGone(marked) ? reply : marked
  }

  mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const request = { ...args, xdata: withInitialState(args.xdata) }
    return this.#make(ctx, args, (child, guarded) => child.mkdir(guarded, request))
  }

  symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    return this.#make(ctx, args, (child, guarded) => child.symlink(guarded, args))
  }

  link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    return this.#relinking<EntryReply>(
      ctx,
      (child, guarded) => child.link(guarded, args),
      call =>
        this.#locked(ctx, [args.newloc], undefined, locks =>
          this.#transactions.apply(ctx, locks, call, undefined, (replies, guarded) =>
            this.#yieldToRemoval(guarded, args, replies),
          ),
        ),
    )
  }

  /**
   * A link and the removal of the file's last name lock different directories, so the bricks can run them in different
   * orders. The removal cannot be undone, so the link is. Returns each brick's outcome.
   */
  async #yieldToRemoval(
    ctx: Ctx,
    { newloc }: FopArgs['link'],
    replies: Replies<EntryReply>,
  ): Promise<Replies<EntryReply>> {
    const set = this.#set
    const gone = failuresIn(replies).find(isGone)
    const gfid = replies.find(reply => reply?.ok === true)?.stat.gfid
    if (gone === undefined || gfid === undefined) return replies
    if (!(await isJustRemoved(set, failoverRules(set), gfid))) return replies
    const args = { loc: newloc, xflags: 0, xdata: internalFop() }
    const undone = await set.onAll(succeeded(replies), child =>
      child.unlink(internalCtx(ctx, ctx.lkOwner), args),
    )
    return replies.map((reply, index) => (undone[index]?.ok === true ? gone : reply))
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    const unlinked = this.#unlink(ctx, args)
    if (ctx.pid !== SpecialPid.DEFRAG) return unlinked
    // The gfid of a migrated file can return, and the new file must not get this one's post-op.
    const released = this.#transactions.released(args.loc.inode.gfid)
    return Promise.all([unlinked, released]).then(([reply]) => reply)
  }

  #unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    return this.#relinking<ParentReply>(
      ctx,
      (child, guarded) => child.unlink(guarded, args),
      call =>
        this.#bricksSpareDirectories
          ? this.#run(ctx, [args.loc], call)
          : this.#removeDirectory(ctx, [args.loc], args.loc, call),
    )
  }

  async rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const { gfid, linked, isDirectory } = args.loc.inode
    const meant = args.xdata?.getGfid(RMDIR_GFID) ?? gfid
    const set = this.#set
    // If `RMDIR_GFID` does not match, an Ashlar brick fails without waiting for any lock.
    const checked = set.areAshlar(set.up)
    if (linked && isDirectory && meant === gfid && checked) {
      await this.#tryBothLocks(ctx, args.loc)
      // The bricks check that the name still belongs to the locked directory, which saves a lookup.
      const xdata = (args.xdata?.clone() ?? new Dict()).setGfid(RMDIR_GFID, gfid)
      const reply = await this.#locked(ctx, [args.loc], gfid, locks =>
        this.#transactions.apply(ctx, locks, (child, guarded) =>
          child.rmdir(guarded, { ...args, xdata }),
        ),
      )
      if (reply.ok || reply.errno !== Errno.ESTALE) return reply
    }
    return this.#removeDirectory(ctx, [args.loc], args.loc, (child, guarded) =>
      child.rmdir(guarded, args),
    )
  }

  async rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    const { oldloc, newloc } = args
    const entries = [oldloc, newloc]
    const { inode } = oldloc
    if (inode.linked && !inode.isDirectory && this.#bricksSpareDirectories) {
      // The source's name may be a directory's by now, which could replace another directory.
      const request = args.xdata?.has(RENAME_GFID) === true ? args : renameOnly(args, inode.gfid)
      const reply = await this.#relinking<RenameReply>(
        ctx,
        (child, guarded) => child.rename(guarded, request),
        call => this.#run(ctx, entries, call),
      )
      if (reply.ok || reply.errno !== Errno.ESTALE) return reply
    }
    return this.#relinking<RenameReply>(
      ctx,
      (child, guarded) => child.rename(guarded, args),
      call => this.#removeDirectory(ctx, entries, newloc, call),
    )
  }

  /**
   * An Ashlar brick fails the removal of a file immediately if a directory has taken its name. A GlusterFS
   * brick first waits for that directory's locks.
   */
  get #bricksSpareDirectories(): boolean {
    return this.#set.areAshlar(this.#set.up)
  }

  /** Undefined unless the new file is likely to be written, and its lock costs no round trip. */
  #lockFor(ctx: Ctx, { loc, flags, xdata }: FopArgs['create']): OptionalLock | undefined {
    const set = this.#set
    const gfid = xdata?.getGfid('gfid-req')
    const writes = (flags & (OpenFlag.WRONLY | OpenFlag.RDWR)) !== 0
    if (gfid === undefined || !writes || loc.inode.linked) return undefined
    // Only an Ashlar brick takes the create and the lock in one compound.
    if (!set.options['eager-lock'] || set.up !== set.all || !set.areAshlar(set.all))
      return undefined
    // Not in the inode table: the caller links its own inode, and only if the create succeeds.
    const inode = Object.assign(set.self.inodes.create(), { gfid, type: S_IFREG })
    return new OptionalLock(set, ctx, inode, Change.DATA)
  }

  /** Tries the locks of a directory and its parent with one message, if this client has neither. Idle locks yield to any waiter. */
  async #tryBothLocks(ctx: Ctx, { inode, parent }: Loc): Promise<void> {
    const set = this.#set
    const transactions = this.#transactions
    if (parent?.isDirectory !== true || !set.options['other-eager-lock'] || set.up !== set.all)
      return
    if (!transactions.isUnlocked(parent) || !transactions.isUnlocked(inode)) return
    const ofParent = new OptionalLock(set, ctx, parent, Change.DATA)
    const ofVictim = new OptionalLock(set, ctx, inode, Change.NONE)
    const steps = [...ofParent.steps, ...ofVictim.steps]
    await transactions.trying([ofParent, ofVictim], async () => {
      await set.onAll(set.all, async (child, index) => {
        const reply = await child.compound(ctx, { steps })
        if (!reply.ok) return
        ofParent.replied(index, reply.replies)
        ofVictim.replied(index, reply.replies.slice(ofParent.steps.length))
      })
      return { ok: true }
    })
  }

  async #make(
    ctx: Ctx,
    { loc, xdata }: Pick<FopArgs['mkdir'], 'loc' | 'xdata'>,
    call: ChangeCall<EntryReply>,
  ): Promise<EntryReply | Failure> {
    // All bricks must assign the same gfid.
    if ((xdata?.getGfid('gfid-req') ?? NULL_GFID) === NULL_GFID) return failure(Errno.EINVAL)
    const reply = await this.#run(ctx, [loc], call)
    if (!reply.ok || !reply.stat.isRegular || reply.stat.size === 0) return reply
    // A mknod of a linkto file can find the destination of a migration.
    const stat = await this.#inspector.attributesOf(ctx, reply.stat, [reply.stat])
    return stat === undefined ? failure(Errno.ENOTCONN) : { ...reply, stat }
  }

  /** Lets `run` send a `call` that changes the links of existing inodes, and corrects the reply's attributes. */
  async #relinking<R extends EntryReply | ParentReply | RenameReply>(
    ctx: Ctx,
    call: ChangeCall<R>,
    run: (call: ChangeCall<R>) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const set = this.#set
    const replies: (R | Failure)[] = []
    const reply = await run(
      async (child, guarded) => (replies[child.index] = await call(child, guarded)),
    )
    if (!reply.ok) return reply
    const done = succeeded(replies)
    // The gfid of a migrated file can return, so its stub must get no further lock.
    if (done !== set.all && ctx.pid !== SpecialPid.DEFRAG) {
      const linked = 'stat' in reply && 'preparent' in reply ? [reply.stat.gfid] : []
      for (const gfid of [...linked, ...survivorsIn(replies)]) await this.#outdate(ctx, gfid, done)
    }
    if (!('stat' in reply)) return reply
    const fragments = indices(done).map(index => (replies[index] as StatReply).stat)
    // A rename's caller can do without attributes. A link fails as if its replies had been lost.
    const isRename = !('preparent' in reply)
    const stat = await this.#inspector.attributesOf(ctx, reply.stat, fragments, isRename)
    if (stat === undefined && !isRename) return failure(Errno.ENOTCONN)
    return { ...reply, stat: stat ?? EMPTY_IATT }
  }

  /**
   * Raises a file's metadata version on the bricks `done`, which alone have its new link count. It keeps the
   * fragments that the file cannot do without. A failure leaves the operation valid, because the parents record it.
   */
  async #outdate(ctx: Ctx, gfid: Gfid, done: ChildMask): Promise<void> {
    const set = this.#set
    await set.withInode(gfid, 0, async inode => {
      const found = await set.child(first(done)).stat(ROOT_CTX, { loc: inodeLoc(inode) })
      if (!found.ok) return
      inode.table.link(inode, found.stat)
      await this.#transactions.run(ctx, inode, Change.METADATA, EVERYTHING, async lock => {
        if (set.hasWriteQuorum(lock.good & done)) lock.drop(lock.good & ~done)
        return found
      })
    })
  }

  /**
   * Also locks the directory that loses the name `removed`. A brick delays the removal while
   * another client has that directory locked, and that client could be waiting for the parent: a
   * deadlock. The caller's inode may be stale, so the name is looked up again under the parent's
   * lock.
   */
  async #removeDirectory<R extends Success>(
    ctx: Ctx,
    entries: readonly Loc[],
    removed: Loc,
    call: ChangeCall<R>,
  ): Promise<R | Failure> {
    const { inode } = removed
    let victim = inode.linked && inode.isDirectory ? inode.gfid : undefined
    for (let attempt = 0; attempt < VICTIM_ATTEMPTS_MAX; attempt++) {
      const locked = victim
      const reply = await this.#locked<R>(ctx, entries, locked, async locks => {
        const good = locks.reduce((mask, lock) => mask & lock.good, this.#set.all)
        const found = await this.#directoriesAt(removed, locks)
        victim = found.find((gfid, index) => gfid !== undefined && has(good, index)) ?? locked
        if (victim !== locked) return failure(Errno.EAGAIN)
        // A brick that is being healed can have another directory there, which is not locked.
        return this.#transactions.apply<R>(ctx, locks, async (child, guarded) =>
          (found[child.index] ?? locked) === locked ? call(child, guarded) : failure(Errno.ESTALE),
        )
      })
      if (victim === locked) return reply
    }
    return failure(Errno.EBUSY)
  }

  /** By brick: the gfid of the directory that has this name, if any. */
  async #directoriesAt(entry: Loc, locks: readonly InodeLock[]): Promise<(Gfid | undefined)[]> {
    const members = locks.reduce((mask, lock) => mask & lock.members, this.#set.all)
    const { ctx } = locks[0] as InodeLock
    const loc = { ...entry, gfid: NULL_GFID, inode: entry.inode.table.create() }
    const replies = await this.#set.onAll(members, child => child.lookup(ctx, { loc }))
    return replies.map(reply => (reply?.ok && reply.stat.isDirectory ? reply.stat.gfid : undefined))
  }

  #run<R extends Success>(
    ctx: Ctx,
    entries: readonly Loc[],
    call: ChangeCall<R>,
  ): Promise<R | Failure> {
    return this.#locked(ctx, entries, undefined, locks =>
      this.#transactions.apply(ctx, locks, call),
    )
  }

  /** Runs `body` with the locks of the parents, while the `victim` directory is locked too. */
  async #locked<R extends Success>(
    ctx: Ctx,
    entries: readonly Loc[],
    victim: Gfid | undefined,
    body: (locks: readonly InodeLock[]) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const set = this.#set
    const { clock } = set.env
    let deadline: number | undefined
    for (;;) {
      const reply = await this.#lockedOnce(ctx, entries, victim, body)
      if (reply !== AWAITS_HEAL) return reply
      deadline ??= clock.monotonic() + HEAL_WAIT_MS_MAX
      const isOver = clock.monotonic() >= deadline || set.self.graph.brickWaits.hasGivenUp(ctx)
      if (isOver || set.up !== set.all) return unsent(set.noQuorum)
      await delay(clock, HEAL_POLL_MS)
    }
  }

  #lockedOnce<R extends Success>(
    ctx: Ctx,
    entries: readonly Loc[],
    victim: Gfid | undefined,
    body: (locks: readonly InodeLock[]) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const names = new Map<Gfid, string[]>()
    for (const { parent, pargfid, name } of entries) {
      const gfid = parent?.gfid ?? pargfid
      if (gfid === NULL_GFID) return Promise.resolve(failure(Errno.EINVAL))
      names.getOrInsert(gfid, []).push(name)
    }
    const order = [...names.keys()]
    if (victim !== undefined && !names.has(victim)) order.push(victim)
    order.sort().reverse()

    let victimLock: InodeLock | undefined
    const next = (position: number, locks: readonly InodeLock[]): Promise<R | Failure> => {
      const gfid = order[position]
      if (gfid === undefined) {
        if (this.#areCrossed(locks)) return Promise.resolve(AWAITS_HEAL)
        return this.#keepLockedBricks(victimLock, locks)
          ? body(locks)
          : Promise.resolve(unsent(this.#set.noQuorum))
      }
      const changed = names.get(gfid)
      return this.#set.withInode(gfid, S_IFDIR, async inode => {
        // A brick delays the removal of a locked file, so its holder must not wait for a parent.
        if (!inode.isDirectory) return failure(Errno.ENOTDIR)
        if (changed !== undefined) {
          const extent = { ...EVERYTHING, names: changed }
          return this.#transactions.run(ctx, inode, Change.DATA, extent, lock =>
            next(position + 1, [...locks, lock]),
          )
        }
        const reply = await this.#transactions.run(
          ctx,
          inode,
          Change.NONE,
          EVERYTHING,
          async lock => {
            victimLock = lock
            const removal = await next(position + 1, locks)
            if (removal.ok) lock.removed()
            return removal
          },
        )
        // The victim is deleted or damaged: the bricks decide about the entry.
        return victimLock === undefined ? next(position + 1, locks) : reply
      })
    }
    return next(0, [])
  }

  /** After outages in turn, the two parents of a rename can be stale on different bricks. */
  #areCrossed(parents: readonly InodeLock[]): boolean {
    const good = parents.reduce((mask, lock) => mask & lock.good, this.#set.all)
    return parents.length > 1 && !this.#set.hasWriteQuorum(good)
  }

  /**
   * Excludes the bricks that have connected since the victim was locked. Another client can hold its lock there while it
   * waits for the other bricks, and would block the removal for good. False if too few bricks would be left.
   */
  #keepLockedBricks(victim: InodeLock | undefined, parents: readonly InodeLock[]): boolean {
    if (victim === undefined) return true
    const { held } = victim
    const good = parents.reduce((mask, lock) => mask & lock.good, held)
    if (!this.#set.hasWriteQuorum(good)) return false
    for (const lock of parents) lock.drop(lock.members & ~held)
    return true
  }
}
