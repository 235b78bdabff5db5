/** RangeSet: disjoint byte ranges in ascending order. */

export type Range = readonly [start: number, end: number]

export class RangeSet {
  bytes = 0
  readonly #ranges: Range[] = []

  get first(): Range | undefined {
    return this.#ranges[0]
  }

  add(start: number, end: number): void {
    if (start >= end) return
    this.take(start, end)
    const ranges = this.#ranges
    const at = this.#firstEndingAfter(start)
    const before = ranges[at - 1]?.[1] === start ? ranges[at - 1] : undefined
    const after = ranges[at]?.[0] === end ? ranges[at] : undefined
    const joined = Number(before !== undefined) + Number(after !== undefined)
    ranges.splice(before ? at - 1 : at, joined, [before?.[0] ?? start, after?.[1] ?? end])
    this.bytes += end - start
  }

  overlaps(start: number, end: number): boolean {
    return (this.#ranges[this.#firstEndingAfter(start)]?.[0] ?? end) < end
  }

  /** Removes the parts between `start` and `end`, and returns them. */
  take(start: number, end: number): Range[] {
    const ranges = this.#ranges
    const from = this.#firstEndingAfter(start)
    const taken: Range[] = []
    const left: Range[] = []
    for (let at = from; start < end && (ranges[at]?.[0] ?? end) < end; at++) {
      const [low, high] = ranges[at] as Range
      if (low < start) left.push([low, start])
      if (high > end) left.push([end, high])
      taken.push([Math.max(low, start), Math.min(high, end)])
    }
    ranges.splice(from, taken.length, ...left)
    for (const [low, high] of taken) this.bytes -= high - low
    return taken
  }

  #firstEndingAfter(offset: number): number {
    let [low, high] = [0, this.#ranges.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#ranges[middle] as Range)[1] > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}
