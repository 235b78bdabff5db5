import { SeededRandom } from '@ashlar/testkit'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Codec } from './codec.ts'
import { encodingRow, multiply } from './field.ts'
import { decodeVerified } from './verify.ts'

function encoded(codec: Codec, count: number, data: Buffer): Buffer[] {
  const fragments = Array.from({ length: count }, () => Buffer.alloc(data.length / codec.dataCount))
  codec.encode(data, fragments)
  return fragments
}

/** The definition of the format, one bit plane at a time. */
function firstChunk(stripe: Buffer, brick: number, dataCount: number): Buffer {
  const chunk = Buffer.alloc(512)
  for (const [j, coefficient] of encodingRow(brick, dataCount).entries())
    for (let from = 0; from < 8; from++)
      for (let to = 0; to < 8; to++)
        if ((multiply(coefficient, 1 << from) >> to) & 1)
          for (let i = 0; i < 64; i++) chunk[64 * to + i]! ^= stripe[512 * j + 64 * from + i]!
  return chunk
}

test('any geometry encodes as defined, and decodes from any bricks', async () => {
  const cases = fc
    .integer({ min: 2, max: 16 })
    .chain(k =>
      fc
        .integer({ min: k + 1, max: 2 * k - 1 })
        .chain(n =>
          fc.tuple(
            fc.constant(n),
            fc.subarray([...Array(n).keys()], { minLength: k, maxLength: k }),
            fc.integer({ min: 1, max: 150 }),
          ),
        ),
    )
  const largest: [number, number[], number] = [31, [...Array(31).keys()].slice(15), 9]
  await fc.assert(
    fc.property(cases, ([n, bricks, stripes]) => {
      const codec = new Codec(bricks.length, n)
      const data = new SeededRandom(stripes, 'data').bytes(stripes * codec.stripeBytes)
      const fragments = encoded(codec, n, data)
      expect(fragments[n - 1]!.subarray(0, 512)).toEqual(firstChunk(data, n - 1, bricks.length))
      const decoded = Buffer.alloc(data.length)
      codec.decode(
        fragments.map((each, i) => (bricks.includes(i) ? each : undefined)),
        decoded,
      )
      expect(decoded.equals(data)).toBe(true)
    }),
    { seed: 1, numRuns: 12, examples: [[largest]] },
  )
})

test.each([
  [2, 3, 3],
  [4, 6, 15],
  [8, 11, 165],
])('every %i of %i fragments decode', (k, n, sets) => {
  const codec = new Codec(k, n)
  const data = new SeededRandom(n, 'data').bytes(3 * codec.stripeBytes)
  const fragments = encoded(codec, n, data)
  let decodable = 0
  for (let mask = 0; mask < 1 << n; mask++) {
    const chosen = fragments.map((each, i) => ((mask >> i) & 1 ? each : undefined))
    if (chosen.filter(Boolean).length !== k) continue
    const decoded = Buffer.alloc(data.length)
    codec.decode(chosen, decoded)
    if (decoded.equals(data)) decodable += 1
  }
  expect(decodable).toBe(sets)
})

test('verification corrects one wrong fragment in each stripe of 4+2, and rejects two', () => {
  const codec = new Codec(4, 6)
  const rng = new SeededRandom(1, 'data')
  const data = rng.bytes(3 * codec.stripeBytes)
  const fragments = encoded(codec, 6, data)
  const decoded = Buffer.alloc(data.length)
  expect(decodeVerified(codec, fragments, decoded)).toEqual([])
  rng.bytes(512).copy(fragments[0]!, 0)
  rng.bytes(512).copy(fragments[5]!, 1024)
  expect(decodeVerified(codec, fragments, decoded)).toEqual([0, 5])
  expect(decoded.equals(data)).toBe(true)
  rng.bytes(512).copy(fragments[1]!, 0)
  expect(decodeVerified(codec, fragments, decoded)).toBeUndefined()
})
