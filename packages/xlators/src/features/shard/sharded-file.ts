/** ShardedFile: a client's cached attributes of one sharded file, and their updates on the base file. */

import {
  assert,
  type Clock,
  type Ctx,
  Dict,
  Errno,
  exceeds,
  failure,
  type Failure,
  type Fd,
  Iatt,
  type Inode,
  inodeLoc,
  MdataFlag,
  Mutex,
  onBug,
  type OpTime,
  PART_OF_DATA,
  type Reply,
  SetAttr,
  SHARD_ATTRIBUTES_MS_MAX,
  type Timer,
  unguarded,
} from '@ashlar/core'
import {
  BLOCK_SIZE_BYTES,
  blockCount,
  decodeShardXattrs,
  encodeFileSize,
  FILE_SIZE_BYTES,
  SHARD_BLOCK_SIZE_KEY,
  SHARD_FILE_SIZE_KEY,
  type ShardXattrs,
} from '@ashlar/formats'
import { EagerInodeLock } from '../../cluster/shared/eager-inode-lock.ts'
import { fenceXdata, ReadFence } from '../../cluster/shared/read-fence.ts'
import { asRoot } from './calls.ts'
import { Gate } from './gate.ts'
import { Growth } from './growth.ts'
import type { Self } from './options.ts'
import { Tenure } from './tenure.ts'

/** Longest delay before the base file gets the mtime and the allocation of writes to other blocks. */
const SETTLE_MS = 1000
const TICKET_STEP_MS = 0.001
const CHANGED = MdataFlag.MTIME | MdataFlag.CTIME

/**
 * `fenced`: from no stale replica, whose size would misplace a write. `locked`: also, the lock has just been granted,
 * so no other reply is newer.
 */
type SizeRead = 'plain' | 'fenced' | 'locked'

/** The caller of a fop. Only `fd` can reach a file that has been unlinked. */
export interface Caller {
  readonly ctx: Ctx
  readonly fd?: Fd | undefined
}

/** A caller that holds the size lock, which guards its `ctx`. */
export type Locked<C extends Caller> = C & { readonly tenure: Tenure }

/** Returns `xdata` with the requests for both xattrs. */
export function requestingXattrs(xdata: Dict | undefined): Dict {
  const request = xdata?.clone() ?? new Dict()
  request.setUint(SHARD_BLOCK_SIZE_KEY, BLOCK_SIZE_BYTES)
  return request.setUint(SHARD_FILE_SIZE_KEY, FILE_SIZE_BYTES)
}

/** Returns the attributes of the whole file, given those of its base file. */
export function wholeFile(base: Iatt, { blockSize, size, sectors }: ShardXattrs): Iatt {
  const stat = base.clone()
  stat.size = size
  if (size > blockSize) stat.blocks = Math.max(sectors, base.blocks)
  return stat
}

export function statBase(
  self: Self,
  { ctx, fd }: Caller,
  inode: Inode,
  given?: Dict,
): Promise<Reply<'stat'>> {
  const xdata = requestingXattrs(given)
  return fd === undefined
    ? self.child.stat(asRoot(ctx), { loc: inodeLoc(inode), xdata })
    : self.child.fstat(asRoot(ctx), { fd, xdata })
}

/** Orders requests and size changes, so that a slow reply cannot replace a newer size. A ticket is a distinct monotonic time. */
export class Tickets {
  readonly #clock: Clock
  #last = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  next(): number {
    this.#last = Math.max(this.#clock.monotonic(), this.#last + TICKET_STEP_MS)
    return this.#last
  }
}

export interface FileDeps {
  readonly self: Self
  readonly tickets: Tickets
  /** The files with a pending `settle`. */
  readonly unsettled: Set<ShardedFile>
  /** The replies to earlier tickets have expired for all files. */
  readonly expiryTicket: number
}

export class ShardedFile {
  readonly inode: Inode
  readonly blockSize: number
  readonly gate = new Gate()
  /** The size lock, on the base file. The size changes and links are removed under it. */
  readonly lock: EagerInodeLock<Tenure>
  readonly growth: Growth
  /** The blocks that have changed since the last fsync. */
  readonly unsynced = new Set<number>()
  /** The file had blocks when this object was created, and no fsync has covered them since. */
  hasEarlierWrites: boolean
  readonly syncs = new Mutex()
  /** Counts the changes of the size, and those that an fsync has covered. */
  resizes = 0
  syncedResizes = 0
  /** As last read from the base file or stored on it. */
  size = 0
  /** The end of the blocks that a write or a truncate may have left beyond those of the size, or 0. */
  reach = 0
  /** Stores and syncs the reach that this client has last raised. */
  reaching: Promise<Failure | undefined> | undefined
  /** The attributes of the base file. */
  base = new Iatt()
  readonly #deps: FileDeps
  readonly #stores = new Mutex()
  readonly #settles = new Mutex()
  #sectors = 0
  /** Read from the base file while `size` is kept for the fops of a tenure that may have lost its lock. */
  #laterSize: number | undefined
  /** Allocated by this client, and not yet stored. */
  #addedSectors = 0
  /** The largest end of the finished writes that wait for `grow`. */
  #wanted = 0
  /** Counts the calls of `covers` since `yieldLock`. */
  #overwrites = 0
  #baseTicket = 0
  #sizeTicket = 0
  #expiresAt = 0
  /** The last change, until the base file has its time. */
  #change: { readonly ctx: Ctx; readonly time: OpTime } | undefined
  #timer: Timer | undefined

  constructor(deps: FileDeps, inode: Inode, { blockSize, size }: ShardXattrs) {
    this.#deps = deps
    this.inode = inode
    this.blockSize = blockSize
    this.hasEarlierWrites = size > blockSize
    this.lock = new EagerInodeLock(deps.self, inode, ctx => new Tenure(deps.self, ctx, inode))
    this.growth = new Growth(deps.self.env.clock)
  }

  get sectors(): number {
    return Math.max(0, this.#sectors + this.#addedSectors)
  }

  /** The size for reads and attributes. */
  get visibleSize(): number {
    return this.#laterSize ?? this.size
  }

  /** No block lies beyond this. */
  get extent(): number {
    return Math.max(this.size, this.reach)
  }

  /** The size has changed since the last fsync. */
  get resized(): boolean {
    return this.resizes > this.syncedResizes
  }

  get isExpired(): boolean {
    const { self, expiryTicket } = this.#deps
    return (
      self.env.clock.monotonic() >= this.#expiresAt ||
      this.#expiresAt < expiryTicket + SHARD_ATTRIBUTES_MS_MAX
    )
  }

  expire(): void {
    this.#expiresAt = 0
  }

  /** A program that takes a lock must see the last holder's changes, which a reply in flight may lack. */
  lockGranted(): void {
    this.#baseTicket = this.#deps.tickets.next()
    this.expire()
  }

  /** Caches the reply to a request that was sent with `ticket`, unless something newer is cached. */
  learn(ticket: number, base: Iatt, xattrs: ShardXattrs): void {
    if (ticket >= this.#baseTicket) {
      this.#baseTicket = ticket
      this.base = base.clone()
      this.#expiresAt = ticket + SHARD_ATTRIBUTES_MS_MAX
    }
    if (ticket < this.#sizeTicket || this.lock.isCurrent) return
    this.#sizeTicket = ticket
    this.#laterSize = this.lock.isLoaded ? xattrs.size : undefined
    if (this.lock.isLoaded) return
    // Another client may not have synced the size that covers this client's writes.
    if (xattrs.size !== this.size) this.resizes += 1
    this.size = xattrs.size
    this.reach = xattrs.reach ?? 0
    this.#sectors = xattrs.sectors
  }

  async refresh(caller: Caller, mode: SizeRead = 'plain'): Promise<Failure | undefined> {
    const size = await this.#readSize(caller, mode)
    return typeof size === 'number' ? undefined : size
  }

  /**
   * True if the file has reached `end` at some time during this call. The cached size does not show that, because
   * another client may have truncated the file. An unlocked write beyond the real size could be cut off.
   */
  async covers(caller: Caller, end: number): Promise<boolean | Failure> {
    if (exceeds(this.#deps.self.env, 'shardUnlockedWrites', ++this.#overwrites))
      return (await this.locked(caller, async () => undefined)) ?? end <= this.size
    const size = await this.#readSize(caller, 'fenced')
    return typeof size === 'number' ? end <= size : size
  }

  /** Releases the size lock, and lets the next overwrites do without it. */
  yieldLock(): void {
    this.#overwrites = 0
    void this.lock.release()
  }

  async #readSize(caller: Caller, mode: SizeRead): Promise<number | Failure> {
    const ticket = this.#deps.tickets.next()
    const fence = mode === 'plain' ? undefined : fenceXdata(ReadFence.OWN_READS)
    const reply = await statBase(this.#deps.self, caller, this.inode, fence)
    if (!reply.ok) return reply
    const xattrs = decodeShardXattrs(reply.xdata)
    if (xattrs === undefined) return failure(Errno.EIO)
    this.learn(mode === 'locked' ? this.#deps.tickets.next() : ticket, reply.stat, xattrs)
    return xattrs.size
  }

  /** The attributes of the whole file, with the changes that the base file does not have yet. */
  attributes(base = this.base): Iatt {
    if (base.isEmpty) return base
    const { blockSize, visibleSize: size, sectors } = this
    const stat = wholeFile(base, { blockSize, size, sectors })
    if (this.#change !== undefined) advanceTimes(stat, this.#change.time)
    return stat
  }

  /** Runs `work` under the size lock, with the current size. It runs again if it fails because the lock was lost. */
  locked<C extends Caller, R extends { readonly ok: true } | undefined>(
    caller: C,
    work: (holder: Locked<C>) => Promise<R | Failure>,
    mayRepeat = (): boolean => true,
  ): Promise<R | Failure> {
    return this.lock.run(caller.ctx, {
      load: () => this.refresh(caller, 'locked'),
      run: tenure => work({ tenure, ...caller, ctx: tenure.lock.guard(caller.ctx) }),
      mayRepeat,
    })
  }

  /** Stores `end` as the size if that is larger. Concurrent writes share one update. Needs the lock. */
  grow(caller: Caller, end: number): Promise<Failure | undefined> {
    this.#wanted = Math.max(this.#wanted, end)
    return this.#stores.run(() => {
      const size = Math.max(this.#wanted, end)
      this.#wanted = 0
      return end > this.size ? this.#store(caller, size) : undefined
    })
  }

  /** The reach then leads to the blocks that `size` excludes. Needs the lock. */
  resize(caller: Caller, size: number): Promise<Failure | undefined> {
    if (size < this.size) this.reach = this.extent
    return this.#stores.run(() => this.#store(caller, size))
  }

  /** Stores `reach`. Needs the lock. */
  storeReach(caller: Caller): Promise<Failure | undefined> {
    return this.#stores.run(() => this.#store(caller, this.size))
  }

  /** True if a file that ends at `end` has more blocks than one of `size` bytes. */
  addsBlocks(end: number, size = this.size): boolean {
    return blockCount(end, this.blockSize) > blockCount(size, this.blockSize)
  }

  allocated(sectors: number): void {
    this.#addedSectors += sectors
  }

  forgetAllocated(): void {
    this.#addedSectors = 0
  }

  /** Records a change of data. `onBase`: the base file has taken part, and so has its time. */
  changed(caller: Ctx, onBase: boolean): void {
    const ctx = unguarded(caller)
    if (!onBase || this.#change !== undefined) {
      const { sec, nsec } = ctx.time ?? this.#deps.self.env.clock.wall()
      this.#change = { ctx, time: { flags: CHANGED, sec, nsec } }
    }
    if (this.#timer !== undefined || (this.#change === undefined && !this.#owesSectors)) return
    const { self, unsettled } = this.#deps
    self.inodes.ref(this.inode)
    unsettled.add(this)
    this.#timer = self.env.clock.after(SETTLE_MS, () => {
      this.settle({ ctx }).catch(onBug(self.env, "updating a sharded file's times"))
    })
  }

  /**
   * Gives the base file the times and the allocation of earlier writes. This also notifies the other
   * clients that cache the file. Must not be called under the lock.
   */
  async settle(caller: Caller): Promise<Failure | undefined> {
    const { self, unsettled } = this.#deps
    const timer = this.#timer
    timer?.cancel()
    this.#timer = undefined
    unsettled.delete(this)
    const failed = await this.#settles.run(async () => {
      const untimed = await this.#storeTimes(caller)
      if (untimed !== undefined || !this.#owesSectors) return untimed
      return this.locked(caller, holder => this.#stores.run(() => this.#store(holder, this.size)))
    })
    if (timer !== undefined) self.inodes.unref(this.inode)
    return failed
  }

  get #owesSectors(): boolean {
    return this.#addedSectors !== 0
  }

  async #storeTimes({ fd }: Caller): Promise<Failure | undefined> {
    const change = this.#change
    if (change === undefined) return undefined
    const { child } = this.#deps.self
    const { time } = change
    // With features/utime the bricks keep the later time, so a newer change by another client wins.
    const stamped = change.ctx.time !== undefined
    const ctx = { ...asRoot(change.ctx), time: stamped ? time : undefined }
    const stat = Object.assign(new Iatt(), { mtime: time.sec, mtimeNsec: time.nsec })
    const valid = stamped ? 0 : SetAttr.MTIME
    const reply = await (fd === undefined
      ? child.setattr(ctx, { loc: inodeLoc(this.inode), stat, valid })
      : child.fsetattr(ctx, { fd, stat, valid }))
    if (!reply.ok) return reply
    this.#baseTicket = this.#deps.tickets.next()
    if (!reply.poststat.isEmpty) this.base = reply.poststat
    if (this.#change === change) this.#change = undefined
    return undefined
  }

  /** Sets the xattr instead of adding to it, so that a retry or a migration can repeat the update. */
  async #store({ ctx, fd }: Caller, size: number): Promise<Failure | undefined> {
    assert(
      this.lock.isLoaded && ctx.guard !== undefined,
      'the size changes only under the size lock',
    )
    const { self, tickets } = this.#deps
    const added = this.#addedSectors
    const reach = this.addsBlocks(this.reach, size) ? this.reach : 0
    const sectors = size === 0 && reach === 0 ? 0 : this.sectors
    const dict = new Dict().setBytes(SHARD_FILE_SIZE_KEY, encodeFileSize({ size, sectors, reach }))
    const xdata = size === this.size ? undefined : new Dict().setInt(PART_OF_DATA, 1)
    const reply = await (fd === undefined
      ? self.child.setxattr(asRoot(ctx), { loc: inodeLoc(this.inode), dict, flags: 0, xdata })
      : self.child.fsetxattr(asRoot(ctx), { fd, dict, flags: 0, xdata }))
    this.#sizeTicket = tickets.next()
    if (size !== this.size) this.resizes += 1
    if (!reply.ok) {
      // The outcome may be unknown, so the next holder of the lock must read the size again.
      this.expire()
      void this.lock.release()
      return reply
    }
    this.size = size
    this.#laterSize = undefined
    this.#sectors = sectors
    this.#addedSectors -= added
    return undefined
  }
}

function advanceTimes(stat: Iatt, { sec, nsec }: OpTime): void {
  if (sec < stat.ctime || (sec === stat.ctime && nsec < stat.ctimeNsec)) return
  stat.mtime = stat.ctime = sec
  stat.mtimeNsec = stat.ctimeNsec = nsec
}
