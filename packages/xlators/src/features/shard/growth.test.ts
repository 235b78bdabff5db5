import { type Clock, Errno, failure } from '@ashlar/core'
import { expect, test } from 'vitest'
import { Growth } from './growth.ts'

test('a refusal outlasts slow writes, and expires only while the file is idle', async () => {
  let now = 0
  const growth = new Growth({ monotonic: () => now } as Clock)
  const refused = failure(Errno.EDQUOT)
  const write = async (start: number, waitsMs: number, reply?: typeof refused) => {
    growth.enter()
    now += waitsMs
    return growth.run(start, 0, async () => reply).finally(() => growth.leave())
  }
  expect(await write(0, 0, refused)).toBe(refused)
  expect(await write(100, 60_000)).toBe(refused)
  now += 3000
  expect(await write(200, 60_000)).toBe(refused)
  now += 3000
  expect(await write(300, 0)).toBeUndefined()
})
