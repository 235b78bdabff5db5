/**
 * Brick: resolves a request's gfids and fd numbers to inodes and fds of the graph below.
 */

import {
  type Ctx,
  type Env,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  gfidText,
  type Iatt,
  type Inode,
  type InodeTable,
  NULL_GFID,
  OpenFlag,
  type Subvolume,
  type XlatorSelf,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick as Storage } from '../storage/posix/brick.ts'
import type { UnsyncedFiles } from '../storage/posix/unsynced-files.ts'
import { EntryLoc, InodeLoc } from './brick-loc.ts'
import type { ServerOptions } from './options.ts'
import { syncOtherNames } from './other-names.ts'
import type { Session } from './session.ts'

/** Fd numbers up to this one request an anonymous fd. */
const FD_ANONYMOUS_MAX = -1
/** The flags of an anonymous fd. The client has checked the access mode. */
const ANONYMOUS_FLAGS = OpenFlag.RDWR | OpenFlag.LARGEFILE

/** `GF_O_SYNC` on the wire is Linux's O_DSYNC bit alone (rpc/xdr/src/glusterfs3.h). */
export function openFlagsFromWire(flags: number): number {
  return (flags & OpenFlag.DSYNC) === 0 ? flags : flags | OpenFlag.SYNC
}

export class Brick {
  readonly child: Subvolume
  readonly inodes: InodeTable
  readonly nameless: Storage['nameless'] | undefined
  readonly #self: XlatorSelf<ServerOptions>
  readonly #unsynced: UnsyncedFiles | undefined
  /** The storage, if it is on btrfs. */
  readonly #btrfs: Storage | undefined

  constructor(self: XlatorSelf<ServerOptions>, child: Subvolume, storage?: Storage) {
    this.#self = self
    this.#unsynced = storage?.unsynced
    this.#btrfs = storage !== undefined && sys.isOnBtrfs(storage.root) ? storage : undefined
    this.nameless = storage?.nameless
    this.child = child
    this.inodes = self.inodes
  }

  get env(): Env {
    return this.#self.env
  }

  /** A fresh fd for an open or create, not bound yet. */
  newFd(inode: Inode, flags: number, ctx: Ctx): Fd {
    return this.#self.openFd(inode, { flags, pid: ctx.pid })
  }

  /** Runs a fop on an object, once no crash can remove that any more. */
  onInode<R>(
    session: Session,
    gfid: Gfid,
    run: (loc: InodeLoc) => Promise<R>,
  ): Promise<R | Failure> {
    const settled = this.#unsynced?.wait(session.inward(gfid))
    if (settled === undefined) return this.onLock(session, gfid, run)
    return settled.then(isFree => (isFree ? this.onLock(session, gfid, run) : failure(Errno.EIO)))
  }

  /** Runs a lock request on an object. It changes nothing, and a failed unlock would leak the lock. */
  async onLock<R>(
    session: Session,
    gfid: Gfid,
    run: (loc: InodeLoc) => Promise<R>,
  ): Promise<R | Failure> {
    if (gfid === NULL_GFID) return failure(Errno.EINVAL)
    const loc = new InodeLoc(this.inodes, session.inward(gfid))
    try {
      return await run(loc)
    } finally {
      loc.release()
    }
  }

  /** Runs a fop on an entry. */
  async onEntry<R>(
    session: Session,
    pargfid: Gfid,
    name: string,
    run: (loc: EntryLoc) => Promise<R>,
  ): Promise<R | Failure> {
    const refusal = badEntry(pargfid, name)
    if (refusal !== undefined) return refusal
    const loc = new EntryLoc(this.inodes, session.inward(pargfid), name)
    try {
      return await run(loc)
    } finally {
      loc.release()
    }
  }

  /** Runs a fop that removes or replaces an entry, once no power failure can take its file's other names. */
  onRemovedEntry<R>(
    session: Session,
    pargfid: Gfid,
    name: string,
    run: (loc: EntryLoc) => Promise<R>,
  ): Promise<R | Failure> {
    const storage = this.#btrfs
    if (storage === undefined) return this.onEntry(session, pargfid, name, run)
    return this.onEntry(
      session,
      pargfid,
      name,
      async loc => (await syncOtherNames(storage, this.child, loc)) ?? run(loc),
    )
  }

  /** Runs a rename on its source, once no crash can remove an entry of that directory any more. */
  onOldEntry<R>(
    session: Session,
    pargfid: Gfid,
    name: string,
    run: (loc: EntryLoc) => Promise<R>,
  ): Promise<R | Failure> {
    const settled = this.#unsynced?.waitForEntries(session.inward(pargfid))
    if (settled === undefined) return this.onEntry(session, pargfid, name, run)
    return settled.then(isFree =>
      isFree ? this.onEntry(session, pargfid, name, run) : failure(Errno.EIO),
    )
  }

  /** Runs a fop on an open file, or on its gfid when the client has none open (fd −2 or −1). */
  async onFd<R>(
    session: Session,
    number: number,
    gfid: Gfid,
    run: (fd: Fd) => Promise<R>,
  ): Promise<R | Failure> {
    const fd = this.fdOf(session, number, gfid)
    if (typeof fd === 'number') return failure(fd)
    try {
      const settled = this.#unsynced?.wait(fd.inode.gfid)
      if (settled !== undefined && !(await settled)) return failure(Errno.EIO)
      return await run(fd)
    } finally {
      fd.unref()
    }
  }

  /** Returns a referenced fd, or an errno. */
  fdOf(session: Session, number: number, gfid: Gfid): Fd | Errno {
    if (number <= FD_ANONYMOUS_MAX) {
      if (gfid === NULL_GFID) return Errno.EINVAL
      return this.#self
        .anonymousFd(this.inodes.obtain(session.inward(gfid)), ANONYMOUS_FLAGS)
        .bind()
    }
    const fd = session.fds.get(number)
    if (fd !== undefined) return fd.ref()
    const request = { client: session.client, fd: number, gfid: gfidText(gfid) }
    this.#self.env.log.warning('a request names an fd that is not open', request)
    return Errno.EBADF
  }

  /** Links the loc's provisional inode, if any, after a lookup or create. */
  learn(loc: EntryLoc, stat: Iatt): void {
    loc.learn(stat.gfid, stat.type)
  }
}

/** EPERM for a name with a slash, as GlusterFS has it; EINVAL for names that lead elsewhere. */
export function badEntry(pargfid: Gfid, name: string): Failure | undefined {
  if (pargfid === NULL_GFID) return failure(Errno.EINVAL)
  if (name.includes('/')) return failure(Errno.EPERM)
  if (name === '' || name === '.' || name === '..') return failure(Errno.EINVAL)
  return undefined
}
