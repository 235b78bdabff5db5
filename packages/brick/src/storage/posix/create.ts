/**
 * mknod, mkdir, symlink and create. The object, its owner, the xattrs in the request, its gfid and
 * its handle are created all or nothing. Facts: posix-entry-ops.c.
 */

import {
  type Ctx,
  Dict,
  type DictValue,
  type EntryReply,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  hasLinktoMode,
  Iatt,
  type Inode,
  INTERNAL_FOP,
  isBrickEntry,
  isInternal,
  isUserPid,
  MdataFlag,
  NULL_GFID,
  OpenFlag,
  type Reply,
  S_IFDIR,
  S_IFMT,
  SpecialPid,
  valueBytes,
  type WholeFile,
} from '@ashlar/core'
import { ONLY_SUBVOLUME } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { type Brick, type Entry, isRegular, notOpened } from './brick.ts'
import { ownedGfid } from './file-handle.ts'
import { GFID_KEY } from './handles.ts'
import { recordName } from './names-record.ts'
import { answerAfterChange } from './requested.ts'
import { fillWhole } from './whole-file.ts'
import { fitsNewInode } from './xattr-room.ts'
import type { Subject } from './xattr-space.ts'

const S_ISGID = 0o2000
const PERMISSION_BITS = 0o7777
const PREOP_KEY = 'glusterfs.preop.parent.key'
export const ENTRY_TOUCH =
  MdataFlag.ATIME | MdataFlag.MTIME | MdataFlag.CTIME | MdataFlag.PAR_CTIME | MdataFlag.PAR_MTIME

/** Keys of a creating request that are not xattrs of the new object. */
const NOT_XATTRS = new Set([
  'gfid-req',
  INTERNAL_FOP,
  'glusterfs.internal-ctx',
  'glusterfs.entrylk-count',
  'glusterfs.inodelk-count',
  'glusterfs.posixlk-count',
  'glusterfs.parent-entrylk',
  'gfidless-lookup',
  'glusterfs.inodelk-dom-count',
  PREOP_KEY,
  ONLY_SUBVOLUME,
  'force-replace',
  'umask',
  'mode',
  GFID_KEY,
  'glusterfs.open-fd-count',
  'get-link-count',
  'list-xattr',
  'link-count',
])

interface Creator {
  readonly loc: FopArgs['mknod']['loc']
  readonly xdata: Dict | undefined
  /** With S_IF* type. */
  readonly mode: number
  /** The system call: ≥ 0 (a descriptor for create) or −errno. */
  readonly make: (entry: Entry, mode: number) => number
  /** The call returns a descriptor, which the caller keeps on success. */
  readonly opens?: boolean
  /** Takes the place of the caller's identity, time and xdata. Requires `opens`. */
  readonly whole?: WholeFile
}

/** The new object, as the later steps of a create need it. */
interface Created {
  readonly entry: Entry
  readonly gfid: Gfid
  readonly inode: Inode
  readonly preparent: Iatt
  readonly fd: number | undefined
}

/** ENOSPC for users once the reserve is reached. */
export function isReserveReached(brick: Brick, ctx: Ctx, xdata: Dict | undefined): boolean {
  return brick.reserveReached && !isInternal(ctx, xdata)
}

function createObject(
  brick: Brick,
  ctx: Ctx,
  creator: Creator,
): (Created & { stat: Iatt }) | Failure {
  const gfid = creator.xdata?.getGfid('gfid-req')
  const directory = (creator.mode & S_IFMT) === S_IFDIR
  if (gfid === undefined || gfid === NULL_GFID)
    return failure(directory ? Errno.EPERM : Errno.EINVAL)
  if (isReserveReached(brick, ctx, creator.xdata)) return failure(Errno.ENOSPC)
  const entry = brick.entry(creator.loc)
  if (typeof entry === 'number') return failure(-entry)
  const preparent = brick.directoryIatt(entry.parent)
  const refused = checkParent(brick, entry, creator.xdata, directory)
  if (refused !== undefined) return refused

  const inherited = (preparent.mode & S_ISGID) !== 0
  const gid = inherited ? preparent.gid : ctx.gid
  const mode = limitMode(brick, creator.mode, directory) | (directory && inherited ? S_ISGID : 0)
  const recorded = brick.changing.record(entry)
  // An existing file must open on a full disk too.
  if (recorded < 0 && sys.statat(entry.directoryFd, entry.name, brick.stat) === 0)
    return failure(creator.xdata?.has('force-replace') === true ? -recorded : Errno.EEXIST)
  const result = recorded || creator.make(entry, mode)
  if (result < 0) {
    brick.changing.clear()
    if (result === -Errno.ENOENT && preparent.nlink === 0) return failure(Errno.ESTALE)
    return failure(-result)
  }
  const fd = creator.opens === true ? result : undefined
  const inode = brick.self.inodes.obtain(gfid)
  // The gfid may belong to another object, whose context must survive if this create fails.
  const known = brick.inodes.get(inode)
  brick.inodes.set(inode, undefined)
  brick.state(inode).directory = directory
  const created: Created = { entry, gfid, inode, preparent, fd }
  const failed = initialize(brick, ctx, creator, created, { mode, gid, directory })
  if (failed < 0) {
    undo(brick, created, directory)
    brick.inodes.set(inode, known)
    return failure(-failed)
  }
  if (!directory) brick.disownDescriptors(inode)
  // A directory's fsync commits the journal only up to that directory's last change. It must cover the
  // new object's gfid and xattrs, so some change of the directory must follow them: its times, or this one.
  if (!brick.touchParent(ctx, entry.parent, ENTRY_TOUCH))
    sys.fchownat(entry.directoryFd, '.', sys.KEEP_ID, sys.KEEP_ID)
  const statted =
    fd === undefined
      ? sys.statat(entry.directoryFd, entry.name, brick.stat)
      : sys.fstat(fd, brick.stat)
  if (statted < 0 && fd !== undefined) sys.close(fd)
  if (statted < 0) return failure(-statted)
  return { entry, gfid, inode, preparent, fd, stat: brick.iatt(inode, entry) }
}

/** Owner, xattrs, gfid, handle, times. 0 or −errno. */
function initialize(
  brick: Brick,
  ctx: Ctx,
  creator: Creator,
  created: Created,
  as: { mode: number; gid: number; directory: boolean },
): number {
  const { entry, inode, fd } = created
  const { whole } = creator
  const subject = fd ?? entry
  const described =
    whole === undefined
      ? describe(brick, ctx, creator, created, as)
      : fillWhole(brick, { entry, inode, fd: fd as number }, whole)
  if (described < 0) return described
  if (!as.directory)
    recordName(brick, subject, { parent: entry.parent, name: entry.name, links: 1 })
  if (whole === undefined) brick.createTimes(ctx, inode, subject, fd !== undefined)
  const identified = brick.storeGfid(subject, created.gfid)
  if (identified < 0) return identified
  return as.directory
    ? brick.handles.linkDirectory(created.gfid, entry.parent, entry.name)
    : brick.handles.linkFile(created.gfid, entry.directoryFd, entry.name)
}

/** Gives the object its owner, and the xattrs of the request. 0 or −errno. */
function describe(
  brick: Brick,
  ctx: Ctx,
  creator: Creator,
  { entry, fd }: Created,
  as: { mode: number; gid: number; directory: boolean },
): number {
  const changesOwner = brick.isRoot && (ctx.uid !== 0 || as.gid !== 0)
  if (changesOwner) {
    const owned =
      fd === undefined
        ? sys.fchownat(entry.directoryFd, entry.name, ctx.uid, as.gid)
        : sys.fchown(fd, ctx.uid, as.gid)
    if (owned < 0) return owned
  }
  // chown(2) clears a file's set-id bits, and mkdir(2) ignores them.
  const restored =
    (as.mode & 0o6000) !== 0 && (changesOwner || as.directory)
      ? addSetIdBits(brick, entry, as.mode)
      : 0
  if (restored < 0) return restored
  if (isUserPid(ctx.pid) && !fitsNewInode(creator.xdata)) return -Errno.ENOSPC
  return storeGiven(brick, fd ?? entry, creator.xdata)
}

/**
 * Gives a new object the set-id bits of `mode`. It keeps its permission bits, which the parent's
 * default ACL may have narrowed. 0 or −errno.
 */
function addSetIdBits({ stat }: Brick, { directoryFd, name }: Entry, mode: number): number {
  const statted = sys.statat(directoryFd, name, stat)
  if (statted < 0) return statted
  return sys.fchmodat(directoryFd, name, (stat.mode & PERMISSION_BITS) | (mode & 0o6000))
}

function undo(brick: Brick, created: Created, directory: boolean): void {
  const { entry } = created
  if (created.fd !== undefined) sys.close(created.fd)
  brick.forgetTimes(created.inode)
  brick.xattrs.forget(entry)
  const removed = sys.unlinkat(entry.directoryFd, entry.name, directory ? sys.AT_REMOVEDIR : 0)
  if (removed < 0) return void brick.changing.repair()
  const handle = new sys.Stat()
  // The handle may be another object's that has this gfid already: it stays.
  if (
    !directory &&
    sys.statat(sys.AT_FDCWD, brick.handles.path(created.gfid), handle) === 0 &&
    handle.nlink === 1 &&
    typeof brick.handles.readDirectoryHandle(created.gfid) === 'number'
  ) {
    brick.handles.unlink(created.gfid)
  }
}

/** Stores every key of xdata that is not a directive as an xattr of the object. */
function storeGiven(brick: Brick, subject: Subject, xdata: Dict | undefined): number {
  if (xdata === undefined) return 0
  const checked = xdata.getString(PREOP_KEY)
  for (const [key, value] of xdata) {
    if (NOT_XATTRS.has(key) || key === checked) continue
    const bytes = xattrBytes(value)
    if (bytes === undefined) continue
    const result = brick.xattrs.set(subject, key, bytes, sys.XATTR_CREATE)
    if (result < 0 && result !== -Errno.EEXIST) {
      // A file system without ACL support must not fail the create.
      if (key.startsWith('system.posix_acl_') && result === -Errno.EOPNOTSUPP) continue
      return result
    }
  }
  return 0
}

/** The bytes to store for a value. A string keeps its trailing NUL, as in GlusterFS. */
export function xattrBytes(value: DictValue): Buffer | undefined {
  if (value.kind === 'str') return Buffer.concat([Buffer.from(value.value), Buffer.from([0])])
  return valueBytes(value)
}

function limitMode(brick: Brick, mode: number, directory: boolean): number {
  const options = brick.self.options
  const mask = directory ? options['create-directory-mask'] : options['create-mask']
  const forced = directory ? options['force-directory-mode'] : options['force-create-mode']
  return (mode & S_IFMT) | (mode & (mask | 0o7000)) | forced
}

/**
 * Distribute's parent layout check: the directory's stored hash range must equal the one that the
 * client used to choose this subvolume.
 */
function checkParent(
  brick: Brick,
  entry: Entry,
  xdata: Dict | undefined,
  directory: boolean,
  existing = false,
): Failure | undefined {
  const key = xdata?.getString(PREOP_KEY)
  const expected = key === undefined ? undefined : xdata?.getBytes(key)
  if (key === undefined || expected === undefined || existing) return undefined
  const stored = brick.xattrs.get(brick.handles.directoryPath(entry.directoryFd, entry.parent), key)
  if (typeof stored !== 'number' && stored.equals(expected)) return undefined
  // An existing entry is reported as such, whatever the layout.
  if (!directory && sys.statat(entry.directoryFd, entry.name, brick.stat) === 0) return undefined
  return failure(Errno.EIO, new Dict().setInt('glusterfs.preop.check.failed', 1))
}

function entryReply(
  brick: Brick,
  created: Created & { stat: Iatt },
  xdata: Dict | undefined,
): EntryReply {
  return {
    ok: true,
    stat: created.stat,
    preparent: created.preparent,
    postparent: brick.directoryIatt(created.entry.parent),
    xdata: answerAfter(brick, created, xdata),
  }
}

/** The xdata of a create holds xattrs to set, so only `list-xattr` is treated as a query. */
function answerAfter(
  brick: Brick,
  created: Created & { stat: Iatt },
  xdata: Dict | undefined,
): Dict | undefined {
  if (xdata === undefined || !xdata.has('list-xattr')) return undefined
  return answerAfterChange(brick, new Dict().setInt('list-xattr', 1), {
    inode: created.inode,
    gfid: created.gfid,
    subject: created.entry,
    stat: created.stat,
  })
}

export function mknod(brick: Brick, ctx: Ctx, args: FopArgs['mknod']): Reply<'mknod'> {
  if (args.whole !== undefined) return createWhole(brick, ctx, args, args.whole)
  if (args.xdata?.has(INTERNAL_FOP) === true) {
    const linked = linkToHandle(brick, ctx, args)
    if (linked !== undefined) return linked
  }
  const created = createObject(brick, ctx, {
    loc: args.loc,
    xdata: args.xdata,
    mode: args.mode & ~(args.umask & 0o777),
    make: (entry, mode) =>
      replacingLinkto(brick, entry, args.xdata, () =>
        sys.mknodat(entry.directoryFd, entry.name, mode, args.rdev),
      ),
  })
  return 'errno' in created ? created : entryReply(brick, created, args.xdata)
}

function createWhole(
  brick: Brick,
  ctx: Ctx,
  { loc, xdata, mode }: FopArgs['mknod'],
  whole: WholeFile,
): Reply<'mknod'> {
  const flags = sys.O.WRONLY | sys.O.CREAT | sys.O.EXCL | sys.O.CLOEXEC
  const make = (entry: Entry): number => sys.openat(entry.directoryFd, entry.name, flags, 0o600)
  const created = createObject(brick, ctx, { loc, xdata, mode, whole, opens: true, make })
  if ('errno' in created) return created
  sys.close(created.fd as number)
  return entryReply(brick, created, undefined)
}

/**
 * Runs `make`. If it fails because a linkto file (mode 01000) has the name, and the request may replace
 * that, removes the file and runs `make` again. 0 or −errno.
 */
export function replacingLinkto(
  brick: Brick,
  entry: Entry,
  xdata: Dict | undefined,
  make: () => number,
): number {
  const result = make()
  if (result !== -Errno.EEXIST || xdata?.has('force-replace') !== true) return result
  const stat = new sys.Stat()
  const gfid = sys.statat(entry.directoryFd, entry.name, stat) || brick.readGfid(entry)
  if (typeof gfid === 'number') return gfid
  if (!hasLinktoMode(stat)) return result
  const owned = ownedGfid(brick, gfid, stat)
  if (typeof owned === 'number') return owned
  // The entry is removed first, so that a crash cannot leave it without its handle.
  const removed = sys.unlinkat(entry.directoryFd, entry.name)
  if (removed === 0 && owned !== NULL_GFID && stat.nlink === 2) brick.handles.unlink(gfid)
  return removed || make()
}

/**
 * 0 or −errno. A replica that has missed a file's migration keeps the old data for a while after its heal. A new linkto
 * file must not bring that back, except in a heal, which also replaces the data.
 */
function checkRevival(brick: Brick, { pid }: Ctx, gfid: Gfid, mode: number): number {
  if (pid === SpecialPid.SELF_HEALD || !hasLinktoMode({ mode })) return 0
  const found = sys.statat(sys.AT_FDCWD, brick.handles.unlinkedPath(gfid), brick.stat)
  return found < 0 || hasLinktoMode(brick.stat) ? found : -Errno.EEXIST
}

/** An internal mknod of an existing gfid creates a hard link to it (linkto files, heals). */
function linkToHandle(brick: Brick, ctx: Ctx, args: FopArgs['mknod']): Reply<'mknod'> | undefined {
  const gfid = args.xdata?.getGfid('gfid-req')
  if (gfid === undefined || gfid === NULL_GFID) return undefined
  const entry = brick.entry(args.loc)
  if (typeof entry === 'number') return undefined
  const handle = brick.handles.path(gfid)
  const inode = brick.self.inodes.find(gfid)
  if (inode !== undefined && brick.inodes.get(inode)?.unlinked === true) {
    const restored = checkRevival(brick, ctx, gfid, args.mode) || brick.handles.restore(gfid)
    if (restored < 0 && restored !== -Errno.ENOENT) return failure(-restored)
    brick.state(inode).unlinked = false
    // The link below can fail.
    if (restored === 0) brick.nameless.retireLater(gfid)
  }
  const found = sys.statat(sys.AT_FDCWD, handle, brick.stat)
  if (found < 0) return found === -Errno.ENOENT ? undefined : failure(-found)
  if ((brick.stat.mode & S_IFMT) !== (args.mode & S_IFMT)) return undefined
  const links = brick.stat.nlink
  const preparent = brick.directoryIatt(entry.parent)
  const result = replacingLinkto(brick, entry, args.xdata, () =>
    sys.linkat(sys.AT_FDCWD, handle, entry.directoryFd, entry.name),
  )
  if (result < 0) return failure(-result)
  recordName(brick, handle, { parent: entry.parent, name: entry.name, links })
  brick.touchParent(ctx, entry.parent, ENTRY_TOUCH)
  const statted = sys.statat(sys.AT_FDCWD, handle, brick.stat)
  if (statted < 0) return failure(-statted)
  return {
    ok: true,
    stat: brick.iattOf(gfid, handle),
    preparent,
    postparent: brick.directoryIatt(entry.parent),
  }
}

export function mkdir(brick: Brick, ctx: Ctx, args: FopArgs['mkdir']): Reply<'mkdir'> {
  if (isBrickEntry(args.loc.pargfid, args.loc.name)) return failure(Errno.EPERM)
  const created = createObject(brick, ctx, {
    loc: args.loc,
    xdata: args.xdata,
    mode: S_IFDIR | (args.mode & ~(args.umask & 0o777) & PERMISSION_BITS),
    make: (entry, mode) => sys.mkdirat(entry.directoryFd, entry.name, mode & PERMISSION_BITS),
  })
  return 'errno' in created ? created : entryReply(brick, created, args.xdata)
}

export function symlink(brick: Brick, ctx: Ctx, args: FopArgs['symlink']): Reply<'symlink'> {
  const created = createObject(brick, ctx, {
    loc: args.loc,
    xdata: args.xdata,
    mode: 0o120777,
    make: entry => sys.symlinkat(args.target, entry.directoryFd, entry.name),
  })
  return 'errno' in created ? created : entryReply(brick, created, args.xdata)
}

/** Flags of a create that do not concern the backing descriptor. */
const NOT_FOR_BACKEND = OpenFlag.DIRECT | OpenFlag.NOCTTY | OpenFlag.DIRECTORY

export function create(brick: Brick, ctx: Ctx, args: FopArgs['create']): Reply<'create'> {
  const wanted = args.flags === 0 ? sys.O.RDWR | sys.O.EXCL : args.flags & ~NOT_FOR_BACKEND
  const flags = (wanted & ~sys.O.EXCL) | sys.O.CREAT | sys.O.CLOEXEC | sys.O.NOFOLLOW
  const created = createObject(brick, ctx, {
    loc: args.loc,
    xdata: args.xdata,
    mode: 0o100000 | (args.mode & ~(args.umask & 0o777) & PERMISSION_BITS),
    opens: true,
    make: (entry, mode) =>
      sys.openat(entry.directoryFd, entry.name, flags | sys.O.EXCL, mode & PERMISSION_BITS),
  })
  if ('errno' in created) {
    if (created.errno !== Errno.EEXIST || (wanted & sys.O.EXCL) !== 0) return created
    return openExisting(brick, ctx, args, flags)
  }
  remember(brick, args, created.inode, created.fd as number)
  return entryReply(brick, created, args.xdata)
}

function remember(brick: Brick, args: FopArgs['create'], { gfid }: Inode, fd: number): void {
  const inode = brick.self.inodes.ref(brick.self.inodes.obtain(gfid))
  brick.fds.set(args.fd, { fd, cookie: 0n, held: inode })
  const state = brick.state(inode)
  state.openFds += 1
}

/** Without O_EXCL an existing file is opened. */
function openExisting(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['create'],
  flags: number,
): Reply<'create'> {
  const entry = brick.entry(args.loc)
  if (typeof entry === 'number') return failure(-entry)
  const found = sys.statat(entry.directoryFd, entry.name, brick.stat)
  if (found < 0) return failure(-found)
  if (!isRegular(brick.stat.mode)) {
    const directory = (brick.stat.mode & S_IFMT) === S_IFDIR
    return failure(directory ? Errno.EISDIR : notOpened(brick.stat.mode))
  }
  const fd = sys.openat(entry.directoryFd, entry.name, flags & ~sys.O.CREAT)
  if (fd < 0) return failure(-fd)
  const gfid = brick.storedGfid(entry)
  if (gfid === NULL_GFID || sys.fstat(fd, brick.stat) < 0) {
    sys.close(fd)
    return failure(Errno.EIO)
  }
  const inode = brick.self.inodes.obtain(gfid)
  remember(brick, args, inode, fd)
  if ((flags & OpenFlag.TRUNC) !== 0)
    brick.touch(ctx, inode, entry, MdataFlag.MTIME | MdataFlag.CTIME)
  const parent = brick.directoryIatt(entry.parent)
  return {
    ok: true,
    stat: brick.iatt(inode, entry),
    preparent: parent,
    postparent: parent.clone(),
  }
}
