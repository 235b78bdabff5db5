import { S_IFDIR, S_IFLNK } from '@ashlar/core'
import { FakeClock } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { StalledNames } from './stalled-names.ts'

const inode = (gfid, type = S_IFDIR) => ({ gfid, type, dentries: [] })
const never = new Promise(() => {})

test('a stalled symbolic link fails the first attempt of a call anywhere', () => {
  const names = new StalledNames(new FakeClock())
  void names.add([inode('link', S_IFLNK)], never)
  expect([1, 2, 1, 1].map(pid => names.needsLookup([inode('a')], pid))).toEqual([
    true,
    true,
    false,
    true,
  ])
})

test('a repetition passes another stalled name only if it has looked that up', () => {
  const names = new StalledNames(new FakeClock())
  void names.add([inode('a'), inode('b')], never)
  for (const pid of [1, 2]) names.needsLookup([inode('a')], pid)
  names.found(1, 'b')
  expect([1, 2].map(pid => names.needsLookup([inode('b')], pid))).toEqual([false, true])
})
