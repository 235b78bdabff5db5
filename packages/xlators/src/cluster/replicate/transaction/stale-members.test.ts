import { Errno, failure, MODIFYING_FOPS, SetAttr } from '@ashlar/core'
import { BrickSet, errnoOf, good } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { replicate } from '../index.ts'

const NO_HEALS = { 'data-self-heal': 'off', 'metadata-self-heal': 'off', 'entry-self-heal': 'off' }
const CHANGES = new Set(MODIFYING_FOPS)

it.each([
  ['fails if its disk has become read-only', [0], Errno.EIO],
  ['succeeds for a client that may only read', [0, 1], 0],
])('a sync that cannot mark a stale replica %s', async (_, refusing, errno) => {
  const bricks = await BrickSet.start({ count: 3 })
  onTestFinished(() => bricks.stop())
  const client = await bricks.join(replicate, NO_HEALS)
  const { volume } = client
  await bricks.write('/file', 'data')
  const fd = await volume.open('/file')
  await client.cut(0)
  good(await volume.setattr('/file', SetAttr.MODE, { mode: 0o600 }))
  await client.cut(2)
  await client.reconnect(0)
  for (const index of refusing)
    client
      .faultInjector(index)
      .interfere(async fop => (CHANGES.has(fop) ? failure(Errno.EROFS) : undefined))
  expect(errnoOf(await volume.top.fsync(volume.ctx, { fd, datasync: false }))).toBe(errno)
  fd.unref()
})
