/**
 * features/quota: counts the usage of limited directories and enforces their limits (README.md beside
 * this file). It also does the work of GlusterFS's features/marker, which stays a pass-through.
 */

import {
  type Ctx,
  defineXlator,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  IGNORE_DEEM_STATFS,
  type Inode,
  isUserPid,
  OpenFlag,
  type Reply,
  SetAttr,
  type Xlator,
} from '@ashlar/core'
import { BrickServices } from '../../services.ts'
import { BrickQuota } from './brick-quota.ts'
import { removeCheckpoint } from './checkpoint.ts'
import { QuotaControl } from './control.ts'
import { AT_END, changeData } from './data-fops.ts'
import { createFile, link, mkdir, remove, rename } from './entry-fops.ts'
import { QUOTA_PREFIX, SIZE_KEY } from './format.ts'
import type { TrackedFile } from './tracked.ts'
import { quotaOptions, type Self } from './options.ts'
import { deemedStatfs, quotaXattr, withQuotaXattrs } from './queries.ts'

const NOT_PERMITTED = Promise.resolve(failure(Errno.EPERM))
/** FALLOC_FL_PUNCH_HOLE and FALLOC_FL_COLLAPSE_RANGE. */
const FREES_SPACE = 0x02 | 0x08

/** Limits change only through glusterd. Internal clients may copy GlusterFS's xattrs. */
function setsQuota(ctx: Ctx, keys: Iterable<string>): boolean {
  return isUserPid(ctx.pid) && [...keys].some(key => key.startsWith(QUOTA_PREFIX))
}

function removedKeys({ name, xdata }: Omit<FopArgs['removexattr'], 'loc'>): Iterable<string> {
  return name === '' ? (xdata?.keys() ?? []) : [name]
}

function create(self: Self, { storage }: BrickServices): Xlator {
  const brick = storage?.brick
  if (brick === undefined) return {}
  const { child } = self
  const key = self.contextKey<TrackedFile>()
  /** Undefined while quota is disabled. Each fop then goes straight to the child. */
  let quota: BrickQuota | undefined

  function reconfigure(): void {
    if (brick === undefined) return
    if (self.options['server-quota']) quota ??= new BrickQuota(self, brick, key)
    else {
      if (quota === undefined) removeCheckpoint(brick)
      quota?.disable()
      quota = undefined
    }
  }

  /** A change that allocates nothing. */
  function booked<R extends Failure | { readonly ok: true }>(
    enabled: BrickQuota,
    ctx: Ctx,
    inode: Inode,
    call: () => Promise<R>,
  ): Promise<R | Failure> {
    return changeData(enabled, ctx, inode, 0, 0, call)
  }

  function readXattr(inode: Inode, name: string): Promise<Reply<'getxattr'>> | undefined {
    const value = quota && quotaXattr(quota, inode.gfid, name)
    return value && Promise.resolve({ ok: true, dict: new Dict().setBytes(name, value) })
  }

  async function open(
    enabled: BrickQuota,
    ctx: Ctx,
    args: FopArgs['open'],
  ): Promise<Reply<'open'>> {
    const { inode } = args.loc
    const call = (): Promise<Reply<'open'>> => child.open(ctx, args)
    const reply = await (args.flags & OpenFlag.TRUNC ? booked(enabled, ctx, inode, call) : call())
    // Clients reopen their deleted files after a restart of the brick.
    if (reply.ok && enabled.brick.state(inode).unlinked) enabled.ledger.opened(inode)
    return reply
  }

  async function statfs(
    enabled: BrickQuota,
    ctx: Ctx,
    args: FopArgs['statfs'],
  ): Promise<Reply<'statfs'>> {
    const reply = await child.statfs(ctx, args)
    const deems = self.options['deem-statfs'] && args.xdata?.has(IGNORE_DEEM_STATFS) !== true
    return reply.ok && deems ? deemedStatfs(enabled, args.loc.inode, reply) : reply
  }

  async function lookup(
    enabled: BrickQuota,
    ctx: Ctx,
    args: FopArgs['lookup'],
  ): Promise<Reply<'lookup'>> {
    const reply = await child.lookup(ctx, args)
    return reply.ok && args.xdata ? withQuotaXattrs(enabled, args.xdata, reply) : reply
  }

  return {
    control: new QuotaControl(() => quota),
    lookup: (ctx, args) =>
      quota && args.xdata?.has(SIZE_KEY) ? lookup(quota, ctx, args) : child.lookup(ctx, args),
    statfs: (ctx, args) => (quota ? statfs(quota, ctx, args) : child.statfs(ctx, args)),
    getxattr: (ctx, args) => readXattr(args.loc.inode, args.name) ?? child.getxattr(ctx, args),
    fgetxattr: (ctx, args) => readXattr(args.fd.inode, args.name) ?? child.fgetxattr(ctx, args),
    setxattr: (ctx, args) =>
      quota && setsQuota(ctx, args.dict.keys()) ? NOT_PERMITTED : child.setxattr(ctx, args),
    fsetxattr: (ctx, args) =>
      quota && setsQuota(ctx, args.dict.keys()) ? NOT_PERMITTED : child.fsetxattr(ctx, args),
    removexattr: (ctx, args) =>
      quota && setsQuota(ctx, removedKeys(args)) ? NOT_PERMITTED : child.removexattr(ctx, args),
    fremovexattr: (ctx, args) =>
      quota && setsQuota(ctx, removedKeys(args)) ? NOT_PERMITTED : child.fremovexattr(ctx, args),
    mknod: (ctx, args) =>
      quota ? createFile(quota, ctx, args, () => child.mknod(ctx, args)) : child.mknod(ctx, args),
    symlink: (ctx, args) =>
      quota
        ? createFile(quota, ctx, args, () => child.symlink(ctx, args))
        : child.symlink(ctx, args),
    create: (ctx, args) =>
      quota ? createFile(quota, ctx, args, () => child.create(ctx, args)) : child.create(ctx, args),
    mkdir: (ctx, args) =>
      quota ? mkdir(quota, ctx, args, () => child.mkdir(ctx, args)) : child.mkdir(ctx, args),
    link: (ctx, args) =>
      quota ? link(quota, ctx, args, () => child.link(ctx, args)) : child.link(ctx, args),
    rename: (ctx, args) =>
      quota ? rename(quota, ctx, args, () => child.rename(ctx, args)) : child.rename(ctx, args),
    unlink: (ctx, args) =>
      quota
        ? remove(quota, args.loc, false, () => child.unlink(ctx, args))
        : child.unlink(ctx, args),
    rmdir: (ctx, args) =>
      quota
        ? remove(quota, args.loc, args.xflags !== 0, () => child.rmdir(ctx, args))
        : child.rmdir(ctx, args),
    writev: (ctx, args) =>
      quota
        ? changeData(
            quota,
            ctx,
            args.fd.inode,
            quota.brick.appends(args) === false ? args.offset : AT_END,
            args.data.length,
            () => child.writev(ctx, args),
            true,
          )
        : child.writev(ctx, args),
    fallocate: (ctx, args) =>
      quota
        ? changeData(
            quota,
            ctx,
            args.fd.inode,
            args.offset,
            args.flags & FREES_SPACE ? 0 : args.length,
            () => child.fallocate(ctx, args),
          )
        : child.fallocate(ctx, args),
    zerofill: (ctx, args) =>
      quota
        ? changeData(quota, ctx, args.fd.inode, args.offset, args.length, () =>
            child.zerofill(ctx, args),
          )
        : child.zerofill(ctx, args),
    copy_file_range: (ctx, args) =>
      quota
        ? changeData(quota, ctx, args.target.inode, args.targetOffset, copied(quota, args), () =>
            child.copy_file_range(ctx, args),
          )
        : child.copy_file_range(ctx, args),
    discard: (ctx, args) =>
      quota
        ? booked(quota, ctx, args.fd.inode, () => child.discard(ctx, args))
        : child.discard(ctx, args),
    truncate: (ctx, args) =>
      quota
        ? booked(quota, ctx, args.loc.inode, () => child.truncate(ctx, args))
        : child.truncate(ctx, args),
    ftruncate: (ctx, args) =>
      quota
        ? booked(quota, ctx, args.fd.inode, () => child.ftruncate(ctx, args))
        : child.ftruncate(ctx, args),
    open: (ctx, args) => (quota ? open(quota, ctx, args) : child.open(ctx, args)),
    // A migration ends with a change of mode, which turns a linkto file into a file or the reverse.
    setattr: (ctx, args) =>
      quota && args.valid & SetAttr.MODE
        ? booked(quota, ctx, args.loc.inode, () => child.setattr(ctx, args))
        : child.setattr(ctx, args),
    fsetattr: (ctx, args) =>
      quota && args.valid & SetAttr.MODE
        ? booked(quota, ctx, args.fd.inode, () => child.fsetattr(ctx, args))
        : child.fsetattr(ctx, args),
    release: fd => quota?.ledger.closed(fd.inode),
    forget: inode => quota?.ledger.forget(inode),
    start: reconfigure,
    reconfigure,
    stop() {
      quota?.close()
      quota = undefined
    },
  }
}

/** Callers request far more than the source has. */
function copied(
  { ledger }: BrickQuota,
  { source, sourceOffset, length }: FopArgs['copy_file_range'],
): number {
  const size =
    (ledger.accounts.deleted.get(source.inode.gfid) ?? ledger.file(source.inode))?.size ??
    Number.POSITIVE_INFINITY
  return Math.max(0, Math.min(length, size - sourceOffset))
}

export const quota = defineXlator({
  type: 'features/quota',
  options: quotaOptions,
  services: BrickServices,
  create,
})
