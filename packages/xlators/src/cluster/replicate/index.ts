/**
 * cluster/replicate (AFR): keeps the same files on every brick of a replica set. Reads go to one
 * good replica. Changes go to all, and a change that a brick misses is recorded in the changelogs
 * of the others for self-heal. Changelogs, heal indices and locks are GlusterFS's (see README.md).
 */

import {
  asWriteThenSetattr,
  type Capabilities,
  type ContextKey,
  type Ctx,
  defineXlator,
  delay,
  Dict,
  EMPTY_IATT,
  type EntryReply,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  type Fops,
  type Gfid,
  gfidText,
  type GraphEvent,
  type Inode,
  inodeLoc,
  internalFop,
  layered,
  type Loc,
  LOCK_INFO,
  LockCommand,
  LockType,
  NULL_GFID,
  onBug,
  OpenFlag,
  OptionError,
  type ParentReply,
  type RenameReply,
  type Reply,
  RMDIR_GFID,
  runSteps,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
  SpecialPid,
  type Step,
  type Subvolume,
  type Xlator,
} from '@ashlar/core'
import { NO_CHILDREN } from '@ashlar/formats'
import { confirmingLinktos } from '../shared/listed-linktos.ts'
import { guardingWrites } from '../shared/posix-locks/guarded-writes.ts'
import { Failover } from '../shared/failover/index.ts'
import { waitingForAbsentBricks } from '../shared/failover/waiting-fops.ts'
import { READ_FENCE_KEY } from '../shared/read-fence.ts'
import { Reopener } from '../shared/reopener.ts'
import { failoverRules } from './failover-rules.ts'
import { namelessRules } from './heal/missing-replica.ts'
import { passFence } from './read-fence.ts'
import { Admission } from '../shared/catch-up/admission.ts'
import type { HealingXlator } from '../shared/heal/healer.ts'
import type { ListingProgress } from '../shared/listing-progress.ts'
import * as above from '../shared/lock-forwarding.ts'
import { failuresIn, worstOf } from '../shared/replies.ts'
import { SetLocks } from '../shared/set-locks.ts'
import { ReadSelector, statKind } from './read-selector.ts'
import { Files } from './files.ts'
import { announceReturn, catchUpRules } from './heal/catch-up.ts'
import { createHealer, type SetHealer } from './heal/index.ts'
import type { InodeState } from './inode-state.ts'
import * as listing from './listing.ts'
import { lookup, type LookupDeps } from './lookup.ts'
import { replicateOptions } from './options.ts'
import { ReplicaSet, type Self } from './replica-set.ts'
import { type Choice, SplitBrainChoices } from './split-brain-choice.ts'
import { DataTransactions } from './transaction/data.ts'
import type { DirectoryLock } from './transaction/directory-lock.ts'
import { EntryTransactions, parentLoc } from './transaction/entry.ts'
import { EntryLocking, type Lockee } from './transaction/entry-locking.ts'
import type { EagerLock } from './transaction/eager-lock.ts'
import { gfidLoc } from './transaction/lock-calls.ts'
import { MetadataTransactions } from './transaction/metadata.ts'
import { Syncs } from './transaction/sync.ts'
import { isReserved, Xattrs } from './xattrs.ts'

/** Retries of an rmdir whose name refers to a new directory each time; then EBUSY. */
const SUCCESSORS_MAX = 32

const REPLICAS_MAX = 30

/** How long stopping the graph waits for unresponsive bricks. */
const STOP_MS = 3000

class Replicate implements HealingXlator {
  readonly healer: SetHealer
  /** This translator with its layers, which may delay or repeat any of the fops below. */
  readonly top: Xlator
  readonly #set: ReplicaSet
  readonly #choices: SplitBrainChoices
  readonly #selector: ReadSelector
  readonly #locking: EntryLocking
  readonly #entries: EntryTransactions
  readonly #data: DataTransactions
  readonly #metadata: MetadataTransactions
  readonly #files: Files
  readonly #locks: SetLocks
  readonly #reopener: Reopener
  readonly #syncs: Syncs
  readonly #admission: Admission
  readonly #failover: Failover
  readonly #progress: ContextKey<ListingProgress>
  readonly #xattrs: Xattrs
  readonly #lookups: LookupDeps

  constructor(self: Self) {
    if (self.children.length < 2 || self.children.length > REPLICAS_MAX) {
      throw new OptionError(`${self.name} needs 2 to ${REPLICAS_MAX} subvolumes`)
    }
    const set = new ReplicaSet(self)
    this.#set = set
    this.#choices = new SplitBrainChoices(set, self.contextKey<Choice>())
    this.#selector = new ReadSelector(set, self.contextKey<InodeState>(), this.#choices)
    this.#locking = new EntryLocking(set, self.contextKey<DirectoryLock>())
    this.#entries = new EntryTransactions(set, this.#selector, this.#locking)
    this.#data = new DataTransactions(set, this.#selector, self.contextKey<EagerLock>())
    this.#metadata = new MetadataTransactions(set, this.#selector)
    this.#files = new Files(set, this.#selector, this.#data, self.contextKey())
    this.#locks = new SetLocks(set)
    this.#reopener = new Reopener(set, namelessRules(set))
    this.#progress = self.contextKey<ListingProgress>()
    this.#xattrs = new Xattrs(set, this.#selector)
    this.#syncs = new Syncs(set, this.#selector, this.#data)
    this.#admission = new Admission(set, catchUpRules(set), {
      up: child => this.#brickUp(child),
      down: child => this.#brickDown(child),
    })
    this.#failover = new Failover(set, failoverRules(set, this.#selector))
    this.healer = createHealer(set, this.#admission, failoverRules(set, this.#selector))
    this.#lookups = {
      set,
      selector: this.#selector,
      locking: this.#locking,
      healName: (parent, name) => this.healer.healName(parent, name),
      found: gfid => this.#foundDamage(gfid),
    }
    this.top = layered<Xlator>(
      this,
      this.#reopener.layer,
      guardingWrites,
      confirmingLinktos,
      waitingForAbsentBricks(set, this.#failover),
    )
  }

  start(): void {
    this.healer.start()
  }

  /** Runs the delayed post-ops before the connections close, if the bricks reply in time. */
  async stop(): Promise<void> {
    this.#admission.stop()
    this.#failover.stop()
    this.#locks.stop()
    this.healer.stop()
    this.#choices.stop()
    await Promise.race([this.#set.idle.drain(), delay(this.#set.env.clock, STOP_MS)])
    this.#set.unsynced.stop()
  }

  reconfigure(): void {
    this.#failover.absences.reconfigure()
    this.healer.reconfigure()
  }

  lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    return lookup(this.#lookups, ctx, args)
  }

  // Reads.

  stat(ctx: Ctx, args: FopArgs['stat']): Promise<Reply<'stat'>> {
    return this.#selector.read(
      'stat',
      ctx,
      args.loc.inode,
      statKind(args.loc.inode, args.xdata),
      index => this.#set.child(index).stat(ctx, args),
    )
  }

  fstat(ctx: Ctx, args: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    return this.#selector.read(
      'fstat',
      ctx,
      args.fd.inode,
      statKind(args.fd.inode, args.xdata),
      index => this.#set.child(index).fstat(ctx, args),
    )
  }

  access(ctx: Ctx, args: FopArgs['access']): Promise<Reply<'access'>> {
    return this.#selector.read('access', ctx, args.loc.inode, 'metadata', index =>
      this.#set.child(index).access(ctx, args),
    )
  }

  readlink(ctx: Ctx, args: FopArgs['readlink']): Promise<Reply<'readlink'>> {
    return this.#selector.read('readlink', ctx, args.loc.inode, 'data', index =>
      this.#set.child(index).readlink(ctx, args),
    )
  }

  readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    return this.#selector.read('readv', ctx, args.fd.inode, 'data', index =>
      this.#set.child(index).readv(ctx, args),
    )
  }

  seek(ctx: Ctx, args: FopArgs['seek']): Promise<Reply<'seek'>> {
    return this.#selector.read('seek', ctx, args.fd.inode, 'data', index =>
      this.#set.child(index).seek(ctx, args),
    )
  }

  rchecksum(ctx: Ctx, args: FopArgs['rchecksum']): Promise<Reply<'rchecksum'>> {
    return this.#selector.read('rchecksum', ctx, args.fd.inode, 'data', index =>
      this.#set.child(index).rchecksum(ctx, args),
    )
  }

  getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    return this.#xattrs.get(ctx, args.loc.inode, args.name, index =>
      this.#set.child(index).getxattr(ctx, args),
    )
  }

  fgetxattr(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    if (args.name === LOCK_INFO) return this.#locks.surrender(ctx, args)
    return this.#xattrs.get(ctx, args.fd.inode, args.name, index =>
      this.#set.child(index).fgetxattr(ctx, args),
    )
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    return listing.readdir(this.#listingDeps, ctx, args)
  }

  readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    return listing.readdirp(this.#listingDeps, ctx, args)
  }

  // Open files.

  open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    return this.#files.open(ctx, args)
  }

  opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    return this.#files.opendir(ctx, args)
  }

  flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    return this.#locks.flush(ctx, args)
  }

  release(fd: Fd): void {
    this.#locks.release(fd)
  }

  /** Without an overlapping quorum, the bricks that are up may have missed writes unknowingly. */
  mayServeStaleData(): boolean {
    const set = this.#set
    const down = set.all & ~set.up
    return down !== NO_CHILDREN && set.hasQuorum(down)
  }

  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const fence = args.xdata?.getNumber(READ_FENCE_KEY)
    if (fence === undefined) return this.#syncs.fsync(ctx, args)
    return this.#fsyncBehindFence(ctx, args, fence)
  }

  async #fsyncBehindFence(
    ctx: Ctx,
    args: FopArgs['fsync'],
    fence: number,
  ): Promise<Reply<'fsync'>> {
    const { fd } = args
    // An empty write waits for the data lock.
    const written = await this.#data.writev(ctx, { fd, data: Buffer.alloc(0), offset: 0, flags: 0 })
    if (!written.ok) return written
    const deps = { set: this.#set, selector: this.#selector }
    return (await passFence(deps, ctx, fd.inode, fence)) ?? this.#syncs.fsync(ctx, args)
  }

  fsyncdir(ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    return this.#syncs.fsyncdir(ctx, args)
  }

  statfs(ctx: Ctx, args: FopArgs['statfs']): Promise<Reply<'statfs'>> {
    return this.#files.statfs(ctx, args)
  }

  // Data.

  writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    return this.#data.writev(ctx, args)
  }

  async compound(ctx: Ctx, { steps }: FopArgs['compound']): Promise<Reply<'compound'>> {
    const pair = asWriteThenSetattr(ctx, steps)
    if (pair === undefined) return runSteps(this.top as Fops, ctx, steps)
    const { write, setattr } = pair
    const step: Step = { fop: 'fsetattr', args: setattr.args }
    const replies = await this.#metadata.runAfter(
      setattr.ctx,
      { inode: write.args.fd.inode, step, once: false },
      followUp => this.#data.writev(write.ctx, write.args, followUp),
    )
    return { ok: true, replies }
  }

  truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    return this.#data.truncate(ctx, args)
  }

  ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    return this.#data.ftruncate(ctx, args)
  }

  fallocate(ctx: Ctx, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
    return this.#data.fallocate(ctx, args)
  }

  discard(ctx: Ctx, args: FopArgs['discard']): Promise<Reply<'discard'>> {
    return this.#data.discard(ctx, args)
  }

  zerofill(ctx: Ctx, args: FopArgs['zerofill']): Promise<Reply<'zerofill'>> {
    return this.#data.zerofill(ctx, args)
  }

  copy_file_range(ctx: Ctx, args: FopArgs['copy_file_range']): Promise<Reply<'copy_file_range'>> {
    return this.#data.copy(ctx, args)
  }

  // Attributes.

  setattr(ctx: Ctx, args: FopArgs['setattr']): Promise<Reply<'setattr'>> {
    return this.#changeAt<'setattr'>(ctx, args.loc, { fop: 'setattr', args })
  }

  fsetattr(ctx: Ctx, args: FopArgs['fsetattr']): Promise<Reply<'fsetattr'>> {
    return this.#change<'fsetattr'>(ctx, args.fd.inode, { fop: 'fsetattr', args })
  }

  setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    const fence = args.xdata?.getNumber(READ_FENCE_KEY)
    const done = this.#setxattr(ctx, args)
    if (fence === undefined) return done
    const deps = { set: this.#set, selector: this.#selector }
    return done.then(
      async reply => (reply.ok && (await passFence(deps, ctx, args.loc.inode, fence))) || reply,
    )
  }

  async #setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    const special = await this.#setSpecial(ctx, args.loc.inode, args)
    if (special !== undefined) return special
    const once = args.flags !== 0
    return this.#changeAt<'setxattr'>(ctx, args.loc, { fop: 'setxattr', args }, once)
  }

  async fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    if (args.dict.has(LOCK_INFO)) return this.#locks.claim(ctx, args)
    const special = await this.#setSpecial(ctx, args.fd.inode, args)
    if (special !== undefined) return special
    const once = args.flags !== 0
    return this.#change<'fsetxattr'>(ctx, args.fd.inode, { fop: 'fsetxattr', args }, once)
  }

  removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    if (isReserved(args.name) && ctx.pid >= 0) return Promise.resolve(failure(Errno.EPERM))
    return this.#changeAt<'removexattr'>(ctx, args.loc, { fop: 'removexattr', args }, true)
  }

  fremovexattr(ctx: Ctx, args: FopArgs['fremovexattr']): Promise<Reply<'fremovexattr'>> {
    if (isReserved(args.name) && ctx.pid >= 0) return Promise.resolve(failure(Errno.EPERM))
    return this.#change<'fremovexattr'>(ctx, args.fd.inode, { fop: 'fremovexattr', args }, true)
  }

  xattrop(ctx: Ctx, args: FopArgs['xattrop']): Promise<Reply<'xattrop'>> {
    return this.#changeAt<'xattrop'>(ctx, args.loc, { fop: 'xattrop', args }, true)
  }

  fxattrop(ctx: Ctx, args: FopArgs['fxattrop']): Promise<Reply<'fxattrop'>> {
    return this.#change<'fxattrop'>(ctx, args.fd.inode, { fop: 'fxattrop', args }, true)
  }

  // Entries.

  /**
   * Opens the file if it already exists. O_TRUNC then runs as a separate data transaction: a brick
   * that truncated during the create would have lost data even if the create failed on the others.
   */
  async create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const truncates = (args.flags & OpenFlag.TRUNC) !== 0
    const request = truncates
      ? { ...args, flags: (args.flags & ~OpenFlag.TRUNC) | OpenFlag.CREAT }
      : args
    const made = await this.#createInode(ctx, request, { fop: 'create', args: request }, 'file')
    const taken = !made.ok && made.errno === Errno.EEXIST && (args.flags & OpenFlag.EXCL) === 0
    const reply = taken ? await this.#openExisting(ctx, request, made) : made
    const { gfid } = reply.ok ? reply.stat : args.loc
    if (!reply.ok || !truncates || gfid === args.xdata?.getGfid('gfid-req')) return reply
    const { inodes } = this.#set.self
    const held = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFREG }))
    try {
      const cut = await this.#data.truncate(ctx, { loc: inodeLoc(held), offset: 0 })
      return cut.ok ? { ...reply, stat: cut.poststat } : cut
    } finally {
      inodes.unref(held)
    }
  }

  /**
   * Handles EEXIST of a create without O_EXCL by opening the existing file. Another client created
   * it after the lookup; a stale brick then created a different file (rolled back by now), while
   * the other bricks opened theirs.
   */
  async #openExisting(
    ctx: Ctx,
    { loc, fd, flags }: FopArgs['create'],
    made: Failure,
  ): Promise<Reply<'create'>> {
    const fresh = { ...loc, gfid: NULL_GFID, inode: this.#set.self.inodes.create() }
    const found = await (this.top as Fops).lookup(ctx, { loc: fresh })
    if (!found.ok || found.stat.type !== S_IFREG) return made
    const { stat, postparent } = found
    const present = { loc: { ...loc, gfid: stat.gfid }, fd, flags: flags & ~OpenFlag.CREAT }
    const opened = await this.#files.open(ctx, present)
    if (!opened.ok) return opened
    return { ok: true, stat, preparent: postparent, postparent: postparent.clone() }
  }

  mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const kind = (args.mode & S_IFMT) === S_IFREG ? 'file' : 'other'
    return this.#createInode(ctx, args, { fop: 'mknod', args }, kind)
  }

  mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    return this.#createInode(ctx, args, { fop: 'mkdir', args }, 'directory')
  }

  symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    return this.#createInode(ctx, args, { fop: 'symlink', args }, undefined)
  }

  link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    const { lockee, change } = this.#name(args.newloc)
    return this.#entries.run<EntryReply>(ctx, {
      lockees: [lockee],
      changes: [change],
      step: { fop: 'link', args },
      undo: { fop: 'unlink', args: { loc: args.newloc, xflags: 0 } },
      gfidOf: reply => reply.stat.gfid,
    })
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    const { lockee, change } = this.#name(args.loc)
    const unlinked = this.#entries.run<ParentReply>(ctx, {
      lockees: [lockee],
      changes: [change],
      step: { fop: 'unlink', args },
      removes: args.loc,
      unlinks: [args.loc.inode],
      gfidOf: () => undefined,
    })
    // The gfid of a migrated file can return. A late post-op would then make the new file's dirty
    // counter negative, and so hide its next pre-op.
    const lock = ctx.pid === SpecialPid.DEFRAG ? this.#data.lockOf(args.loc.inode) : undefined
    return lock === undefined
      ? unlinked
      : Promise.all([unlinked, lock.released()]).then(([reply]) => reply)
  }

  /**
   * The locked directory must be the one that is removed. If the name now refers to another
   * directory (ESTALE), retries with that one.
   */
  async rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const { inodes } = this.#set.self
    let reply = await this.#rmdir(ctx, args)
    let tried = args.loc.inode.gfid
    for (let left = SUCCESSORS_MAX; !reply.ok && reply.errno === Errno.ESTALE; left--) {
      const fresh = { ...args.loc, gfid: NULL_GFID, inode: inodes.create() }
      const found = await (this.top as Fops).lookup(ctx, { loc: fresh })
      if (!found.ok) return found
      const { gfid, isDirectory } = found.stat
      if (!isDirectory) return failure(Errno.ENOTDIR)
      if (gfid === tried) return reply
      if (left === 0) return failure(Errno.EBUSY)
      tried = gfid
      using inode = inodes.ref(inodes.link(fresh.inode, { gfid, type: S_IFDIR }))
      reply = await this.#rmdir(ctx, { ...args, loc: { ...fresh, gfid, inode } })
    }
    return reply
  }

  async #rmdir(ctx: Ctx, { loc, xflags, xdata }: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const { lockee, change } = this.#name(loc)
    const { inode } = loc
    const named = inode.linked
      ? (xdata?.clone() ?? new Dict()).setGfid(RMDIR_GFID, inode.gfid)
      : xdata
    const reply = await this.#entries.run<ParentReply>(ctx, {
      // The directory itself is locked too, so that no entry is created in it meanwhile.
      lockees: inode.linked ? [lockee, { loc: gfidLoc(inode), name: undefined }] : [lockee],
      changes: [change],
      step: { fop: 'rmdir', args: { loc, xflags, xdata: named } },
      removes: loc,
      empties: inode.linked ? inode : undefined,
      gfidOf: () => undefined,
    })
    if (reply.ok) this.#locking.removed(inode)
    return reply
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    const from = this.#name(args.oldloc)
    const to = this.#name(args.newloc)
    const lockees = [from.lockee, to.lockee]
    const { inode } = args.newloc
    const target = inode.linked && inode.isDirectory ? inode : undefined
    if (target !== undefined) lockees.push({ loc: gfidLoc(target), name: undefined })
    return this.#entries.run<RenameReply>(ctx, {
      lockees,
      changes: [from.change, to.change],
      step: { fop: 'rename', args },
      moves: args.oldloc,
      unlinks: [args.oldloc.inode, inode],
      empties: target,
      gfidOf: reply => reply.stat.gfid,
    })
  }

  // Lock fops of upper layers.

  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const reply = await this.#locks.lk(ctx, args)
    const takes = args.command !== LockCommand.GETLK && args.flock.type !== LockType.UNLCK
    if (reply.ok && takes) this.#selector.requireRefresh()
    return reply
  }

  inodelk(ctx: Ctx, args: FopArgs['inodelk']): Promise<Reply<'inodelk'>> {
    return above.inodelk(this.#set, ctx, args)
  }

  finodelk(ctx: Ctx, args: FopArgs['finodelk']): Promise<Reply<'finodelk'>> {
    return above.finodelk(this.#set, ctx, args)
  }

  entrylk(ctx: Ctx, args: FopArgs['entrylk']): Promise<Reply<'entrylk'>> {
    return above.entrylk(this.#set, ctx, args)
  }

  fentrylk(ctx: Ctx, args: FopArgs['fentrylk']): Promise<Reply<'fentrylk'>> {
    return above.fentrylk(this.#set, ctx, args)
  }

  /** Sent to bricks that are down too: protocol/client repeats a registration when it connects. */
  async ipc(ctx: Ctx, args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const replies = await this.#set.onAll(this.#set.all, child => child.ipc(ctx, args))
    return replies.find(reply => reply?.ok === true) ?? worstOf(failuresIn(replies))
  }

  capabilities(): Capabilities {
    return this.#set.capabilities()
  }

  hasQuorum(): boolean {
    return this.#set.hasQuorum(this.#set.up)
  }

  notify(event: GraphEvent, from: Subvolume): void {
    const set = this.#set
    switch (event.kind) {
      case 'child-up':
        this.#admission.connected(from, event.behind === true)
        return this.#locks.bricksChanged()
      case 'child-down':
        this.#admission.disconnected(from)
        return this.#locks.bricksChanged()
      case 'inodelk-contention': {
        if (event.domain !== set.name) return set.self.notify(event)
        const inode = set.self.inodes.find(event.gfid)
        if (inode !== undefined) this.#data.lockOf(inode)?.requestRelease()
        return
      }
      case 'entrylk-contention': {
        const inode = event.domain === set.name ? set.self.inodes.find(event.gfid) : undefined
        if (inode !== undefined) this.#locking.contended(inode)
        return
      }
      case 'cache-invalidation':
        // An arbiter or a stale replica reports a size that caches must not take for the file's.
        if (!event.change.stat.isRegular) return set.self.notify(event)
        return set.self.notify({ ...event, change: { ...event.change, stat: EMPTY_IATT } })
      default:
        set.self.notify(event)
    }
  }

  dump(): Readonly<Record<string, unknown>> {
    const set = this.#set
    return {
      subvolumes: set.children.map((child, i) => `${child.name} ${set.isUp(i) ? 'up' : 'down'}`),
      child_count: set.children.length,
      // GlusterFS's keys. Its scripts read the line before the first mention of a pending key.
      ...Object.fromEntries(
        set.children.flatMap((_, i) => [
          [`child_up[${i}]`, Number(set.isUp(i))],
          [`pending_key[${i}]`, set.pendingKeys[i]],
        ]),
      ),
      up: Number(set.hasQuorum(set.up)),
      'quorum-type': set.quorumType,
      'quorum-count': set.options['quorum-count'],
      'read-hash-mode': set.options['read-hash-mode'],
      'use-anonymous-inode': Number(set.options['use-anonymous-inode']),
      arbiter: set.arbiter,
      quorum: set.quorum,
      hasQuorum: set.hasQuorum(set.up),
      generation: set.generation,
      healing: this.healer.dump(),
    }
  }

  get #listingDeps(): listing.ListingDeps {
    return {
      set: this.#set,
      selector: this.#selector,
      files: this.#files,
      progress: this.#progress,
    }
  }

  #change<F extends ChangingFop>(
    ctx: Ctx,
    inode: Inode,
    step: Step,
    once = false,
  ): Promise<Reply<F>> {
    return this.#metadata.run(ctx, { inode, step, once }) as Promise<Reply<F>>
  }

  /**
   * Like `#change`, for a loc that may have only a gfid: distribute has just created or found the
   * file, and its inode is not linked yet.
   */
  async #changeAt<F extends ChangingFop>(
    ctx: Ctx,
    { inode, gfid }: Loc,
    step: Step,
    once = false,
  ): Promise<Reply<F>> {
    if (inode.linked || gfid === NULL_GFID) return this.#change<F>(ctx, inode, step, once)
    const { inodes } = this.#set.self
    using held = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
    return await this.#change<F>(ctx, held, step, once)
  }

  /** Handles the virtual xattrs, and rejects those that only replicate may write. */
  async #setSpecial(
    ctx: Ctx,
    inode: Inode,
    { dict }: Pick<FopArgs['setxattr'], 'dict'>,
  ): Promise<Reply<'setxattr'> | undefined> {
    if (ctx.pid < 0) return undefined
    for (const key of dict.keys()) if (isReserved(key)) return failure(Errno.EPERM)
    return this.#choices.command(ctx, inode, dict, async (resolution, { gfid }) => {
      const [resolved] = await this.healer.resolve(resolution, `gfid:${gfidText(gfid)}`)
      this.#selector.forget(inode)
      return resolved
    })
  }

  /** The lockee and the changelog subject of an entry operation on `loc`. */
  #name(loc: Loc): { lockee: Lockee; change: { parent: Inode; name: string } } {
    const parent = parentLoc(this.#set, loc)
    return {
      lockee: { loc: parent, name: loc.name },
      change: { parent: parent.inode, name: loc.name },
    }
  }

  /** Creates an inode. The caller supplies its gfid, so that it is the same on all bricks. */
  #createInode(
    ctx: Ctx,
    args: { loc: Loc; xdata?: FopArgs['mkdir']['xdata'] },
    step: Step,
    kind: 'file' | 'directory' | 'other' | undefined,
  ): Promise<Reply<'mkdir'>> {
    const gfid = args.xdata?.getGfid('gfid-req') ?? NULL_GFID
    if (gfid === NULL_GFID) return Promise.resolve(failure(Errno.EINVAL))
    const { lockee, change } = this.#name(args.loc)
    const { loc } = args
    const fop = kind === 'directory' ? 'rmdir' : 'unlink'
    return this.#entries.run<EntryReply>(ctx, {
      lockees: [lockee],
      changes: [change],
      creates: { gfid, inode: loc.inode, kind },
      step,
      undo: { fop, args: { loc, xflags: 0, xdata: internalFop() } },
      gfidOf: reply => reply.stat.gfid,
    })
  }

  /** Starts a client-side heal of replicas that differ, if the options allow it. */
  #foundDamage(gfid: Gfid): void {
    const { options } = this.#set
    const heals =
      options['data-self-heal'] !== 'off' ||
      options['metadata-self-heal'] ||
      options['entry-self-heal']
    if (!heals || options['iam-self-heal-daemon']) return
    this.healer.healInode(gfid).catch(onBug(this.#set.env, 'a heal'))
  }

  #brickUp(from: Subvolume): void {
    const set = this.#set
    const before = set.up
    set.gained(from.index)
    if (set.up === set.all) set.unsyncedBlame.allUp()
    this.#reopener.brickUp()
    if (!set.hasQuorum(before) && set.hasQuorum(set.up)) set.env.log.info('quorum is met')
    this.healer.brickUp(from.index)
    if (set.losses[from.index] !== 0)
      announceReturn(set, from.index).catch(onBug(set.env, "announcing a brick's return"))
    this.#selector.locate(from.index).catch(onBug(set.env, 'checking whether a brick is local'))
    set.report(from, set.up !== NO_CHILDREN, before === NO_CHILDREN ? 'child-up' : undefined)
    this.#failover.absences.brickUp(from.index)
  }

  #brickDown(from: Subvolume): void {
    const set = this.#set
    this.#failover.brickDown(from.index)
    const before = set.up
    set.lost(from.index)
    if (before !== set.up) set.unsyncedBlame.brickDown()
    this.#reopener.brickDown()
    if (set.hasQuorum(before) && !set.hasQuorum(set.up)) set.env.log.warning('quorum is not met')
    // Blame the brick for unsynced writes before it can reconnect without them.
    set.idle.brickDisconnected()
    this.healer.brickDown(from.index)
    set.report(
      from,
      set.up !== NO_CHILDREN,
      set.up === NO_CHILDREN ? 'child-down' : 'some-descendent-down',
    )
  }
}

type ChangingFop =
  | 'setattr'
  | 'fsetattr'
  | 'setxattr'
  | 'fsetxattr'
  | 'removexattr'
  | 'fremovexattr'
  | 'xattrop'
  | 'fxattrop'

export const replicate = defineXlator({
  type: 'cluster/replicate',
  options: replicateOptions,
  isSet: true,
  // Leases and lock migration are not replicated.
  declines: ['lease', 'getactivelk', 'setactivelk'],
  create: self => new Replicate(self).top,
})
