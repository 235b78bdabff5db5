/**
 * Fd: an open file or directory inside a graph, with a context slot per translator.
 * Source: libglusterfs/src/fd.c.
 */

import { assert } from '../base/assert.ts'
import type { Failure } from './fops.ts'
import type { Inode } from './inode.ts'
import type { LockGuard } from './lock-guard.ts'

/** In the xdata of a nameless lookup: succeed for a file that is unlinked but still open. */
export const UNLINKED_LOOKUP = 'unlinked-lookup'

let serial = 0

export class Fd {
  #inode: Inode
  /** Open flags (OpenFlag). */
  flags: number
  readonly pid: number
  /**
   * An anonymous fd is open on no brick: bricks open by gfid for each request (wire fd number -2).
   */
  readonly anonymous: boolean
  readonly serial = ++serial
  /** By translator slot (`Graph` numbers them). Use a `ContextKey`. */
  readonly contexts: unknown[] = []
  /** A brick has created the file through this fd. */
  hasCreated = false
  /** One for each set that holds POSIX locks through this fd. There are two while the file migrates. */
  lockGuards: Set<LockGuard> | undefined = undefined
  /** Another program may have held one of its locks. Its writes, syncs and locks fail from then on. */
  lockLost = false
  /** open-behind has acknowledged the open, and no brick has the file open yet. */
  isDeferred = false
  /** A power failure has undone writes to the file. The next fsync fails, and clears this. */
  writesLost = false
  /** An acknowledged write to the file has failed. Each close fails until an fsync has, which clears this. */
  writeError: Failure | undefined = undefined
  #references = 1
  #onRelease: ((fd: Fd) => void) | undefined

  /** `onRelease` runs once, when the last reference is dropped (a graph passes it to its translators). */
  constructor(options: {
    inode: Inode
    flags: number
    pid: number
    anonymous?: boolean
    onRelease?: (fd: Fd) => void
  }) {
    this.#inode = options.inode
    this.flags = options.flags
    this.pid = options.pid
    this.anonymous = options.anonymous ?? false
    this.#onRelease = options.onRelease
  }

  get inode(): Inode {
    return this.#inode
  }

  /**
   * Moves the fd from its provisional inode to the one already in the table, after a create has
   * opened an existing file. Allowed only before `bind`.
   */
  moveTo(inode: Inode): this {
    assert(!this.#inode.fds.has(this), 'an fd that is bound changes its inode')
    this.#inode = inode
    return this
  }

  /** Takes over the errors that `earlier`, the same descriptor on the previous graph, has yet to report. */
  inheritErrors(earlier: Pick<Fd, 'writesLost' | 'writeError'>): this {
    this.writesLost ||= earlier.writesLost
    this.writeError ??= earlier.writeError
    return this
  }

  /** Puts the fd on its inode's list: the open has succeeded. */
  bind(): this {
    this.inode.addFd(this)
    return this
  }

  get references(): number {
    return this.#references
  }

  ref(): this {
    assert(this.#references > 0, 'ref of a released fd')
    this.#references += 1
    return this
  }

  unref(): void {
    assert(this.#references > 0, 'unref of a released fd')
    this.#references -= 1
    if (this.#references > 0) return
    this.inode.removeFd(this)
    const release = this.#onRelease
    this.#onRelease = undefined
    release?.(this)
  }

  /** Lets `using` drop one reference. */
  [Symbol.dispose](): void {
    this.unref()
  }
}
