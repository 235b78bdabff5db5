import { AFR_PREFIX, ChangeKind, encodeCounters, encodeDelta } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { WITHHELD } from '../snapshot/stale-copies.ts'
import { freshAmong, judgeCopies } from './freshness.ts'

const bricks = ['a', 'b', 'c']
const BLAME = encodeCounters([1, 0, 0]).toString('base64')

/** Each word names a brick, and the brick whose data it blames. */
const witnessesOf = (blames: string) =>
  bricks.map(brick => ({
    brick,
    xattrs: blames
      .split(' ')
      .filter(word => word.startsWith(brick))
      .map(word => [AFR_PREFIX + word[1], BLAME]),
  }))

test.each([
  ['one blamed replica', 'ab cb', undefined, false, { b: 1 }],
  ['an arbiter that is current', 'ab cb', 'c', false, { b: 1 }],
  ['a stale arbiter', 'ac bc', 'c', false, { c: 1 }],
  ['only a current arbiter', 'ca cb', 'c', true, { a: 1, b: 1 }],
  ['a split-brain', 'ab ac ba', undefined, true, { a: WITHHELD, b: WITHHELD, c: WITHHELD }],
])('each stale replica of a file blames itself: %s', (_, blames, arbiter, isLost, counters) => {
  const file = { gfid: 'f', witnesses: witnessesOf(blames) }
  const verdict = judgeCopies({ bricks, arbiter }, file, bricks)
  expect(verdict.isLost).toBe(isLost)
  expect(Object.fromEntries(verdict.stale.map(each => [each.brick, each.counters[0]]))).toEqual(
    counters,
  )
})

test('a rebuild does not copy an unfilled replica whose accuser is lost', () => {
  const [, ...holders] = witnessesOf('ab bb')
  const fresh = freshAmong({ bricks }, holders, ChangeKind.DATA)
  expect(fresh.map(({ brick }) => brick)).toEqual(['c'])
})

test('an interrupted update of the size leaves both fragments sources, of the smaller size', () => {
  const holders = [5000, 3000].map((size, index) => {
    const state = encodeDelta({ version: [1, 1], dirty: [1, 0], size })
    const xattrs = [...state.keys()].map(key => [key, state.getBytes(key).toString('base64')])
    return { brick: bricks[index], xattrs }
  })
  const fresh = freshAmong({ bricks, fragments: 2 }, holders, ChangeKind.DATA)
  expect(fresh.map(({ brick }) => brick)).toEqual(['b', 'a'])
})
