/** The repairs of a snapshot's file, which a reader applies to the fragments that it has read. */

import { CHUNK_BYTES, type UndoRecord } from '@ashlar/formats'

/** Consecutive chunks that the fragment of brick `index` must have from `offset` on. */
export interface Repair {
  readonly index: number
  readonly offset: number
  readonly chunks: Buffer[]
}

/** Returns a repaired copy of the bytes that brick `index` has at `offset`. */
export type Overlay = (index: number, offset: number, data: Buffer) => Buffer

/** `zeroed`: the discards and zerofills that some bricks may lack. */
export function overlayOf(repairs: readonly Repair[], zeroed: readonly UndoRecord[]): Overlay {
  return (index, offset, data) => {
    const copy = Buffer.from(data)
    for (const repair of repairs.filter(each => each.index === index)) {
      for (const [position, chunk] of repair.chunks.entries()) {
        const at = repair.offset + position * CHUNK_BYTES - offset
        if (at >= 0 && at < copy.length) chunk.copy(copy, at)
      }
    }
    for (const range of zeroed) {
      const start = range.offset - offset
      copy.subarray(Math.max(0, start), Math.max(0, start + range.length)).fill(0)
    }
    return copy
  }
}
