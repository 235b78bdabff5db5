/**
 * Open files and directories by FUSE handle, with the locks granted through each.
 */

import {
  type Ctx,
  Errno,
  type Fd,
  type Flock,
  HeldLocks,
  type Inode,
  LockType,
  OpenFlag,
} from '@ashlar/core'
import type { Ledger } from './succession/ledger.ts'
import type { DirectoryStream } from './directory-stream.ts'
import type { LeafOrder } from './listing-offsets.ts'
import { foldGfid, type Node } from './nodes.ts'
import type { ReopenState } from './succession/saved-mount.ts'

export interface OpenFile {
  readonly handle: number
  readonly node: Node
  /** An fd of the current graph. A graph switch replaces it. */
  fd: Fd
  /** The caller of the open: under root-squash only this user can reopen the file. */
  readonly opener: Ctx
  reopenState: ReopenState
  /** The bridge's own fsync. It may record a write error, so the program's fsync and close wait for it. */
  syncing: Promise<unknown> | undefined
  /** Something was written through it since it was last flushed. */
  dirty: boolean
  /** The flushes in progress. Their writes can still fail, although `dirty` is no longer set. */
  flushing: number
  /** The end of the last one. That of a killed program can outlast the file's RELEASE. */
  lastFlush: Promise<unknown> | undefined
  /** With `recover`: the number of acknowledged changes, and how many of them the bricks are known to have. */
  acknowledged: number
  flushed: number
  /** A crash has lost writes or locks of the file. Every write, fsync and close fails. */
  damaged: boolean
  /** The position of a directory listing. */
  stream: DirectoryStream | undefined
  /** After a graph switch: the leaves for which the kernel's next offset is encoded. */
  listedOn: LeafOrder | undefined
  /** A new graph knows no name of the file. This is its `directoryKeyOf` on the previous graph, or 0. */
  directoryKey: number
  /** The locks to reacquire after a graph switch. */
  readonly locks: HeldLocks
}

export function isWritable({ flags }: { readonly flags: number }): boolean {
  return (flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY
}

/** True if the file's pages must survive its deletion, because they are all that a deferred open can still read. */
export function dependsOnPages({ fds }: Inode): boolean {
  return [...fds].some(fd => fd.isDeferred) && ![...fds].some(isWritable)
}

/** The error that the file's next fsync will report. */
export function pendingError({ fd }: OpenFile): Errno | undefined {
  return fd.writeError?.errno ?? (fd.writesLost ? Errno.EIO : undefined)
}

/** The folded gfid of the file's directory, which fits the ledger. 0 if it is unknown. */
export function directoryKeyOf({ node, directoryKey }: OpenFile): number {
  const parent = node.inode.firstDentry?.parent
  return parent === undefined ? directoryKey : foldGfid(parent.gfid)
}

export class FileTable {
  readonly #byHandle = new Map<number, OpenFile>()
  /** Files that have locks. */
  readonly #locking = new Map<Node, Set<OpenFile>>()
  /** Files that a graph switch has lost with their locks. */
  readonly #lostLocks = new Set<OpenFile>()
  /** Set on a mount with `recover`. */
  ledger: Ledger | undefined
  nextHandle = 1

  get size(): number {
    return this.#byHandle.size
  }

  add(node: Node, fd: Fd, opener: Ctx, handle = this.nextHandle++): OpenFile {
    const file: OpenFile = {
      handle,
      node,
      fd,
      opener,
      reopenState: 'open',
      syncing: undefined,
      dirty: false,
      flushing: 0,
      lastFlush: undefined,
      acknowledged: 0,
      flushed: 0,
      damaged: false,
      stream: undefined,
      listedOn: undefined,
      directoryKey: 0,
      locks: new HeldLocks(),
    }
    this.#byHandle.set(file.handle, file)
    node.opened += 1
    this.record(file)
    return file
  }

  /** Call it after a change of the file's state or locks, and before the reply. */
  record(file: OpenFile): void {
    if (this.ledger !== undefined && this.has(file)) this.ledger.putFile(file)
  }

  /** Call it before the reply to a change that write-behind may still hold. */
  acknowledge(file: OpenFile): void {
    if (this.ledger === undefined) return
    file.acknowledged += 1
    if (file.acknowledged === file.flushed + 1) this.record(file)
  }

  /** A flush or fsync has succeeded. `acknowledged` is the count from before it was sent. */
  markFlushed(file: OpenFile, acknowledged: number): void {
    if (acknowledged <= file.flushed) return
    file.flushed = acknowledged
    this.record(file)
  }

  /** Undefined for a handle that is not open on the graph in use. */
  get(handle: number): OpenFile | undefined {
    const file = this.#byHandle.get(handle)
    return file?.reopenState === 'open' ? file : undefined
  }

  /** The files that wait for their bricks before they can be opened on the current graph. */
  disconnected(): OpenFile[] {
    return [...this].filter(({ reopenState }) => reopenState === 'disconnected')
  }

  isLost(handle: number): boolean {
    return this.#byHandle.get(handle)?.reopenState === 'lost'
  }

  /** The error for a handle that `get` does not return. */
  errorOf(handle: number): Errno {
    const file = this.#byHandle.get(handle)
    if (file?.damaged === true) return Errno.EIO
    return file?.reopenState === 'disconnected' ? Errno.ENOTCONN : Errno.EBADF
  }

  has(file: OpenFile): boolean {
    return this.#byHandle.get(file.handle) === file
  }

  /** Closes: the fd loses this reference. */
  remove(handle: number): void {
    const file = this.#byHandle.get(handle)
    if (file === undefined) return
    this.#byHandle.delete(handle)
    this.#lostLocks.delete(file)
    this.ledger?.dropFile(handle)
    this.unlocked(file)
    file.node.opened -= 1
    file.fd.unref()
  }

  /** Records a granted lock or unlock request. */
  granted(file: OpenFile, flock: Flock): void {
    if (!this.has(file)) return
    const { node } = file
    if (flock.type !== LockType.UNLCK) {
      // First, so that the ledger shows a lock throughout a conversion.
      file.locks.granted(flock)
      this.#locking.set(node, (this.#locking.get(node) ?? new Set<OpenFile>()).add(file))
      this.record(file)
    }
    // Locks belong to the owner and the inode, so this replaces the range on its other fds too.
    const unlock = { ...flock, type: LockType.UNLCK }
    this.#change(node, locks => locks.granted(locks === file.locks ? flock : unlock))
  }

  /** The open files through which the mount holds locks on a node. */
  lockersOf(node: Node): OpenFile[] {
    return [...(this.#locking.get(node) ?? [])]
  }

  locksOn(node: Node): Flock[] {
    return this.lockersOf(node).flatMap(({ locks }) => locks.locks())
  }

  /** Closing any fd of a node releases all of the owner's locks on it. */
  closed(node: Node, lkOwner: string): void {
    this.#change(node, locks => locks.closed(lkOwner))
  }

  /** The file cannot be opened on the current graph. */
  lost(file: OpenFile): void {
    if (file.locks.size > 0 && this.has(file)) this.#lostLocks.add(file)
    this.unlocked(file)
  }

  /**
   * The kernel writes cached pages through any handle of the file, whichever program has changed them.
   * Returns the files whose locks must therefore hold, or undefined if one has been lost.
   */
  lockersOfPages({ node, fd }: OpenFile): OpenFile[] | undefined {
    if (!node.locked) return []
    for (const other of fd.inode.fds) if (other.lockLost) return undefined
    for (const other of this.#lostLocks) if (other.node === node) return undefined
    return this.lockersOf(node)
  }

  /** The file has no locks any more. */
  unlocked(file: OpenFile): void {
    const locking = this.#locking.get(file.node)
    if (locking?.delete(file) === true && locking.size === 0) this.#locking.delete(file.node)
    this.record(file)
  }

  #change(node: Node, change: (locks: HeldLocks) => void): void {
    for (const file of this.#locking.get(node) ?? []) {
      change(file.locks)
      if (file.locks.size === 0) this.unlocked(file)
    }
  }

  *[Symbol.iterator](): IterableIterator<OpenFile> {
    yield* this.#byHandle.values()
  }
}
