/**
 * ListingProgress: the entries returned so far from an open directory. An offset is valid only on the
 * brick that issued it. If that brick disconnects, another lists from the start, skipping these entries.
 */

import type { Dirent } from '@ashlar/core'

/** Names that are kept of one listing: some 30 MB. A longer one cannot be taken over. */
const NAMES_MAX = 300_000

export class ListingProgress {
  /** Names that other bricks have told, and their listing. */
  readonly #earlier: ReadonlySet<string> | undefined
  readonly #before: ListingProgress | undefined
  /** What this brick has told: names with the places after them, in its order. */
  #told: Map<string, bigint> | undefined = new Map()

  private constructor(earlier?: ReadonlySet<string>, before?: ListingProgress) {
    this.#earlier = earlier
    this.#before = before
  }

  static begin(): ListingProgress {
    return new ListingProgress()
  }

  /** The listing of another brick in place of this one's from `offset` on; undefined: not known. */
  takeOver(offset: bigint): ListingProgress | undefined {
    const names = this.#upTo(offset)
    return names === undefined ? undefined : new ListingProgress(names, this)
  }

  /** Whether `offset` is this brick's: a reader may go back to what the one before has told. */
  knows(offset: bigint): boolean {
    if (offset === 0n || this.#before === undefined || this.#told === undefined) return true
    for (const place of this.#told.values()) if (place === offset) return true
    return false
  }

  /** Takes note of what the brick lists; gives what has not been told by others. */
  tell<E extends Dirent>(entries: readonly E[]): readonly E[] {
    for (const { name, offset } of entries) this.#told?.set(name, offset)
    if (this.#told !== undefined && this.#told.size > NAMES_MAX) this.#told = undefined
    const earlier = this.#earlier
    return earlier === undefined ? entries : entries.filter(({ name }) => !earlier.has(name))
  }

  #upTo(offset: bigint): Set<string> | undefined {
    const names = new Set(this.#earlier)
    for (const [name, place] of this.#told ?? []) {
      names.add(name)
      if (place === offset) return names
    }
    return this.#before === undefined ? undefined : this.#before.#upTo(offset)
  }
}
