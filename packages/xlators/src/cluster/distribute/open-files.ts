/** OpenFiles: the subvolume on which each fd is open, and its POSIX locks, so that both can follow a migration. */

import {
  type ContextKey,
  type Ctx,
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
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'

/** Flags that would change the file if it were opened with them again. */
const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC

export interface OpenFile {
  /** undefined once the fd is known to lead to a stub. */
  on: Subvolume | undefined
  /** The reopen in progress, shared by concurrent fops. */
  reopening: Promise<Failure | undefined> | undefined
  locks: HeldLocks | undefined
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

  /** Opens `fd` on `child` and takes its locks there. */
  async reopen(ctx: Ctx, fd: Fd, child: Subvolume): Promise<Failure | undefined> {
    const file = this.#key.get(fd)
    while (file?.reopening !== undefined) await file.reopening
    if (file === undefined || file.on === child || fd.references === 0) return undefined
    fd.ref()
    file.reopening = this.#open(ctx, fd, file, child).finally(() => {
      file.reopening = undefined
      fd.unref()
    })
    return file.reopening
  }

  /** Moves every fd of a file now, while it still has a name. An fd that fails is retried at its next fop. */
  async reopenAll(ctx: Ctx, inode: Inode, child: Subvolume): Promise<void> {
    await Promise.all([...inode.fds].map(fd => this.reopen(ctx, fd, child)))
  }

  /** Records a granted lock or unlock. A POSIX lock belongs to its owner and the file, not to one fd. */
  granted(fd: Fd, flock: Flock): void {
    const unlock = { ...flock, type: LockType.UNLCK }
    for (const other of fd.inode.fds) this.#key.get(other)?.locks?.granted(unlock)
    const file = this.#key.get(fd)
    if (file === undefined) return
    file.locks ??= new HeldLocks()
    file.locks.granted(flock)
  }

  /** A flush ends all of the owner's locks on the file. */
  flushed(fd: Fd, lkOwner: string): void {
    for (const other of fd.inode.fds) this.#key.get(other)?.locks?.closed(lkOwner)
  }

  async #open(ctx: Ctx, fd: Fd, file: OpenFile, child: Subvolume): Promise<Failure | undefined> {
    const args = { loc: inodeLoc(fd.inode), fd, flags: fd.flags & ~ONCE_ONLY }
    // As root, because the mode may have changed since the open; as the caller where root is squashed.
    let reply = await child.open(ROOT_CTX, args)
    if (!reply.ok && reply.errno === Errno.EACCES) reply = await child.open(ctx, args)
    if (!reply.ok) return reply
    for (const flock of file.locks?.locks() ?? []) {
      const owner = { ...ROOT_CTX, pid: flock.pid, lkOwner: flock.lkOwner }
      const locked = await child.lk(owner, { fd, command: LockCommand.SETLK, flock })
      // Rebalance moves a locked file only with lock-migration, which takes the lock along itself.
      if (!locked.ok)
        this.#log.warning('a lock could not be taken on the destination of a migrated file', {
          path: args.loc.path,
          errno: locked.errno,
        })
    }
    file.on = child
    return undefined
  }
}
