/** Which recoveries concern the writer of an abandoned lock. */

import { UNDONE_KEY } from '@ashlar/core'
import { expect, it } from 'vitest'
import { undoes, undoneXattr } from './undone.ts'

const LOCK = { firstVersion: 10, lastVersion: 20, number: 5, size: 4096 }

it.each([
  ['its last acknowledged write', { number: 5 }, true],
  ['its size', { size: 4095 }, true],
  ['only a write in flight', {}, false],
  ['the writes of an earlier lock', { version: 9, number: 1, size: 0 }, false],
  ['the writes of a later lock', { version: 21 }, true],
])('judges a recovery that has undone %s', (_, changes, expected) => {
  const xattr = undoneXattr({ version: 10, number: 6, size: 4096, ...changes })
  expect(undoes(xattr.getBytes(UNDONE_KEY), LOCK)).toBe(expected)
})

it('takes a damaged xattr for a loss', () => {
  expect(undoes(Buffer.from('short'), LOCK)).toBe(true)
})
