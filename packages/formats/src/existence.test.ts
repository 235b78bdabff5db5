/** Checks `judgeExistence` against a model of one file with two possible names, each in its own directory. */

import { expect, test } from 'vitest'
import { allChildren, has, indices, size, where } from './child-mask.ts'
import { judgeExistence } from './existence.ts'

const COUNT = 3
const ALL = allChildren(COUNT)
const rule = { count: COUNT, arbiter: -1, hasQuorum: (bricks: number) => size(bricks) >= 2 }
const SUBSETS = Array.from({ length: ALL + 1 }, (_, mask) => mask)
const QUORUMS = SUBSETS.filter(rule.hasQuorum)
const NAMES = [0, 1]

interface State {
  /** By name: whether clients have been told that it exists, and the bricks that have it. */
  exists: boolean[]
  entries: number[]
  /** By name: the bricks that have missed a change of its directory. */
  stale: number[]
  /** By brick: the bricks that its replica blames. */
  blames: number[]
  removed: number
}

const holdersOf = ({ entries }: State) => entries[0] | entries[1]

/** Adds or removes a name on `bricks`. */
function change(before: State, name: number, bricks: number, adds: boolean, byHeal = false): State {
  const state = {
    ...before,
    exists: [...before.exists],
    entries: [...before.entries],
    stale: [...before.stale],
    blames: [...before.blames],
  }
  state.entries[name] = adds ? state.entries[name] | bricks : state.entries[name] & ~bricks
  const freed = holdersOf(before) & ~holdersOf(state)
  for (const brick of indices(freed)) state.blames[brick] = 0
  state.removed = byHeal ? state.removed & ~freed : state.removed | freed
  return state
}

function* successors(before: State, blamesLinks: boolean): Generator<State> {
  const holders = holdersOf(before)
  // A migration can bring the gfid back.
  const creates = !before.exists.includes(true)
  for (const name of NAMES) {
    const adds = !before.exists[name]
    const able = adds ? (creates ? ALL : holders) & ~before.entries[name] : before.entries[name]
    for (const done of QUORUMS.filter(each => !(each & ~able) && each & ~before.stale[name])) {
      const state = change(before, name, done, adds)
      state.exists[name] = adds
      state.stale[name] |= ALL & ~done
      if (creates || blamesLinks)
        for (const brick of indices(done & holdersOf(state))) state.blames[brick] |= ALL & ~done
      yield state
    }
    if (before.stale[name] === 0) continue
    const healed = change(before, name, ALL, before.exists[name], true)
    healed.stale[name] = 0
    for (const brick of indices(before.entries[name]))
      healed.blames[brick] |= holdersOf(healed) & ~holders
    yield healed
  }
  // The metadata heal follows the entry heals.
  if (holders === ALL && before.stale.every(bricks => bricks === 0))
    yield { ...before, blames: [0, 0, 0] }
}

const ORDERS = ['012', '021', '102', '120', '201', '210'].map(text => {
  const order = Array.from(text, Number)
  return { order, masks: SUBSETS.map(mask => where(COUNT, brick => has(mask, order[brick]))) }
})

/** Equal for states that differ only in the order of the bricks. */
function keyOf({ exists, entries, stale, blames, removed }: State): number {
  const keys = ORDERS.map(({ order, masks }) =>
    [...entries, ...stale, removed, ...order.map(brick => blames[brick])].reduce(
      (key, mask) => 8 * key + masks[mask],
      2 * Number(exists[0]) + Number(exists[1]),
    ),
  )
  return Math.min(...keys)
}

/** Stops at the first state that `isGoal` accepts. */
function reachable(blamesLinks: boolean, isGoal?: (state: State) => boolean): State[] {
  const states = new Map<number, State>([
    [0, { exists: [false, false], entries: [0, 0], stale: [0, 0], blames: [0, 0, 0], removed: 0 }],
  ])
  for (const state of states.values()) {
    if (isGoal?.(state)) return [state]
    for (const next of successors(state, blamesLinks)) states.set(keyOf(next), next)
  }
  return [...states.values()]
}

function verdictOnInode(state: State, up: number, name?: number) {
  const holders = holdersOf(state) & up
  return judgeExistence(rule, {
    subject: 'inode',
    holders,
    lacking: up & ~holders,
    removed: state.removed & up & ~holders,
    blamed: indices(holders).reduce((all, brick) => all | state.blames[brick], 0),
    ...(name !== undefined && {
      current: ALL & ~state.stale[name],
      named: state.entries[name] & up,
    }),
  })
}

const verdictsOn = (state: State) =>
  SUBSETS.flatMap(up => [undefined, ...NAMES].map(name => verdictOnInode(state, up, name)))
const isWronglyGone = (state: State) =>
  state.exists.includes(true) && verdictsOn(state).includes('gone')
const STATES = reachable(true)

test('an inode with a name is never gone', () => {
  expect(STATES.length).toBeGreaterThan(1000)
  expect(STATES.find(isWronglyGone)).toBeUndefined()
})

test('a deleted inode exists only while a quorum still has it, even if the bricks forget its removal', () => {
  const deleted = STATES.filter(
    state => !state.exists.includes(true) && !rule.hasQuorum(holdersOf(state)),
  )
  expect(
    deleted.find(state => verdictsOn({ ...state, removed: 0 }).includes('exists')),
  ).toBeUndefined()
})

test('the verdict on an entry is right, and every current brick gives one', () => {
  const isWrong = (state: State, name: number, up: number) => {
    const [holders, current] = [state.entries[name] & up, ALL & ~state.stale[name]]
    const truth = state.exists[name] ? 'exists' : 'gone'
    return (
      judgeExistence(rule, { subject: 'entry', holders, lacking: up & ~holders, current }) !==
      (up & current ? truth : 'undecided')
    )
  }
  expect(
    STATES.find(state => NAMES.some(name => SUBSETS.some(up => isWrong(state, name, up)))),
  ).toBeUndefined()
})

test('every quorum decides during the removal of a healed file', () => {
  const healed = {
    exists: [true, false],
    entries: [ALL, 0],
    stale: [0, 0],
    blames: [0, 0, 0],
    removed: 0,
  }
  for (const reached of SUBSETS)
    for (const up of QUORUMS)
      expect(verdictOnInode(change(healed, 0, reached, false), up)).toBe(
        reached & up ? 'gone' : 'exists',
      )
})

test('a record of a removal must delete nothing, because the links of older clients blame no inode', () => {
  expect(reachable(false, isWronglyGone).some(isWronglyGone)).toBe(true)
})

test('a file without a name exists only for its descriptors', () => {
  const orphan = { holders: 0b001, nameless: 0b001, lacking: 0b110 }
  expect(judgeExistence(rule, { subject: 'inode', ...orphan })).toBe('gone')
  const open = { holders: 0b011, nameless: 0b011, lacking: 0b100, removed: 0b100 }
  expect(judgeExistence(rule, { subject: 'open-file', ...open })).toBe('exists')
})
