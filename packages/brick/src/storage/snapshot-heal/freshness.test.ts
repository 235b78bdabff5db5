import { AFR_PREFIX, ChangeKind, encodeCounters, encodeDelta } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { freshAmong, staleAmong } from './freshness.ts'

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
  ['one blamed replica', ['ab cb'], undefined, ['b']],
  ['two blamed replicas', ['ab', 'ac'], undefined, ['b', 'c']],
  ['an arbiter', ['ab cb'], 'c', ['b']],
  ['no data brick with every file', ['ab cb', 'ba ca'], 'c', []],
  ['a split-brain', ['ab', 'ab ac ba'], undefined, []],
])('a snapshot gives up only stale bricks that it can rebuild: %s', (_, files, arbiter, stale) => {
  expect(staleAmong({ bricks, arbiter }, files.map(witnessesOf), bricks)).toEqual(stale)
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
