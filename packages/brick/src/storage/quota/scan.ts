/**
 * Scan: counts a directory tree while clients change it. Each inode is counted once, by the scan or by
 * the first change that reaches it, and later changes apply as differences. The shared crawler does
 * not fit: it follows names, and would miss a directory that is renamed behind its position.
 */

import {
  errnoText,
  type Gfid,
  gfidText,
  haltOnAssertion,
  isBrickEntry,
  isInternalEntry,
  NULL_GFID,
  ROOT_GFID,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { directoryFd, isDirectory, isMissing, pagesOf } from '../disk.ts'
import type { Brick } from '../posix/brick.ts'
import type { Place } from '../posix/xattr-space.ts'
import { addUsage, noUsage, type Usage } from './protocol.ts'

/** Entries that are inspected before the brick serves its clients again. */
const SLICE_ENTRIES = 128
/** Unreadable objects that one scan names in the log. */
const LOGGED_MAX = 100
/** Inode numbers in one word of the bitmap; a word must be a small integer. */
const WORD_BITS = 30

export const ONE_DIRECTORY: Usage = Object.freeze({ bytes: 0, files: 0, directories: 1 })

/** The share of a non-directory, given its entry and attributes. */
export type UsageOf = (place: Place, stat: sys.Stat) => Usage

export class Scan {
  readonly usage: Usage = noUsage()
  hasLinks = false
  cancelled = false
  /** Files and directories that the disk has failed to return. */
  unreadable = 0
  readonly #brick: Brick
  readonly #usageOf: UsageOf
  readonly #queue: Gfid[] = []
  /** A sparse bitmap of the counted inode numbers. File systems allocate them in runs. */
  readonly #counted = new Map<number | bigint, number>()
  readonly #stat = new sys.Stat()

  constructor(brick: Brick, root: Gfid, usageOf: UsageOf) {
    this.#brick = brick
    this.#usageOf = usageOf
    const fd = directoryFd(brick, root)
    if (fd !== undefined && sys.fstat(fd, this.#stat) === 0) this.include(this.#stat.ino, root)
  }

  change(ino: number | bigint, before: Usage | undefined, after: Usage | undefined): void {
    if (this.#mark(ino, after !== undefined) && before !== undefined)
      addUsage(this.usage, before, -1)
    if (after !== undefined) addUsage(this.usage, after)
  }

  /** Counts and queues a directory, unless that has happened. */
  include(ino: number | bigint, gfid: Gfid): void {
    if (this.#mark(ino, true)) return
    addUsage(this.usage, ONE_DIRECTORY)
    if (gfid !== NULL_GFID) this.#queue.push(gfid)
  }

  /** Calls `finished` in the tick in which the usage is complete. */
  async run(finished: () => void): Promise<void> {
    while (!this.cancelled) {
      const next = this.#queue.pop()
      if (next === undefined) return finished()
      await this.#list(next).catch((error: unknown) => {
        haltOnAssertion(this.#brick.self.env, error)
        this.#skip(next, '.', (error as Error).message)
      })
    }
  }

  #skip(parent: Gfid, name: string, reason: string): void {
    if (++this.unreadable > LOGGED_MAX) return
    const directory = this.#brick.handles.pathOf(parent) ?? gfidText(parent)
    this.#brick.self.env.log.error('quota cannot count an object', { directory, name, reason })
  }

  async #list(gfid: Gfid): Promise<void> {
    await sys.nextTurn()
    const fd = this.cancelled ? undefined : directoryFd(this.#brick, gfid)
    if (fd === undefined) return
    for (const page of pagesOf(this.#brick, this.#brick.handles.directoryPath(fd, gfid))) {
      for (let at = 0; at < page.length; at += SLICE_ENTRIES) {
        this.#inspect(gfid, page.slice(at, at + SLICE_ENTRIES))
        if (page.length - at >= SLICE_ENTRIES) await this.#brick.throttle.turn(0)
        await sys.nextTurn()
        if (this.cancelled) return
      }
    }
  }

  #inspect(parent: Gfid, names: readonly string[]): void {
    const stat = this.#stat
    for (const name of names) {
      if (isBrickEntry(parent, name) || (parent === ROOT_GFID && isInternalEntry(name))) continue
      const fd = directoryFd(this.#brick, parent)
      if (fd === undefined) return
      const result = sys.statat(fd, name, stat)
      if (isMissing(result)) continue
      const place = { directoryFd: fd, name }
      if (result < 0) this.#skip(parent, name, errnoText(-result))
      else if (isDirectory(stat.mode)) this.include(stat.ino, this.#brick.storedGfid(place))
      else if (!this.#mark(stat.ino, true)) {
        // One link is the gfid handle.
        this.hasLinks ||= stat.nlink > 2
        addUsage(this.usage, this.#usageOf(place, stat))
      }
    }
  }

  /** Sets or clears an inode's bit, and returns its previous value. */
  #mark(ino: number | bigint, counted: boolean): boolean {
    const small = typeof ino === 'number'
    const key = small ? Math.floor(ino / WORD_BITS) : ino
    const bit = small ? 1 << (ino % WORD_BITS) : 1
    const word = this.#counted.get(key) ?? 0
    this.#counted.set(key, counted ? word | bit : word & ~bit)
    return (word & bit) !== 0
  }
}
