/** The direction of heals, case by case: what bricks say of each other, and who is right. */

import {
  blamedBy,
  type BrickChangelog,
  majority,
  ChangeKind,
  type Counters,
  has,
  indices,
  size,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { describe, expect, it } from 'vitest'
import { findDirection } from './direction.ts'

const { DATA, METADATA, ENTRY } = ChangeKind

/** A matrix of data counters: row i is what brick i holds against each; `dirty` per brick. */
function logs(
  matrix: readonly (readonly number[] | undefined)[],
  dirty: readonly number[] = [],
  kind: ChangeKind = DATA,
): (BrickChangelog | undefined)[] {
  const counters = (value: number): Counters => {
    const all: [number, number, number] = [...ZERO_COUNTERS]
    all[kind] = value
    return all
  }
  return matrix.map((row, i) =>
    row === undefined ? undefined : { pending: row.map(counters), dirty: counters(dirty[i] ?? 0) },
  )
}

interface Case {
  readonly what: string
  readonly matrix: readonly (readonly number[] | undefined)[]
  readonly dirty?: readonly number[]
  readonly kind?: ChangeKind
  /** 0: the volume has no quorum. */
  readonly quorum?: number
  readonly sources: readonly number[]
  readonly sinks: readonly number[]
  readonly split?: boolean
  readonly witness?: readonly number[]
}

const cases: readonly Case[] = [
  {
    what: 'nobody accuses anybody',
    matrix: [
      [0, 0],
      [0, 0],
    ],
    sources: [0, 1],
    sinks: [],
  },
  {
    what: 'replica 3, one brick was down: recorded, rep3 /data',
    matrix: [
      [0, 0, 1],
      [0, 0, 1],
      [0, 0, 0],
    ],
    sources: [0, 1],
    sinks: [2],
  },
  {
    what: 'replica 2, the first brick was down: recorded, rep2 /data',
    matrix: [
      [0, 0],
      [1, 0],
    ],
    sources: [1],
    sinks: [0],
  },
  {
    what: 'replica 2 without quorum, both accuse: recorded, splitbrain /data',
    matrix: [
      [0, 1],
      [1, 0],
    ],
    sources: [],
    sinks: [0, 1],
    split: true,
  },
  {
    // Found by simulation: the newer of the two was taken, which had missed what counted.
    what: 'replica 2, both accuse: what the first one says counts',
    matrix: [
      [0, 1],
      [1, 0],
    ],
    quorum: 2,
    sources: [0],
    sinks: [1],
  },
  {
    what: 'replica 4, halves accuse each other: what the half with the first one says counts',
    matrix: [
      [0, 0, 1, 1],
      [0, 0, 1, 1],
      [1, 1, 0, 0],
      [1, 1, 0, 0],
    ],
    quorum: 3,
    sources: [0, 1],
    sinks: [2, 3],
  },
  {
    what: 'replica 3, everybody is accused once: a majority is behind none',
    matrix: [
      [0, 1, 0],
      [0, 0, 1],
      [1, 0, 0],
    ],
    quorum: 2,
    sources: [0, 1, 2],
    sinks: [],
  },
  {
    what: 'replica 3, two are accused by a majority, the third once',
    matrix: [
      [0, 1, 1],
      [0, 0, 1],
      [1, 1, 0],
    ],
    quorum: 2,
    sources: [0],
    sinks: [1, 2],
  },
  {
    what: 'entries are decided by majority, too: a heal ended before one brick took its blame back',
    matrix: [
      [0, 1, 0],
      [1, 0, 1],
      [0, 1, 0],
    ],
    quorum: 2,
    kind: ENTRY,
    sources: [0, 2],
    sinks: [1],
  },
  {
    what: 'entries of which each brick is accused by one other alone',
    matrix: [
      [0, 1, 0],
      [0, 0, 1],
      [1, 0, 0],
    ],
    quorum: 2,
    kind: ENTRY,
    sources: [0, 1, 2],
    sinks: [],
  },
  {
    what: 'what accuses itself accuses nobody else, and has seen what it says',
    matrix: [
      [2, 1],
      [0, 0],
    ],
    sources: [0, 1],
    sinks: [],
    witness: [3, 0],
  },
  {
    what: 'an accusation by a good brick of one that accuses itself',
    matrix: [
      [1, 1],
      [1, 0],
    ],
    sources: [1],
    sinks: [0],
    witness: [2, 0],
  },
  {
    what: 'an operation was interrupted: dirty is a witness',
    matrix: [
      [0, 0],
      [0, 0],
    ],
    dirty: [1, 2],
    sources: [0, 1],
    sinks: [],
    witness: [1, 2],
  },
  {
    what: 'a brick that is down says nothing and is nothing',
    matrix: [[0, 0, 1], [0, 0, 1], undefined],
    sources: [0, 1],
    sinks: [],
  },
  {
    what: 'counters of another kind do not matter',
    matrix: [
      [0, 1],
      [0, 0],
    ],
    kind: METADATA,
    sources: [0],
    sinks: [1],
  },
]

describe('findDirection', () => {
  it.each(cases)('$what', each => {
    const { matrix, dirty, kind = DATA, quorum = 0 } = each
    const isQuorum = (accusers: number): boolean =>
      size(accusers) >= quorum || (size(accusers) * 2 === matrix.length && has(accusers, 0))
    const given = logs(matrix, dirty, kind)
    const rule = { count: matrix.length, arbiter: -1, hasQuorum: isQuorum }
    const direction = findDirection(rule, kind, given)
    expect(indices(direction.sources)).toEqual(each.sources)
    expect(indices(direction.sinks)).toEqual(each.sinks)
    expect(direction.splitBrain).toBe(each.split ?? false)
    if (each.witness !== undefined) expect(direction.witness).toEqual(each.witness)
    const others = [DATA, METADATA, ENTRY].filter(other => other !== kind)
    for (const other of others) {
      const unrelated = findDirection(rule, other, given)
      expect(unrelated.pending || unrelated.dirty || unrelated.splitBrain).toBe(false)
    }
  })
})

// Without a witness the heal selects no sink, and the file stays in the dirty index.
it('counts a negative dirty counter as a witness', () => {
  const given = logs(
    [
      [0, 0],
      [0, 0],
    ],
    [-1, 0],
  )
  const rule = { count: 2, arbiter: -1, hasQuorum: () => true }
  expect(findDirection(rule, DATA, given).witness).toEqual([1, 0])
})

it('finds the replicas that any brick blames', () => {
  const given = logs([[0, 1, 0], [0, 0, 0], undefined])
  expect(indices(blamedBy(DATA, given))).toEqual([1])
  expect(indices(blamedBy(ENTRY, given))).toEqual([])
})

it('counts majorities', () => {
  expect([2, 3, 4, 5].map(majority)).toEqual([2, 2, 3, 3])
})
