/**
 * features/index: maintains a brick's heal index, so that self-heal reads a short list instead of
 * crawling the volume. It follows the counters that cluster/replicate and cluster/disperse update
 * by xattrop, and does nothing without a watchlist. Facts: xlators/features/index/src/index.c.
 */

import {
  assert,
  type ContextKey,
  type Ctx,
  defineOptions,
  defineXlator,
  Dict,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Fops,
  type Gfid,
  gfidText,
  type Inode,
  inodeLoc,
  isGone,
  isInternal,
  layered,
  type Loc,
  MARK_HELD,
  NULL_GFID,
  parseGfid,
  type Reply,
  requestDeletedGfid,
  ROOT_CTX,
  type Subvolume,
  takeDeletedGfid,
  WITHOUT_LOCKED,
  Xattrop,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import {
  ChangeKind,
  countersOf,
  decodeCounters,
  encodeCounters,
  encodeDelta,
  UNINDEXED_COUNT,
} from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { UNPAIRED } from '../../hooks.ts'
import { BrickServices, type LocalStorage } from '../../services.ts'
import { CHANGED_KEPT_MS, RecentChanges, UNSYNCED_KEPT_MS } from './recent-changes.ts'
import { parseClearLocks } from '../locks/clear-locks.ts'
import { BlamingDirectories } from './blaming-directories.ts'
import { ChangeRecords } from './changed/index.ts'
import { ChangingFiles } from './changing-files.ts'
import { changesAttributes, ChangingNames } from './changing-names.ts'
import type { DirtyList } from './dirty-list.ts'
import { entryWatches } from './entry-watches.ts'
import { countersIn, HeldMarks } from './held-marks.ts'
import { HistoryDirectory } from './history-directory.ts'
import { listingOverwrites } from './overwrites.ts'
import { pairLayer, pairOptions } from './pair/index.ts'
import { powerSafety, type PowerSafetyDeps } from './power-safety.ts'
import { type Indexed, IndexStore } from './index-store.ts'
import { TornFiles } from './torn-files.ts'
import { isPlainName, type View, VIEW_NAMES, Views } from './views.ts'
import { type Seen, Watch, WatchList } from './watch-list.ts'

const options = defineOptions({
  'index-base': {
    kind: 'path',
    since: 1,
    doc: 'Directory of the index: `.glusterfs/indices` of the brick.',
  },
  'xattrop-pending-watchlist': {
    kind: 'list',
    default: '',
    doc: 'Prefixes of the pending counters.',
  },
  'xattrop-dirty-watchlist': {
    kind: 'list',
    default: '',
    doc: 'Prefixes of the dirty counters.',
  },
  'xattrop64-watchlist': {
    kind: 'list',
    default: '',
    doc: 'As the pending ones, of counters of 64 bits.',
  },
  ...pairOptions,
})

type Brick = LocalStorage['brick']
type Self = XlatorSelf<typeof options>

const LINK_COUNT_KEY = 'link-count'
const COUNT_NAMES = {
  pending: 'glusterfs.xattrop_index_count',
  dirty: 'glusterfs.xattrop_dirty_count',
} as const
const ENTRY_CREATE = 'glusterfs.xattrop-entry-create'
const ENTRY_DELETE = 'glusterfs.xattrop-entry-delete'

/**
 * Serializes the xattrops of one inode. Otherwise one could remove the index entry just after
 * another has raised a counter.
 */
interface InodeQueue {
  /** Resolves when the last queued action has finished. */
  last: Promise<unknown>
}

class Index implements Xlator {
  /** This translator with its layers. */
  #top: Xlator = this
  readonly #self: Self
  readonly #child: Subvolume
  readonly #store: IndexStore
  readonly #brick: Brick | undefined
  readonly #views: Views
  readonly #queues: ContextKey<InodeQueue>
  /** Unlinked files that are still open. Writes to them are indexed like any other. */
  readonly #unlinkedOpen = new Set<Gfid>()
  readonly #changing: ChangingFiles
  readonly #held = new HeldMarks()
  readonly #torn: TornFiles
  readonly #names: ChangingNames
  /** Inodes whose entries or metadata are being changed, or were a moment ago. */
  readonly #recent: RecentChanges
  /** Directories with changes, and files with overwrites, that may not be on the disk yet. */
  readonly #unsynced: RecentChanges
  readonly #isOnBtrfs: boolean
  #watch: WatchList
  #records: ChangeRecords | undefined
  readonly #hooks: BrickServices['hooks']

  constructor(self: Self, base: string, services: BrickServices) {
    this.#hooks = services.hooks
    this.#self = self
    this.#brick = services.storage?.brick
    this.#isOnBtrfs = this.#brick !== undefined && sys.isOnBtrfs(this.#brick.root)
    this.#child = self.child
    const { random, log } = self.env
    this.#store = new IndexStore({
      clock: self.env.clock,
      base,
      random,
      log,
      indexed: self.contextKey<Indexed>(),
      observers: services.indexObservers,
    })
    this.#queues = self.contextKey<InodeQueue>()
    this.#views = new Views({
      store: this.#store,
      random,
      inodes: self.inodes,
      child: self.child,
      named: self.contextKey<View>(),
      descriptors: self.contextKey<number>(),
      isOnlyLocked: gfid => this.#changing.isOnlyLocked(gfid),
    })
    this.#watch = watchList(self)
    const dirty: DirtyList = {
      inodes: self.inodes,
      key: () => self.options['xattrop-dirty-watchlist'][0],
      add: inode => this.#store.addDirty(inode),
      remove: inode => this.#store.remove(inode, Watch.DIRTY),
      raise: (inode, dict) => this.#raise(inode, dict),
    }
    this.#torn = new TornFiles(this.#store.torn)
    this.#changing = new ChangingFiles(dirty, this.#torn)
    const clock = this.#brick?.disk.writeClock ?? self.env.clock
    this.#recent = new RecentChanges({
      list: this.#store.changing,
      clock,
      keptMs: CHANGED_KEPT_MS,
    })
    this.#unsynced = new RecentChanges({
      list: this.#store.unsynced,
      clock,
      keptMs: UNSYNCED_KEPT_MS,
    })
    this.#names = new ChangingNames(dirty, [this.#recent, this.#unsynced])
  }

  /** Adds the history and the syncs. A snapshot, which never changes, needs neither. */
  assembled(storage: LocalStorage | undefined): Xlator {
    if (storage === undefined) return this
    const { brick } = storage
    const deps: PowerSafetyDeps = {
      self: this.#self,
      medium: new HistoryDirectory(brick.root),
      flag: brick.custody,
      isHealed: () => this.#store.pendingCount <= this.#held.size,
      roleOf: key => this.#watch.roleOf(key),
      syncIndex: directory => this.#store.sync(directory),
      syncNames: () => this.#store.syncNames(),
      blaming: this.#isOnBtrfs
        ? new BlamingDirectories(this.#self, () => brick.syncAll())
        : undefined,
    }
    const records = (this.#records = new ChangeRecords({
      self: this.#self,
      brick,
      roleOf: deps.roleOf,
      isSigned: gfid => this.#hooks.of('features/bitrot-stub').isSigned(gfid),
      pending: () => this.#store.pending.names(),
      isChanging: inode => this.#changing.has(inode.gfid) || this.#store.has(inode, Watch.DIRTY),
    }))
    this.#top = layered<Xlator>(
      this,
      inner => powerSafety(inner, deps),
      listingOverwrites({
        self: this.#self,
        list: this.#unsynced,
        syncList: deps.syncNames,
        sizeOf: inode =>
          typeof brick.object(inode) === 'number' ? Number.POSITIVE_INFINITY : brick.stat.size,
      }),
      inner => entryWatches(this.#child, inner),
      inner => records.layer(inner),
      pairLayer({ self: this.#self, storage, pending: () => this.#store.pendingGfids() }),
    )
    return this.#top
  }

  async start(): Promise<void> {
    // Volumes without redundancy have nothing to heal.
    if (this.#watch.isEmpty) return
    const replayed = await this.#listReplayed()
    const unsynced = this.#unsynced.takeOver()
    const boot = parseGfid(sys.bootId()) ?? NULL_GFID
    const rebooted = !unsynced.includes(boot) || this.#brick?.custody.lastStop === 'power-failure'
    const dirty = new Set(this.#store.dirtyGfids())
    this.#torn.recover(dirty, rebooted)
    const written = rebooted ? new Set([...dirty, ...unsynced, ...replayed]) : dirty
    await this.#changing.recover(written, this.#child)
    const changed = new Set(this.#recent.takeOver())
    await this.#names.recover(changed, rebooted ? unsynced : [], this.#child)
    if (rebooted && this.#isOnBtrfs) for (const gfid of unsynced) await this.#markDispersed(gfid)
    // The boot id is stored in the list as a change that never ends, to detect the next reboot.
    this.#unsynced.begin(boot)
  }

  stop(): void {
    this.#store.stop()
    this.#recent.stop(0)
    this.#unsynced.stop()
  }

  clientGone(client: string): void {
    this.clientFenced(client)
  }

  clientFenced(client: string): void {
    this.#names.clientGone(client)
    this.#changing.clientGone(client)
    this.#held.clientGone(client)
  }

  async entrylk(ctx: Ctx, args: FopArgs['entrylk']): Promise<Reply<'entrylk'>> {
    const reply = await this.#child.entrylk(ctx, args)
    if (reply.ok) this.#names.locked(ctx, args)
    return reply
  }

  async inodelk(ctx: Ctx, args: FopArgs['inodelk']): Promise<Reply<'inodelk'>> {
    this.#held.locking(ctx.client, args.loc.inode.gfid, args)
    const reply = await this.#changing.lock(ctx, args, asked => this.#child.inodelk(ctx, asked))
    if (!reply.ok) return reply
    this.#names.lockedInode(ctx, args)
    if (changesAttributes(ctx, args)) this.#recent.touch(args.loc.inode.gfid)
    return reply
  }

  finodelk(ctx: Ctx, args: FopArgs['finodelk']): Promise<Reply<'finodelk'>> {
    this.#held.locking(ctx.client, args.fd.inode.gfid, args)
    return this.#child.finodelk(ctx, args)
  }

  reconfigure(): void {
    this.#watch = watchList(this.#self)
  }

  xattrop(ctx: Ctx, args: FopArgs['xattrop']): Promise<Reply<'xattrop'>> {
    return this.#follow(ctx, args.loc.inode, args, () => this.#child.xattrop(ctx, args))
  }

  fxattrop(ctx: Ctx, args: FopArgs['fxattrop']): Promise<Reply<'fxattrop'>> {
    return this.#follow(ctx, args.fd.inode, args, () => this.#child.fxattrop(ctx, args))
  }

  lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const { loc, xdata } = args
    const view = this.#views.find(loc.name === '' ? loc.gfid : loc.pargfid)
    if (view !== undefined) {
      return Promise.resolve(
        loc.name === ''
          ? this.#views.lookup(view, loc.gfid)
          : this.#views.lookupEntry(view, loc.name),
      )
    }
    const found = this.#completed(xdata, () => this.#child.lookup(ctx, args))
    return xdata?.has(MARK_HELD) === true ? this.#withHeld(loc.gfid, found) : found
  }

  fstat(ctx: Ctx, args: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    const { inode } = args.fd
    const view = this.#views.find(inode.gfid)
    if (view !== undefined) return Promise.resolve(this.#views.lookup(view, inode.gfid))
    return this.#completed(args.xdata, () => this.#child.fstat(ctx, args))
  }

  getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    const clearing = ctx.uid === 0 ? parseClearLocks(args.name) : undefined
    if (clearing?.type === 'inode' && clearing.kinds.granted && !clearing.interrupt)
      this.#changing.lockCleared(args.loc.inode)
    const { name } = args
    if (!name.startsWith('glusterfs.xattrop_') || !isTrusted(ctx))
      return this.#child.getxattr(ctx, args)
    const dict = new Dict()
    if (Object.hasOwn(VIEW_NAMES, name)) {
      const kind = VIEW_NAMES[name as keyof typeof VIEW_NAMES]
      dict.setBytes(name, Buffer.from(this.#views.gfid(kind), 'latin1'))
    } else if (name === COUNT_NAMES.pending) {
      const held = args.xdata?.has(WITHOUT_LOCKED) === true ? this.#held.size : 0
      dict.setUint(name, Math.max(0, this.#store.pendingCount - held))
    } else if (name === COUNT_NAMES.dirty) {
      const well = args.xdata?.has(WITHOUT_LOCKED) === true ? this.#changing.onlyLockedCount : 0
      dict.setUint(name, Math.max(0, this.#store.dirtyCount - well))
    } else if (name === UNINDEXED_COUNT) dict.setUint(name, this.#store.unindexedCount)
    else return this.#child.getxattr(ctx, args)
    return Promise.resolve({ ok: true, dict })
  }

  opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const view = this.#views.find(args.loc.inode.gfid)
    if (view === undefined) return this.#child.opendir(ctx, args)
    return Promise.resolve(isTrusted(ctx) ? { ok: true } : failure(Errno.EACCES))
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    const view = this.#views.find(args.fd.inode.gfid)
    return view === undefined ? this.#child.readdir(ctx, args) : this.#views.readdir(view, args)
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    const view = this.#views.find(args.loc.pargfid)
    if (view === undefined)
      return this.#removing(args, 'file', request => this.#child.unlink(ctx, request))
    if (!isTrusted(ctx)) return Promise.resolve(failure(Errno.EACCES))
    const { name } = args.loc
    const dirty = view.kind === 'dirty' ? parseGfid(name) : undefined
    if (dirty !== undefined) {
      if (this.#changing.has(dirty)) return Promise.resolve(failure(Errno.EBUSY))
      this.#changing.gone(dirty)
    }
    return Promise.resolve(this.#views.unlink(view, name))
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const view = this.#views.find(args.loc.pargfid)
    if (view === undefined && this.#store.pendingCount === 0)
      return this.#removing(args, 'directory', request => this.#child.rmdir(ctx, request))
    if (view === undefined) return this.#removingDirectory(ctx, args)
    return Promise.resolve(
      isTrusted(ctx) ? this.#views.rmdir(view, args.loc.name, args.xflags) : failure(Errno.EACCES),
    )
  }

  /** A heal or a migration can give an unlinked file a name again, with its old counters. */
  async mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const known = this.#self.inodes.find(args.xdata?.getGfid('gfid-req') ?? NULL_GFID)
    // The brick also keeps such files without a descriptor, for example after a restart.
    const wasUnlinked = known !== undefined && this.#brick?.inodes.get(known)?.unlinked === true
    const reply = await this.#child.mknod(ctx, args)
    if (reply.ok && (this.#unlinkedOpen.delete(reply.stat.gfid) || wasUnlinked))
      await this.#relist(reply.stat.gfid)
    return reply
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    return this.#removing(args, 'either', request => this.#child.rename(ctx, request))
  }

  release(fd: Fd): void {
    this.#views.release(fd)
    const { inode } = fd
    if (!this.#unlinkedOpen.has(inode.gfid) || isOpen(inode)) return
    this.#unlinkedOpen.delete(inode.gfid)
    // The layers below close the file later in this tick.
    queueMicrotask(() => void this.#serialized(inode, () => this.#dropIfGone(inode)))
  }

  dump(): Readonly<Record<string, unknown>> {
    return { pending: this.#store.pendingCount, dirty: this.#store.dirtyCount }
  }

  /**
   * An rmdir that passes the directory's entry blame on to its parent. A brick that has missed
   * removals in the directory fails the rmdir with ENOTEMPTY, and GlusterFS clients do not blame it
   * for that.
   */
  async #removingDirectory(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const { parent, name } = args.loc
    // Not for internal fops: a heal knows what it removes, and the rollback of a mkdir blames no
    // brick.
    const blamed = isInternal(ctx, args.xdata) ? undefined : await this.#blamedFor(args.loc)
    const reply = await this.#removing(args, 'directory', request =>
      this.#child.rmdir(ctx, request),
    )
    if (!reply.ok || blamed === undefined || parent === undefined) return reply
    const xdata = new Dict().setString(ENTRY_CREATE, name)
    const blame = { loc: inodeLoc(parent), op: Xattrop.ADD_ARRAY, dict: blamed, xdata }
    const noted = await (this.#top as Fops).xattrop(ROOT_CTX, blame)
    if (!noted.ok)
      this.#self.env.log.warning('a removed directory may stay on other bricks', {
        name,
        errno: noted.errno,
      })
    return reply
  }

  /**
   * Counters that blame, for one entry, every brick that is blamed for this directory's entries.
   */
  async #blamedFor(loc: Loc): Promise<Dict | undefined> {
    const xdata = this.#watch.requestPending()
    if (xdata === undefined) return undefined
    const found = await this.#child.lookup(ROOT_CTX, { loc })
    if (!found.ok || !found.stat.isDirectory) return undefined
    const inode = this.#self.inodes.obtain(found.stat.gfid)
    if (!this.#store.has(inode, Watch.PENDING)) return undefined
    const stored = await this.#stored(inode, xdata)
    const blamed = new Dict()
    for (const key of stored?.keys() ?? []) {
      const counters = decodeCounters(stored?.getBytes(key))
      if (counters[ChangeKind.ENTRY] !== 0)
        blamed.setBytes(key, encodeCounters(countersOf(ChangeKind.ENTRY, 1)))
    }
    return blamed.size === 0 ? undefined : blamed
  }

  /** btrfs stores an inode's counters with a sync of the inode, but not its index entries. */
  async #listReplayed(): Promise<Gfid[]> {
    const replayed = this.#brick?.replayed.splice(0) ?? []
    for (const gfid of replayed) await this.#relist(gfid)
    const result = replayed.length === 0 ? 0 : await this.#store.sync()
    if (result < 0)
      this.#self.env.log.warning('the heal index cannot be synced', { errno: -result })
    return replayed
  }

  /** Bypasses the records of changes, so that the heal lists the directory. */
  async #markDispersed(gfid: Gfid): Promise<void> {
    const { env, inodes, options } = this.#self
    if (options['xattrop64-watchlist'].length === 0) return
    const args = {
      loc: inodeLoc(inodes.obtain(gfid)),
      op: Xattrop.ADD_ARRAY64,
      dict: encodeDelta({ dirty: [0, 1] }),
    }
    const reply = await this.#child.xattrop(ROOT_CTX, args)
    if (reply.ok) await this.#relist(gfid)
    else if (!isGone(reply))
      env.log.error("a changed directory cannot be marked: run 'volume check'", {
        gfid: gfidText(gfid),
        errno: reply.errno,
      })
  }

  /** Adds an inode to the indices that its stored counters require. */
  #relist(gfid: Gfid): Promise<void> {
    const inode = this.#self.inodes.obtain(gfid)
    return this.#serialized(inode, async () => {
      const stored = await this.#stored(inode, this.#watch.requestAll())
      if (stored !== undefined)
        this.#store.add(inode, this.#watch.inspect(Xattrop.ADD_ARRAY64, stored).nonZero)
    })
  }

  /** Reads the inode's counters that `xdata` requests. */
  async #stored(inode: Inode, xdata: Dict): Promise<Dict | undefined> {
    const nothing = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict: new Dict(), xdata }
    const reply = await this.#child.xattrop(ROOT_CTX, nothing)
    return reply.ok ? (reply.xdata ?? new Dict()) : undefined
  }

  /**
   * Runs a removal, and drops an inode that loses its last link from the indices. Removing it on
   * the other bricks is left to the entry heal of its parent.
   */
  async #removing<
    A extends { readonly xdata?: Dict | undefined },
    R extends Reply<'unlink'> | Reply<'rename'>,
  >(args: A, kind: 'file' | 'directory' | 'either', call: (args: A) => Promise<R>): Promise<R> {
    if (this.#watch.isEmpty) return call(args)
    const reply = await call({ ...args, xdata: requestDeletedGfid(args.xdata) })
    const gone = reply.ok ? takeDeletedGfid(reply.xdata) : undefined
    if (gone === undefined) return reply
    const inode = this.#self.inodes.find(gone)
    if (kind !== 'file') this.#afterQueued(inode, () => this.#store.purgeNames(gfidText(gone)))
    if (inode !== undefined && kind !== 'directory' && isOpen(inode)) this.#unlinkedOpen.add(gone)
    else if (inode === undefined || this.#brick?.state(inode).unlinked !== true)
      this.#afterQueued(inode, () => this.#drop(gone, inode))
    return reply
  }

  /** After the last close of an unlinked file: drops it, unless the brick keeps it or a heal has linked it again. */
  async #dropIfGone(inode: Inode): Promise<void> {
    const found = await this.#child.stat(ROOT_CTX, { loc: inodeLoc(inode) })
    if (!found.ok && isGone(found)) this.#drop(inode.gfid, inode)
  }

  #drop(gfid: Gfid, inode: Inode | undefined): void {
    this.#store.drop(gfid, inode)
    this.#held.gone(gfid)
    this.#records?.gone(gfid)
    this.#changing.gone(gfid)
  }

  /** Runs `action` after the inode's queued xattrops, which might otherwise add the entry again. */
  #afterQueued(inode: Inode | undefined, action: () => void): void {
    if (inode === undefined || this.#queues.get(inode) === undefined) action()
    else void this.#serialized(inode, async () => action())
  }

  /** Adds to an inode's counters. Succeeds if the inode has been deleted. */
  async #raise(inode: Inode, dict: Dict): Promise<Failure | undefined> {
    const args = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict }
    const reply = await (this.#top as Fops).xattrop(ROOT_CTX, args)
    if (reply.ok || isGone(reply)) return undefined
    this.#self.env.log.warning('a file whose replicas may differ cannot be marked as dirty', {
      gfid: gfidText(inode.gfid),
      errno: reply.errno,
    })
    return reply
  }

  #follow(
    ctx: Ctx,
    inode: Inode,
    args: { op: number; dict: Dict; xdata?: Dict | undefined },
    call: () => Promise<Reply<'xattrop'>>,
  ): Promise<Reply<'xattrop'>> {
    const { op, dict, xdata } = args
    const before = this.#watch.inspect(op, dict)
    const name = xdata?.getString(ENTRY_CREATE)
    const gone = xdata?.getString(ENTRY_DELETE)
    if (before.present === 0 && name === undefined && gone === undefined) return call()
    return this.#serialized(inode, async () => {
      this.#store.add(inode, before.nonZero)
      let noted = -1
      if (name !== undefined && isPlainName(name)) {
        // Without this entry a granular heal would never see the name, so a failure fails the
        // xattrop.
        noted = this.#store.addName(inode, name)
        if (noted < 0) return failure(-noted)
      }
      const reply = await call()
      if (!reply.ok) {
        if (!isGone(reply)) return reply
        this.#drop(inode.gfid, inode)
        if (noted === 0) this.#store.rollBackName(gfidText(inode.gfid), name as string)
        return reply
      }
      const [mark] = this.#self.options['xattrop64-watchlist']
      if (op === Xattrop.ADD_ARRAY64 && mark !== undefined) {
        this.#held.changed(ctx, inode.gfid, countersIn(dict, mark), countersIn(reply.dict, mark))
        // btrfs can store the removal of a new name without the mark of its directory.
        if (this.#isOnBtrfs && before.nonZero !== 0 && this.#brick?.state(inode).directory === true)
          this.#unsynced.touch(inode.gfid)
      }
      const after = await this.#withUnnamed(inode, op, this.#watch.inspect(op, reply.dict))
      this.#store.add(inode, after.nonZero)
      const isDirty = (after.nonZero & Watch.DIRTY) !== 0
      const kept =
        (after.present & Watch.DIRTY) !== 0 && this.#changing.counted(inode.gfid, isDirty)
      const cleared = after.present & ~after.nonZero & (kept ? ~Watch.DIRTY : ~0)
      assert(
        (cleared & Watch.DIRTY) === 0 || !this.#changing.has(inode.gfid),
        'a file that is locked for a change stays in the dirty index',
      )
      this.#store.remove(inode, cleared)
      this.#settleNames(inode, gone, after)
      return reply
    })
  }

  /**
   * Before an inode leaves the pending index, checks the pending counters that the xattrop did not
   * name: the client may not know a newly added brick yet. (GlusterFS checks only the named ones.)
   */
  async #withUnnamed(inode: Inode, op: number, after: Seen): Promise<Seen> {
    const xdata = this.#watch.requestPending()
    const goes = (after.present & ~after.nonZero & Watch.PENDING) !== 0
    if (!goes || xdata === undefined || !this.#store.has(inode, Watch.PENDING)) return after
    const stored = await this.#stored(inode, xdata)
    if (stored === undefined) return after
    const { nonZero } = this.#watch.inspect(op, stored)
    return { ...after, nonZero: after.nonZero | (nonZero & Watch.PENDING) }
  }

  #settleNames(inode: Inode, gone: string | undefined, after: Seen): void {
    const directory = gfidText(inode.gfid)
    if (gone !== undefined && isPlainName(gone)) this.#store.removeName(directory, gone)
    // The granular entries are needed until both the pending and the dirty counters are zero.
    const healed = after.present === (Watch.PENDING | Watch.DIRTY) && after.nonZero === 0
    if (healed && inode.isDirectory) this.#store.purgeNames(directory)
  }

  async #serialized<R>(inode: Inode, action: () => Promise<R>): Promise<R> {
    const turn = this.#queues.get(inode)
    const running = turn === undefined ? action() : turn.last.then(action, action)
    const mine: InodeQueue = { last: running }
    this.#queues.set(inode, mine)
    try {
      return await running
    } finally {
      if (this.#queues.get(inode) === mine) this.#queues.set(inode, undefined)
    }
  }

  /** Adds the implicit dirty count and link-count to a reply, if they were requested. */
  #completed<R extends Reply<'fstat'> | Reply<'lookup'>>(
    asked: Dict | undefined,
    call: () => Promise<R>,
  ): Promise<R> {
    const told = this.#changing.concerns(asked) ? this.#changing.withImplicitDirty(call) : call()
    return asked !== undefined && asksLinkCount(asked) ? this.#withLinkCount(told) : told
  }

  /** The mark may be raised or cleared while the lookup runs, so both moments count. */
  async #withHeld(gfid: Gfid, call: Promise<Reply<'lookup'>>): Promise<Reply<'lookup'>> {
    const before = this.#held.has(gfid)
    const reply = await call
    if (!reply.ok) return reply
    const held = before || this.#held.has(reply.stat.gfid)
    return { ...reply, xdata: (reply.xdata ?? new Dict()).setInt(MARK_HELD, Number(held)) }
  }

  async #withLinkCount<R extends Reply<'fstat'> | Reply<'lookup'>>(call: Promise<R>): Promise<R> {
    const reply = await call
    if (!reply.ok) return reply
    const xdata = (reply.xdata ?? new Dict()).setInt(
      LINK_COUNT_KEY,
      this.#store.pendingCount + this.#torn.size > 0 ? 1 : 0,
    )
    return { ...reply, xdata }
  }
}

/** Only root may read the index, like its directories on disk. */
function isTrusted(ctx: Ctx): boolean {
  return ctx.uid === 0
}

function asksLinkCount(xdata: Dict): boolean {
  return xdata.has(LINK_COUNT_KEY) && xdata.getString(LINK_COUNT_KEY) === COUNT_NAMES.pending
}

/** True if a client has the file open, and so may still write to it. */
function isOpen(inode: Inode): boolean {
  for (const fd of inode.fds) if (!fd.anonymous) return true
  return false
}

function watchList(self: Self): WatchList {
  return new WatchList({
    pending: self.options['xattrop-pending-watchlist'],
    dirty: self.options['xattrop-dirty-watchlist'],
    pending64: self.options['xattrop64-watchlist'],
  })
}

export const index = defineXlator({
  type: 'features/index',
  options,
  services: BrickServices,
  create: (self: Self, services): Xlator => {
    const base = self.options['index-base']
    services.hooks.provide('features/index', UNPAIRED)
    // A graph without a local brick has no index.
    return base === undefined
      ? {}
      : new Index(self, base.replace(/\/+$/, ''), services).assembled(services.storage)
  },
})
