/**
 * performance/open-behind: acknowledges read-only opens of small files immediately. The real open
 * is sent when a read misses quick-read's cache, when a lock or another fop needs the fd, or when
 * the file stays open for `HELD_MS`, since another client might unlink it. A file closed before
 * then is never opened on the brick.
 *
 * An open is deferred only if it is certain to succeed:
 *
 * - The caller is root, or owns the file and has read permission, according to attributes no older
 *   than the kernel would trust. For other users only the brick can evaluate ACLs.
 * - quick-read has the content. Otherwise the file may have been replaced, and ESTALE must be
 *   reported now: the kernel retries the lookup for an open, but not for a read. (GlusterFS defers
 *   such opens too, and the read fails.)
 *
 * An open or opendir is also deferred if the FUSE bridge marks it as `kernelHeld`, and an opendir
 * if md-cache has listed the directory ahead of the caller.
 *
 * Opens for writing are not deferred: a write follows, so nothing would be gained.
 *
 * Source: xlators/performance/open-behind/src/open-behind.c.
 */

import {
  type Ctx,
  defineXlator,
  type Failure,
  type Fd,
  type Fop,
  type FopArgs,
  type GraphEvent,
  type Inode,
  layered,
  OpenFlag,
  type PlainFop,
  type Reply,
  type Subvolume,
  type Timer,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { type ListingCache, ListingCaches } from '../listing-cache.ts'
import { openBehindOptions } from './options.ts'

type Self = XlatorSelf<typeof openBehindOptions>

/** An fd open for this long is opened on the brick, so that the file survives an unlink. */
const HELD_MS = 100
const S_IRUSR = 0o400
/** An open with any of these flags is never deferred. */
const NOT_DELAYED =
  OpenFlag.ACCMODE | OpenFlag.TRUNC | OpenFlag.CREAT | OpenFlag.DIRECT | OpenFlag.DIRECTORY

/** A deferred open: acknowledged to the caller, but not completed on the brick. */
class DeferredOpen {
  readonly ctx: Ctx
  readonly args: FopArgs['open']
  /** The real open, once it has been sent. */
  sent: Promise<Reply<'open'>> | undefined

  constructor(ctx: Ctx, args: FopArgs['open']) {
    // Drop the signal: later fops on the fd must not fail because the opener cancelled.
    this.ctx = ctx.signal === undefined ? ctx : { ...ctx, signal: undefined }
    this.args = args
  }
}

class OpenBehind implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #delayed
  readonly #listings: ListingCache
  /** Number of fops in flight that remove a dentry of the inode. */
  readonly #removals
  /** Deferred opens not yet sent, oldest first, with the time of each. */
  readonly #held = new Map<DeferredOpen, number>()
  #timer: Timer | undefined
  #early = 0
  #sent = 0

  constructor(self: Self, listings: ListingCache) {
    this.#self = self
    this.#child = self.child
    this.#delayed = self.contextKey<DeferredOpen>()
    this.#listings = listings
    this.#removals = self.contextKey<number>()
  }

  dump(): Readonly<Record<string, unknown>> {
    return { answeredEarly: this.#early, openedLater: this.#sent }
  }

  notify(event: GraphEvent): void {
    const isChange = event.kind === 'cache-invalidation'
    const inode = isChange ? this.#self.inodes.find(event.change.gfid) : undefined
    // The kernel drops its pages now, and the other client may delete the file next.
    if (inode !== undefined) void this.#openAll(inode)
    this.#self.notify(event)
  }

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    if (!this.#mayDefer(ctx, args)) return this.#child.open(ctx, args)
    return this.#defer(new DeferredOpen(ctx, args))
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const held = args.kernelHeld === true || this.#listings.servedFds.has(args.fd)
    if (!held || this.#self.options['pass-through']) return this.#child.opendir(ctx, args)
    return this.#defer(new DeferredOpen(ctx, { ...args, flags: args.fd.flags }))
  }

  #defer(delayed: DeferredOpen): Reply<'open'> {
    this.#early += 1
    delayed.args.fd.isDeferred = true
    this.#delayed.set(delayed.args.fd, delayed)
    if (this.#self.options['lazy-open']) this.#hold(delayed)
    else void this.#send(delayed)
    return { ok: true }
  }

  readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const delayed = this.#delayed.get(args.fd)
    return delayed === undefined
      ? this.#child.readv(ctx, args)
      : this.#readOpening(ctx, args, delayed)
  }

  /** Sends the open and the read in parallel. Data is returned only if the open succeeds. */
  async #readOpening(
    ctx: Ctx,
    args: FopArgs['readv'],
    delayed: DeferredOpen,
  ): Promise<Reply<'readv'>> {
    const { options } = this.#self
    if (options['use-anonymous-fd'] && !options['read-after-open'])
      return this.#child.readv(ctx, args)
    if (delayed.sent !== undefined) {
      const failed = await this.#opened(args.fd)
      return failed ?? this.#child.readv(ctx, args)
    }
    // The read uses an anonymous fd, because the brick has not assigned an fd number yet.
    const [failed, reply] = await Promise.all([this.#opened(args.fd), this.#child.readv(ctx, args)])
    return failed ?? reply
  }

  async flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    const delayed = this.#delayed.get(args.fd)
    if (delayed === undefined) return this.#child.flush(ctx, args)
    if (delayed.sent === undefined) {
      // Nothing was written or locked through this fd. But closing any fd releases the owner's
      // POSIX locks, so flush another fd that is open on the brick.
      const other = this.#openOne(args.fd)
      if (other === undefined) return { ok: true }
      const reply = await this.#child.flush(ctx, { ...args, fd: other })
      return reply === other.writeError ? { ok: true } : reply
    }
    return (await this.#opened(args.fd)) ?? this.#child.flush(ctx, args)
  }

  /** Cancels a deferred open that was never needed. */
  release(fd: Fd): void {
    const delayed = this.#delayed.get(fd)
    if (delayed !== undefined) this.#held.delete(delayed)
    this.#delayed.set(fd, undefined)
  }

  // Fops that change permissions or remove a dentry first complete the deferred opens.

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    return this.#removing(args.loc.inode, () => this.#child.unlink(ctx, args))
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    return this.#removing(args.loc.inode, () => this.#child.rmdir(ctx, args))
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    return this.#removing(args.newloc.inode, () => this.#child.rename(ctx, args))
  }

  setattr(ctx: Ctx, args: FopArgs['setattr']): Promise<Reply<'setattr'>> {
    return this.#changing(args.loc.inode, () => this.#child.setattr(ctx, args))
  }

  setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    return this.#changing(args.loc.inode, () => this.#child.setxattr(ctx, args))
  }

  removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    return this.#changing(args.loc.inode, () => this.#child.removexattr(ctx, args))
  }

  async fsetattr(ctx: Ctx, args: FopArgs['fsetattr']): Promise<Reply<'fsetattr'>> {
    const failed = await this.#opened(args.fd)
    if (failed !== undefined) return failed
    return this.#changing(args.fd.inode, () => this.#child.fsetattr(ctx, args))
  }

  async copy_file_range(
    ctx: Ctx,
    args: FopArgs['copy_file_range'],
  ): Promise<Reply<'copy_file_range'>> {
    const failed = (await this.#opened(args.source)) ?? (await this.#opened(args.target))
    return failed ?? this.#child.copy_file_range(ctx, args)
  }

  /** Wraps a fop so that it first completes the deferred open. */
  requiringOpen<F extends FdFop>(fop: F): Fop<F> {
    const down = this.#child[fop] as (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
    return (ctx, args) => {
      if (this.#delayed.get(args.fd) === undefined) return down(ctx, args)
      return this.#opened(args.fd).then(failed => failed ?? down(ctx, args))
    }
  }

  /** Another fd of the file that is open on the brick. */
  #openOne(fd: Fd): Fd | undefined {
    for (const other of fd.inode.fds)
      if (other !== fd && !other.anonymous && this.#delayed.get(other) === undefined) return other
    return undefined
  }

  #mayDefer(ctx: Ctx, { loc, fd, flags, kernelHeld, xdata }: FopArgs['open']): boolean {
    if (this.#self.options['pass-through'] || xdata !== undefined) return false
    if ((flags & NOT_DELAYED) !== OpenFlag.RDONLY) return false
    if ((this.#removals.get(loc.inode) ?? 0) > 0) return false
    if (kernelHeld === true) return true
    if (!this.#listings.servedFds.has(fd)) return false
    const stat = this.#listings.get(loc.inode.gfid)?.stat
    if (stat === undefined) return false
    return ctx.uid === 0 || (ctx.uid === stat.uid && (stat.mode & S_IRUSR) !== 0)
  }

  #now(): number {
    return this.#self.env.clock.monotonic()
  }

  #hold(delayed: DeferredOpen): void {
    this.#held.set(delayed, this.#now())
    if (this.#timer === undefined) this.#timer = this.#self.env.clock.after(HELD_MS, this.#openHeld)
  }

  /** Sends overdue opens in the background. A failed one is retried when a fop needs the fd. */
  readonly #openHeld = (): void => {
    this.#timer = undefined
    for (const [delayed, since] of this.#held) {
      const left = since + HELD_MS - this.#now()
      if (left > 0) {
        this.#timer = this.#self.env.clock.after(left, this.#openHeld)
        return
      }
      void this.#send(delayed).then(reply => {
        if (!reply.ok) delayed.sent = undefined
      })
    }
  }

  /** Sends the open, once. */
  #send(delayed: DeferredOpen): Promise<Reply<'open'>> {
    this.#held.delete(delayed)
    if (delayed.sent === undefined) {
      this.#sent += 1
      const { fd } = delayed.args
      fd.ref()
      const open = fd.inode.isDirectory ? this.#child.opendir : this.#child.open
      delayed.sent = open(delayed.ctx, delayed.args).then(reply => {
        // A failed open stays recorded, so that every later fop on the fd gets its error.
        if (reply.ok) this.#delayed.set(fd, undefined)
        fd.isDeferred = !reply.ok
        fd.unref()
        return reply
      })
    }
    return delayed.sent
  }

  /** Completes the fd's deferred open, if any. Returns its failure, or undefined. */
  async #opened(fd: Fd): Promise<Failure | undefined> {
    const delayed = this.#delayed.get(fd)
    if (delayed === undefined) return undefined
    const reply = await this.#send(delayed)
    return reply.ok ? undefined : reply
  }

  async #openAll(inode: Inode): Promise<void> {
    if (inode.fds.size === 0) return
    await Promise.all([...inode.fds].map(fd => this.#opened(fd)))
  }

  /** Runs a fop that removes a dentry, perhaps the last. No open is deferred during or after it. */
  async #removing<R>(inode: Inode, take: () => Promise<R>): Promise<R> {
    this.#removals.set(inode, (this.#removals.get(inode) ?? 0) + 1)
    if (inode.fds.size > 0) await this.#openAll(inode)
    const reply = await take()
    this.#removals.set(inode, (this.#removals.get(inode) ?? 0) - 1)
    return reply
  }

  async #changing<R>(inode: Inode, change: () => Promise<R>): Promise<R> {
    await this.#openAll(inode)
    return change()
  }
}

/** Fops that need the brick's fd number. fstat works with an anonymous fd. */
const FOPS_REQUIRING_OPEN = [
  'writev',
  'fsync',
  'readdir',
  'readdirp',
  'fsyncdir',
  'ftruncate',
  'fsetxattr',
  'fgetxattr',
  'fremovexattr',
  'fxattrop',
  'lk',
  'finodelk',
  'fentrylk',
  'rchecksum',
  'fallocate',
  'discard',
  'zerofill',
  'seek',
] as const satisfies readonly PlainFop[]
type FdFop = (typeof FOPS_REQUIRING_OPEN)[number]

export const openBehind = defineXlator({
  type: 'performance/open-behind',
  options: openBehindOptions,
  services: ListingCaches,
  create: (self, caches) =>
    caches.share(self, (fed, listings) => {
      const core = new OpenBehind(fed, listings)
      const fops = FOPS_REQUIRING_OPEN.map(fop => [fop, core.requiringOpen(fop)] as const)
      return layered(core, () => Object.fromEntries(fops))
    }),
})
