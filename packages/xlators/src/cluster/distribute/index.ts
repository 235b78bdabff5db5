/**
 * cluster/distribute: spreads files over subvolumes by the hash of their names. Every directory is
 * on all subvolumes, and a file is on one. Layouts, linkto files and the MDS xattr have GlusterFS's
 * format (README.md).
 */

import {
  asWriteThenSetattr,
  type Ctx,
  defineXlator,
  EMPTY_IATT,
  type Fd,
  type FopArgs,
  type FopName,
  type Fops,
  type GraphEvent,
  type Inode,
  inodeLoc,
  layered,
  LOCK_INFO,
  MODIFYING_FOPS,
  type Reply,
  ROOT_CTX,
  runSteps,
  type Subvolume,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import { FILE_MOVED, LOCK_TRANSFER_DOMAIN, markedPhase } from '@ashlar/formats'
import { asDirectory } from './directories/directory-stats.ts'
import { changeDirectory, mkdir, opendir, statDirectory } from './directories/directories.ts'
import { create, link, mknod, symlink } from './entries.ts'
import { needingOnlyEntries } from './entry-only.ts'
import * as file from './file-fops.ts'
import { readdir, readdirp } from './listing/listing.ts'
import { isFailure, locate } from './locate.ts'
import { LockTransfers } from './migration/lock-transfers.ts'
import { lookup, refreshLayout } from './lookup.ts'
import { followMoved, onFile } from './migration/migration.ts'
import { distributeOptions } from './options.ts'
import { declaringOnlySubvolume, whileOutgrown } from './outgrown.ts'
import { MIGRATE_DATA, RequestedMigrations } from './rebalance/requested.ts'
import { rmdir } from './directories/remove-directory.ts'
import { unlink } from './remove-file.ts'
import { rename } from './rename/rename.ts'
import { statfs } from './statfs.ts'
import { fsync, fsyncdir } from './sync.ts'
import { Distribution, type Self, worstFailure } from './volume.ts'
import { UpperNameLocks } from './locks/upper-name-locks.ts'
import { fremovexattr, fsetxattr, readXattrs, removexattr, setxattr } from './xattrs.ts'

class Distribute implements Xlator {
  /** This translator with its layers. */
  readonly top: Xlator
  readonly distribution: Distribution
  readonly #volume: Distribution
  readonly #nameLocks = new UpperNameLocks()
  readonly #migrations: RequestedMigrations
  readonly #transfers: LockTransfers
  readonly #reported: boolean[]
  #announced = false

  constructor(self: Self) {
    this.#volume = new Distribution(self)
    this.#migrations = new RequestedMigrations(this.#volume, distributionOf)
    this.#transfers = new LockTransfers(this.#volume)
    this.#reported = self.children.map(() => false)
    this.distribution = this.#volume
    this.top = layered<Xlator>(
      this,
      whileOutgrown(this.#volume),
      declaringOnlySubvolume(this.#volume),
      needingOnlyEntries(this.#volume),
      inner => this.#countingChanges(inner),
    )
  }

  /** Counts modifying fops, which invalidate prefetched listing pages. */
  #countingChanges(inner: Xlator): Xlator {
    const { ahead } = this.#volume
    return wrapFops(inner, MODIFYING_FOPS, call => async (ctx, args) => {
      ahead.changes += 1
      const reply = await call(ctx, args)
      ahead.changes += 1
      return reply
    })
  }

  async compound(ctx: Ctx, { steps }: FopArgs['compound']): Promise<Reply<'compound'>> {
    const pair = asWriteThenSetattr(ctx, steps)
    if (pair === undefined) return runSteps(this.top as Fops, ctx, steps)
    const { ahead } = this.#volume
    ahead.changes += 1
    const reply = await file.writeThenSetattr(this.#volume, pair)
    ahead.changes += 1
    return reply
  }

  lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    return lookup(this.#volume, ctx, args)
  }

  create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    return create(this.#volume, ctx, args)
  }

  mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    return mknod(this.#volume, ctx, args)
  }

  symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    return symlink(this.#volume, ctx, args)
  }

  link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    return link(this.#volume, ctx, args)
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    return unlink(this.#volume, ctx, args)
  }

  mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    return mkdir(this.#volume, ctx, args)
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    return rmdir(this.#volume, ctx, args)
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    return rename(this.#volume, ctx, args)
  }

  statfs(ctx: Ctx, args: FopArgs['statfs']): Promise<Reply<'statfs'>> {
    return statfs(this.#volume, ctx, args)
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    return readdir(this.#volume, ctx, args)
  }

  readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    return readdirp(this.#volume, ctx, args)
  }

  async stat(ctx: Ctx, args: FopArgs['stat']): Promise<Reply<'stat'>> {
    const state = await locate(this.#volume, ctx, args.loc.inode)
    if (isFailure(state)) return state
    if (state.cached !== undefined)
      return this.#onFile<'stat'>(ctx, args.loc.inode, child => child.stat(ctx, args))
    return statDirectory(this.#volume, args.loc.inode, state, child => child.stat(ctx, args))
  }

  async fstat(ctx: Ctx, args: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    const state = await locate(this.#volume, ctx, args.fd.inode)
    if (isFailure(state)) return state
    if (state.cached !== undefined)
      return this.#onFd<'fstat'>(ctx, args.fd, child => child.fstat(ctx, args))
    return statDirectory(this.#volume, args.fd.inode, state, child => child.fstat(ctx, args))
  }

  async setattr(ctx: Ctx, args: FopArgs['setattr']): Promise<Reply<'setattr'>> {
    const state = await locate(this.#volume, ctx, args.loc.inode)
    if (isFailure(state)) return state
    if (state.cached !== undefined) return file.setattr(this.#volume, ctx, args)
    return changeDirectory(this.#volume, ctx, args.loc, child => child.setattr(ctx, args))
  }

  async fsetattr(ctx: Ctx, args: FopArgs['fsetattr']): Promise<Reply<'fsetattr'>> {
    const state = await locate(this.#volume, ctx, args.fd.inode)
    if (isFailure(state)) return state
    if (state.cached !== undefined) return file.setattr(this.#volume, ctx, args)
    return changeDirectory(this.#volume, ctx, inodeLoc(args.fd.inode), child =>
      child.fsetattr(ctx, args),
    )
  }

  setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    if (args.dict.has(MIGRATE_DATA)) return this.#migrations.run(ctx, args.loc.inode, args.dict)
    return setxattr(this.#volume, ctx, args)
  }

  fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    if (args.dict.has(MIGRATE_DATA)) return this.#migrations.run(ctx, args.fd.inode, args.dict)
    return fsetxattr(this.#volume, ctx, args, inodeLoc(args.fd.inode))
  }

  removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    return removexattr(this.#volume, ctx, args)
  }

  fremovexattr(ctx: Ctx, args: FopArgs['fremovexattr']): Promise<Reply<'fremovexattr'>> {
    return fremovexattr(this.#volume, ctx, args, inodeLoc(args.fd.inode))
  }

  getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    return readXattrs(this.#volume, ctx, args.loc, args.name, child => child.getxattr(ctx, args))
  }

  fgetxattr(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    if (args.name !== LOCK_INFO) return this.#readXattrsOfFd(ctx, args)
    return this.#transfers.after(args.fd.inode, () => {
      this.#volume.files.surrendered(args.fd)
      return this.#readXattrsOfFd(ctx, args)
    })
  }

  #readXattrsOfFd(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    return readXattrs(
      this.#volume,
      ctx,
      inodeLoc(args.fd.inode),
      args.name,
      child => child.fgetxattr(ctx, args),
      args.fd,
    )
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    return opendir(this.#volume, ctx, args)
  }

  fsyncdir(ctx: Ctx, args: FopArgs['fsyncdir']): Promise<Reply<'fsyncdir'>> {
    return fsyncdir(this.#volume, ctx, args)
  }

  access(ctx: Ctx, args: FopArgs['access']): Promise<Reply<'access'>> {
    return this.#onFile<'access'>(ctx, args.loc.inode, child => child.access(ctx, args))
  }

  readlink(ctx: Ctx, args: FopArgs['readlink']): Promise<Reply<'readlink'>> {
    const call = (child: Subvolume): Promise<Reply<'readlink'>> => child.readlink(ctx, args)
    // The subvolume that the link has left can have a linkto file with its gfid, which fails with EINVAL.
    return onFile<'readlink'>(this.#volume, ctx, {
      class: 'read',
      inode: args.loc.inode,
      probe: 'after',
      call,
    })
  }

  open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const volume = this.#volume
    return volume.single ? volume.self.child.open(ctx, args) : file.open(volume, ctx, args)
  }

  truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    return file.truncate(this.#volume, ctx, args)
  }

  xattrop(ctx: Ctx, args: FopArgs['xattrop']): Promise<Reply<'xattrop'>> {
    return this.#onFile<'xattrop'>(ctx, args.loc.inode, child => child.xattrop(ctx, args))
  }

  inodelk(ctx: Ctx, args: FopArgs['inodelk']): Promise<Reply<'inodelk'>> {
    return file.inodelk(this.#volume, ctx, args)
  }

  entrylk(ctx: Ctx, args: FopArgs['entrylk']): Promise<Reply<'entrylk'>> {
    const send = this.#nameLocks.routing(ctx, args.loc.inode, args, child =>
      child.entrylk(ctx, args),
    )
    return this.#onFile<'entrylk'>(ctx, args.loc.inode, send)
  }

  lease(ctx: Ctx, args: FopArgs['lease']): Promise<Reply<'lease'>> {
    return this.#onFile<'lease'>(ctx, args.loc.inode, child => child.lease(ctx, args))
  }

  readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    return this.#onFd<'readv'>(ctx, args.fd, child => child.readv(ctx, args))
  }

  writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    return file.writev(this.#volume, ctx, args)
  }

  flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    return this.#transfers.after(args.fd.inode, () => {
      this.#volume.files.flushed(args.fd, ctx.lkOwner)
      return this.#onFd<'flush'>(ctx, args.fd, child => child.flush(ctx, args))
    })
  }

  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    return fsync(this.#volume, ctx, args)
  }

  ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    return file.changeData(this.#volume, ctx, 'ftruncate', args)
  }

  fxattrop(ctx: Ctx, args: FopArgs['fxattrop']): Promise<Reply<'fxattrop'>> {
    return this.#onFd<'fxattrop'>(ctx, args.fd, child => child.fxattrop(ctx, args), 'after')
  }

  lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    return this.#transfers.after(args.fd.inode, () => file.lk(this.#volume, ctx, args))
  }

  finodelk(ctx: Ctx, args: FopArgs['finodelk']): Promise<Reply<'finodelk'>> {
    return this.#onFd<'finodelk'>(ctx, args.fd, child => child.finodelk(ctx, args))
  }

  fentrylk(ctx: Ctx, args: FopArgs['fentrylk']): Promise<Reply<'fentrylk'>> {
    const send = this.#nameLocks.routing(ctx, args.fd.inode, args, child =>
      child.fentrylk(ctx, args),
    )
    return this.#onFd<'fentrylk'>(ctx, args.fd, send)
  }

  rchecksum(ctx: Ctx, args: FopArgs['rchecksum']): Promise<Reply<'rchecksum'>> {
    return this.#onFd<'rchecksum'>(ctx, args.fd, child => child.rchecksum(ctx, args), 'after')
  }

  fallocate(ctx: Ctx, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
    return file.changeData(this.#volume, ctx, 'fallocate', args)
  }

  discard(ctx: Ctx, args: FopArgs['discard']): Promise<Reply<'discard'>> {
    return file.changeData(this.#volume, ctx, 'discard', args)
  }

  zerofill(ctx: Ctx, args: FopArgs['zerofill']): Promise<Reply<'zerofill'>> {
    return file.changeData(this.#volume, ctx, 'zerofill', args)
  }

  seek(ctx: Ctx, args: FopArgs['seek']): Promise<Reply<'seek'>> {
    return this.#onFd<'seek'>(ctx, args.fd, child => child.seek(ctx, args), 'after')
  }

  copy_file_range(ctx: Ctx, args: FopArgs['copy_file_range']): Promise<Reply<'copy_file_range'>> {
    return file.copyFileRange(this.#volume, ctx, args)
  }

  /** Sent to subvolumes that are down too: protocol/client repeats a registration when it connects. */
  async ipc(ctx: Ctx, args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const replies = await Promise.all(this.#volume.children.map(child => child.ipc(ctx, args)))
    return replies.find(reply => reply.ok) ?? worstFailure(replies.filter(reply => !reply.ok))
  }

  getactivelk(ctx: Ctx, args: FopArgs['getactivelk']): Promise<Reply<'getactivelk'>> {
    return this.#onFile<'getactivelk'>(ctx, args.loc.inode, child => child.getactivelk(ctx, args))
  }

  setactivelk(ctx: Ctx, args: FopArgs['setactivelk']): Promise<Reply<'setactivelk'>> {
    return this.#onFile<'setactivelk'>(ctx, args.loc.inode, child => child.setactivelk(ctx, args))
  }

  notify(event: GraphEvent, { index }: Subvolume): void {
    const volume = this.#volume
    const from = volume.children[index] as Subvolume
    switch (event.kind) {
      case 'child-up':
        volume.childUp[from.index] = true
        // Heals the root now. Its heal source is the subvolume with the latest ctime, which the
        // next create could make this stale one.
        if (this.#announced && !volume.single && !volume.childUp.includes(false))
          void refreshLayout(volume, ROOT_CTX, volume.self.inodes.root)
        this.#report(from, volume.upChildren().length === 1 ? 'child-up' : undefined)
        return
      case 'child-down':
      case 'some-descendent-down':
        volume.outages += 1
        if (event.kind === 'child-down') volume.childUp[from.index] = false
        this.#report(from, volume.firstUp() === undefined ? 'child-down' : 'some-descendent-down')
        return
      case 'inodelk-contention':
        if (event.domain === LOCK_TRANSFER_DOMAIN) this.#transfers.requested(event.gfid, from)
        else if (event.domain === FILE_MOVED) followMoved(volume, event.gfid, from)
        else volume.self.notify(event)
        return
      case 'cache-invalidation': {
        const inode = volume.self.inodes.find(event.change.gfid)
        if (event.change.stat.isDirectory && inode !== undefined) asDirectory(event.change.stat)
        // Caches must not store the attributes of a marked file or a stub.
        const marked = markedPhase(event.change.stat) !== undefined
        volume.self.notify(
          marked ? { ...event, change: { ...event.change, stat: EMPTY_IATT } } : event,
        )
        return
      }
      default:
        volume.self.notify(event)
    }
  }

  reconfigure(): void {
    this.#volume.reconfigure()
    this.#migrations.disconnect()
  }

  stop(): void {
    this.#volume.ended.abort()
    this.#migrations.disconnect()
  }

  dump(): Readonly<Record<string, unknown>> {
    const volume = this.#volume
    return {
      subvolumes: volume.children.map(
        (child, i) => `${child.name} ${volume.childUp[i] === true ? 'up' : 'down'}`,
      ),
      volumeCommitHash: volume.volumeCommitHash,
    }
  }

  /** The first event goes to the parent only after every subvolume has reported up or down. */
  #report(
    from: Subvolume,
    kind: 'child-up' | 'child-down' | 'some-descendent-down' | undefined,
  ): void {
    const volume = this.#volume
    this.#reported[from.index] = true
    if (!this.#announced) {
      if (!this.#reported.every(Boolean)) return
      this.#announced = volume.firstUp() !== undefined
      volume.self.notify({ kind: this.#announced ? 'child-up' : 'child-down' })
      return
    }
    if (kind !== undefined) volume.self.notify({ kind })
  }

  #onFile<F extends FopName>(
    ctx: Ctx,
    inode: Inode,
    call: (child: Subvolume) => Promise<Reply<F>>,
  ): Promise<Reply<F>> {
    return onFile<F>(this.#volume, ctx, { class: 'read', inode, call })
  }

  #onFd<F extends FopName>(
    ctx: Ctx,
    fd: Fd,
    call: (child: Subvolume) => Promise<Reply<F>>,
    probe?: 'after',
  ): Promise<Reply<F>> {
    return onFile<F>(this.#volume, ctx, { class: 'read', inode: fd.inode, fd, probe, call })
  }
}

/** Returns undefined unless `xlator` is cluster/distribute. */
export function distributionOf(xlator: Xlator): Distribution | undefined {
  return (xlator as Partial<Distribute>).distribution
}

export const distribute = defineXlator({
  type: 'cluster/distribute',
  options: distributeOptions,
  create: self => new Distribute(self).top,
})
