import { CHUNK_BYTES } from '@ashlar/formats'
import { expect, it } from 'vitest'
import { Codec } from '../code/codec.ts'
import { StripeChooser } from './choose.ts'

const codec = new Codec(3, 5)

function chunksOf(letter: string): Buffer[] {
  const chunks = Array.from({ length: 5 }, () => Buffer.alloc(CHUNK_BYTES))
  codec.encode(Buffer.alloc(codec.stripeBytes, letter), chunks)
  return chunks
}

it('undoes a write whose record too few bricks have kept, even if their fragments happen to agree', () => {
  // Only two logs have the write that followed "b", and four fragments decode to "x" by chance.
  const [a, b, x] = ['a', 'b', 'x'].map(chunksOf)
  const witnesses = x.with(4, b[4]).map((current, index) => ({
    current,
    writes: [
      { number: 1, intact: index < 2 || index === 4, previous: a[index] },
      ...(index < 2 ? [{ number: 2, intact: false, previous: b[index] }] : []),
    ],
    complete: true,
    gaps: true,
  }))
  expect(new StripeChooser(codec).choose(witnesses)?.toString('latin1', 0, 1)).toBe('b')
})
