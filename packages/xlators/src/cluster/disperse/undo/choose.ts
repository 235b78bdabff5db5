/**
 * Decides the content of one stripe from the bricks' fragments and undo records. Pure.
 *
 * Chunks of different writes can agree by chance. While `dataCount` bricks have complete logs, only chunks that their
 * records prove to be of one write are combined. The last synced state always has such a proof.
 */

import { CHUNK_BYTES } from '@ashlar/formats'
import type { Codec, Fragments } from '../code/codec.ts'
import { decodeVerified } from '../code/verify.ts'

/** Combinations of current and previous chunks tried for one stripe: all, up to 12 data bricks. */
const SEARCH_MAX = 4096

/** A logged write to one chunk. */
export interface ChunkWrite {
  readonly number: number
  readonly intact: boolean
  readonly previous: Buffer
}

/** What one good brick knows of a stripe. */
export interface Witness {
  /** Undefined if the fragment ends before it. */
  readonly current: Buffer | undefined
  /** Oldest first. */
  readonly writes: readonly ChunkWrite[]
  /** The brick has logged the whole interrupted session, so a write that it lacks never arrived. */
  readonly complete: boolean
  /** Except that a power failure may have taken the records after the first one since a sync. */
  readonly gaps: boolean
}

/** By brick; undefined for a brick that is not good. */
export type Witnesses = readonly (Witness | undefined)[]

export class StripeChooser {
  readonly #codec: Codec
  /** The last result of `#search`. The stripes of one write are torn in the same way. */
  #lastMask = 0

  constructor(codec: Codec) {
    this.#codec = codec
  }

  /** The stripe's data; undefined if no combination can be verified. */
  choose(witnesses: Witnesses): Buffer | undefined {
    return this.decide(witnesses).data
  }

  /** Like `choose`. If the logs have decided, `number` is that of the write whose state it is. */
  decide(witnesses: Witnesses): { number?: number; data: Buffer | undefined } {
    const [byNumbers] = this.states(witnesses)
    const current = witnesses.map(each => each?.current)
    return byNumbers ?? { data: this.#verified(current) ?? this.#search(witnesses) }
  }

  /**
   * Yields the state after each write that may have been acknowledged and can be decoded, newest first.
   * None if too few bricks have complete logs; no data if those contradict each other.
   */
  *states(witnesses: Witnesses): Generator<{ number: number; data: Buffer | undefined }> {
    const complete = witnesses.filter(each => each?.complete === true) as Witness[]
    const numbers = new Set(complete.flatMap(({ writes }) => writes.map(({ number }) => number)))
    if (numbers.size === 0) return
    // 0 stands for the state before all logged writes.
    for (const number of [...[...numbers].sort((a, b) => b - a), 0]) {
      const has = ({ writes }: Witness, intact: boolean): boolean =>
        number === 0 || writes.some(each => each.number === number && (each.intact || !intact))
      // A write is acknowledged only after every brick that lacks it has been outdated.
      if (!complete.every(each => each.gaps || has(each, false))) continue
      // Too few bricks have kept its record. Their chunks mix several states, and similar data can agree by chance.
      const lacking = complete.filter(each => !has(each, false))
      if (witnesses.length - lacking.length < this.#codec.dataCount) continue
      const chunks = witnesses.map(each => {
        const next = each?.complete ? each.writes.find(write => write.number > number) : undefined
        return next?.previous ?? each?.current
      })
      const certain = chunks.map((chunk, index) => {
        const witness = witnesses[index]
        return witness?.complete === true && has(witness, true) ? chunk : undefined
      })
      const isCertain = countOf(certain) >= this.#codec.dataCount
      const proven = chunks.filter(
        (chunk, index) =>
          certain[index] !== undefined || isWrittenBy(number, witnesses[index], chunk),
      )
      if (proven.length < this.#codec.dataCount && complete.length >= this.#codec.dataCount)
        continue
      const data = isCertain ? this.#decode(certain) : this.#verified(chunks)
      if (isCertain || data !== undefined) yield { number, data }
    }
  }

  /**
   * For writes without numbers. Every brick has the chunk from before the interrupted write, as its
   * current one or in its newest record. Returns the stripe that more bricks have than any other.
   */
  #search(witnesses: Witnesses): Buffer | undefined {
    const { dataCount, stripeBytes } = this.#codec
    const previous = witnesses.map(each => each?.writes.at(-1)?.previous)
    const bricks = [...witnesses.keys()].filter(index => witnesses[index]?.current !== undefined)
    if (bricks.length <= dataCount) return undefined
    const logged = bricks.filter(index => previous[index] !== undefined)
    const basis = [...logged, ...bricks.filter(index => !logged.includes(index))].slice(
      0,
      dataCount,
    )
    const masks = Math.min(2 ** Math.min(logged.length, dataCount), SEARCH_MAX)
    let best: { data: Buffer; support: number; unique: boolean } | undefined
    for (let attempt = 0; attempt < masks; attempt++) {
      const mask = (attempt + this.#lastMask) % masks
      const chunks = witnesses.map((each, index) => {
        const position = basis.indexOf(index)
        if (position < 0) return undefined
        return ((mask >> position) & 1) === 1 ? previous[index] : each?.current
      })
      const data = Buffer.allocUnsafe(stripeBytes)
      this.#codec.decode(chunks, data)
      const expected = witnesses.map(() => Buffer.allocUnsafe(CHUNK_BYTES))
      this.#codec.encode(data, expected)
      const matches = (index: number, chunk: Buffer | undefined): boolean =>
        chunk?.equals(expected[index] as Buffer) === true
      const unchanged = bricks.filter(index => matches(index, witnesses[index]?.current))
      const support = new Set([...unchanged, ...logged.filter(i => matches(i, previous[i]))]).size
      // A write that every brick has received may have been acknowledged, and must not be undone.
      if (unchanged.length === 0 || support <= dataCount) continue
      if (support === bricks.length) {
        this.#lastMask = mask
        return data
      }
      if (support > (best?.support ?? 0)) best = { data, support, unique: true }
      else if (support === best?.support && !data.equals(best.data)) best.unique = false
    }
    return best?.unique === true ? best.data : undefined
  }

  /** The stripe on which more than `dataCount` chunks agree. */
  #verified(chunks: Fragments): Buffer | undefined {
    return countOf(chunks) > this.#codec.dataCount ? this.#decode(chunks) : undefined
  }

  #decode(chunks: Fragments): Buffer | undefined {
    const data = Buffer.allocUnsafe(this.#codec.stripeBytes)
    return decodeVerified(this.#codec, chunks, data) === undefined ? undefined : data
  }
}

/** For a write that a brick has kept in part: a chunk that equals no earlier state is that write's, unless it is damaged. */
function isWrittenBy(
  number: number,
  witness: Witness | undefined,
  chunk: Buffer | undefined,
): boolean {
  if (witness?.complete !== true || witness.gaps || chunk === undefined) return false
  const writes = witness.writes.filter(write => write.number <= number)
  return writes.at(-1)?.number === number && !writes.some(({ previous }) => previous.equals(chunk))
}

function countOf(chunks: Fragments): number {
  return chunks.filter(Boolean).length
}
