/**
 * Open files and directories by FUSE handle, with the locks granted through each.
 */

import { type Ctx, type Errno, type Fd, type Flock, HeldLocks, LockType } from '@ashlar/core'
import type { DirectoryStream } from './directory-stream.ts'
import type { Node } from './nodes.ts'

/**
 * A file's state after a graph switch: `open` on the current graph; `disconnected` until its brick
 * returns and it is reopened; or `lost`, after which everything but release fails.
 */
export type ReopenState = 'open' | 'disconnected' | 'lost'

export interface OpenFile {
  readonly handle: number
  readonly node: Node
  /** An fd of the current graph. A graph switch replaces it. */
  fd: Fd
  /** The caller of the open: under root-squash only this user can reopen the file. */
  readonly opener: Ctx
  reopenState: ReopenState
  /** A write error from before a graph switch, until an fsync or close has reported it. */
  writeError: Errno | undefined
  /** Something was written through it since it was last flushed. */
  dirty: boolean
  /** The position of a directory listing. */
  stream: DirectoryStream | undefined
  /** The locks to reacquire after a graph switch. */
  readonly locks: HeldLocks
}

export class FileTable {
  readonly #byHandle = new Map<number, OpenFile>()
  /** Files that have locks. */
  readonly #locking = new Map<Node, Set<OpenFile>>()
  #next = 1

  get size(): number {
    return this.#byHandle.size
  }

  add(node: Node, fd: Fd, opener: Ctx): OpenFile {
    const file: OpenFile = {
      handle: this.#next++,
      node,
      fd,
      opener,
      reopenState: 'open',
      writeError: undefined,
      dirty: false,
      stream: undefined,
      locks: new HeldLocks(),
    }
    this.#byHandle.set(file.handle, file)
    node.opened += 1
    return file
  }

  /** Undefined for a handle that is not open on the graph in use. */
  get(handle: number): OpenFile | undefined {
    const file = this.#byHandle.get(handle)
    return file?.reopenState === 'open' ? file : undefined
  }

  /** True if the file is waiting for its brick to return. */
  isDisconnected(handle: number): boolean {
    return this.#byHandle.get(handle)?.reopenState === 'disconnected'
  }

  has(file: OpenFile): boolean {
    return this.#byHandle.get(file.handle) === file
  }

  /** Closes: the fd loses this reference. */
  remove(handle: number): void {
    const file = this.#byHandle.get(handle)
    if (file === undefined) return
    this.#byHandle.delete(handle)
    this.unlocked(file)
    file.node.opened -= 1
    file.fd.unref()
  }

  /** Records a granted lock or unlock request. */
  granted(file: OpenFile, flock: Flock): void {
    if (!this.has(file)) return
    const { node } = file
    // Locks belong to the owner and the inode, so this replaces the range on its other fds too.
    const unlock = { ...flock, type: LockType.UNLCK }
    this.#change(node, locks => locks.granted(unlock))
    if (flock.type === LockType.UNLCK) return
    file.locks.granted(flock)
    const locking = this.#locking.get(node)
    if (locking === undefined) this.#locking.set(node, new Set([file]))
    else locking.add(file)
  }

  /** Closing any fd of a node releases all of the owner's locks on it. */
  closed(node: Node, lkOwner: string): void {
    this.#change(node, locks => locks.closed(lkOwner))
  }

  /** The file has no locks any more. */
  unlocked(file: OpenFile): void {
    const locking = this.#locking.get(file.node)
    if (locking?.delete(file) === true && locking.size === 0) this.#locking.delete(file.node)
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
