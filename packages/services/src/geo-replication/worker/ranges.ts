/** Ranges: a set of byte ranges of one file. */

/** Start and end. The end can be Infinity. */
export type Range = readonly [start: number, end: number]

/** Additions that are merged together. */
const UNMERGED_MAX = 4096

export class Ranges {
  #ranges: Range[] = []
  #merged = 0

  /** An upper bound of the number of ranges. */
  get size(): number {
    return this.#ranges.length
  }

  add(start: number, end: number): this {
    if (start < end) this.#ranges.push([start, end])
    if (this.#ranges.length > 2 * this.#merged + UNMERGED_MAX) this.list()
    return this
  }

  addAll(ranges: readonly Range[]): this {
    for (const [start, end] of ranges) this.add(start, end)
    return this
  }

  /** Ascending and disjoint. */
  list(): readonly Range[] {
    const merged: Range[] = []
    for (const range of this.#ranges.toSorted(([one], [other]) => one - other)) {
      const last = merged.at(-1)
      if (last === undefined || last[1] < range[0]) merged.push(range)
      else merged[merged.length - 1] = [last[0], Math.max(last[1], range[1])]
    }
    this.#merged = merged.length
    this.#ranges = [...merged]
    return merged
  }
}

/** The parts of `ranges` from `from` to `to`. */
export function clip(ranges: readonly Range[], from: number, to: number): Range[] {
  return ranges
    .map(([start, end]): Range => [Math.max(start, from), Math.min(end, to)])
    .filter(([start, end]) => start < end)
}

/** Both lists are ascending and disjoint. */
export function subtract(ranges: readonly Range[], removed: readonly Range[]): Range[] {
  const rest: Range[] = []
  let first = 0
  for (let [start, end] of ranges) {
    while ((removed[first]?.[1] ?? Number.POSITIVE_INFINITY) <= start) first += 1
    for (let at = first; at < removed.length && start < end; at++) {
      const [from, to] = removed[at] as Range
      if (from >= end) break
      if (from > start) rest.push([start, from])
      start = to
    }
    if (start < end) rest.push([start, end])
  }
  return rest
}
