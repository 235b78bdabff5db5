/**
 * PendingChanges: the entries, attributes and byte ranges of the source that changed since they were
 * copied: a part of the journal, merged by object.
 */

import { assert, type Gfid, NULL_GFID } from '@ashlar/core'
import type { Item } from '@ashlar/formats'

/** Granularity of changed ranges. */
export const BLOCK_BYTES = 64 * 1024
/** A longer range is recorded as reaching the end of the file. */
const RANGE_BLOCKS_MAX = 16_384

export interface DataChange {
  /** Everything from this offset on has changed; Infinity if nothing has. */
  from: number
  readonly blocks: Set<number>
}

export class PendingChanges {
  /** By directory. */
  readonly entries = new Map<Gfid, Set<string>>()
  /** Objects whose attributes, and perhaps data, have changed. */
  readonly objects = new Map<Gfid, DataChange>()
  /** Number of entries, objects and blocks. */
  size = 0

  add(item: Item): void {
    if (item.kind === 'range') return this.range(item.gfid, item.offset, item.length)
    if (item.kind === 'object') return void this.object(item.gfid)
    this.entry(item.gfid, item.name)
    if (item.previous !== NULL_GFID) this.object(item.previous)
  }

  entry(directory: Gfid, name: string): void {
    const names = this.entries.get(directory) ?? new Set()
    this.entries.set(directory, names)
    this.#add(names, name)
    this.object(directory)
  }

  object(gfid: Gfid): DataChange {
    let change = this.objects.get(gfid)
    if (change === undefined) {
      change = { from: Number.POSITIVE_INFINITY, blocks: new Set() }
      this.objects.set(gfid, change)
      this.size += 1
    }
    return change
  }

  tail(gfid: Gfid, offset: number): void {
    const change = this.object(gfid)
    change.from = Math.max(0, Math.min(change.from, offset))
  }

  range(gfid: Gfid, offset: number, length: number): void {
    if (length > RANGE_BLOCKS_MAX * BLOCK_BYTES) return this.tail(gfid, offset)
    const { from, blocks } = this.object(gfid)
    const end = Math.min(from, offset + length)
    for (let block = Math.floor(offset / BLOCK_BYTES); block * BLOCK_BYTES < end; block++) {
      this.#add(blocks, block)
    }
  }

  #add<T>(set: Set<T>, member: T): void {
    this.size -= set.size
    this.size += set.add(member).size
  }
}

/** The changed ranges: start and end, ascending and disjoint. The last end can be Infinity. */
export function rangesOf({ from, blocks }: DataChange): [number, number][] {
  const ranges: [number, number][] = []
  const add = (start: number, end: number): void => {
    if (start >= end) return
    const last = ranges.at(-1)
    assert(last === undefined || last[1] <= start, 'changed ranges overlap')
    if (last?.[1] === start) last[1] = end
    else ranges.push([start, end])
  }
  for (const block of [...blocks].sort((a, b) => a - b)) {
    add(block * BLOCK_BYTES, Math.min((block + 1) * BLOCK_BYTES, from))
  }
  add(from, Number.POSITIVE_INFINITY)
  return ranges
}
