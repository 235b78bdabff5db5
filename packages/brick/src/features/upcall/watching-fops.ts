/** Wraps a brick's fops to start watches and to report changes (watches.ts). */

import {
  type Change,
  type ChangeListener,
  type ChangeSubscriber,
  type Ctx,
  Dict,
  Errno,
  failure,
  EMPTY_IATT,
  type FopArgs,
  type Fops,
  type Gfid,
  type Iatt,
  type Inode,
  IPC_WATCH,
  type Loc,
  NULL_GFID,
  type PlainFop,
  type Reply,
  ROOT_CTX,
  targetOf,
  valueBytes,
  WATCH_RULES_KEY,
  WatchFlags,
} from '@ashlar/core'
import type { Watches } from './watches.ts'

type Call<F extends PlainFop> = (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>

/** Fops whose reply a mount may cache. */
const READS = ['stat', 'fstat', 'opendir', 'readv', 'readdir', 'fsync'] as const

export class WatchingFops {
  readonly #watches: Watches
  readonly #below: Fops

  constructor(watches: Watches, below: Fops) {
    this.#watches = watches
    this.#below = below
  }

  /** The fops that start watches without changing anything. */
  fops(): Partial<Fops> {
    const fops = { lookup: this.#lookup, readdirp: this.#readdirp, ipc: this.#ipc }
    return { ...fops, ...Object.fromEntries(READS.map(fop => [fop, this.#read(fop)])) }
  }

  readonly #ipc: Call<'ipc'> = async (ctx, args) => {
    if (args.op !== IPC_WATCH) return this.#below.ipc(ctx, args)
    if (this.#watches.isClosed) return failure(Errno.EOPNOTSUPP)
    this.#watches.subscribe(ctx.client)
    return { ok: true, xdata: new Dict().setUint(WATCH_RULES_KEY, this.#watches.rules) }
  }

  #read<F extends (typeof READS)[number]>(fop: F): Call<F> {
    const call = this.#below[fop] as Call<F>
    return (ctx, args) => {
      this.#watch(ctx, targetOf(args).gfid)
      return call(ctx, args)
    }
  }

  readonly #lookup: Call<'lookup'> = async (ctx, args) => {
    const { sequence } = this.#watches
    if (args.loc.name !== '') this.#watch(ctx, parentOf(args.loc))
    const reply = await this.#below.lookup(ctx, args)
    if (reply.ok) this.#watchSince(ctx, reply.stat.gfid, sequence)
    return reply
  }

  readonly #readdirp: Call<'readdirp'> = async (ctx, args) => {
    const { sequence } = this.#watches
    this.#watch(ctx, args.fd.inode.gfid)
    const reply = await this.#below.readdirp(ctx, args)
    if (!reply.ok) return reply
    for (const { name, stat } of reply.entries)
      if (name !== '..') this.#watchSince(ctx, stat.gfid, sequence)
    return reply
  }

  readonly subscriber: ChangeSubscriber = (ctx, change) => {
    switch (change.kind) {
      case 'data':
        return this.#changing(ctx, change.inode, WatchFlags.DATA)
      case 'attributes':
        return this.#changing(ctx, change.inode, WatchFlags.ATTRIBUTES)
      case 'xattrs':
      case 'removed-xattrs':
        // An xattr can be a layout, which moves the entries of a directory to other bricks.
        return this.#changing(ctx, change.inode, WatchFlags.LOOKUP)
      case 'counters':
        return this.#counting(ctx, change.inode, change.dict)
      case 'link':
        this.#watch(ctx, change.inode.gfid)
        return reply => {
          this.#changed(ctx, change.inode, WatchFlags.ATTRIBUTES)
          if (reply.ok) this.#entryChanged(ctx, change.loc)
        }
      default:
        return this.#changingEntry(ctx, change)
    }
  }

  /**
   * Watches the inode too, since the mount caches the attributes in the reply. A failed change is
   * reported too, since it may have been applied in part.
   */
  #changing(ctx: Ctx, inode: Inode, flags: number): ChangeListener {
    this.#watch(ctx, inode.gfid)
    return () => this.#changed(ctx, inode, flags)
  }

  /**
   * A blame means that another replica has missed a change. Mounts that watch only that replica are
   * not notified of it, so all mounts drop their caches.
   */
  #counting(ctx: Ctx, inode: Inode, counters: Dict): ChangeListener {
    this.#watch(ctx, inode.gfid)
    return () => {
      if (!this.#watches.hasOthers(ctx.client)) return
      if (addsBlame(counters)) this.#watches.revokeAll()
      else if (changesDispersedFile(counters)) this.#changed(ctx, inode, WatchFlags.ATTRIBUTES)
    }
  }

  #changingEntry(ctx: Ctx, change: Change & { loc: Loc }): ReturnType<ChangeSubscriber> {
    const { sequence } = this.#watches
    const listener =
      (removed?: Inode | Iatt): ChangeListener =>
      reply => {
        if (!reply.ok) return
        if (change.kind === 'rename') this.#entryChanged(ctx, change.oldloc)
        this.#entryChanged(ctx, change.loc)
        if (change.kind !== 'remove') {
          const { stat = EMPTY_IATT } = reply
          this.#watchSince(ctx, stat.gfid, sequence)
          // A create may have opened and truncated an existing file.
          this.#changed(ctx, stat, change.kind === 'create' ? WatchFlags.DATA : WatchFlags.LINKS)
        }
        if (removed !== undefined) this.#changed(ctx, removed, WatchFlags.LINKS)
      }
    if (change.kind === 'create' || !this.#watches.hasOthers(ctx.client)) return listener()
    return this.#find(change.loc).then(listener)
  }

  #watch(ctx: Ctx, gfid: Gfid): void {
    const watcher = this.#watches.watcher(ctx.client)
    if (watcher !== undefined && gfid !== NULL_GFID) this.#watches.watch(watcher, gfid)
  }

  #watchSince(ctx: Ctx, gfid: Gfid, sequence: number): void {
    const watcher = this.#watches.watcher(ctx.client)
    if (watcher !== undefined && gfid !== NULL_GFID)
      this.#watches.watchSince(watcher, gfid, sequence)
  }

  /** The inode table lacks the type of an object that clients have addressed only by its gfid. */
  #changed(ctx: Ctx, { gfid, type, isDirectory }: Inode | Iatt, flags: number): void {
    const mayBeDirectory = isDirectory || (type === 0 && flags !== WatchFlags.DATA)
    this.#watches.changed(ctx.client, gfid, flags, mayBeDirectory)
  }

  #entryChanged(ctx: Ctx, loc: Loc): void {
    this.#watch(ctx, parentOf(loc))
    this.#watches.entryChanged(ctx.client, parentOf(loc), loc.name)
  }

  /** The object behind an entry. The brick's inode table may not know it by name. */
  async #find(loc: Loc): Promise<Inode | Iatt | undefined> {
    if (loc.inode.linked) return loc.inode
    const found = await this.#below.lookup(ROOT_CTX, { loc })
    return found.ok ? found.stat : undefined
  }
}

function parentOf(loc: Loc): Gfid {
  return loc.parent?.gfid ?? loc.pargfid
}

/** True if an xattrop increments one of replicate's pending counters. */
function addsBlame(counters: Dict): boolean {
  for (const [key, value] of counters) {
    if (!key.startsWith('trusted.afr.') || key === 'trusted.afr.dirty') continue
    const bytes = valueBytes(value) ?? Buffer.alloc(0)
    for (let at = 0; at + 4 <= bytes.length; at += 4) if (bytes.readInt32BE(at) > 0) return true
  }
  return false
}

/** Disperse stores a file's size and version only in its post-op. */
function changesDispersedFile(counters: Dict): boolean {
  return ['trusted.ec.size', 'trusted.ec.version'].some(key => {
    const value = counters.get(key)
    return value !== undefined && valueBytes(value)?.some(byte => byte !== 0) === true
  })
}
