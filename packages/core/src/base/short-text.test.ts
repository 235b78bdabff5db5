import { describe, expect, it } from 'vitest'
import { readLatin1, SHORT_TEXT_BYTES, writeLatin1 } from './short-text.ts'

const ALL_BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))

describe('short texts', () => {
  it('are read as Node reads them, on both sides of the limit', () => {
    for (let length = 0; length <= SHORT_TEXT_BYTES + 2; length++) {
      for (const start of [0, 120, ALL_BYTES.length - length]) {
        const end = start + length
        expect(readLatin1(ALL_BYTES, start, end)).toBe(ALL_BYTES.toString('latin1', start, end))
      }
    }
  })

  it('are written with a byte for each character, and nothing beside', () => {
    const target = Buffer.alloc(6, 7)
    expect(writeLatin1('\0a\x80\xff', target, 1)).toBe(5)
    expect([...target]).toEqual([7, 0, 0x61, 0x80, 0xff, 7])
  })
})
