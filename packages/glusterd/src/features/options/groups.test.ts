import { expect, test } from 'vitest'
import { parseGroup } from './groups.ts'

test.each([
  ['a=on', 'on'],
  ['a = "on"', 'on'],
  ["a='x y'  #z", 'x y'],
  ['a="x # y"', 'x # y'],
  ['a=on # why', 'on'],
  ['a=#1 of #2', '#1 of #2'],
  ['\t # comment\n\u00A0\n  a=b=c', 'b=c'],
  ['# comment\ra=on\n', 'on'],
])('%j has the value %j', (text, value) => {
  expect(parseGroup(text, 'f')).toEqual([{ key: 'a', value }])
})

test.each(['a on', '=on', 'a="on', 'a="on" off'])('%j is refused with its line', line => {
  expect(() => parseGroup(`b=1\n\n${line}\n`, 'f')).toThrow(`Line 3 is not KEY=VALUE: ${line}`)
})
