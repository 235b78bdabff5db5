/**
 * ListingProgress: the entries returned so far from an open directory. An offset is valid only on
 * the brick that issued it. If that brick disconnects, another lists from the start, skipping these
 * entries.
 */

import { decodeDirectoryOffset, type Dirent } from '@ashlar/core'
import { has } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'
import type { UnsyncedWrites } from './unsynced-writes.ts'

/** Names that are remembered for one listing, about 45 MB. A longer listing cannot fail over. */
const NAMES_MAX = 300_000

interface Returned {
  readonly name: string
  readonly previous: Returned | undefined
  /** The number of names up to here. */
  readonly count: number
}

type ListedSet = ChildSet & { readonly unsynced: UnsyncedWrites }

export class ListingProgress {
  readonly #set: ListedSet
  readonly #began: number
  /** The names that earlier bricks have returned, and the previous brick's progress. */
  readonly #earlier: ReadonlySet<string> | undefined
  readonly #before: ListingProgress | undefined
  /** By the offset that follows each. A reader that seeks back may have discarded a page, so the latest path counts. */
  #returned: Map<bigint, Returned> | undefined = new Map()

  private constructor(set: ListedSet, earlier?: ReadonlySet<string>, before?: ListingProgress) {
    this.#set = set
    this.#began = set.unsynced.serial
    this.#earlier = earlier
    this.#before = before
  }

  static begin(set: ListedSet): ListingProgress {
    return new ListingProgress(set)
  }

  /** True if the brick that issued `offset` has lost power during this listing, and may lack the remaining names. */
  isUndone(offset: bigint): boolean {
    const issuer = brickOfOffset(this.#set, offset)
    return issuer !== undefined && has(this.#set.unsynced.lostSince(this.#began), issuer)
  }

  /**
   * Starts another brick's listing that continues this one at `offset`; undefined if that offset is
   * unknown.
   */
  takeOver(offset: bigint): ListingProgress | undefined {
    const names = this.#upTo(offset)
    return names === undefined ? undefined : new ListingProgress(this.#set, names, this)
  }

  /**
   * True if this brick issued `offset`. A reader may seek back to an offset of the previous brick.
   */
  knows(offset: bigint): boolean {
    if (offset === 0n || this.#before === undefined || this.#returned === undefined) return true
    return this.#returned.has(offset)
  }

  /** Records the brick's entries that follow `from`; returns those that no earlier brick has returned. */
  record<E extends Dirent>(from: bigint, entries: readonly E[]): readonly E[] {
    let previous = this.#returned?.get(from)
    for (const { name, offset } of entries) {
      previous = { name, previous, count: (previous?.count ?? 0) + 1 }
      this.#returned?.set(offset, previous)
    }
    if (Math.max(this.#returned?.size ?? 0, previous?.count ?? 0) > NAMES_MAX)
      this.#returned = undefined
    const earlier = this.#earlier
    return earlier === undefined ? entries : entries.filter(({ name }) => !earlier.has(name))
  }

  #upTo(offset: bigint): Set<string> | undefined {
    let last = this.#returned?.get(offset)
    if (last === undefined) return this.#before && this.#before.#upTo(offset)
    const names = new Set(this.#earlier)
    for (; last !== undefined; last = last.previous) names.add(last.name)
    return names
  }
}

/**
 * The brick that has issued an offset; undefined for the start of the set. An offset means nothing to another
 * brick, which a new fd, a rewind or a late prefetch of the first page may have chosen.
 */
export function brickOfOffset({ self, children }: ChildSet, offset: bigint): number | undefined {
  const { leaves } = self.graph
  const { leaf, cookie } = decodeDirectoryOffset(offset, leaves.length)
  const name = leaves[leaf]
  if (cookie === 0n || name === undefined) return undefined
  return children.find(child => child.leaves.includes(name))?.index
}
