/**
 * FdTable: the open files of one client. As in GlusterFS, a new fd gets the lowest free number from
 * 0 (libglusterfs/src/fd.c). Each uses a descriptor of the brick process, which `FilesShare`
 * rations.
 */

import { assert, type Fd } from '@ashlar/core'

/**
 * A client opens a file again before it closes the old descriptor, so reopens may exceed the limit
 * by this many.
 */
const REOPEN_RESERVE = 64

/**
 * The open file limit shared by all clients of a brick. A client may hold as many as remain free:
 * one client gets half, two get a third each, and some are always left for the next.
 */
export class FilesShare {
  #left: number

  constructor(max: number) {
    this.#left = max
  }

  get left(): number {
    return this.#left
  }

  take(count = 1): void {
    this.#left -= count
  }

  give(count: number): void {
    this.#left += count
  }
}

export class FdTable {
  readonly #fds: (Fd | undefined)[] = []
  /** No lower number is free. */
  #lowest = 0
  readonly #open = new Set<Fd>()
  readonly #share: FilesShare

  constructor(share: FilesShare) {
    this.#share = share
  }

  get size(): number {
    return this.#open.size
  }

  /** This client's current limit. */
  get max(): number {
    return Math.floor((this.#open.size + this.#share.left) / 2)
  }

  /**
   * A reopen does not count against the client's own limit. It replaces a descriptor of the
   * client's previous connection, for which that limit has been checked.
   */
  isFull(isReopen = false): boolean {
    return this.#share.left <= (isReopen ? -REOPEN_RESERVE : this.#open.size)
  }

  /** The number that the next fd gets. */
  get firstFree(): number {
    let number = this.#lowest
    while (this.#fds[number] !== undefined) number += 1
    return number
  }

  /** Open files by their numbers, in order. */
  *[Symbol.iterator](): IterableIterator<[number, Fd]> {
    for (const [number, fd] of this.#fds.entries()) if (fd !== undefined) yield [number, fd]
  }

  /** Adds the fd and returns its number; undefined if the table is full. */
  add(fd: Fd, isReopen = false): number | undefined {
    if (this.isFull(isReopen)) return undefined
    const number = this.firstFree
    this.#fds[number] = fd
    this.#lowest = number + 1
    this.#open.add(fd)
    this.#share.take()
    return number
  }

  has(fd: Fd): boolean {
    return this.#open.has(fd)
  }

  get(number: number): Fd | undefined {
    return this.#fds[number]
  }

  /** Removes the fd. The caller must drop the table's reference. */
  remove(number: number): Fd | undefined {
    const fd = this.#fds[number]
    if (fd === undefined) return undefined
    this.#fds[number] = undefined
    this.#open.delete(fd)
    this.#share.give(1)
    if (number < this.#lowest) this.#lowest = number
    return fd
  }

  /** Removes and returns all fds. */
  clear(): Fd[] {
    const all = this.#fds.filter(fd => fd !== undefined)
    assert(all.length === this.#open.size, 'the share gets back every descriptor that it has given')
    this.#fds.length = 0
    this.#lowest = 0
    this.#share.give(this.#open.size)
    this.#open.clear()
    return all
  }
}
