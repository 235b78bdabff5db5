/**
 * storage/posix: the bottom of every brick. Stores a volume's files as ordinary files under the
 * brick directory, reachable by gfid through `.glusterfs`, in GlusterFS's format (see README.md).
 * Metadata system calls are synchronous: with a warm cache that is cheaper than a worker thread.
 * On a slow disk, `disk/` warms the cache first.
 */

import {
  BrickRules,
  type Ctx,
  defineXlator,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type FopName,
  type Fops,
  type Inode,
  MODIFYING_FOPS,
  OpenFlag,
  type Reply,
  type Xlator,
} from '@ashlar/core'
import type { ONLY_SUBVOLUME_FOPS } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { Throttle } from '../../throttle.ts'
import { type LoggedStorage, withFrozenUndoLog, withUndoLog } from '../undo-log/index.ts'
import { FileMedium } from '../undo-log/medium.ts'
import * as allocate from './allocate.ts'
import { AtomicUpdates } from './atomic-update.ts'
import * as attributes from './attributes.ts'
import { Brick } from './brick.ts'
import { Housekeeping } from './housekeeping.ts'
import * as create from './create.ts'
import { DataPath } from './io.ts'
import { reportingLinkto } from './linkto-report.ts'
import { Listing } from './listing.ts'
import * as lookup from './lookup.ts'
import { refuseOutgrown } from './only-subvolume.ts'
import { posixOptions, type Self } from './options.ts'
import { applyOwner } from './owner.ts'
import * as remove from './remove.ts'
import * as rename from './rename.ts'
import { BrickError, openBrick } from './setup.ts'
import { statfs } from './statfs.ts'
import * as xattrFops from './xattr-fops.ts'
import * as xattrop from './xattrop.ts'

export { BrickError } from './setup.ts'

type Section<F extends FopName> = (
  brick: Brick,
  ctx: Ctx,
  args: FopArgs[F],
) => Reply<F> | Promise<Reply<F>>

const UNREPAIRED = Promise.resolve(failure(Errno.EIO))

/** Binds a fop to the brick. Most are one synchronous section, which makes them atomic. */
function bind<F extends FopName>(
  brick: Brick,
  section: Section<F>,
): (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>> {
  const { clock } = brick.self.env
  return async (ctx, args) => {
    if (!brick.changing.mayServe()) return UNREPAIRED
    const start = clock.monotonic()
    const reply = section(brick, ctx, args)
    brick.disk.called(start)
    return reply
  }
}

/** `bind`, for a fop that adds or removes a name. */
function bindEntry<F extends (typeof ONLY_SUBVOLUME_FOPS)[number]>(
  brick: Brick,
  section: Section<F>,
): (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>> {
  return bind<F>(brick, (_, ctx, args) => refuseOutgrown(brick, args) ?? section(brick, ctx, args))
}

/** Throws BrickError. */
export function openPosixBrick(self: Self, throttle: Throttle): Brick {
  const root = self.options.directory
  if (root === undefined)
    throw new BrickError('storage/posix has no directory: set its option "directory"')
  const { 'volume-id': volumeId, 'read-only': readOnly } = self.options
  return new Brick(self, openBrick(root.replace(/\/+$/, '') || '/', volumeId, readOnly), throttle)
}

export function writableStorage(self: Self, brick: Brick): LoggedStorage {
  const medium = new FileMedium(brick.root, brick.custody)
  return withUndoLog(storageOf(self, brick), {
    self,
    brick,
    medium,
    mode: () => self.options['undo-log'],
  })
}

const READ_ONLY = Promise.resolve(failure(Errno.EROFS))

/** A snapshot: no housekeeping and no change. Disperse reads by an xattrop that adds zero. */
function readOnlyStorage(self: Self, brick: Brick): Xlator {
  const medium = new FileMedium(brick.root)
  const storage = withFrozenUndoLog(storageOf(self, brick), { self, brick, medium }) as Xlator &
    Fops
  const refused = [...MODIFYING_FOPS].filter(fop => fop !== 'xattrop' && fop !== 'fxattrop')
  return {
    ...storage,
    ...Object.fromEntries(refused.map(fop => [fop, () => READ_ONLY])),
    open: (ctx, args) =>
      (args.flags & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) === 0
        ? storage.open(ctx, args)
        : READ_ONLY,
    reconfigure: () => {},
    start: () => self.notify({ kind: 'child-up' }),
  }
}

function storageOf(self: Self, brick: Brick): Xlator {
  const data = new DataPath(brick)
  const atomic = new AtomicUpdates()
  const listing = new Listing(brick)
  const housekeeping = new Housekeeping(brick)
  return {
    lookup: bind(brick, lookup.lookup),
    stat: bind(brick, lookup.stat),
    fstat: bind(brick, lookup.fstat),
    access: bind(brick, lookup.access),
    readlink: bind(brick, lookup.readlink),
    mknod: bindEntry<'mknod'>(brick, create.mknod),
    mkdir: bindEntry<'mkdir'>(
      brick,
      (_, ctx, args) => rename.moveDirectory(brick, ctx, args) ?? create.mkdir(brick, ctx, args),
    ),
    symlink: bindEntry<'symlink'>(brick, create.symlink),
    create: bindEntry<'create'>(brick, create.create),
    link: bindEntry<'link'>(brick, rename.link),
    unlink: bindEntry<'unlink'>(brick, remove.unlink),
    rmdir: bindEntry<'rmdir'>(brick, remove.rmdir),
    rename: bindEntry<'rename'>(brick, rename.rename),
    truncate: reportingLinkto<'truncate'>(brick, bind(brick, attributes.truncate)),
    ftruncate: reportingLinkto<'ftruncate'>(brick, bind(brick, attributes.ftruncate)),
    setattr: reportingLinkto<'setattr'>(brick, bind(brick, attributes.setattr)),
    fsetattr: reportingLinkto<'fsetattr'>(brick, bind(brick, attributes.fsetattr)),
    statfs: bind(brick, statfs),
    getxattr: bind(brick, xattrFops.getxattr),
    fgetxattr: bind(brick, xattrFops.fgetxattr),
    setxattr: reportingLinkto<'setxattr'>(brick, bind(brick, xattrFops.setxattr)),
    fsetxattr: reportingLinkto<'fsetxattr'>(brick, bind(brick, xattrFops.fsetxattr)),
    removexattr: reportingLinkto<'removexattr'>(brick, bind(brick, xattrFops.removexattr)),
    fremovexattr: reportingLinkto<'fremovexattr'>(brick, bind(brick, xattrFops.fremovexattr)),
    xattrop: bind(brick, xattrop.xattrop),
    fxattrop: bind(brick, xattrop.fxattrop),
    fallocate: reportingLinkto<'fallocate'>(brick, atomic.wrap(bind(brick, allocate.fallocate))),
    discard: reportingLinkto<'discard'>(brick, atomic.wrap(bind(brick, allocate.discard))),
    zerofill: reportingLinkto<'zerofill'>(brick, atomic.wrap(bind(brick, allocate.zerofill))),
    seek: bind(brick, allocate.seek),
    copy_file_range: bind(brick, allocate.copyFileRange),
    rchecksum: bind(brick, allocate.rchecksum),
    open: reportingLinkto<'open'>(
      brick,
      bind<'open'>(brick, (_, ctx, args) => data.open(ctx, args)),
    ),
    readv: (ctx, args) => data.readv(ctx, args),
    writev: reportingLinkto<'writev'>(
      brick,
      atomic.wrap((ctx, args: FopArgs['writev']) => data.writev(ctx, args)),
    ),
    flush: async (ctx, args) => data.flush(ctx, args),
    fsync: (ctx, args) => data.fsync(ctx, args),
    fsyncdir: (ctx, args) => data.fsyncdir(ctx, args),
    opendir: bind<'opendir'>(brick, (_, ctx, args) => listing.opendir(ctx, args)),
    readdir: bind<'readdir'>(brick, (_, ctx, args) => listing.readdir(ctx, args)),
    readdirp: (ctx, args) => (brick.changing.mayServe() ? listing.readdirp(ctx, args) : UNREPAIRED),
    // The translators that use ipc (upcall, changelog) handle it before it gets here.
    ipc: async () => failure(Errno.EOPNOTSUPP),
    reconfigure: () => applyOwner(brick),
    start: () => {
      applyOwner(brick)
      housekeeping.start()
      if (!brick.isRoot || !sys.maySetAnyAttributes())
        self.notify({ kind: 'brick-rule', rule: BrickRules.SETATTR })
      self.notify({ kind: 'child-up' })
    },
    stop: () => {
      housekeeping.stop()
      return brick.stop()
    },
    release: (fd: Fd) => data.release(fd),
    forget: (inode: Inode) => brick.evict(inode),
    dump: () => ({ directory: brick.root, reserveReached: brick.reserveReached }),
  }
}

/** The fops alone. ../index.ts adds what a running brick needs. */
export const posix = defineXlator({
  type: 'storage/posix',
  options: posixOptions,
  create(self) {
    const brick = openPosixBrick(self, new Throttle(self.env.clock))
    return brick.readOnly ? readOnlyStorage(self, brick) : writableStorage(self, brick)
  },
})
