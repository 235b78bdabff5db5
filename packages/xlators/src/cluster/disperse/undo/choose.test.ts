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

/** Every brick has logged a write over "a" that is not intact. Four fragments decode to "x". */
function chosen(erases: boolean): string | undefined {
  const current = chunksOf('x').with(4, chunksOf('y')[4])
  const witnesses = chunksOf('a').map((previous, index) => ({
    current: current[index],
    writes: [{ number: 1, intact: false, previous }],
    complete: true,
    gaps: true,
    erases,
  }))
  return new StripeChooser(codec).choose(witnesses)?.toString('latin1', 0, 1)
}

it('undoes a write that too few bricks have kept, even if their fragments happen to agree', () => {
  expect(chosen(false)).toBe('a')
})

it('keeps a write whose checksum a later truncate has spoiled', () => {
  expect(chosen(true)).toBe('x')
})
