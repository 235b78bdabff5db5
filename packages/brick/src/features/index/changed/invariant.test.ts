/**
 * The invariant of README.md in every reachable state of three replicas. Ranges are independent, so the
 * model has one. formats/src/changed-ranges.test.ts covers truncations, holes and appends.
 */

import { expect, it } from 'vitest'

interface Replica {
  readonly value: number
  /** It is dirty, or blames another replica. */
  readonly isMarked: boolean
  readonly record: 'none' | 'empty' | 'changed'
  /** It is being healed, or its record is pinned. */
  readonly isHealing: boolean
}
type State = readonly Replica[]

const FLAWS = [
  'a write is recorded after it has run',
  'a marked replica empties its record',
  'a client empties the record during a heal',
  'a changelog that is cleared before the heal empties the record',
  'a clean unlock begins a record',
  'a record outlives a power failure or another program',
  'a heal empties the records before the sinks have the data',
] as const
type Flaw = (typeof FLAWS)[number] | undefined

const VALUES = [0, 1]
/** As bit masks. */
const SUBSETS = [0, 1, 2, 3, 4, 5, 6, 7]
const SINGLES = [1, 2, 4]
const ALL = 7
const CLEAN = { isMarked: false, record: 'empty', isHealing: false } as const

function on(
  state: State,
  bricks: number,
  change: (replica: Replica, index: number) => Replica,
): State {
  return state.map((replica, index) => ((bricks >> index) & 1 ? change(replica, index) : replica))
}

function written(replica: Replica, value: number): Replica {
  return { ...replica, value, record: replica.record === 'none' ? 'none' : 'changed' }
}

function healedTo(replica: Replica, value: number): Replica {
  return { ...written(replica, value), isHealing: true }
}

function unlocked(replica: Replica, isMarked: boolean, flaw: Flaw): Replica {
  const stays =
    (isMarked && flaw !== 'a marked replica empties its record') ||
    (replica.isHealing && flaw !== 'a client empties the record during a heal') ||
    (replica.record === 'none' && flaw !== 'a clean unlock begins a record')
  return { ...replica, isMarked, record: stays ? replica.record : 'empty' }
}

const isCovered = (state: State): boolean => state.some(({ record }) => record !== 'empty')

/** A write of any client, to this range or to another. Bricks are absent or killed at any step. */
function* transactions(state: State, flaw: Flaw): Generator<State> {
  for (const value of [...VALUES, undefined]) {
    const write = (replica: Replica): Replica => ({
      ...(value === undefined ? replica : written(replica, value)),
      isMarked: true,
    })
    for (const bricks of SUBSETS) {
      yield on(state, bricks, write)
      yield on(on(state, ALL, write), bricks, (replica, index) =>
        unlocked(replica, state[index]?.isMarked === true, flaw),
      )
      if (flaw === 'a write is recorded after it has run')
        yield on(state, bricks, replica => ({ ...write(replica), record: replica.record }))
    }
  }
}

/** A power failure, another server program or a new disk leaves any data and any marks. */
function* losses(state: State, flaw: Flaw): Generator<State> {
  const record = flaw === 'a record outlives a power failure or another program' ? 'empty' : 'none'
  for (const brick of SINGLES)
    for (const value of VALUES)
      for (const isMarked of [false, true])
        yield on(state, brick, () => ({ value, isMarked, record, isHealing: false }))
}

function* heals(state: State, flaw: Flaw): Generator<State> {
  const isHealing = flaw !== 'a changelog that is cleared before the heal empties the record'
  for (const loser of SINGLES)
    yield on(state, loser, replica =>
      replica.isMarked
        ? unlocked({ ...replica, isHealing: isHealing || replica.isHealing }, false, flaw)
        : replica,
    )
  // An interrupted heal of any program, which may have emptied its sink.
  for (const sink of SINGLES)
    for (const value of VALUES) yield on(state, sink, replica => healedTo(replica, value))
  if (flaw === 'a heal empties the records before the sinks have the data')
    yield on(state, ALL, replica => ({ ...replica, record: 'empty' }))
  for (const { value } of state) {
    const copy = (replica: Replica): Replica =>
      replica.value === value ? replica : healedTo(replica, value)
    // Without one brick, which the others then blame.
    for (const absent of SINGLES)
      yield on(state, ALL ^ absent, replica => ({ ...copy(replica), isMarked: true }))
    for (const cleared of SUBSETS) {
      yield on(isCovered(state) ? on(state, ALL, copy) : state, cleared, replica => ({
        ...replica,
        ...CLEAN,
      }))
      // GlusterFS and 0.4.0 copy everything, and do not announce the end.
      yield on(on(state, ALL, copy), cleared, replica => unlocked(replica, false, flaw))
    }
  }
}

function explore(flaw: Flaw): { states: number; broken?: State } {
  const keyOf = (state: State): string =>
    state
      .map(each => `${each.value}${each.isMarked}${each.record}${each.isHealing}`)
      .sort()
      .join()
  const first: State = SINGLES.map(() => ({ value: 0, ...CLEAN }))
  const seen = new Map([[keyOf(first), first]])
  for (const state of seen.values()) {
    if (!isCovered(state) && new Set(state.map(({ value }) => value)).size > 1)
      return { states: seen.size, broken: state }
    for (const steps of [transactions, losses, heals])
      for (const next of steps(state, flaw)) seen.set(keyOf(next), next)
  }
  return { states: seen.size }
}

it('covers every difference in every reachable state', () => {
  const { states, broken } = explore(undefined)
  expect(broken).toBeUndefined()
  expect(states).toBeGreaterThan(500)
})

it.each(FLAWS)('misses a difference if %s', flaw => {
  expect(explore(flaw).broken).toBeDefined()
})
