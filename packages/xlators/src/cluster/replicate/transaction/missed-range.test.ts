import { Errno, failure, missedRangeIn, OpenFlag } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { replicate } from '../index.ts'

test.each([
  ['an overwrite', 0, { start: 5000, end: 5003 }],
  ['an append', OpenFlag.APPEND, { start: 10_000, end: Number.POSITIVE_INFINITY }],
])('the blame for %s that a replica has failed names its range', async (_, flags, range) => {
  const bricks = await BrickSet.start({ count: 3 })
  try {
    const client = await bricks.join(replicate, {})
    const { top, ctx } = client.volume
    await client.volume.write('/f', 'x'.repeat(10_000))
    const fd = await client.volume.open('/f')
    const named = []
    client.faultInjector(0).interfere((fop, args) => {
      if (fop.endsWith('xattrop')) named.push(missedRangeIn(args.xdata))
    })
    client.faultInjector(2).interfere(fop => (fop === 'writev' ? failure(Errno.EIO) : undefined))
    good(await top.writev(ctx, { fd, data: Buffer.from('new'), offset: 5000, flags }))
    expect(named).toContainEqual(range)
  } finally {
    await bricks.stop()
  }
})
