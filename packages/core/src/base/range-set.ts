/** RangeSet: disjoint byte ranges in ascending order. */

/** The end can be Infinity. */
export type Range = readonly [start: number, end: number]

/** Additions wait for one merge, because inserting each of them would take quadratic time. */
const UNMERGED_MAX = 4096

export class RangeSet {
  #merged: Range[] = []
  readonly #added: Range[] = []
  #bytes = 0

  /** Only for a set whose ranges all have an end. */
  get bytes(): number {
    this.#merge()
    return this.#bytes
  }

  /** The number of ranges. */
  get size(): number {
    return this.#merge().length
  }

  get first(): Range | undefined {
    return this.#merge()[0]
  }

  add(start: number, end: number): this {
    if (start < end) this.#added.push([start, end])
    if (this.#added.length > this.#merged.length + UNMERGED_MAX) this.#merge()
    return this
  }

  addAll(ranges: readonly Range[]): this {
    for (const [start, end] of ranges) this.add(start, end)
    return this
  }

  /** The parts between `start` and `end`. */
  list(start = 0, end = Number.POSITIVE_INFINITY): Range[] {
    const ranges = this.#merge()
    const parts: Range[] = []
    for (let at = this.#firstEndingAfter(start); start < end && at < ranges.length; at++) {
      const [low, high] = ranges[at] as Range
      if (low >= end) break
      parts.push([Math.max(low, start), Math.min(high, end)])
    }
    return parts
  }

  /** The ranges between `start` and `end` that the set lacks. */
  gaps(start: number, end: number): Range[] {
    const parts = this.list(start, end)
    return [...parts.map(([low]) => low), end]
      .map((high, at): Range => [parts[at - 1]?.[1] ?? start, high])
      .filter(([low, high]) => low < high)
  }

  overlaps(start: number, end: number): boolean {
    return (this.#merge()[this.#firstEndingAfter(start)]?.[0] ?? end) < end
  }

  /** Removes the parts between `start` and `end`, and returns them. */
  take(start: number, end: number): Range[] {
    const taken = this.list(start, end)
    if (taken.length === 0) return taken
    const from = this.#firstEndingAfter(start)
    const left: Range[] = [
      [(this.#merged[from] as Range)[0], start],
      [end, (this.#merged[from + taken.length - 1] as Range)[1]],
    ]
    this.#merged.splice(from, taken.length, ...left.filter(([low, high]) => low < high))
    this.#bytes -= bytesOf(taken)
    return taken
  }

  #merge(): readonly Range[] {
    if (this.#added.length === 0) return this.#merged
    const merged: Range[] = []
    const all = [...this.#merged, ...this.#added.splice(0)]
    for (const range of all.sort(([one], [other]) => one - other)) {
      const last = merged.at(-1)
      if (last === undefined || last[1] < range[0]) merged.push(range)
      else merged[merged.length - 1] = [last[0], Math.max(last[1], range[1])]
    }
    this.#merged = merged
    this.#bytes = bytesOf(merged)
    return merged
  }

  #firstEndingAfter(offset: number): number {
    let [low, high] = [0, this.#merged.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#merged[middle] as Range)[1] > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}

function bytesOf(ranges: readonly Range[]): number {
  return ranges.reduce((sum, [start, end]) => sum + end - start, 0)
}
