import { ChangeKind, encodeCounters } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { AFR_PREFIX, freshAmong, staleAmong } from './freshness.ts'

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
