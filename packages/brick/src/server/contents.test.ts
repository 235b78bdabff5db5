import { Dict } from '@ashlar/core'
import { expect, test } from 'vitest'
import { contentIn, contentLeft, withContentUpTo } from './contents.ts'

const MIB = 1024 * 1024
const asking = (bytes: number): Dict =>
  new Dict().setUint('glusterfs.content', bytes).setInt('x', 1)

test('requests no more content than the budget allows', () => {
  const xdata = asking(65_536)
  expect(withContentUpTo(xdata, Number.POSITIVE_INFINITY)).toBe(xdata)
  expect(withContentUpTo(xdata, 65_536)).toBe(xdata)
  expect(withContentUpTo(xdata, 100)?.getNumber('glusterfs.content')).toBe(100)
  const without = withContentUpTo(xdata, 0)
  expect([without?.has('glusterfs.content'), without?.getNumber('x')]).toEqual([false, 1])
  // What the caller holds stays as it is.
  expect(xdata.getNumber('glusterfs.content')).toBe(65_536)
  expect(withContentUpTo(undefined, 0)).toBeUndefined()
})

test('requests no content while much is still unsent', () => {
  expect(contentLeft(MIB)).toBeGreaterThan(MIB)
  expect(contentLeft(5 * MIB)).toBe(0)
})

test('counts the returned content', () => {
  expect(contentIn(new Dict().setBytes('glusterfs.content', Buffer.alloc(7)))).toBe(7)
  expect([contentIn(new Dict()), contentIn(undefined)]).toEqual([0, 0])
})
