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

/** The chunks of a stripe after each write. Those of the first three states have a mixture that `dataCount` + 1 bricks agree on. */
function treacherousStates(code: Codec, count: number, writes: number) {
  const through = (known: (brick: number) => Buffer | undefined) => {
    const chunks = Array.from({ length: count }, () => Buffer.alloc(CHUNK_BYTES))
    const data = Buffer.alloc(code.stripeBytes)
    code.decode(
      chunks.map((_, brick) => known(brick)),
      data,
    )
    code.encode(data, chunks)
    return { data, chunks }
  }
  const k = code.dataCount
  const [a, b, c] = ['first', 'the second', 'and another'].map(text =>
    through(brick => Buffer.alloc(CHUNK_BYTES, `${text} ${brick}`)),
  )
  const mixed = through(brick => (brick < k - 1 ? a : b).chunks[brick])
  const similar = through(brick =>
    brick < k - 1 ? c.chunks[brick] : brick === k ? mixed.chunks[k] : undefined,
  )
  return [a, b, similar, c].slice(0, writes + 1)
}

/** What a brick can have after it has received some writes, of which the first `synced` were synced. */
function* fatesOf(chunks: Buffer[], received: number, synced: number) {
  const numbers = Array.from({ length: received }, (_, at) => at + 1)
  const witness = (records: number[], stored: number, gaps: boolean) => ({
    current: chunks[stored],
    writes: records.map((number, at) => ({
      number,
      previous: chunks[number - 1],
      intact: (records[at + 1] ?? stored + 1) === number + 1,
    })),
    complete: true,
    gaps,
  })
  yield witness(numbers, received, false)
  // A power failure spares only the first record after a sync.
  const unsynced = numbers.slice(synced + 1)
  for (let lost = 0; lost < 2 ** unsynced.length; lost++) {
    const records = numbers.filter(
      number => !unsynced.some((each, at) => each === number && (lost >> at) & 1),
    )
    for (let stored = synced; stored <= received; stored++) yield witness(records, stored, true)
  }
}

function* combinations<T>([own, ...rest]: T[][]): Generator<T[]> {
  if (own === undefined) return yield []
  for (const others of combinations(rest)) for (const one of own) yield [one, ...others]
}

it.each([
  [2, 3, 3],
  [3, 4, 2],
  [3, 5, 1],
])(
  'recovers a written state on %i of %i bricks, whatever a crash leaves of %i writes',
  (k, count, writes) => {
    const code = new Codec(k, count)
    const states = treacherousStates(code, count, writes)
    const chooser = new StripeChooser(code)
    const wrong = []
    for (let acknowledged = 0; acknowledged < writes; acknowledged++) {
      for (let synced = 0; synced <= acknowledged; synced++) {
        const fates = Array.from({ length: count }, (_, brick) => {
          const chunks = states.map(state => state.chunks[brick])
          return [
            undefined,
            ...fatesOf(chunks, acknowledged, synced),
            ...fatesOf(chunks, acknowledged + 1, synced),
          ]
        })
        for (const witnesses of combinations(fates)) {
          const up = witnesses.filter(Boolean)
          // A stripe without a record is not inspected.
          if (up.length < k || up.every(each => each.writes.length === 0)) continue
          const data = chooser.choose(witnesses)
          const chosen = states.findIndex(state => data?.equals(state.data))
          const oldest = up.filter(({ gaps }) => !gaps).length >= k ? acknowledged : synced
          if (chosen < oldest) wrong.push({ acknowledged, synced, chosen })
        }
      }
    }
    expect(wrong.slice(0, 3)).toEqual([])
  },
)
