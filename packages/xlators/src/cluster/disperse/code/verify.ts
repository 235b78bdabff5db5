/**
 * Decoding with verification. More than `dataCount` fragments can be checked against each other,
 * which detects a stripe that an interrupted write changed on only some bricks.
 */

import { CHUNK_BYTES } from '@ashlar/formats'
import type { Codec, Fragments } from './codec.ts'

/** Combinations of bricks tried for one stripe. Each needs a kernel of its own. */
const COMBINATIONS_MAX = 200

/**
 * Decodes into `data`, and returns the bricks whose fragments differ from it. A stripe is accepted
 * if more than `dataCount` fragments agree on it. Returns undefined if some stripe has no such set.
 */
export function decodeVerified(
  codec: Codec,
  fragments: Fragments,
  data: Buffer,
): number[] | undefined {
  const bricks = [...fragments.keys()].filter(brick => fragments[brick] !== undefined)
  codec.decode(fragments, data)
  if (bricks.length === codec.dataCount || mismatches(codec, fragments, data).length === 0)
    return []
  const outliers = new Set<number>()
  const candidates = combinations(bricks, codec.dataCount)
  for (let stripe = 0; stripe * codec.stripeBytes < data.length; stripe++) {
    const chunks = fragments.map(each =>
      each?.subarray(stripe * CHUNK_BYTES, (stripe + 1) * CHUNK_BYTES),
    )
    const target = data.subarray(stripe * codec.stripeBytes, (stripe + 1) * codec.stripeBytes)
    const found = candidates.findIndex(chosen => {
      codec.decode(
        chunks.map((chunk, brick) => (chosen.includes(brick) ? chunk : undefined)),
        target,
      )
      const differing = mismatches(codec, chunks, target)
      if (bricks.length - differing.length <= codec.dataCount) return false
      for (const brick of differing) outliers.add(brick)
      return true
    })
    if (found < 0) return undefined
    // Neighbouring stripes are usually damaged on the same bricks.
    candidates.unshift(...candidates.splice(found, 1))
  }
  return [...outliers].sort((a, b) => a - b)
}

function mismatches(codec: Codec, fragments: Fragments, data: Buffer): number[] {
  const expected = fragments.map(each => each && Buffer.allocUnsafe(each.length))
  codec.encode(data, expected)
  return [...fragments.keys()].filter(
    brick => fragments[brick]?.equals(expected[brick] as Buffer) === false,
  )
}

/** In colexicographic order, so that the first `count + 1` omit one brick each. */
function combinations(bricks: readonly number[], count: number): number[][] {
  if (count === 0) return [[]]
  const found: number[][] = []
  for (let last = count - 1; last < bricks.length && found.length < COMBINATIONS_MAX; last++) {
    for (const rest of combinations(bricks.slice(0, last), count - 1))
      found.push([...rest, bricks[last] as number])
  }
  return found.slice(0, COMBINATIONS_MAX)
}
