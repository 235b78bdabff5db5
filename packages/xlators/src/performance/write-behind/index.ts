/**
 * performance/write-behind: acknowledges writes before the bricks have them, keeps several in
 * flight, and merges small ones. A later fop that could observe a pending write waits for it. The
 * error of an acknowledged write stays until an fsync has reported it (core/lost-writes.ts). Until then,
 * the next write and each flush of every fd that was open report it too. The first writes to a new file are held back, with changes of its attributes
 * (`new-file.ts`), so that one request carries them all. Source: xlators/performance/write-behind/src/write-behind.c.
 */

import {
  type Ctx,
  defineXlator,
  EMPTY_IATT,
  type Failure,
  type Fd,
  type FopArgs,
  type Gfid,
  type GraphEvent,
  type Inode,
  isAppend,
  LOCK_INFO,
  LOCK_LOST,
  LockType,
  onBug,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  type Subvolume,
  type Timer,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { ListingCaches } from '../listing-cache.ts'
import type { ReplyGate } from '../reply-gate.ts'
import { bricksArePredictable, mayStartNew, NEW_MS, NewFile } from './new-file.ts'
import { writeBehindOptions } from './options.ts'
import { GIVEN_UP, type Policy, TO_END, WriteQueue } from './write-queue.ts'

type Self = XlatorSelf<typeof writeBehindOptions>

/** Writes are merged up to at least the kernel's largest request. */
const AGGREGATE_BYTES_MIN = 1024 * 1024
/** How long stopping the graph waits for acknowledged writes. */
const STOP_MS = 10_000
/** The longest time that the changes of a new file are held back. */
const HOLD_MS = 100

/**
 * The option assumes GlusterFS's largest FUSE request, 128 KiB. Ashlar's is 1 MiB, so the window is
 * scaled to hold as many requests; otherwise the brick would idle between them.
 */
const REQUEST_SCALE = 8
/**
 * The owner of a flush that outlasts its close. Under the program's own, it would release a lock that the
 * program has taken since. An empty owner would release all locks of the fd.
 */
const LOCKLESS_OWNER = 'flush-behind'

class WriteBehind implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #queues
  readonly #newFiles
  /** The files whose queues are holding, with the timers that end it. */
  readonly #holding = new Map<Inode, Timer>()
  readonly #policy: { -readonly [K in keyof Policy]: Policy[K] }
  /** The fds whose next write reports their `writeError`. */
  readonly #refusing = new WeakSet<Fd>()
  readonly #busy = new Set<WriteQueue>()
  readonly #gate: ReplyGate
  #whenIdle: (() => void) | undefined

  constructor(self: Self, gate: ReplyGate) {
    this.#gate = gate
    this.#self = self
    this.#child = self.child
    this.#queues = self.contextKey<WriteQueue>()
    this.#newFiles = self.contextKey<NewFile>()
    this.#policy = {
      window: 0,
      aggregate: 0,
      trickling: true,
      ordered: false,
      limits: self.env.limits,
    }
    this.reconfigure()
    const { brickWaits } = self.graph
    brickWaits.watch(() => {
      for (const queue of this.#busy) queue.withdraw(ctx => brickWaits.hasGivenUp(ctx))
    })
  }

  reconfigure(): void {
    const { options } = this.#self
    this.#policy.window = options['cache-size'] * REQUEST_SCALE
    this.#policy.aggregate = Math.max(options['aggregate-size'], AGGREGATE_BYTES_MIN)
    this.#policy.trickling = options['trickling-writes']
    this.#policy.ordered = options['strict-write-ordering']
  }

  async stop(): Promise<void> {
    for (const inode of this.#holding.keys()) this.#endNew(inode)
    if (this.#busy.size === 0) return
    const { clock } = this.#self.env
    await new Promise<void>(resolve => {
      const timer = clock.after(STOP_MS, resolve)
      this.#whenIdle = () => {
        timer.cancel()
        resolve()
      }
      for (const queue of this.#busy) void queue.settle(0, TO_END)
    })
  }

  /** Once another client has changed a new file, this mount no longer knows its attributes. */
  notify(event: GraphEvent): void {
    if (event.kind === 'cache-invalidation') {
      const inode = this.#self.inodes.find(event.change.gfid)
      if (inode !== undefined) this.#endNew(inode)
    }
    this.#self.notify(event)
  }

  release(fd: Fd): void {
    if (this.#newFiles.get(fd.inode)?.fd === fd) this.#endNew(fd.inode)
  }

  dump(): Readonly<Record<string, unknown>> {
    let acknowledged = 0
    for (const queue of this.#busy) acknowledged += queue.acknowledged
    return { filesWithWrites: this.#busy.size, bytesPromised: acknowledged, ...this.#policy }
  }

  async create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const reply = await this.#child.create(ctx, args)
    const { fd, xdata } = args
    // Without O_EXCL a create also opens an existing file, which has another gfid.
    const created = reply.ok && reply.stat.gfid === xdata?.getGfid('gfid-req')
    if (created && mayStartNew(fd, reply.stat) && this.#mayAcknowledgeEarly(fd.flags)) {
      const until = this.#self.env.clock.monotonic() + NEW_MS
      this.#newFiles.set(fd.inode, new NewFile(ctx, fd, reply.stat, until))
    }
    return reply
  }

  async writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const { fd, data, offset, flags, xdata, loan } = args
    if (fd.lockLost) return LOCK_LOST
    if (data.length === 0) return this.#child.writev(ctx, args)
    const queue = this.#queueOf(fd.inode)
    if (fd.writeError !== undefined && this.#refusing.delete(fd)) return fd.writeError
    const early = this.#mayAcknowledgeEarly(fd.flags | flags)
    const append = isAppend(args)
    const file = this.#newFile(fd.inode)
    if (file?.fd === fd && early) {
      file.wrote(offset, data.length, append)
      this.#hold(fd.inode)
    } else if (file !== undefined) this.#endNew(fd.inode)
    return queue.write({ ctx, fd, data, offset, flags, xdata, loan, append, early })
  }

  async flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    const queue = this.#queues.get(args.fd.inode)
    const writes = this.#settled(args.fd.inode)
    if (queue?.locked === true || !this.#self.options['flush-behind']) {
      if (writes !== undefined) await writes
      const reply = await this.#child.flush(ctx, args)
      return args.fd.writeError ?? reply
    }
    // Without locks the flush orders nothing, so it is sent asynchronously, ahead of the data.
    this.#flushBehind(writes === undefined ? { ...ctx, lazy: true } : ctx, args)
    if (writes !== undefined) await writes
    return args.fd.writeError ?? { ok: true }
  }

  async fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const writes = this.#behind(ctx, args.fd.inode)
    if (writes !== undefined && (await writes) !== undefined) return GIVEN_UP
    const reply = await this.#child.fsync(ctx, args)
    return this.#self.graph.lostWrites.reportFailure(args.fd, reply) ?? reply
  }

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const queue = this.#queues.get(args.loc.inode)
    if (queue === undefined) return this.#child.open(ctx, args)
    const truncates = (args.flags & OpenFlag.TRUNC) !== 0
    if (!truncates && !queue.changesAttributes) return this.#child.open(ctx, args)
    return (await this.#behind(ctx, args.loc.inode)) ?? this.#child.open(ctx, args)
  }

  readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const { fd, offset, size } = args
    const queue = this.#queues.get(fd.inode)
    if (queue?.hasWriteFrom(offset + size) === true) return this.#readBeforeWrite(ctx, args, queue)
    const writes = this.#awaiting(ctx, queue?.settle(offset, offset + size))
    return (
      writes?.then(failed => failed ?? this.#child.readv(ctx, args)) ?? this.#child.readv(ctx, args)
    )
  }

  /** A pending write further on may extend the file. The read then gets a hole instead of the end. */
  async #readBeforeWrite(
    ctx: Ctx,
    args: FopArgs['readv'],
    queue: WriteQueue,
  ): Promise<Reply<'readv'>> {
    const { offset, size } = args
    const failed = await this.#awaiting(ctx, queue.settle(offset, offset + size))
    const reply = failed ?? (await this.#child.readv(ctx, args))
    if (!reply.ok || (reply.data.length === size && !reply.eof)) return reply
    reply.done?.()
    return (await this.#awaiting(ctx, queue.settle(offset, TO_END))) ?? this.#child.readv(ctx, args)
  }

  /** A name that is not in the inode table can lead to a file with pending writes, as a hard link does. */
  async lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    if ((await this.#behind(ctx, args.loc.inode)) !== undefined) return GIVEN_UP
    const sent = this.#gate.send()
    const reply = await this.#child.lookup(ctx, args)
    const inode = reply.ok ? this.#self.inodes.find(reply.stat.gfid) : undefined
    if (
      inode === undefined ||
      inode === args.loc.inode ||
      this.#gate.queued.admits(inode.gfid, sent)
    )
      return reply
    return (await this.#behind(ctx, inode)) ?? this.#child.lookup(ctx, args)
  }

  async stat(ctx: Ctx, args: FopArgs['stat']): Promise<Reply<'stat'>> {
    return (await this.#behind(ctx, args.loc.inode)) ?? this.#child.stat(ctx, args)
  }

  async fstat(ctx: Ctx, args: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.fstat(ctx, args)
  }

  async truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    return (await this.#behind(ctx, args.loc.inode)) ?? this.#child.truncate(ctx, args)
  }

  async ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.ftruncate(ctx, args)
  }

  async setattr(ctx: Ctx, args: FopArgs['setattr']): Promise<Reply<'setattr'>> {
    const { loc, stat, valid, creator } = args
    const file = this.#newFile(loc.inode)
    const change = { ctx, stat, valid }
    if (file !== undefined && file.fd === creator && file.mayDelay(change)) {
      this.#hold(loc.inode).change(creator, change)
      return { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, expected: file.changed(change) }
    }
    return (await this.#behind(ctx, loc.inode)) ?? this.#child.setattr(ctx, args)
  }

  // These fops depend on a file's owner and mode, but not on its data.

  access(ctx: Ctx, args: FopArgs['access']): Promise<Reply<'access'>> {
    return this.#afterAttributes(ctx, args.loc.inode, () => this.#child.access(ctx, args))
  }

  getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    return this.#afterAttributes(ctx, args.loc.inode, () => this.#child.getxattr(ctx, args))
  }

  fgetxattr(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    return this.#afterAttributes(ctx, args.fd.inode, () => this.#child.fgetxattr(ctx, args))
  }

  removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    return this.#afterAttributes(ctx, args.loc.inode, () => this.#child.removexattr(ctx, args))
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    return this.#afterAttributes(ctx, args.loc.inode, () => this.#child.unlink(ctx, args))
  }

  async fsetattr(ctx: Ctx, args: FopArgs['fsetattr']): Promise<Reply<'fsetattr'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.fsetattr(ctx, args)
  }

  async fallocate(ctx: Ctx, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.fallocate(ctx, args)
  }

  async discard(ctx: Ctx, args: FopArgs['discard']): Promise<Reply<'discard'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.discard(ctx, args)
  }

  async zerofill(ctx: Ctx, args: FopArgs['zerofill']): Promise<Reply<'zerofill'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.zerofill(ctx, args)
  }

  async seek(ctx: Ctx, args: FopArgs['seek']): Promise<Reply<'seek'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.seek(ctx, args)
  }

  async rchecksum(ctx: Ctx, args: FopArgs['rchecksum']): Promise<Reply<'rchecksum'>> {
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.rchecksum(ctx, args)
  }

  async copy_file_range(
    ctx: Ctx,
    args: FopArgs['copy_file_range'],
  ): Promise<Reply<'copy_file_range'>> {
    return (
      (await this.#behind(ctx, args.source.inode)) ??
      (await this.#behind(ctx, args.target.inode)) ??
      this.#child.copy_file_range(ctx, args)
    )
  }

  async link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    return (await this.#behind(ctx, args.oldloc.inode)) ?? this.#child.link(ctx, args)
  }

  async rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    return (await this.#behind(ctx, args.oldloc.inode)) ?? this.#child.rename(ctx, args)
  }

  /** The next lock holder must see this client's writes, and later flushes must be synchronous. */
  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    this.#queueOf(args.fd.inode).locked = true
    // An unlock must reach the bricks even if its caller is killed.
    const caller = args.flock.type === LockType.UNLCK ? ROOT_CTX : ctx
    return (await this.#behind(caller, args.fd.inode)) ?? this.#child.lk(ctx, args)
  }

  async fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    if (args.dict.has(LOCK_INFO)) this.#queueOf(args.fd.inode).locked = true
    return (await this.#behind(ctx, args.fd.inode)) ?? this.#child.fsetxattr(ctx, args)
  }

  async setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    return (await this.#behind(ctx, args.loc.inode)) ?? this.#child.setxattr(ctx, args)
  }

  /** Clears the attributes of entries that had pending writes at any time during the readdirp. */
  async readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const sent = this.#gate.send()
    const reply = await this.#child.readdirp(ctx, args)
    if (!reply.ok) return reply
    const entries = reply.entries.map(entry =>
      this.#gate.queued.admits(entry.stat.gfid, sent) ? entry : { ...entry, stat: EMPTY_IATT },
    )
    return { ...reply, entries }
  }

  #queueOf(inode: Inode): WriteQueue {
    const queue = this.#queues.get(inode)
    if (queue !== undefined) return queue
    const activity = this.#activity.bind(this, inode.gfid)
    const made = new WriteQueue(this.#child, this.#policy, activity, this.#failed)
    this.#queues.set(inode, made)
    return made
  }

  readonly #failed = (fd: Fd, error: Failure): void => {
    const { env, graph } = this.#self
    const message = 'an acknowledged write has failed; the next write, fsync or close reports it'
    env.log.warning(message, { path: fd.inode.path(), errno: error.errno })
    graph.lostWrites.recordFailure(fd, error)
    for (const each of [fd, ...fd.inode.fds]) this.#refusing.add(each)
  }

  #activity(gfid: Gfid, queue: WriteQueue, busy: boolean): void {
    if (busy) {
      this.#gate.queued.begin(gfid)
      this.#busy.add(queue)
      return
    }
    this.#gate.queued.end(gfid)
    this.#gate.queued.changed(gfid)
    this.#busy.delete(queue)
    if (this.#busy.size === 0) this.#whenIdle?.()
  }

  /** Waits for the file's queue. The fop that follows may change it, so it is no longer new. */
  #settled(inode: Inode): Promise<void> | undefined {
    this.#endNew(inode)
    return this.#queues.get(inode)?.settle(0, TO_END)
  }

  /** Like `#settled`. Resolves to a failure if the caller gives up, and its fop must then not run. */
  #behind(ctx: Ctx, inode: Inode): Promise<Failure | undefined> | undefined {
    return this.#awaiting(ctx, this.#settled(inode))
  }

  #awaiting(ctx: Ctx, writes: Promise<void> | undefined): Promise<Failure | undefined> | undefined {
    if (writes === undefined) return undefined
    return this.#self.graph.brickWaits
      .unlessGivenUp(ctx, writes)
      .then(end => (end === 'given-up' ? GIVEN_UP : undefined))
  }

  #afterAttributes<R>(ctx: Ctx, inode: Inode, fop: () => Promise<R>): Promise<R | Failure> {
    if (this.#queues.get(inode)?.changesAttributes !== true) return fop()
    return this.#behind(ctx, inode)?.then<R | Failure>(failed => failed ?? fop()) ?? fop()
  }

  #newFile(inode: Inode): NewFile | undefined {
    const file = this.#newFiles.get(inode)
    if (file === undefined) return undefined
    const { env, graph } = this.#self
    if (env.clock.monotonic() < file.until && bricksArePredictable(graph)) return file
    this.#endNew(inode)
    return undefined
  }

  #hold(inode: Inode): WriteQueue {
    const queue = this.#queueOf(inode)
    if (this.#holding.has(inode)) return queue
    this.#holding.set(
      inode,
      this.#self.env.clock.after(HOLD_MS, () => this.#endNew(inode)),
    )
    queue.hold(true)
    return queue
  }

  #endNew(inode: Inode): void {
    this.#newFiles.set(inode, undefined)
    const timer = this.#holding.get(inode)
    if (timer === undefined) return
    timer.cancel()
    this.#holding.delete(inode)
    this.#queues.get(inode)?.hold(false)
  }

  #mayAcknowledgeEarly(flags: number): boolean {
    const { options, graph } = this.#self
    // Only a caller that still waits can repeat its write on the next graph.
    if (options['pass-through'] || graph.outgrownLeaves.size > 0) return false
    // O_SYNC includes the bit of O_DSYNC.
    if ((flags & OpenFlag.DSYNC) !== 0) return false
    return !options['strict-O_DIRECT'] || (flags & OpenFlag.DIRECT) === 0
  }

  #flushBehind(ctx: Ctx, args: FopArgs['flush']): void {
    const fd = args.fd.ref()
    this.#child.flush({ ...ctx, lkOwner: LOCKLESS_OWNER }, args).then(
      () => fd.unref(),
      (bug: unknown) => {
        fd.unref()
        onBug(this.#self.env, 'a flush')(bug)
      },
    )
  }
}

export const writeBehind = defineXlator({
  type: 'performance/write-behind',
  options: writeBehindOptions,
  services: ListingCaches,
  create: (self, { gate }) => new WriteBehind(self, gate),
})
