import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { highWord, longOf } from './long.ts'

const EDGES = [0, 2 ** 31, 2 ** 32, -(2 ** 31), -(2 ** 32)].flatMap(at => [at - 1, at, at + 1])

describe('integers of 64 bits', () => {
  it('split into the words of their bigint, and are rebuilt from them', async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), value => {
        const high = Number(BigInt(value) >> 32n)
        expect(highWord(value)).toBe(high)
        expect(longOf(high, value >>> 0)).toBe(value)
      }),
      { examples: EDGES.map((edge): [number] => [edge]) },
    )
  })

  it('are rounded above 2^53', () => {
    expect(longOf(0xffff_ffff, 0xffff_ffff)).toBe(2 ** 64)
  })
})
