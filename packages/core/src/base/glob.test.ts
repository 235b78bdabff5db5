import { expect, test } from 'vitest'
import { globRegExp } from './glob.ts'

test.each([
  ['user.one', ['user.one'], ['user_one', 'user.one2', 'auser.one']],
  ['*', ['', 'any', 'two\nlines'], []],
  ['user.*', ['user.', 'user.a'], ['trusted.a']],
  ['*.log', ['.log', 'a.log', 'a.log.log'], ['a.log2']],
  ['a*b*c', ['abc', 'a1b2c', 'abbcc', 'abcbc'], ['ab', 'acb', 'abcd']],
  ['a**1*1', ['a11', 'a-1-1'], ['a1']],
  ['a?c', ['abc', 'a?c'], ['ac', 'abbc']],
  ['[ab]*[*]', ['a*', 'bcd*'], ['c*', 'a']],
  ['a(b)$', ['a(b)$'], ['ab']],
  ['[a', [], ['a', '[a']],
])('%s', (glob, matched, others) => {
  const pattern = globRegExp(glob)
  for (const text of matched) expect(pattern.test(text), text).toBe(true)
  for (const text of others) expect(pattern.test(text), text).toBe(false)
})

test('a pattern of many stars takes no time', () => {
  const start = performance.now()
  for (const stars of [4, 500, 50_000])
    expect(globRegExp(`${'*a'.repeat(stars)}*b`).test('a'.repeat(130)), `${stars}`).toBe(false)
  expect(performance.now() - start).toBeLessThan(1000)
})
