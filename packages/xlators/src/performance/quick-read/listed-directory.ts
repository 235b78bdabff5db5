/**
 * ListedDirectory: decides when reads that miss the cache justify listing their directory again, for
 * the files' contents. That is so if the last listing had none, or if they have expired.
 */

/** Misses after which expired contents are requested again. */
const MISSES_FIRST = 2
/** Each further listing takes this many times the misses, because it may not cover the files read. */
const MISSES_GROWTH = 4

export class ListedDirectory {
  /** When the contents of the last listing expire (monotonic). */
  #contentsUntil = Number.NEGATIVE_INFINITY
  #misses = 0
  #needed = 0
  #relisting = false

  /** Records the start of a listing. `contentsUntil` is undefined if it requests no contents. */
  listed(contentsUntil: number | undefined): void {
    this.#contentsUntil = contentsUntil ?? Number.NEGATIVE_INFINITY
    this.#misses = 0
    if (!this.#relisting) this.#needed = contentsUntil === undefined ? 1 : MISSES_FIRST
    this.#relisting = false
  }

  /** Records a miss. Returns true if the directory should be listed again. */
  missed(now: number): boolean {
    if (now < this.#contentsUntil || ++this.#misses < this.#needed) return false
    this.#misses = 0
    this.#needed *= MISSES_GROWTH
    this.#relisting = true
    return true
  }
}
