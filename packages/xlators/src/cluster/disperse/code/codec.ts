/**
 * Codec: converts between whole stripes and fragments. Data passes through one small WebAssembly
 * memory in blocks that fit the processor's cache, so callers use ordinary Buffers.
 */

import { assert } from '@ashlar/core'
import { CHUNK_BYTES } from '@ashlar/formats'
import { LRUCache } from 'lru-cache'
import { encodingRow, invert } from './field.ts'
import { generateKernel, type RowKernel } from './kernel.ts'
import { createMemory, type Memory } from './wasm.ts'

export const DATA_BRICKS_MAX = 16
/** User data in one block, at most. */
const BLOCK_BYTES = 64 * 1024
/**
 * The areas do not start on a page boundary, as large Buffers almost do: on AMD Zen, memcpy is ten
 * times slower if the target lies a few bytes after the source modulo 4096.
 */
const INPUT = 256
const OUTPUT = INPUT + 2 * BLOCK_BYTES
/** Keeps the fragments of a block from mapping to the same cache sets. */
const PADDING_BYTES = 512
/** Decoding kernels cached for one volume; 16+4 has 4,845 combinations of bricks. */
const DECODERS_MAX = 256

/** Fragments by brick; undefined for the bricks that take no part. */
export type Fragments = readonly (Buffer | undefined)[]

/** Shared by all codecs: encoding and decoding are synchronous. */
let scratch: { readonly memory: Memory; readonly bytes: Buffer } | undefined

export class Codec {
  readonly dataCount: number
  readonly stripeBytes: number
  readonly #blockStripes: number
  /** Distance between the fragments of a block in the input area. */
  readonly #slotBytes: number
  readonly #memory: Memory
  readonly #bytes: Buffer
  readonly #brickCount: number
  #encoder: readonly RowKernel[] | undefined
  readonly #decoders = new LRUCache<number, readonly RowKernel[]>({ max: DECODERS_MAX })

  constructor(dataCount: number, brickCount: number) {
    assert(dataCount >= 1 && dataCount <= DATA_BRICKS_MAX, 'unsupported number of data bricks')
    this.dataCount = dataCount
    this.#brickCount = brickCount
    this.stripeBytes = dataCount * CHUNK_BYTES
    this.#blockStripes = Math.floor(BLOCK_BYTES / this.stripeBytes)
    this.#slotBytes = this.#blockStripes * CHUNK_BYTES + PADDING_BYTES
    if (scratch === undefined) {
      const memory = createMemory(OUTPUT + BLOCK_BYTES)
      scratch = { memory, bytes: Buffer.from(memory.buffer) }
    }
    this.#memory = scratch.memory
    this.#bytes = scratch.bytes
  }

  /** Fills each of the given fragments, whose length is `data.length / dataCount`. */
  encode(data: Buffer, fragments: Fragments): void {
    const { stripeBytes, dataCount } = this
    const stripes = this.#stripesOf(data, fragments)
    this.#encoder ??= generateKernel(
      this.#memory,
      Array.from({ length: this.#brickCount }, (_, brick) => encodingRow(brick, dataCount)),
      { operand: CHUNK_BYTES, input: stripeBytes, output: CHUNK_BYTES },
    )
    for (let at = 0; at < stripes; at += this.#blockStripes) {
      const count = Math.min(this.#blockStripes, stripes - at)
      const end = OUTPUT + count * CHUNK_BYTES
      data.copy(this.#bytes, INPUT, at * stripeBytes, (at + count) * stripeBytes)
      for (const [brick, row] of this.#encoder.entries()) {
        const fragment = fragments[brick]
        if (fragment === undefined) continue
        row(INPUT, OUTPUT, end)
        this.#bytes.copy(fragment, at * CHUNK_BYTES, OUTPUT, end)
      }
    }
  }

  /** Fills `data` from the first `dataCount` of the given fragments. */
  decode(fragments: Fragments, data: Buffer): void {
    const { stripeBytes, dataCount } = this
    const stripes = this.#stripesOf(data, fragments)
    const bricks = [...fragments.keys()]
      .filter(brick => fragments[brick] !== undefined)
      .slice(0, dataCount)
    assert(bricks.length === dataCount, 'too few fragments to decode')
    const rows = this.#decoder(bricks)
    for (let at = 0; at < stripes; at += this.#blockStripes) {
      const count = Math.min(this.#blockStripes, stripes - at)
      const end = OUTPUT + count * stripeBytes
      for (const [slot, brick] of bricks.entries()) {
        const fragment = fragments[brick] as Buffer
        const target = INPUT + slot * this.#slotBytes
        fragment.copy(this.#bytes, target, at * CHUNK_BYTES, (at + count) * CHUNK_BYTES)
      }
      for (const [chunk, row] of rows.entries()) row(INPUT, OUTPUT + chunk * CHUNK_BYTES, end)
      this.#bytes.copy(data, at * stripeBytes, OUTPUT, end)
    }
  }

  #stripesOf(data: Buffer, fragments: Fragments): number {
    const stripes = data.length / this.stripeBytes
    assert(Number.isInteger(stripes), 'data does not consist of whole stripes')
    for (const fragment of fragments) {
      const fits = fragment === undefined || fragment.length === stripes * CHUNK_BYTES
      assert(fits, 'fragment length does not match the data')
    }
    return stripes
  }

  #decoder(bricks: readonly number[]): readonly RowKernel[] {
    const mask = bricks.reduce((bits, brick) => bits | (1 << brick), 0)
    let rows = this.#decoders.get(mask)
    if (rows === undefined) {
      const matrix = invert(bricks.map(brick => encodingRow(brick, this.dataCount)))
      const strides = { operand: this.#slotBytes, input: CHUNK_BYTES, output: this.stripeBytes }
      rows = generateKernel(this.#memory, matrix, strides)
      this.#decoders.set(mask, rows)
    }
    return rows
  }
}
