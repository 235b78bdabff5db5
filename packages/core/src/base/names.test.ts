import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeName, encodeName, nameByteLength, writeName } from './names.ts'

describe('names', () => {
  it('of any bytes round-trip', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), bytes => {
        const name = decodeName(Buffer.from(bytes))
        expect(encodeName(name)).toEqual(Buffer.from(bytes))
        expect(nameByteLength(name)).toBe(bytes.length)
      }),
    )
  })

  it('of mixed text and stray bytes round-trip', async () => {
    const part = fc.oneof(
      fc.string({ unit: 'grapheme' }).map(text => Buffer.from(text)),
      fc.uint8Array({ maxLength: 3 }).map(bytes => Buffer.from(bytes)),
    )
    await fc.assert(
      fc.property(fc.array(part), parts => {
        const bytes = Buffer.concat(parts)
        expect(encodeName(decodeName(bytes))).toEqual(bytes)
      }),
    )
  })

  it('are written in place, as far as there is room', async () => {
    await fc.assert(
      fc.property(fc.string(), fc.uint8Array(), fc.nat(30), (ascii, rest, room) => {
        const bytes = Buffer.concat([Buffer.from(ascii), rest])
        const [target, wanted] = [Buffer.alloc(2 + room, 1), Buffer.alloc(2 + room, 1)]
        expect(writeName(decodeName(bytes), target, 2)).toBe(2 + bytes.copy(wanted, 2))
        expect(target).toEqual(wanted)
      }),
    )
  })

  it('that differ in bytes differ as strings', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array(), (one, other) => {
        const same = Buffer.from(one).equals(Buffer.from(other))
        expect(decodeName(Buffer.from(one)) === decodeName(Buffer.from(other))).toBe(same)
      }),
    )
  })

  it.each([
    ['plain', 'plain', 5],
    ['ünï', 'ünï', 5],
    ['日本語', '日本語', 9],
    ['\u{1f600}', '\u{1f600}', 4],
    ['\ufffd', '\ufffd', 3],
  ])('that are text are that text: %s', (text, name, length) => {
    expect(decodeName(Buffer.from(text))).toBe(name)
    expect(nameByteLength(name)).toBe(length)
  })

  it('with overlong forms, surrogates and cut sequences keep each byte', () => {
    for (const bytes of [
      [0xc0, 0x80],
      [0xed, 0xa0, 0x80],
      [0xe2, 0x82],
      [0xf5, 0x80, 0x80, 0x80],
    ]) {
      const name = decodeName(Buffer.from(bytes))
      expect(name.split('').map(each => each.charCodeAt(0))).toEqual(
        bytes.map(byte => 0xdc00 + byte),
      )
    }
  })

  it('are text where a strict decoder says so', () => {
    const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
    const isText = (bytes: Buffer): boolean => {
      try {
        return strict.decode(bytes).length > 0
      } catch {
        return false
      }
    }
    const ends = [[], [0x7f], [0x80], [0xbf], [0x80, 0x80], [0xbf, 0xc0]]
    for (let first = 0xc0; first < 0x100; first++) {
      for (let second = 0x70; second < 0xd0; second++) {
        for (const end of ends) {
          const bytes = Buffer.from([first, second, ...end])
          expect(decodeName(bytes).isWellFormed(), bytes.toString('hex')).toBe(isText(bytes))
        }
      }
    }
  })

  it('of a million stray bytes take no time', () => {
    const bytes = Buffer.alloc(1_000_000, 0xe9)
    const start = performance.now()
    expect(encodeName(decodeName(bytes)).equals(bytes)).toBe(true)
    expect(performance.now() - start).toBeLessThan(2000)
  })

  it('are read from the middle of a buffer', () => {
    expect(decodeName(Buffer.from('xxnamexx'), 2, 6)).toBe('name')
    expect(decodeName(Buffer.from([0x78, 0xff, 0x78]), 1, 2)).toBe('\udcff')
  })
})
