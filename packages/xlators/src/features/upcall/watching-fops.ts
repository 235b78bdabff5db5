/** Wraps a brick's fops to start watches and to report changes (watches.ts). */

import {
  type Ctx,
  Dict,
  type Fd,
  type FopArgs,
  type Fops,
  type Gfid,
  type Iatt,
  type Inode,
  IPC_WATCH,
  type Loc,
  NULL_GFID,
  OpenFlag,
  type PlainFop,
  type Reply,
  ROOT_CTX,
  valueBytes,
  WATCH_RULES_KEY,
  WatchFlags,
} from '@ashlar/core'
import type { Watches } from './watches.ts'

type Call<F extends PlainFop> = (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
type OnInode = { readonly loc: Loc } | { readonly fd: Fd }
type FopsOn<A> = { [F in PlainFop]: FopArgs[F] extends A ? F : never }[PlainFop]

/** Fops whose reply a mount may cache. */
const READS = ['stat', 'fstat', 'opendir', 'readv', 'readdir', 'fsync'] as const
const CHANGES = [
  [WatchFlags.DATA, ['writev', 'truncate', 'ftruncate', 'fallocate', 'discard', 'zerofill']],
  [WatchFlags.ATTRIBUTES, ['setattr', 'fsetattr']],
  // An xattr can be a layout, which moves the entries of a directory to other bricks.
  [WatchFlags.LOOKUP, ['setxattr', 'fsetxattr', 'removexattr', 'fremovexattr']],
] as const

export function watchingFops(watches: Watches, below: Fops): Partial<Fops> {
  const wrapper = new WatchingFops(watches, below)
  const fops: Record<string, unknown> = {
    lookup: wrapper.lookup,
    readdirp: wrapper.readdirp,
    open: wrapper.open,
    copy_file_range: wrapper.copyFileRange,
    link: wrapper.link,
    rename: wrapper.rename,
    ipc: wrapper.ipc,
  }
  for (const fop of READS) fops[fop] = wrapper.read(fop)
  for (const [flags, names] of CHANGES)
    for (const fop of names) fops[fop] = wrapper.change(fop, flags)
  for (const fop of ['create', 'mknod', 'mkdir', 'symlink'] as const)
    fops[fop] = wrapper.create(fop)
  for (const fop of ['unlink', 'rmdir'] as const) fops[fop] = wrapper.remove(fop)
  for (const fop of ['xattrop', 'fxattrop'] as const) fops[fop] = wrapper.xattrop(fop)
  return fops
}

class WatchingFops {
  readonly #watches: Watches
  readonly #below: Fops

  constructor(watches: Watches, below: Fops) {
    this.#watches = watches
    this.#below = below
  }

  readonly ipc: Call<'ipc'> = async (ctx, args) => {
    if (args.op !== IPC_WATCH) return this.#below.ipc(ctx, args)
    this.#watches.subscribe(ctx.client)
    return { ok: true, xdata: new Dict().setUint(WATCH_RULES_KEY, this.#watches.rules) }
  }

  read<F extends FopsOn<OnInode>>(fop: F): Call<F> {
    const call = this.#call(fop)
    return (ctx, args) => {
      this.#watch(ctx, inodeOf(args).gfid)
      return call(ctx, args)
    }
  }

  readonly lookup: Call<'lookup'> = async (ctx, args) => {
    const { sequence } = this.#watches
    if (args.loc.name !== '') this.#watch(ctx, parentOf(args.loc))
    const reply = await this.#below.lookup(ctx, args)
    if (reply.ok) this.#watchSince(ctx, reply.stat.gfid, sequence)
    return reply
  }

  readonly readdirp: Call<'readdirp'> = async (ctx, args) => {
    const { sequence } = this.#watches
    this.#watch(ctx, args.fd.inode.gfid)
    const reply = await this.#below.readdirp(ctx, args)
    if (!reply.ok) return reply
    for (const { name, stat } of reply.entries)
      if (name !== '..') this.#watchSince(ctx, stat.gfid, sequence)
    return reply
  }

  /** A failed change is reported too, since it may have been applied in part. */
  change<F extends FopsOn<OnInode>>(fop: F, flags: number): Call<F> {
    const call = this.#call(fop)
    return (ctx, args) => this.#changing(ctx, inodeOf(args), flags, call(ctx, args))
  }

  readonly open: Call<'open'> = (ctx, args) => {
    const reply = this.#below.open(ctx, args)
    if ((args.flags & OpenFlag.TRUNC) === 0) return reply
    return this.#changing(ctx, args.loc.inode, WatchFlags.DATA, reply)
  }

  readonly copyFileRange: Call<'copy_file_range'> = (ctx, args) =>
    this.#changing(ctx, args.target.inode, WatchFlags.DATA, this.#below.copy_file_range(ctx, args))

  /**
   * A blame means that another replica has missed a change. Mounts that watch only that replica are
   * not notified of it, so all mounts drop their caches.
   */
  xattrop<F extends 'xattrop' | 'fxattrop'>(fop: F): Call<F> {
    const call = this.#call(fop)
    return async (ctx, args) => {
      const inode = inodeOf(args)
      this.#watch(ctx, inode.gfid)
      const reply = await call(ctx, args)
      if (!this.#watches.hasOthers(ctx.client)) return reply
      if (addsBlame(args.dict)) this.#watches.revokeAll()
      else if (changesDispersedFile(args.dict)) this.#changed(ctx, inode, WatchFlags.ATTRIBUTES)
      return reply
    }
  }

  create<F extends 'create' | 'mknod' | 'mkdir' | 'symlink'>(fop: F): Call<F> {
    const call = this.#call(fop)
    return async (ctx, args) => {
      const { sequence } = this.#watches
      const reply = await call(ctx, args)
      if (!reply.ok) return reply
      const { stat } = reply as Reply<'mknod'> & { ok: true }
      this.#entryChanged(ctx, args.loc)
      this.#watchSince(ctx, stat.gfid, sequence)
      // A create may have opened and truncated an existing file.
      this.#changed(ctx, stat, WatchFlags.DATA)
      return reply
    }
  }

  readonly link: Call<'link'> = async (ctx, args) => {
    const linking = this.#below.link(ctx, args)
    const reply = await this.#changing(ctx, args.oldloc.inode, WatchFlags.ATTRIBUTES, linking)
    if (reply.ok) this.#entryChanged(ctx, args.newloc)
    return reply
  }

  remove<F extends 'unlink' | 'rmdir'>(fop: F): Call<F> {
    const call = this.#call(fop)
    return async (ctx, args) => {
      const removed = this.#watches.hasOthers(ctx.client) ? await this.#find(args.loc) : undefined
      const reply = await call(ctx, args)
      if (!reply.ok) return reply
      this.#entryChanged(ctx, args.loc)
      if (removed !== undefined) this.#changed(ctx, removed, WatchFlags.LINKS)
      return reply
    }
  }

  readonly rename: Call<'rename'> = async (ctx, args) => {
    const { sequence } = this.#watches
    const replaced = this.#watches.hasOthers(ctx.client) ? await this.#find(args.newloc) : undefined
    const reply = await this.#below.rename(ctx, args)
    if (!reply.ok) return reply
    this.#entryChanged(ctx, args.oldloc)
    this.#entryChanged(ctx, args.newloc)
    this.#watchSince(ctx, reply.stat.gfid, sequence)
    this.#changed(ctx, reply.stat, WatchFlags.LINKS)
    if (replaced !== undefined) this.#changed(ctx, replaced, WatchFlags.LINKS)
    return reply
  }

  #call<F extends PlainFop>(fop: F): Call<F> {
    return this.#below[fop] as Call<F>
  }

  /** Watches the inode too, since the mount caches the attributes in the reply. */
  async #changing<R>(ctx: Ctx, inode: Inode, flags: number, change: Promise<R>): Promise<R> {
    this.#watch(ctx, inode.gfid)
    const reply = await change
    this.#changed(ctx, inode, flags)
    return reply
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

  #changed(ctx: Ctx, { gfid, isDirectory }: Inode | Iatt, flags: number): void {
    this.#watches.changed(ctx.client, gfid, flags, isDirectory)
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

function inodeOf(args: OnInode): Inode {
  return 'fd' in args ? args.fd.inode : args.loc.inode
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
