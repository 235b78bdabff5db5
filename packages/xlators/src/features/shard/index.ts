/**
 * features/shard: stores a large file as blocks of a fixed size, which distribute, self-heal and
 * rebalance handle as separate files. The format is GlusterFS's; README.md has the rules.
 */

import {
  type CacheInvalidation,
  callFop,
  type Ctx,
  defineXlator,
  type Dict,
  type Dirent,
  EMPTY_IATT,
  Errno,
  exclusiveXdata,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  type FopReplies,
  type Fops,
  type GraphEvent,
  type Inode,
  inodeLoc,
  isGone,
  isUserPid,
  layered,
  type Loc,
  NAMES_LEASE,
  OpenFlag,
  RENAME_GFID,
  RENAME_NOREPLACE_KEY,
  type Reply,
  RMDIR_GFID,
  ROOT_CTX,
  ROOT_GFID,
  S_IFMT,
  S_IFREG,
  SetAttr,
  type Subvolume,
  takesLock,
  UNLINK_GFID,
  WatchFlags,
  type Xlator,
} from '@ashlar/core'
import {
  parseBlockName,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
  SHARD_XATTR_PREFIX,
} from '@ashlar/formats'
import { confiningExtensions } from '../../confine-extensions.ts'
import { guardingWrites } from '../../cluster/shared/posix-locks/guarded-writes.ts'
import { Allocation } from './allocation.ts'
import { Blocks } from './blocks.ts'
import { hold, isFailure } from './calls.ts'
import { createSharded, removing } from './entries.ts'
import { Files } from './files.ts'
import { type Self, shardOptions } from './options.ts'
import { readv, seek } from './read.ts'
import { Removals } from './removals.ts'
import { requestingXattrs, type ShardedFile } from './sharded-file.ts'
import * as write from './write.ts'

/** Extensions that concern entries, which this translator does not split. */
const ENTRY_EXTENSIONS = [NAMES_LEASE, RENAME_NOREPLACE_KEY, RENAME_GFID, RMDIR_GFID, UNLINK_GFID]

type DataFop =
  'readv' | 'writev' | 'ftruncate' | 'fallocate' | 'discard' | 'zerofill' | 'seek' | 'fsync'

class Shard implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #files: Files
  readonly #blocks: Blocks
  readonly #removals: Removals
  readonly #allocation = new Allocation()

  constructor(self: Self) {
    if (self.graph.process.subdirectory !== undefined && self.graph.process.subdirectory !== '/')
      throw new Error('a subdirectory of a sharded volume cannot be mounted: it excludes /.shard')
    this.#self = self
    this.#child = self.child
    this.#files = new Files(self)
    this.#blocks = new Blocks(self)
    this.#removals = new Removals(self, this.#blocks)
  }

  // Attributes.

  lookup: Fops['lookup'] = async (ctx, { loc, xdata }) => {
    if (isHidden(ctx, loc)) return failure(Errno.EPERM)
    const ticket = this.#files.tickets.next()
    const reply = await this.#child.lookup(ctx, { loc, xdata: requestingXattrs(xdata) })
    return this.#withSize(ticket, loc.inode, reply)
  }

  stat: Fops['stat'] = async (ctx, args) => {
    const { loc } = args
    if (this.#files.isPlain(loc.inode)) return this.#child.stat(ctx, args)
    const ticket = this.#files.tickets.next()
    const reply = await this.#child.stat(ctx, { loc, xdata: requestingXattrs(args.xdata) })
    return this.#withSize(ticket, loc.inode, reply)
  }

  fstat: Fops['fstat'] = async (ctx, args) => {
    const { fd } = args
    if (this.#files.isPlain(fd.inode)) return this.#child.fstat(ctx, args)
    const ticket = this.#files.tickets.next()
    const reply = await this.#child.fstat(ctx, { fd, xdata: requestingXattrs(args.xdata) })
    return this.#withSize(ticket, fd.inode, reply)
  }

  setattr: Fops['setattr'] = (ctx, args) =>
    this.#setattr(ctx, args.loc.inode, undefined, args, valid =>
      this.#child.setattr(ctx, { ...args, valid }),
    )

  fsetattr: Fops['fsetattr'] = (ctx, args) =>
    this.#setattr(ctx, args.fd.inode, args.fd, args, valid =>
      this.#child.fsetattr(ctx, { ...args, valid }),
    )

  readdir: Fops['readdir'] = (ctx, args) =>
    visiblePage(args, offset => this.#child.readdir(ctx, { ...args, offset }))

  readdirp: Fops['readdirp'] = async (ctx, args) => {
    const xdata = requestingXattrs(args.xdata)
    const ticket = this.#files.tickets.next()
    const reply = await visiblePage(args, offset =>
      this.#child.readdirp(ctx, { fd: args.fd, size: args.size, offset, xdata }),
    )
    if (!reply.ok) return reply
    const entries = reply.entries.map(entry => {
      const stat = this.#files.learn(ticket, undefined, entry.stat, entry.dict)
      return stat === entry.stat ? entry : { ...entry, stat: isFailure(stat) ? EMPTY_IATT : stat }
    })
    return { ...reply, entries }
  }

  // Xattrs.

  getxattr: Fops['getxattr'] = (ctx, args) =>
    visibleXattrs(args.name, () => this.#child.getxattr(ctx, args))

  fgetxattr: Fops['fgetxattr'] = (ctx, args) =>
    visibleXattrs(args.name, () => this.#child.fgetxattr(ctx, args))

  setxattr: Fops['setxattr'] = (ctx, args) =>
    hasOwnXattr(args.dict) ? denied() : this.#child.setxattr(ctx, args)

  fsetxattr: Fops['fsetxattr'] = (ctx, args) =>
    hasOwnXattr(args.dict) ? denied() : this.#child.fsetxattr(ctx, args)

  removexattr: Fops['removexattr'] = (ctx, args) =>
    removesOwnXattr(args) ? denied() : this.#child.removexattr(ctx, args)

  fremovexattr: Fops['fremovexattr'] = (ctx, args) =>
    removesOwnXattr(args) ? denied() : this.#child.fremovexattr(ctx, args)

  // Entries.

  create: Fops['create'] = async (ctx, args) => {
    if (isHidden(ctx, args.loc)) return denied()
    const flags = args.flags & ~OpenFlag.TRUNC
    const reply = await createSharded(this.#files, args, xdata =>
      this.#child.create(ctx, { ...args, flags, xdata }),
    )
    if (!reply.ok || reply.stat.gfid === args.xdata?.getGfid('gfid-req')) return reply
    // The create has opened an existing file.
    const { inodes } = this.#self
    const inode = hold(inodes, args.loc.inode, reply.stat)
    const cut =
      flags === args.flags
        ? undefined
        : await this.truncate(ctx, { loc: inodeLoc(inode), offset: 0 })
    const stat = cut?.ok ? cut.poststat : await this.#files.complete({ ctx }, inode, reply.stat)
    inodes.unref(inode)
    if (cut?.ok === false) return cut
    return stat.isEmpty ? failure(Errno.ESTALE) : { ...reply, stat }
  }

  mknod: Fops['mknod'] = (ctx, args) => {
    if (isHidden(ctx, args.loc)) return denied()
    const type = args.mode & S_IFMT
    if (type !== S_IFREG && type !== 0) return this.#child.mknod(ctx, args)
    return createSharded(this.#files, args, xdata => this.#child.mknod(ctx, { ...args, xdata }))
  }

  mkdir: Fops['mkdir'] = (ctx, args) =>
    isHidden(ctx, args.loc) ? denied() : this.#child.mkdir(ctx, args)

  symlink: Fops['symlink'] = (ctx, args) =>
    isHidden(ctx, args.loc) ? denied() : this.#child.symlink(ctx, args)

  rmdir: Fops['rmdir'] = (ctx, args) =>
    isHidden(ctx, args.loc) ? denied() : this.#child.rmdir(ctx, args)

  link: Fops['link'] = async (ctx, args) => {
    if (isHidden(ctx, args.newloc)) return denied()
    const reply = await this.#child.link(ctx, args)
    if (!reply.ok) return reply
    const stat = await this.#files.complete({ ctx }, args.oldloc.inode, reply.stat)
    // The caller needs the gfid and the type of the new entry.
    return stat.isEmpty && !reply.stat.isEmpty ? failure(Errno.EIO) : { ...reply, stat }
  }

  unlink: Fops['unlink'] = (ctx, args) => {
    if (isHidden(ctx, args.loc)) return denied()
    const parts = { files: this.#files, removals: this.#removals }
    const call = (): Promise<Reply<'unlink'>> => this.#child.unlink(ctx, args)
    return removing(parts, ctx, { loc: args.loc, call })
  }

  rename: Fops['rename'] = async (ctx, args) => {
    const { oldloc, newloc } = args
    if (isHidden(ctx, oldloc) || isHidden(ctx, newloc)) return denied()
    const call = (): Promise<Reply<'rename'>> => this.#child.rename(ctx, args)
    if (oldloc.inode.isDirectory) return call()
    const parts = { files: this.#files, removals: this.#removals }
    const ifMissing = (): Promise<Reply<'rename'>> =>
      this.#child.rename(ctx, { ...args, xdata: exclusiveXdata(args.xdata) })
    // The cached source proves nothing: another file may have its name by now.
    const isSame = oldloc.pargfid === newloc.pargfid && oldloc.name === newloc.name
    const reply = await (isSame ? call() : removing(parts, ctx, { loc: newloc, call, ifMissing }))
    if (!reply.ok) return reply
    return { ...reply, stat: await this.#files.complete({ ctx }, oldloc.inode, reply.stat) }
  }

  // Data.

  open: Fops['open'] = async (ctx, args) => {
    const { loc, fd, flags } = args
    if ((flags & OpenFlag.TRUNC) === 0 || this.#files.isPlain(loc.inode))
      return this.#child.open(ctx, args)
    const reply = await this.#child.open(ctx, { ...args, flags: flags & ~OpenFlag.TRUNC })
    if (!reply.ok) return reply
    const cut = await ((flags & OpenFlag.ACCMODE) === OpenFlag.RDONLY
      ? this.truncate(ctx, { loc, offset: 0 })
      : this.ftruncate(ctx, { fd, offset: 0 }))
    return cut.ok ? reply : cut
  }

  truncate: Fops['truncate'] = async (ctx, args) => {
    const file = await this.#files.resolve({ ctx }, args.loc.inode)
    if (file === undefined) return this.#child.truncate(ctx, args)
    if (isFailure(file)) return file
    const reply = await write.truncate(this.#io(ctx, file, undefined), args.offset)
    // No flush follows.
    await file.lock.release()
    return reply
  }

  ftruncate = this.#data('ftruncate', (io, args) => write.truncate(io, args.offset))
  readv = this.#data('readv', (io, args) => io.file.gate.run(false, () => readv(io, args)))
  seek = this.#data('seek', seek)
  writev = this.#data('writev', write.writev)
  fallocate = this.#data('fallocate', write.fallocate)
  discard = this.#data('discard', write.discard)
  zerofill = this.#data('zerofill', write.zerofill)
  fsync = this.#data('fsync', write.fsync)

  flush: Fops['flush'] = async (ctx, args) => {
    const file = this.#files.cached(args.fd.inode)
    const failed = await file?.settle({ ctx, fd: args.fd })
    file?.yieldLock()
    const reply = await this.#child.flush(ctx, args)
    return failed === undefined || isGone(failed) ? reply : failed
  }

  lk: Fops['lk'] = async (ctx, args) => {
    const reply = await this.#child.lk(ctx, args)
    if (reply.ok && takesLock(args)) this.#files.cached(args.fd.inode)?.lockGranted()
    return reply
  }

  release(fd: Fd): void {
    const file = this.#files.cached(fd.inode)
    if (file?.base.nlink === 0 && file.extent > file.blockSize) this.#removals.wake()
  }

  expireCaches(): void {
    this.#files.expiryTicket = this.#files.tickets.next()
  }

  notify(event: GraphEvent): void {
    if (event.kind === 'inodelk-contention' && event.domain === this.#self.name) {
      this.#files.byGfid(this.#blocks.baseOf(event.gfid) ?? event.gfid)?.yieldLock()
    } else if (event.kind === 'cache-invalidation') {
      this.#self.notify({ ...event, change: this.#forBaseFile(event.change) })
    } else {
      this.#self.notify(event)
      // Daemons such as `heal info` must not change the volume.
      if (event.kind === 'child-up' && isUserPid(this.#self.graph.process.clientPid ?? 0))
        this.#removals.wake()
    }
  }

  async stop(): Promise<void> {
    this.#removals.stop()
    await Promise.all([...this.#files.unsettled].map(file => file.settle({ ctx: ROOT_CTX })))
    this.#blocks.clear()
  }

  dump(): Readonly<Record<string, unknown>> {
    return { cachedBlocks: this.#blocks.size, unsettledFiles: this.#files.unsettled.size }
  }

  /** Turns the change of a block, or of its entry, into a change of its file's data. */
  #forBaseFile(change: CacheInvalidation): CacheInvalidation {
    const entry = change.gfid === SHARD_DIRECTORY_GFID ? change.watched?.name : undefined
    const base =
      entry === undefined ? this.#blocks.baseOf(change.gfid) : parseBlockName(entry)?.base
    const file = this.#files.byGfid(base ?? change.gfid)
    file?.expire()
    if (base !== undefined) {
      const stats = { stat: EMPTY_IATT, parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT }
      const watched = change.watched && { name: '' }
      return {
        gfid: base,
        flags: WatchFlags.DATA,
        expireTime: change.expireTime,
        ...stats,
        watched,
      }
    }
    if (file === undefined && !change.stat.isRegular) return change
    // A brick reports the size of the base file, and a new size as a change of xattrs.
    return { ...change, flags: change.flags | WatchFlags.DATA, stat: EMPTY_IATT }
  }

  #data<F extends DataFop>(
    fop: F,
    sharded: (io: write.FdIo, args: FopArgs[F]) => Promise<Reply<F>>,
  ): (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>> {
    return async (ctx, args) => {
      const { fd } = args
      const file = await this.#files.resolve({ ctx, fd }, fd.inode)
      if (file === undefined) return callFop(this.#child, fop, ctx, args)
      return isFailure(file) ? file : sharded(this.#io(ctx, file, fd), args)
    }
  }

  #io<D extends Fd | undefined>(ctx: Ctx, file: ShardedFile, fd: D): write.WriteIo & { fd: D } {
    return {
      ctx,
      fd,
      file,
      self: this.#self,
      blocks: this.#blocks,
      allocation: this.#allocation,
      removals: this.#removals,
    }
  }

  #withSize<R extends FopReplies['stat']>(
    ticket: number,
    inode: Inode,
    reply: R | Failure,
  ): R | Failure {
    if (!reply.ok) return reply
    const stat = this.#files.learn(ticket, inode, reply.stat, reply.xdata)
    if (isFailure(stat)) return stat
    return stat === reply.stat ? reply : { ...reply, stat }
  }

  async #setattr(
    ctx: Ctx,
    inode: Inode,
    fd: Fd | undefined,
    { stat, valid }: Pick<FopArgs['setattr'], 'stat' | 'valid'>,
    call: (valid: number) => Promise<Reply<'setattr'>>,
  ): Promise<Reply<'setattr'>> {
    const caller = { ctx, fd }
    const file = await this.#files.resolve(caller, inode)
    if (file === undefined) return call(valid)
    if (isFailure(file)) return file
    const prestat = file.attributes()
    const resizes = (valid & SetAttr.SIZE) !== 0
    const cut = resizes ? await write.truncate(this.#io(ctx, file, fd), stat.size) : undefined
    if (cut?.ok === false) return cut
    // The delayed mtime of an earlier write would otherwise replace the one that this fop sets.
    const reply = (await file.settle(caller)) ?? (await call(valid & ~SetAttr.SIZE))
    if (!reply.ok) return reply
    return {
      ok: true,
      prestat,
      poststat: await this.#files.complete(caller, inode, reply.poststat),
    }
  }
}

function denied(): Promise<Failure> {
  return Promise.resolve(failure(Errno.EPERM))
}

/** Only daemons, such as `heal info`, may use `/.shard`. */
function isHidden(ctx: Ctx, { pargfid, name }: Loc): boolean {
  const inside = pargfid === SHARD_DIRECTORY_GFID
  return isUserPid(ctx.pid) && (inside || (pargfid === ROOT_GFID && name === SHARD_DIRECTORY))
}

/** Removes `/.shard` from a page. An empty page would end the listing, so the next one replaces it. */
async function visiblePage<R extends { ok: true; entries: readonly Dirent[]; eof: boolean }>(
  { fd, offset }: FopArgs['readdir'],
  list: (offset: bigint) => Promise<R | Failure>,
): Promise<R | Failure> {
  let reply = await list(offset)
  if (!fd.inode.isRoot) return reply
  const only = reply.ok && !reply.eof && reply.entries.length === 1 ? reply.entries[0] : undefined
  if (only?.name === SHARD_DIRECTORY) reply = await list(only.offset)
  if (!reply.ok) return reply
  return { ...reply, entries: reply.entries.filter(({ name }) => name !== SHARD_DIRECTORY) }
}

function isOwnXattr(name: string): boolean {
  return name.startsWith(SHARD_XATTR_PREFIX)
}

function hasOwnXattr(dict: Dict | undefined): boolean {
  return [...(dict?.keys() ?? [])].some(isOwnXattr)
}

/** An empty name removes the xattrs that xdata lists. */
function removesOwnXattr({ name, xdata }: Pick<FopArgs['removexattr'], 'name' | 'xdata'>): boolean {
  return name === '' ? hasOwnXattr(xdata) : isOwnXattr(name)
}

async function visibleXattrs(
  name: string,
  read: () => Promise<Reply<'getxattr'>>,
): Promise<Reply<'getxattr'>> {
  if (isOwnXattr(name)) return failure(Errno.ENODATA)
  const reply = await read()
  if (reply.ok) for (const key of reply.dict.keys()) if (isOwnXattr(key)) reply.dict.delete(key)
  return reply
}

export const shard = defineXlator({
  type: 'features/shard',
  options: shardOptions,
  declines: ['copy_file_range', 'rchecksum'],
  create: self => layered(new Shard(self), guardingWrites, confiningExtensions(ENTRY_EXTENSIONS)),
})
