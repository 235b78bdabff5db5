/** OpenFiles: the subvolume on which each fd is open, and its POSIX locks, so that both can follow a migration. */

import {
  type ContextKey,
  type Ctx,
  Dict,
  Errno,
  type Failure,
  type Fd,
  type Flock,
  HeldLocks,
  type Inode,
  inodeLoc,
  LockCommand,
  LockType,
  type Log,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import { LOCK_MOVABLE, onBehalfOf } from '@ashlar/formats'

/** Flags that would change the file if it were opened with them again. */
const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC

export const MOVABLE = new Dict().setInt(LOCK_MOVABLE, 1)

/** Sends a request for a recorded lock as its owner. */
export function lockAsOwner(
  on: Subvolume,
  fd: Fd,
  flock: Flock,
  command: number = LockCommand.SETLK,
  xdata = MOVABLE,
): Promise<Reply<'lk'>> {
  return on.lk(
    { ...ROOT_CTX, pid: flock.pid, lkOwner: flock.lkOwner },
    { fd, command, flock, xdata },
  )
}

export interface OpenFile {
  /** undefined once the fd is known to lead to a stub. */
  on: Subvolume | undefined
  /** The reopen in progress, shared by concurrent fops. */
  reopening: Promise<Failure | undefined> | undefined
  locks: HeldLocks | undefined
  /** The caller of the last lock request. */
  locker?: Ctx
  /** The destination of a migration, on which the fd is open too. A second open would drop its locks. */
  ahead?: Subvolume | undefined
  /** The locks' bricks let no migration commit until this client has copied the locks. */
  isAwaited?: boolean
  /** The destination that has these copies. */
  copiedTo?: Subvolume | undefined
}

export class OpenFiles {
  readonly #key: ContextKey<OpenFile>
  readonly #log: Log

  constructor(key: ContextKey<OpenFile>, log: Log) {
    this.#key = key
    this.#log = log
  }

  opened(fd: Fd, on: Subvolume | undefined): void {
    this.#key.set(fd, { on, reopening: undefined, locks: undefined })
  }

  /** The subvolume on which one of the inode's fds is open. */
  subvolumeOf(inode: Inode): Subvolume | undefined {
    return [...inode.fds].map(fd => this.#key.get(fd)?.on).find(on => on !== undefined)
  }

  openOn(inode: Inode, child: Subvolume): Fd[] {
    return [...inode.fds].filter(fd => this.#key.get(fd)?.on === child)
  }

  /** Anonymous fds are usable everywhere. */
  isUsableOn(fd: Fd, child: Subvolume): boolean {
    const file = this.#key.get(fd)
    return file === undefined || file.on === child
  }

  /** Forces a reopen even if the file has since migrated back to the same subvolume. */
  leadsToStub(fd: Fd, child: Subvolume): void {
    const file = this.#key.get(fd)
    if (file?.on === child) file.on = undefined
  }

  /** Opens `fd` on `child` and takes its locks there. `confirm` fails unless `child` has the file. */
  async reopen(
    ctx: Ctx,
    fd: Fd,
    child: Subvolume,
    confirm: () => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const file = this.#key.get(fd)
    while (file?.reopening !== undefined) await file.reopening
    if (file === undefined || file.on === child || fd.references === 0) return undefined
    fd.ref()
    const open = async (): Promise<Failure | undefined> =>
      (this.#lacksLocks(fd, file, child) ? await confirm() : undefined) ??
      this.#open(ctx, fd, file, child)
    file.reopening = open().finally(() => {
      file.reopening = undefined
      fd.unref()
    })
    return file.reopening
  }

  /** Records a granted lock or unlock. A POSIX lock belongs to its owner and the file, not to one fd. */
  granted(ctx: Ctx, fd: Fd, flock: Flock): void {
    const unlock = { ...flock, type: LockType.UNLCK }
    for (const other of fd.inode.fds) this.#key.get(other)?.locks?.granted(unlock)
    const file = this.#key.get(fd)
    if (file === undefined) return
    file.locker = ctx
    // On Ashlar's bricks the client moves its POSIX locks. GlusterFS's lock-migration moves them itself.
    if (flock.type !== LockType.UNLCK) file.isAwaited = file.on?.capabilities().isAshlar === true
    file.locks ??= new HeldLocks()
    file.locks.granted(flock)
  }

  /** A flush ends all of the owner's locks on the file. */
  flushed(fd: Fd, lkOwner: string): void {
    for (const other of fd.inode.fds) this.#key.get(other)?.locks?.closed(lkOwner)
  }

  /** The next graph takes over the fd's locks. */
  surrendered(fd: Fd): void {
    const file = this.#key.get(fd)
    if (file !== undefined) file.locks = undefined
  }

  locksOf(fd: Fd): Flock[] {
    return this.#key.get(fd)?.locks?.locks() ?? []
  }

  /** Opens a locked fd on the destination of a migration that has not committed yet. */
  async openAhead(fd: Fd, destination: Subvolume): Promise<Failure | undefined> {
    const file = this.#key.get(fd)
    while (file?.reopening !== undefined) await file.reopening
    if (file === undefined || file.ahead === destination || file.on === destination)
      return undefined
    file.reopening = openOn(file.locker ?? ROOT_CTX, fd, destination).then(failed => {
      file.reopening = undefined
      if (failed === undefined) file.ahead = destination
      return failed
    })
    return file.reopening
  }

  /** The fd's locks are on this destination too. Undefined: they have been released there. */
  copied(fd: Fd, destination: Subvolume | undefined): void {
    const file = this.#key.get(fd)
    if (file !== undefined) file.copiedTo = destination
  }

  /** The migration has ended. The next one may create another file on that destination. */
  forgetAhead(fd: Fd): void {
    const file = this.#key.get(fd)
    if (file !== undefined) file.ahead = undefined
  }

  /** True if a migration to `child` would have had to copy the fd's locks, and none has. */
  #lacksLocks(fd: Fd, file: OpenFile, child: Subvolume): boolean {
    return file.isAwaited === true && file.copiedTo !== child && this.locksOf(fd).length > 0
  }

  async #open(ctx: Ctx, fd: Fd, file: OpenFile, child: Subvolume): Promise<Failure | undefined> {
    const failed = file.ahead === child ? undefined : await openOn(ctx, fd, child)
    if (failed !== undefined) return failed
    // The file has moved without its locks, so the source had released them, and a rival may have come and gone.
    if (this.#lacksLocks(fd, file, child)) {
      fd.lockLost = true
      file.locks = undefined
      this.#log.warning(
        'a lock is lost, because its file has migrated while this client was away',
        {
          path: fd.inode.path(),
        },
      )
    }
    for (const flock of this.locksOf(fd)) {
      const locked = await lockAsOwner(child, fd, flock)
      if (locked.ok) continue
      if (locked.errno === Errno.ENOTCONN) return locked
      if (child.capabilities().isAshlar) fd.lockLost = true
      this.#log.warning('a lock could not be taken on the destination of a migrated file', {
        path: fd.inode.path(),
        errno: locked.errno,
      })
    }
    file.on = child
    file.copiedTo = undefined
    return undefined
  }
}

async function openOn(ctx: Ctx, fd: Fd, child: Subvolume): Promise<Failure | undefined> {
  const args = { loc: inodeLoc(fd.inode), fd, flags: fd.flags & ~ONCE_ONLY }
  // As root, because the mode may have changed since the open; as the caller where root is squashed.
  let reply = await child.open({ ...ROOT_CTX, groups: onBehalfOf(ctx) }, args)
  if (!reply.ok && reply.errno === Errno.EACCES) reply = await child.open(ctx, args)
  return reply.ok ? undefined : reply
}
