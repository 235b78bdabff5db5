/**
 * Evidence: keeps a brick's record of what the rest of its set may lack. It feeds the history from
 * locks and counters, and makes each sync of an inode cover the inode's blame. On ext4 fdatasync
 * stores no xattrs, and on btrfs even fsync does not store the heal index.
 */

import {
  type ChangeReply,
  type ContextKey,
  type Ctx,
  type Dict,
  EntrylkType,
  errnoText,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  type Inode,
  LockType,
  Mutex,
  OpenFlag,
  type Reply,
  SpecialPid,
  type Subvolume,
  SYNC_BATCHED,
  SYNC_WITHOUT,
  targetOf,
  type Timer,
  valueBytes,
  type XlatorSelf,
} from '@ashlar/core'
import { ChangeKind, decodeCounters, isReplicateDomain, peersIn } from '@ashlar/formats'
import type { BlamingDirectories } from './blaming-directories.ts'
import { countersIn } from './held-marks.ts'
import type { History } from './history.ts'
import type { CounterRole } from './watch-list.ts'

/** Counts changes, and how many of them a sync has covered. */
class Progress {
  changes = 0
  #synced = 0

  get isSynced(): boolean {
    return this.#synced === this.changes
  }

  covers(changes: number): boolean {
    return this.#synced >= changes
  }

  /** `changes` is the count from before the sync. */
  synced(changes: number): void {
    this.#synced = Math.max(this.#synced, changes)
  }
}

export interface EvidenceDeps {
  readonly self: Pick<XlatorSelf, 'child' | 'contextKey' | 'env'>
  readonly history: History
  readonly roleOf: (key: string) => CounterRole
  /** Syncs the pending and the dirty index, or the granular index of `directory`. 0 or −errno. */
  readonly syncIndex: (directory?: Inode) => Promise<number>
  /** Syncs the list of directories with unsynced names, if it has grown. */
  readonly syncNames: () => Promise<number> | undefined
  /** Only btrfs needs it. */
  readonly blaming: BlamingDirectories | undefined
}

/** How long an overwritten fragment can be in the cache while its dirty mark is not on the disk. */
const MARK_UNSYNCED_MS = 100

export class Evidence {
  readonly #deps: EvidenceDeps
  readonly #child: Subvolume
  readonly #history: History
  /** Of an inode's blame, version and size. */
  readonly #counters: ContextKey<Progress>
  /** True while an inode's dirty mark may not be on the disk; undefined if it has had none. */
  readonly #marked: ContextKey<boolean>
  /** Of the heal index, the held history and the blaming directories. */
  readonly #lists = new Progress()
  readonly #syncing = new Mutex()
  readonly #overwritten = new Set<Inode>()
  #timer: Timer | undefined
  /** Disperse has marked an inode. Replicas need no background sync (overwrites.ts). */
  #hasFragments = false

  constructor(deps: EvidenceDeps) {
    this.#deps = deps
    this.#child = deps.self.child
    this.#history = deps.history
    this.#counters = deps.self.contextKey<Progress>()
    this.#marked = deps.self.contextKey<boolean>()
  }

  lockingInode(ctx: Ctx, args: FopArgs['inodelk' | 'finodelk']): void {
    if (args.flock.type !== LockType.WRLCK || !isTransaction(ctx, args.domain)) return
    const inode = targetOf(args)
    this.#history.add(inode.gfid)
    this.#marked.set(inode, true)
  }

  /** The unlock counts too, because a client can hold the lock for many changes. */
  lockingEntry(ctx: Ctx, args: FopArgs['entrylk']): void {
    if (args.type === EntrylkType.WRLCK && isTransaction(ctx, args.domain))
      this.#history.add(args.loc.inode.gfid)
  }

  /** A power failure can keep a new entry without its times, and no lock may follow that would list it. */
  creating(ctx: Ctx, { xdata }: Pick<FopArgs['mknod'], 'xdata'>): void {
    const gfid = xdata?.getGfid('gfid-req')
    if (gfid !== undefined && !isHealer(ctx)) this.#history.addLater(gfid)
  }

  /** A power failure can undo a link or an unlink, which do not lock their file. */
  relinked(ctx: Ctx, gfid: Gfid | undefined): void {
    if (gfid !== undefined && !isHealer(ctx)) this.#history.addLater(gfid)
  }

  /** Call after an xattrop has added `added`, with the result `stored`. */
  counted(ctx: Ctx, inode: Inode, added: Dict, stored: Dict): void {
    const healer = isHealer(ctx)
    for (const [key, value] of added) {
      if (valueBytes(value)?.some(byte => byte !== 0) !== true) continue
      const role = this.#deps.roleOf(key)
      if (role === 'dirty' || role === 'mark') this.#marked.set(inode, true)
      else this.#counters.obtain(inode, () => new Progress()).changes += 1
      if (role === undefined) continue
      this.#hasFragments ||= role === 'mark'
      if (!healer) this.#history.add(inode.gfid)
      if (role === 'dirty') continue
      const amounts = role === 'mark' ? countersIn(added, key) : decodeCounters(added.getBytes(key))
      if (role === 'blame' && isFirstEntryBlame(key, added, stored))
        this.#deps.blaming?.add(inode.gfid)
      if (amounts.some(amount => amount < 0)) {
        if (healer) this.#history.returned(key)
      } else if (healer) this.#lists.changes += 1
      else if (role === 'blame' || countersIn(stored, key).some(count => count > 1n)) {
        this.#history.missed(key)
        this.#lists.changes += 1
      }
    }
  }

  writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const { fd } = args
    const marked = this.#writing(ctx, fd.inode) && this.#hasFragments
    const synchronous = ((args.flags | fd.flags) & OpenFlag.DSYNC) !== 0
    if (!synchronous || this.#counters.get(fd.inode)?.isSynced !== false) {
      const written = this.#child.writev(ctx, args)
      return marked ? written.then(reply => this.#written(fd.inode, args.offset, reply)) : written
    }
    // The blame goes first: the write must not be on the disk without it.
    return this.fsync(ctx, { fd, datasync: false }).then(synced =>
      synced.ok ? this.#child.writev(ctx, args) : synced,
    )
  }

  /** Replicate sends no copy to a synchronous fd. */
  copy(ctx: Ctx, args: FopArgs['copy_file_range']): Promise<Reply<'copy_file_range'>> {
    this.#writing(ctx, args.target.inode)
    return this.#child.copy_file_range(ctx, args)
  }

  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    return this.#sync(args, request => this.#child.fsync(ctx, request))
  }

  fsyncdir(ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    return this.#sync(args, request => this.#child.fsyncdir(ctx, request))
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Call before data is written. Returns true if the file's dirty mark may not be on the disk. */
  #writing(ctx: Ctx, inode: Inode): boolean {
    const marked = this.#marked.get(inode)
    // A lock that is in constant use can be older than the history.
    if (marked !== undefined && !isHealer(ctx)) this.#history.add(inode.gfid)
    return marked === true
  }

  /**
   * The kernel can write overwritten blocks back before it commits the dirty mark, and a blackout
   * would then leave fragments that differ unnoticed. This covers the writes for which no synced
   * session of the undo log has flushed the mark.
   */
  #written<R extends ChangeReply>(inode: Inode, offset: number, reply: R | Failure): R | Failure {
    if (!reply.ok || offset >= reply.prestat.size) return reply
    this.#overwritten.add(inode)
    this.#timer ??= this.#deps.self.env.clock.after(MARK_UNSYNCED_MS, () => void this.#syncMarks())
    return reply
  }

  async #syncMarks(): Promise<void> {
    const inodes = [...this.#overwritten].filter(inode => this.#marked.get(inode) === true)
    this.#overwritten.clear()
    this.#timer = undefined
    if (inodes.length === 0) return
    for (const inode of inodes) this.#marked.set(inode, false)
    // Later syncs of files wait for this one, and repeat it if it fails.
    this.#lists.changes += 1
    const result = await this.#syncLists()
    if (result < 0)
      this.#deps.self.env.log.warning('the heal index cannot be synced', {
        error: errnoText(-result),
      })
  }

  async #sync<R extends { readonly ok: boolean }>(
    args: FopArgs['fsync'],
    call: (args: FopArgs['fsync']) => Promise<R>,
  ): Promise<R | Failure> {
    const { inode } = args.fd
    // On btrfs this sync stores a new name alone, and another brick that loses it would go unnoticed.
    const listing = this.#deps.syncNames()
    const listed = listing === undefined ? 0 : await listing
    if (listed < 0) return failure(-listed)
    for (const peer of peersIn(args.xdata, SYNC_WITHOUT))
      if (this.#history.missed(peer)) this.#lists.changes += 1
    const counters = this.#counters.get(inode)
    const changes = counters?.changes ?? 0
    const blames = counters?.isSynced === false
    // The sync of a post-op need not store a mark that is about to be removed.
    const marked = this.#marked.get(inode) === true && args.xdata?.has(SYNC_BATCHED) !== true
    if (marked) this.#marked.set(inode, false)
    const reply = await call(
      args.datasync && (blames || marked) ? { ...args, datasync: false } : args,
    )
    if (!reply.ok) return reply
    let result = this.#lists.isSynced ? 0 : await this.#syncLists()
    if (result === 0 && blames && inode.isDirectory) result = await this.#deps.syncIndex(inode)
    if (result < 0) return failure(-result)
    counters?.synced(changes)
    return reply
  }

  /** Concurrent callers share one sync. */
  #syncLists(): Promise<number> {
    const wanted = this.#lists.changes
    return this.#syncing.run(async () => {
      if (this.#lists.covers(wanted)) return 0
      const { changes } = this.#lists
      const result =
        (await this.#history.sync()) ||
        (await this.#deps.syncIndex()) ||
        (this.#deps.blaming === undefined ? 0 : await this.#deps.blaming.sync())
      if (result === 0) this.#lists.synced(changes)
      return result
    })
  }
}

function isFirstEntryBlame(key: string, added: Dict, stored: Dict): boolean {
  const amount = decodeCounters(added.getBytes(key))[ChangeKind.ENTRY]
  return amount > 0 && decodeCounters(stored.getBytes(key))[ChangeKind.ENTRY] === amount
}

/** A heal syncs its own changes, and blames no brick that is down. */
function isHealer({ pid }: Ctx): boolean {
  return pid === SpecialPid.SELF_HEALD || pid === SpecialPid.GLFS_HEAL
}

/** Disperse's locks do not count: it takes them for reads too. */
export function isTransaction(ctx: Ctx, domain: string): boolean {
  return !isHealer(ctx) && isReplicateDomain(domain)
}
