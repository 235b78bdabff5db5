/**
 * ListedDirectories: merges the attributes of subdirectories from the listings of all subvolumes on
 * one fd. If all subvolumes agree, the result is equivalent to a lookup. Otherwise the reader must
 * look the directory up, which also heals it.
 */

import type { ContextKey, Dict, DirentPlus, Fd, Iatt } from '@ashlar/core'
import { mergeDirectoryStats } from '../directories/directory-stats.ts'

/**
 * Subdirectories per fd that are waiting for the entries of further subvolumes. More are not
 * tracked.
 */
const WAITING_MAX = 20_000

/** A subdirectory as one subvolume lists it. */
export interface ListedEntry {
  /** The subvolume's position among the children. */
  readonly index: number
  readonly entry: DirentPlus
  /** When the listing was requested (monotonic). */
  readonly askedAt: number
}

/** The merged attributes. None of them was requested before `askedAt`. */
export interface WholeDirectory {
  readonly stat: Iatt
  readonly dict: Dict | undefined
  readonly askedAt: number
}

export type WaitingEntries = Map<string, (ListedEntry | undefined)[]>

export class ListedDirectories {
  readonly #count: number
  /** The MDS xattr. It is nonzero while other subvolumes may lack a change. */
  readonly #mdsKey: () => string
  readonly #fds: ContextKey<WaitingEntries>

  constructor(count: number, mdsKey: () => string, fds: ContextKey<WaitingEntries>) {
    this.#count = count
    this.#mdsKey = mdsKey
    this.#fds = fds
  }

  /** Adds one subvolume's entry. The last one returns the merged attributes, if all agree. */
  add(fd: Fd, copy: ListedEntry): WholeDirectory | undefined {
    const waiting = this.#fds.obtain(fd, () => new Map())
    const { name } = copy.entry
    const places = waiting.get(name) ?? Array.from({ length: this.#count }, () => undefined)
    places[copy.index] = copy
    const copies = places.filter(place => place !== undefined)
    if (copies.length < this.#count) {
      if (waiting.size < WAITING_MAX) waiting.set(name, places)
      return undefined
    }
    waiting.delete(name)
    return this.#whole(copies)
  }

  #whole(copies: readonly ListedEntry[]): WholeDirectory | undefined {
    const mdsKey = this.#mdsKey()
    const [leader, ...others] = copies
      .map(({ entry }) => entry)
      .filter(({ dict }) => dict?.has(mdsKey) === true)
    if (leader === undefined || others.length > 0) return undefined
    if (leader.dict?.getBytes(mdsKey)?.every(byte => byte === 0) !== true) return undefined
    const stats = copies.map(({ entry }) => entry.stat)
    if (!stats.every(stat => isSame(stat, leader.stat))) return undefined
    leader.dict.delete(mdsKey)
    return {
      stat: mergeDirectoryStats(stats, leader.stat),
      dict: leader.dict,
      askedAt: Math.min(...copies.map(({ askedAt }) => askedAt)),
    }
  }
}

function isSame(one: Iatt, other: Iatt): boolean {
  return (
    !one.isEmpty &&
    one.isDirectory &&
    one.gfid === other.gfid &&
    one.mode === other.mode &&
    one.uid === other.uid &&
    one.gid === other.gid
  )
}
