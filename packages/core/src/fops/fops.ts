/**
 * The fop table: every file operation of a translator, with its arguments, reply and contract.
 *
 * All fops have the signature `fop(ctx, args) → Promise<Reply | Failure>`, so that generic code can
 * forward, time, encode or compound a fop by its name. Names and meanings follow
 * libglusterfs/src/glusterfs/xlator.h (`struct xlator_fops`).
 *
 * Rules for every fop; `FopArgs` adds those of each one:
 *
 * - A failure is a value. A rejected promise is a bug.
 * - Arguments, including xdata, are read-only: clone before changing them.
 * - ENOENT means that an entry does not exist, ESTALE that a gfid does not. After ESTALE the caller
 *   resolves the path again.
 * - ENOTCONN means that a brick is down or quorum is lost. After ENOTCONN or EIO a modifying fop
 *   may have been applied in full or in part (`isOutcomeUnknown`).
 * - Any fop may fail with EACCES or EPERM for `ctx`'s credentials, and a modifying one with EROFS,
 *   ENOSPC or EDQUOT. A fop on an fd fails with EBADF or EBADFD if the brick has lost the fd.
 * - Attributes in a reply may be empty (`Iatt.isEmpty`) if a cache served it.
 *
 * A cluster translator (one with several children) must also:
 *
 * - implement or decline every fop; the graph rejects it otherwise;
 * - return the attributes of the whole file, without its internal mode bits, xattrs and entries;
 * - take data and attributes only from children that are not stale;
 * - before acknowledging a change that a child has missed, record that for self-heal;
 * - recompute `eof`, `done` and `written` when it splits or joins I/O, because they describe one
 *   child's buffer.
 */

import type { WholeFile } from './batches.ts'
import type { Dict } from '../base/dict.ts'
import { Errno } from '../base/errno.ts'
import type { Fd } from './fd.ts'
import type { Gfid } from '../base/gfid.ts'
import type { Iatt } from '../base/iatt.ts'
import type { Loc } from './loc.ts'
import type { Guard } from './lock-handle.ts'
import type { Privileges } from '../base/privileges.ts'

/**
 * The caller's identity and the request's scheduling. Every field but the optional ones is always present,
 * in this order, so that contexts share one V8 hidden class.
 */
export interface Ctx {
  /** Only for the rare caller that has any, and is not root. */
  readonly privileges?: Privileges
  /** On a brick: the special pid of an untrusted client, such as that of its own heals. It grants nothing. */
  readonly claimedPid?: number
  /**
   * The call concerns only an entry, and must not wait for an absent brick that has the inode's contents. A set
   * records here that sizes and times in its replies may therefore be wrong. They must reach no cache.
   */
  readonly entryOnly?: { isProvisional: boolean }
  readonly uid: number
  readonly gid: number
  /** Supplementary groups. */
  readonly groups: readonly number[]
  /** Process id of the caller; negative for internal clients (`SpecialPid`). */
  readonly pid: number
  /** Lock owner: bytes as a latin-1 string, so that owners compare with `===`. */
  readonly lkOwner: string
  /** Identity of the client connection on a brick; '' inside a client. */
  readonly client: string
  /** Time of the operation as its client saw it (features/utime); undefined when not given. */
  readonly time: OpTime | undefined
  readonly signal: AbortSignal | undefined
  readonly priority: Priority
  /** No caller waits for the reply, so the request may be delayed and batched with the next. */
  readonly lazy: boolean
  /** The internal locks without which a change or a sync must not reach a brick (lock-handle.ts). */
  readonly guard: Guard | undefined
}

/** A brick that serves clients throttles the reads of the other priorities. */
export type Priority = 'client' | 'heal' | 'rebalance'

/** Times that an operation sets, from the credential of protocol version 3 (MDATA flags). */
export interface OpTime {
  readonly flags: number
  readonly sec: number
  readonly nsec: number
}

/** Bits of OpTime.flags (libglusterfs `MDATA_*`). */
export const MdataFlag = {
  CTIME: 1,
  MTIME: 2,
  ATIME: 4,
  PAR_CTIME: 8,
  PAR_MTIME: 16,
  PAR_ATIME: 32,
} as const

/** Internal callers (libglusterfs `enum _gf_special_pid`). */
export const SpecialPid = {
  GSYNCD: -1,
  DEFRAG: -3,
  NO_ROOT_SQUASH: -4,
  QUOTA_MOUNT: -5,
  SELF_HEALD: -6,
  GLFS_HEAL: -7,
  BITD: -8,
  SCRUB: -9,
  ADD_REPLICA_MOUNT: -12,
  SET_UTIME: -13,
} as const

/** On a brick, also true for the heals of an untrusted client, so it must grant nothing. */
export function claimsToHeal({ pid, claimedPid = pid }: Ctx): boolean {
  return claimedPid === SpecialPid.SELF_HEALD || claimedPid === SpecialPid.GLFS_HEAL
}

/** False for a daemon. A mount with no-root-squash sends a negative pid for ordinary users' fops. */
export function isUserPid(pid: number): boolean {
  return pid >= 0 || pid === SpecialPid.NO_ROOT_SQUASH
}

/** The context of internal operations: root, no lock owner. */
export const ROOT_CTX: Ctx = {
  uid: 0,
  gid: 0,
  groups: [],
  pid: 0,
  lkOwner: '',
  client: '',
  time: undefined,
  signal: undefined,
  priority: 'client',
  lazy: false,
  guard: undefined,
}

/** A failed fop. Failures are expected results, so they are values and not exceptions. */
export interface Failure {
  readonly ok: false
  readonly errno: Errno
  readonly xdata?: Dict | undefined
  /** Of a change within one replica or disperse set, and removed above it. Absent: it may have been applied. */
  readonly outcome?: 'unsent' | 'rolled-back'
}

/** Marks the failure of a change that no brick has got. Returns a copy, because failures can be shared. */
export function unsent(failed: Failure): Failure {
  return { ...failed, outcome: 'unsent' }
}

export function failure(errno: Errno, xdata?: Dict): Failure {
  return { ok: false, errno, xdata }
}

interface Ok {
  readonly ok: true
  readonly xdata?: Dict | undefined
}

interface WithXdata {
  readonly xdata?: Dict | undefined
}

export interface OnLoc extends WithXdata {
  readonly loc: Loc
}
export interface OnFd extends WithXdata {
  readonly fd: Fd
}

/** Attributes of the parent before and after a change of its entries. */
export interface ParentIatts {
  readonly preparent: Iatt
  readonly postparent: Iatt
}
/** Attributes of the object before and after a change. */
export interface ChangeReply extends Ok {
  readonly prestat: Iatt
  readonly poststat: Iatt
}
export interface StatReply extends Ok {
  readonly stat: Iatt
}
/** A new or linked object. */
export interface EntryReply extends Ok, ParentIatts {
  readonly stat: Iatt
}
export interface ParentReply extends Ok, ParentIatts {}

export interface LookupReply extends Ok {
  readonly stat: Iatt
  readonly postparent: Iatt
}
export interface ReadlinkReply extends Ok {
  readonly stat: Iatt
  readonly target: string
}
export interface RenameReply extends Ok {
  readonly stat: Iatt
  readonly preoldparent: Iatt
  readonly postoldparent: Iatt
  readonly prenewparent: Iatt
  readonly postnewparent: Iatt
}
/**
 * Reference count on a write buffer. A translator that uses the buffer after replying calls
 * `keep()` first and `release()` when it is done. At zero the owner reuses the buffer.
 */
export interface Loan {
  keep(): void
  release(): void
}

export interface ReadReply extends Ok {
  /** Data; the reader owns it. */
  readonly data: Buffer
  readonly stat: Iatt
  /** No byte follows what was read. */
  readonly eof: boolean
  /**
   * The sole consumer of `data` may call this when it is finished, so that the buffer is reused.
   */
  readonly done?: (() => void) | undefined
}
export interface WriteReply extends ChangeReply {
  readonly written: number
}
export interface Statfs {
  readonly bsize: number
  readonly frsize: number
  readonly blocks: number
  readonly bfree: number
  readonly bavail: number
  readonly files: number
  readonly ffree: number
  readonly favail: number
  readonly fsid: bigint
  readonly flag: number
  readonly namemax: number
}
export interface StatfsReply extends Ok {
  readonly statfs: Statfs
}
export interface DictReply extends Ok {
  readonly dict: Dict
}

/** An entry of a directory. `offset` is the cookie at which the next entry follows. */
export interface Dirent {
  readonly name: string
  readonly ino: bigint
  readonly offset: bigint
  /** DT_*: 4 directory, 8 regular, 10 symlink, 0 unknown. */
  readonly type: number
}
export interface DirentPlus extends Dirent {
  /** Empty if unknown; the caller must then look up the entry. */
  readonly stat: Iatt
  /** st_mode on the brick, for entries whose `stat` has been withheld. */
  readonly mode?: number | undefined
  readonly dict?: Dict | undefined
  /** Monotonic time of the request to the brick, if earlier than that of the whole reply. */
  readonly askedAt?: number | undefined
}
export interface ReaddirReply extends Ok {
  readonly entries: readonly Dirent[]
  /** Nothing follows the last entry. */
  readonly eof: boolean
  /** The listing has skipped a subvolume that is down, and will end with ENOTCONN. */
  readonly isPartial?: boolean
}
export interface ReaddirpReply extends ReaddirReply {
  readonly entries: readonly DirentPlus[]
  /** Monotonic time of the request to the brick, if the entries were prefetched. */
  readonly askedAt?: number | undefined
}

export interface Flock {
  /** LockType. */
  readonly type: number
  readonly whence: number
  readonly start: bigint
  /** 0 = to the end of the file. */
  readonly len: bigint
  readonly pid: number
  readonly lkOwner: string
}
/** Lock commands of lk and inodelk (glusterfs-fops.h `GF_LK_*`). */
export const LockCommand = { GETLK: 0, SETLK: 1, SETLKW: 2 } as const
export const LockType = { RDLCK: 0, WRLCK: 1, UNLCK: 2 } as const
/** True for an lk that acquires a lock if it succeeds. */
export function takesLock({ command, flock }: FopArgs['lk']): boolean {
  return command !== LockCommand.GETLK && flock.type !== LockType.UNLCK
}
/** entrylk commands (`ENTRYLK_*`). */
export const EntrylkCommand = { LOCK: 0, UNLOCK: 1, LOCK_NB: 2 } as const
export const EntrylkType = { RDLCK: 0, WRLCK: 1 } as const

export interface LkReply extends Ok {
  readonly flock: Flock
}
export interface RchecksumReply extends Ok {
  readonly flags: number
  readonly weak: number
  readonly strong: Buffer
}
export interface SeekReply extends Ok {
  readonly offset: number
}
export interface CopyReply extends Ok {
  readonly copied: number
  readonly stat: Iatt
  readonly prestat: Iatt
  readonly poststat: Iatt
}
/** How xattrop combines a value with the stored one (`GF_XATTROP_*`). */
export const Xattrop = {
  ADD_ARRAY: 0,
  ADD_ARRAY64: 1,
  OR_ARRAY: 2,
  AND_ARRAY: 3,
  GET_AND_SET: 4,
  ADD_ARRAY_WITH_DEFAULT: 5,
  ADD_ARRAY64_WITH_DEFAULT: 6,
} as const

export interface Lease {
  readonly cmd: number
  readonly type: number
  readonly id: Gfid
  readonly flags: number
}
export interface ActiveLock {
  readonly flock: Flock
  readonly client: string
  readonly flags: number
}

interface LockArgs {
  /** Lock domain: a name space of its own per inode. */
  readonly domain: string
  readonly command: number
  readonly flock: Flock
}
interface EntrylkArgs {
  readonly domain: string
  /** undefined = the whole directory. */
  readonly name: string | undefined
  readonly command: number
  readonly type: number
}

interface KernelHeld {
  /**
   * The kernel has the content or listing cached, and the caller has opened the unchanged object
   * before. open-behind may defer the open. Never sent on the wire.
   */
  readonly kernelHeld?: boolean | undefined
}

/**
 * Arguments and contract of each fop. `mode` is st_mode, `umask` is the caller's, and offsets and
 * sizes are in bytes. An `f…` fop is its namesake on an fd, and works after the last unlink.
 */
export interface FopArgs {
  /**
   * Resolves an entry (`pargfid`, `name`), or a gfid if `name` is ''. The keys of xdata request
   * xattrs; `gfid-req` supplies a gfid for an object that has none. ENOENT for a missing entry,
   * ESTALE for a missing gfid or parent. Cluster: record where the file is and which children are
   * readable, since later fops rely on that; EIO if the children disagree on gfid or type.
   */
  lookup: OnLoc & {
    /**
     * The lookup is by gfid, and precedes a read-only open or an opendir. md-cache may serve it from
     * a recent listing. Never sent on the wire.
     */
    readonly opening?: boolean | undefined
  }
  /** Returns the attributes. Cluster: EIO if no child is readable (split-brain). */
  stat: OnLoc
  fstat: OnFd
  /** Checks `mask` (R_OK, W_OK, X_OK) for the caller. EACCES. */
  access: OnLoc & { readonly mask: number }
  /** Returns a symlink's target, up to `size` bytes. EINVAL for another file type. */
  readlink: OnLoc & { readonly size: number }
  /**
   * Creates a file or special file. Like mkdir, symlink and create, it takes the new gfid from
   * `gfid-req` in xdata. EEXIST, ENOTDIR, ENAMETOOLONG. Cluster: use the same gfid on every child,
   * and serialize with other entry fops on the name.
   */
  mknod: OnLoc & {
    readonly mode: number
    readonly rdev: number
    readonly umask: number
    /** From a brick's batch: the new file's attributes and content. Never sent on the wire. */
    readonly whole?: WholeFile | undefined
  }
  /** Creates a directory; see mknod. Distribute creates it on every subvolume, with a layout. */
  mkdir: OnLoc & { readonly mode: number; readonly umask: number }
  /** Creates a symlink to `target`; see mknod. */
  symlink: OnLoc & { readonly target: string; readonly umask: number }
  /**
   * Creates a regular file and opens it as `fd`; see mknod and open. Without O_EXCL it may open an
   * existing file, so the reply's gfid can differ from `gfid-req`.
   */
  create: OnLoc & {
    readonly fd: Fd
    readonly flags: number
    readonly mode: number
    readonly umask: number
  }
  /** Adds the hard link `newloc` to the inode `oldloc`. EEXIST, EMLINK, EPERM for a directory. */
  link: WithXdata & { readonly oldloc: Loc; readonly newloc: Loc }
  /**
   * Removes an entry; open fds keep the file alive. ENOENT, EISDIR. linkto.ts defines conditions in
   * xdata. Cluster: at the last link, also remove linkto files and other parts of the file.
   */
  unlink: OnLoc & { readonly xflags: number }
  /**
   * Removes an empty directory. ENOTEMPTY, ENOTDIR. Cluster: it must be empty on every child, and a
   * failure must leave it usable.
   */
  rmdir: OnLoc & { readonly xflags: number }
  /**
   * Moves `oldloc` to `newloc`, replacing any target and keeping the gfid. ENOENT, ENOTEMPTY,
   * EISDIR, ENOTDIR, EINVAL for a move into itself. rename-terms.ts defines conditions in xdata.
   * Cluster: lock both entries in a fixed order, and never lose the source on failure.
   */
  rename: WithXdata & { readonly oldloc: Loc; readonly newloc: Loc }
  /**
   * Opens a file as `fd`. The caller creates the fd, binds it on success and unrefs it to close.
   * EISDIR. Cluster: O_TRUNC is a data change, and the fd must stay usable on a child that was down
   * or to which the file migrates.
   */
  open: OnLoc & {
    readonly fd: Fd
    readonly flags: number
  } & KernelHeld
  /** Opens a directory as `fd`; see open. ENOTDIR. xdata may request a lease (names-lease.ts). */
  opendir: OnLoc & {
    readonly fd: Fd
  } & KernelHeld
  /**
   * Reads up to `size` bytes; fewer at the end of the file. Cluster: retry on another readable
   * child after a failure, and fail with EIO rather than return stale data.
   */
  readv: OnFd & { readonly size: number; readonly offset: number; readonly flags: number }
  /**
   * Writes `data` at `offset`, or at the end of the file if `isAppend`. `written` may be short. The
   * data may be sent after the reply, so it must not change until `loan`, if any, is released.
   * EFBIG. Cluster: order overlapping writes identically on all children, and pass `inPlace` flags
   * with offsets that the translator has computed.
   */
  writev: OnFd & {
    readonly data: Buffer
    readonly offset: number
    readonly flags: number
    readonly loan?: Loan | undefined
  }
  /**
   * Sent for close(2). Releases the POSIX locks of `ctx.lkOwner` and reports delayed write errors.
   * It does not make data durable. Cluster: send it to every child that may hold locks.
   */
  flush: OnFd
  /**
   * Makes all acknowledged writes durable, and reports delayed write errors. `datasync` as in
   * fdatasync(2). Cluster: sync every child that has data of the file.
   */
  fsync: OnFd & { readonly datasync: boolean }
  /** Makes a directory's entries durable. Cluster: sync every child that has the directory. */
  fsyncdir: OnFd & { readonly datasync: boolean }
  /** Sets the size to `offset`. EISDIR, EFBIG. Cluster: order it with writes, like a write. */
  truncate: OnLoc & { readonly offset: number }
  ftruncate: OnFd & { readonly offset: number }
  /** Returns capacity and usage. Cluster: report usable space, without redundancy. */
  statfs: OnLoc
  /**
   * Sets the members of `stat` that `valid` (`SetAttr`) selects; use truncate for the size. EPERM.
   * Cluster: apply it to every child that has the inode.
   */
  setattr: OnLoc & {
    readonly stat: Iatt
    readonly valid: number
    /**
     * The fd that created the file, and that the caller will flush. write-behind may then reply
     * early, and report an error through that fd. Never sent on the wire.
     */
    readonly creator?: Fd | undefined
  }
  fsetattr: OnFd & { readonly stat: Iatt; readonly valid: number }
  /**
   * Sets every xattr in `dict`. EEXIST or ENODATA according to `flags` (`XattrFlag`). Cluster: as
   * setattr, and protect the translator's own xattrs from users.
   */
  setxattr: OnLoc & { readonly dict: Dict; readonly flags: number }
  fsetxattr: OnFd & { readonly dict: Dict; readonly flags: number }
  /**
   * Returns the xattr `name`, or all xattrs with their values if `name` is ''. ENODATA. Cluster:
   * merge virtual xattrs (pathinfo, node-uuid, lockinfo) over the children.
   */
  getxattr: OnLoc & { readonly name: string }
  fgetxattr: OnFd & { readonly name: string }
  /** Removes an xattr. ENODATA. Cluster: as setxattr. */
  removexattr: OnLoc & { readonly name: string }
  fremovexattr: OnFd & { readonly name: string }
  /**
   * Atomically combines each value of `dict` with the stored xattr by `op` (`Xattrop`), and returns
   * the new values. Not idempotent: do not retry it after an unknown outcome.
   */
  xattrop: OnLoc & { readonly op: number; readonly dict: Dict }
  fxattrop: OnFd & { readonly op: number; readonly dict: Dict }
  /**
   * Returns up to `size` bytes of entries after the cookie `offset` (0 to start). Cluster: list
   * each name once, and continue on the child that the cookie encodes (directory-offset.ts).
   */
  readdir: OnFd & { readonly size: number; readonly offset: bigint }
  /**
   * Like readdir, with attributes and the xattrs named by xdata's keys. Cluster: leave `stat` empty
   * unless it comes from a child that is authoritative for the entry.
   */
  readdirp: OnFd & { readonly size: number; readonly offset: bigint }
  /**
   * POSIX record lock, owned by `flock.lkOwner` and released by its flush. SETLK fails with EAGAIN
   * on a conflict; SETLKW waits, or fails with EDEADLK; GETLK returns the conflicting lock or UNLCK.
   * A request that fails leaves the owner's locks as they were.
   */
  lk: OnFd & { readonly command: number; readonly flock: Flock }
  /**
   * Internal byte-range lock in `domain`, owned by the connection and `ctx.lkOwner`, and released
   * by an unlock or a disconnect. SETLK fails with EAGAIN on a conflict. Cluster: block on children
   * only in index order, and release partial locks on failure. ARCHITECTURE.md has the lock order.
   */
  inodelk: OnLoc & LockArgs
  finodelk: OnFd & LockArgs
  /**
   * Internal lock on one name of a directory, or on all. LOCK_NB fails with EAGAIN; see inodelk.
   */
  entrylk: OnLoc & EntrylkArgs
  fentrylk: OnFd & EntrylkArgs
  /** Returns checksums of a range, which self-heal compares between replicas. */
  rchecksum: OnFd & { readonly offset: number; readonly length: number }
  /** Reserves space; FALLOC_FL_KEEP_SIZE in `flags` keeps the size. Cluster: as writev. */
  fallocate: OnFd & { readonly flags: number; readonly offset: number; readonly length: number }
  /** Punches a hole without changing the size. Cluster: as writev. */
  discard: OnFd & { readonly offset: number; readonly length: number }
  /** Zeroes a range, extending the file if needed. Cluster: as writev. */
  zerofill: OnFd & { readonly offset: number; readonly length: number }
  /** Returns the next offset of data (`what` 0) or of a hole (1). ENXIO beyond the last one. */
  seek: OnFd & { readonly offset: number; readonly what: number }
  /**
   * Server-side copy; `copied` may be short. After EOPNOTSUPP or EXDEV the caller reads and writes
   * instead, so a cluster translator may decline it.
   */
  copy_file_range: WithXdata & {
    readonly source: Fd
    readonly sourceOffset: number
    readonly target: Fd
    readonly targetOffset: number
    readonly length: number
    readonly flags: number
  }
  /** A message for the brick translator that `op` selects. Cluster: send it to every child. */
  ipc: WithXdata & { readonly op: number }
  /** Acquires or releases a GlusterFS file lease. A cluster translator may decline it. */
  lease: OnLoc & { readonly lease: Lease }
  /** Lists a file's POSIX locks on one brick, for lock migration. May be declined. */
  getactivelk: OnLoc
  /** Installs the locks that getactivelk returned. May be declined. */
  setactivelk: OnLoc & { readonly locks: readonly ActiveLock[] }
  /** Several fops in one request; see compound.ts. Optional even for a cluster translator. */
  compound: WithXdata & { readonly steps: readonly Step[] }
}

export interface FopReplies {
  lookup: LookupReply
  stat: StatReply
  fstat: StatReply
  access: Ok
  readlink: ReadlinkReply
  mknod: EntryReply
  mkdir: EntryReply
  symlink: EntryReply
  create: EntryReply
  link: EntryReply
  unlink: ParentReply
  rmdir: ParentReply
  rename: RenameReply
  open: Ok
  opendir: Ok
  readv: ReadReply
  writev: WriteReply
  flush: Ok
  fsync: ChangeReply
  fsyncdir: Ok
  truncate: ChangeReply
  ftruncate: ChangeReply
  statfs: StatfsReply
  setattr: ChangeReply & {
    /** In an early reply, which has no `poststat`: its size, owner and mode. Must not be cached. */
    readonly expected?: Iatt | undefined
  }
  fsetattr: ChangeReply
  setxattr: Ok
  fsetxattr: Ok
  getxattr: DictReply
  fgetxattr: DictReply
  removexattr: Ok
  fremovexattr: Ok
  xattrop: DictReply
  fxattrop: DictReply
  readdir: ReaddirReply
  readdirp: ReaddirpReply
  lk: LkReply
  inodelk: Ok
  finodelk: Ok
  entrylk: Ok
  fentrylk: Ok
  rchecksum: RchecksumReply
  fallocate: ChangeReply
  discard: ChangeReply
  zerofill: ChangeReply
  seek: SeekReply
  copy_file_range: CopyReply
  ipc: Ok
  lease: Ok & { readonly lease: Lease }
  getactivelk: Ok & { readonly locks: readonly ActiveLock[] }
  setactivelk: Ok
  /** The replies of the steps that ran, in order: all succeeded but perhaps the last. */
  compound: Ok & { readonly replies: readonly Reply<PlainFop>[] }
}

export type FopName = keyof FopArgs
/** Every fop except `compound`. */
export type PlainFop = Exclude<FopName, 'compound'>

type StepOf<F extends PlainFop> = {
  readonly fop: F
  readonly args: FopArgs[F]
  /** Overrides the compound's context, for example to set a lock owner. */
  readonly ctx?: Ctx | undefined
}
/** One fop of a compound. */
export type Step = { [F in PlainFop]: StepOf<F> }[PlainFop]

export type Reply<F extends FopName> = FopReplies[F] | Failure
export type Fop<F extends FopName> = (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
export type Fops = { [F in FopName]: Fop<F> }

/** Every plain fop. Code that counts, times or watches fops sees a compound as its steps. */
export const FOP_NAMES = [
  'lookup',
  'stat',
  'fstat',
  'access',
  'readlink',
  'mknod',
  'mkdir',
  'symlink',
  'create',
  'link',
  'unlink',
  'rmdir',
  'rename',
  'open',
  'opendir',
  'readv',
  'writev',
  'flush',
  'fsync',
  'fsyncdir',
  'truncate',
  'ftruncate',
  'statfs',
  'setattr',
  'fsetattr',
  'setxattr',
  'fsetxattr',
  'getxattr',
  'fgetxattr',
  'removexattr',
  'fremovexattr',
  'xattrop',
  'fxattrop',
  'readdir',
  'readdirp',
  'lk',
  'inodelk',
  'finodelk',
  'entrylk',
  'fentrylk',
  'rchecksum',
  'fallocate',
  'discard',
  'zerofill',
  'seek',
  'copy_file_range',
  'ipc',
  'lease',
  'getactivelk',
  'setactivelk',
] as const satisfies readonly PlainFop[]

/** Open flags on the wire: Linux x86 values (glusterfs-fops.h `GF_O_*`). */
export const OpenFlag = {
  RDONLY: 0,
  WRONLY: 1,
  RDWR: 2,
  ACCMODE: 3,
  CREAT: 0o100,
  EXCL: 0o200,
  NOCTTY: 0o400,
  TRUNC: 0o1000,
  APPEND: 0o2000,
  NONBLOCK: 0o4000,
  DSYNC: 0o10000,
  DIRECT: 0o40000,
  LARGEFILE: 0o100000,
  DIRECTORY: 0o200000,
  NOFOLLOW: 0o400000,
  NOATIME: 0o1000000,
  SYNC: 0o4010000,
} as const

/** The ipc op by which a client registers the xattrs that it caches (`GF_IPC_TARGET_UPCALL`). */
export const IPC_UPCALL = 2

/** setxattr flags. */
export const XattrFlag = { CREATE: 1, REPLACE: 2 } as const
