import { Dict } from '@ashlar/core'
import { SeededRandom } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { blocksOf, extents, impliedSize, nextOwned, spans, toFile, toPiece } from './geometry.ts'
import { blockSizeFor, parseStripeBlockSizes } from './options.ts'
import { readLabel, writeLabel } from './piece-xattrs.ts'

function* cases(name) {
  const rng = new SeededRandom(1, name)
  for (let i = 0; i < 500; i++) {
    const geometry = {
      blockSize: 1 + rng.integer(9),
      count: 2 + rng.integer(4),
      coalesce: rng.chance(0.5),
    }
    const base = rng.chance(0.2) ? 2 ** 52 : 0
    yield { geometry, offset: base + rng.integer(200), length: rng.integer(120) }
  }
}

/** The place of one byte, by the definition of the format. */
function place({ blockSize, count, coalesce }, offset) {
  const [o, size, n] = [BigInt(offset), BigInt(blockSize), BigInt(count)]
  const inPiece = coalesce ? (o / (size * n)) * size + (o % size) : o
  return [Number((o / size) % n), Number(inPiece)]
}

test('the extents of a range hold each of its bytes once, at its place', () => {
  for (const { geometry, offset, length } of cases('extents')) {
    const found = []
    for (let index = 0; index < geometry.count; index++)
      for (const extent of extents(geometry, index, offset, length))
        for (const block of blocksOf(geometry, index, extent))
          for (let i = 0; i < block.length; i++)
            found.push([block.offset + i, index, extent.offset + block.position + i])
    const expected = Array.from({ length }, (_, i) => [offset + i, ...place(geometry, offset + i)])
    expect(found.toSorted((a, b) => a[0] - b[0])).toEqual(expected)
    const lengths = [...spans(geometry, offset, length)].map(span => span.length)
    expect(lengths.reduce((sum, each) => sum + each, 0)).toBe(length)
  }
})

test('pieces truncated to a size imply that size, and offsets convert both ways', () => {
  for (const { geometry, offset } of cases('sizes')) {
    const indices = Array.from({ length: geometry.count }, (_, index) => index)
    const sizes = indices.map(i => impliedSize(geometry, i, toPiece(geometry, i, offset)))
    expect(Math.max(...sizes)).toBe(offset)
    for (const index of indices) {
      const owned = nextOwned(geometry, index, offset)
      expect(place(geometry, owned)).toEqual([index, toPiece(geometry, index, owned)])
      expect(toFile(geometry, index, toPiece(geometry, index, owned))).toBe(owned)
    }
  }
})

test('labels are decimal text with a NUL, and are read under any volume name', () => {
  const label = { blockSize: 131072, count: 3, index: 2, coalesce: true }
  const xdata = writeLabel(new Dict(), 'old-stripe-0', label)
  expect(xdata.getBytes('trusted.old-stripe-0.stripe-size').toString('hex')).toBe('31333130373200')
  expect(readLabel(xdata, 'new-stripe-1')).toEqual(label)
  xdata.delete('trusted.old-stripe-0.stripe-coalesce')
  expect(readLabel(xdata, 'old-stripe-0')).toEqual({ ...label, coalesce: false })
  writeLabel(xdata, 'third', label)
  expect(readLabel(xdata, 'new-stripe-1')).toBeUndefined()
})

test.each([
  ['size', '0'],
  ['size', '1e9'],
  ['count', '0'],
  ['index', '3'],
  ['index', '-1'],
  ['coalesce', '2'],
])('a label with %s %s is invalid', (field, text) => {
  const xdata = writeLabel(new Dict(), 'v', { blockSize: 512, count: 3, index: 0, coalesce: true })
  xdata.setString(`trusted.v.stripe-${field}`, text)
  expect(readLabel(xdata, 'v')).toBeUndefined()
})

test('the first matching pattern sets the block size', () => {
  const rules = parseStripeBlockSizes('*.iso:1MB,/db/*:16KB,64KB')
  const sizes = ['/db/a.iso', '/db/x/y', '/a'].map(path => blockSizeFor(rules, path))
  expect(sizes).toEqual([1048576, 16384, 65536])
  expect(() => parseStripeBlockSizes('*.iso:big')).toThrow("'big' is not a stripe block size")
})
