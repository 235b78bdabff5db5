import { expect, it } from 'vitest'
import { bytesIn, ChangedRanges, scopeOf } from './changed-ranges.ts'

const MIB = 2 ** 20
const ORIGINAL = 'abcdefg'

interface Step {
  readonly recorded: readonly [offset: number, length: number]
  readonly apply: (file: string) => string
}

const STEPS: readonly Step[] = [
  // The offset in an append's request means nothing.
  { recorded: [100, 1], apply: file => `${file}+` },
  ...[0, 1, 3, 4, 6, 9].flatMap((at): Step[] => [
    { recorded: [at, Number.POSITIVE_INFINITY], apply: file => file.slice(0, at).padEnd(at, '0') },
    ...['X', '000'].map(
      (data): Step => ({
        recorded: [at, data.length],
        apply: file => file.slice(0, at).padEnd(at, '0') + data + file.slice(at + data.length),
      }),
    ),
  ]),
]

it('stores every byte that up to three writes, holes, appends or truncations change', () => {
  const missed: string[] = []
  const visit = (file: string, disk: Buffer, depth: number): void => {
    const { runs, tail } = scopeOf([ChangedRanges.decode(disk) as ChangedRanges])
    for (let at = 0; at < tail; at++)
      if (file[at] !== ORIGINAL[at] && !runs.some(([start, end]) => start <= at && at < end))
        missed.push(file)
    for (const { recorded, apply } of depth < 3 ? STEPS : []) {
      const [record, next] = [
        ChangedRanges.decode(Buffer.from(disk)) as ChangedRanges,
        Buffer.from(disk),
      ]
      const altered = record.add(...recorded)
      if (altered !== undefined) record.bytes.copy(next, altered[0], ...altered)
      visit(apply(file), next, depth + 1)
    }
  }
  visit(ORIGINAL, ChangedRanges.none(ORIGINAL.length, 0, 2).bytes, 0)
  expect(missed).toEqual([])
})

it('needs no update for a recorded range or an append', () => {
  const record = ChangedRanges.none(64 * MIB, 0, MIB)
  expect(record.add(7 * MIB, 2 * MIB)).toEqual([25, 27])
  expect([record.add(8 * MIB, 4096), record.add(64 * MIB, MIB)]).toEqual([undefined, undefined])
})

it('is bounded for a file of any size', () => {
  const record = ChangedRanges.none(2 ** 40, 0, MIB)
  record.add(2 ** 40 - 1, 1)
  expect(bytesIn(scopeOf([record]), 2 ** 40)).toBe(4 * MIB)
  expect(ChangedRanges.none(2 ** 52, 0, MIB).bytes.length).toBeLessThan(33 * 1024)
})

it('unites records with different ranges and tails', () => {
  const [one, other] = [ChangedRanges.none(100, 0, 2), ChangedRanges.none(70, 0, 8)]
  for (const at of [6, 30, 66, 90]) one.add(at, 1)
  other.add(9, 1)
  expect(scopeOf([one, other], 4)).toEqual({
    runs: [
      [4, 16],
      [28, 32],
      [64, 68],
    ],
    tail: 68,
  })
})

it('rejects a record that is cut short or malformed', () => {
  const { bytes } = ChangedRanges.none(64 * MIB, 0, MIB)
  for (const bad of [
    bytes.subarray(0, -1),
    Buffer.alloc(0),
    Buffer.alloc(40),
    Buffer.alloc(40, 0xff),
  ])
    expect(ChangedRanges.decode(bad)).toBeUndefined()
})
