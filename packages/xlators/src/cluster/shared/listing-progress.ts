/**
 * ListingProgress: the entries returned so far from an open directory. An offset is valid only on
 * the brick that issued it. If that brick disconnects, another lists from the start, skipping these
 * entries.
 */

import { decodeDirectoryOffset, type Dirent } from '@ashlar/core'
import type { ChildSet } from './child-set.ts'

/** Names that are remembered for one listing, about 30 MB. A longer listing cannot fail over. */
const NAMES_MAX = 300_000

export class ListingProgress {
  /** The names that earlier bricks have returned, and the previous brick's progress. */
  readonly #earlier: ReadonlySet<string> | undefined
  readonly #before: ListingProgress | undefined
  /** The names that this brick has returned, in order, each with the offset that follows it. */
  #returned: Map<string, bigint> | undefined = new Map()
  /** A reader continues within these, which saves a search of all names for each page. */
  #lastPage: readonly Dirent[] = []

  private constructor(earlier?: ReadonlySet<string>, before?: ListingProgress) {
    this.#earlier = earlier
    this.#before = before
  }

  static begin(): ListingProgress {
    return new ListingProgress()
  }

  /**
   * Starts another brick's listing that continues this one at `offset`; undefined if that offset is
   * unknown.
   */
  takeOver(offset: bigint): ListingProgress | undefined {
    const names = this.#upTo(offset)
    return names === undefined ? undefined : new ListingProgress(names, this)
  }

  /**
   * True if this brick issued `offset`. A reader may seek back to an offset of the previous brick.
   */
  knows(offset: bigint): boolean {
    if (offset === 0n || this.#before === undefined || this.#returned === undefined) return true
    if (this.#lastPage.some(entry => entry.offset === offset)) return true
    for (const place of this.#returned.values()) if (place === offset) return true
    return false
  }

  /** Records the brick's entries; returns those that no earlier brick has returned. */
  record<E extends Dirent>(entries: readonly E[]): readonly E[] {
    for (const { name, offset } of entries) this.#returned?.set(name, offset)
    if (this.#returned !== undefined && this.#returned.size > NAMES_MAX) this.#returned = undefined
    if (this.#before !== undefined) this.#lastPage = entries
    const earlier = this.#earlier
    return earlier === undefined ? entries : entries.filter(({ name }) => !earlier.has(name))
  }

  #upTo(offset: bigint): Set<string> | undefined {
    const names = new Set(this.#earlier)
    for (const [name, place] of this.#returned ?? []) {
      names.add(name)
      if (place === offset) return names
    }
    return this.#before === undefined ? undefined : this.#before.#upTo(offset)
  }
}

/**
 * The brick that has issued an offset; undefined for the start of the set. A listing goes on through a new fd
 * after a graph switch or a handover, and an offset means nothing to another brick.
 */
export function brickOfOffset({ self, children }: ChildSet, offset: bigint): number | undefined {
  const { leaves } = self.graph
  const { leaf, cookie } = decodeDirectoryOffset(offset, leaves.length)
  const name = leaves[leaf]
  if (cookie === 0n || name === undefined) return undefined
  return children.find(child => child.leaves.includes(name))?.index
}
