import { expect, test } from 'vitest'
import { isIndispensable } from './last-copy.ts'

test.each([
  ['another replica', [true, true, null], {}, false],
  ['replicas that do not reply', [true, null, null], {}, true],
  ['only an arbiter', [true, false, true], { arbiter: 'c' }, true],
  ['its own disk failed', [null, false, false], {}, false],
  ['a fragment that does not reply', [true, true, null], { fragments: 2 }, true],
  ['fragments that may return', [true, null, false], { fragments: 2 }, true],
  ['a set that is lost already', [true, false, false], { fragments: 2 }, false],
])('decides whether a snapshot needs a brick, with %s', (_, states, shape, expected) => {
  const set = { bricks: ['a', 'b', 'c'], arbiter: undefined, fragments: undefined, ...shape }
  const presence = new Map(set.bricks.map((id, n) => [id, states[n]]))
  presence.set('of another set', false)
  expect(isIndispensable(set, presence, 'a')).toBe(expected)
})

test('a stale brick does not stand in for another', () => {
  const set = { bricks: ['a', 'b'], arbiter: undefined, fragments: undefined }
  const presence = new Map(set.bricks.map(id => [id, true]))
  expect(set.bricks.map(id => isIndispensable(set, presence, id, ['b']))).toEqual([true, false])
})
