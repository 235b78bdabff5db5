/**
 * PartialListings: records which listings have skipped a subvolume that was down.
 *
 * An offset has no room for that fact, and a listing can continue on another fd: md-cache prefetches
 * through its own, and an NFS server opens the directory for each request. Such a listing counts as
 * partial if the directory's latest listing is, or if a subvolume before its position is down.
 */

import type { Fd, Inode } from '@ashlar/core'

export class PartialListings {
  readonly #childUp: readonly boolean[]
  readonly #byFd = new WeakMap<Fd, boolean>()
  readonly #directories = new WeakSet<Inode>()

  constructor(childUp: readonly boolean[]) {
    this.#childUp = childUp
  }

  /** A listing begins at offset 0. */
  begin(fd: Fd): void {
    this.#byFd.set(fd, false)
    this.#directories.delete(fd.inode)
  }

  /** The listing skips a subvolume. */
  add(fd: Fd): void {
    this.#byFd.set(fd, true)
    this.#directories.add(fd.inode)
  }

  /** `index`: the subvolume at which the listing continues. */
  has(fd: Fd, index: number): boolean {
    return this.#byFd.getOrInsertComputed(
      fd,
      () => this.#directories.has(fd.inode) || this.#childUp.slice(0, index).includes(false),
    )
  }
}
