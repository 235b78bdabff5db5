import { Errno, failure, ROOT_CTX } from '@ashlar/core'
import { gfidOf } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { makeLinkto } from './linkto.ts'

test('a linkto file fails with EEXIST, although the entry in its way is removed just afterwards', async () => {
  const on = {
    mknod: async () => failure(Errno.EEXIST),
    lookup: async () => failure(Errno.ENOENT),
  }
  const volume = {
    linktoKey: 'linkto',
    self: { inodes: { create: () => ({}), find: () => undefined } },
  }
  const ctx = { ...ROOT_CTX, time: { sec: 1, nsec: 0 } }
  const failed = await makeLinkto(volume, ctx, {
    loc: { name: 'f' },
    gfid: gfidOf('f'),
    on,
    to: { name: 'b' },
  })
  expect(failed?.errno).toBe(Errno.EEXIST)
})
