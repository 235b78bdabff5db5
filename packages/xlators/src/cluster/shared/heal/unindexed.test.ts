import { rmSync, symlinkSync } from 'node:fs'
import { Errno, failure } from '@ashlar/core'
import { UNINDEXED_COUNT } from '@ashlar/formats'
import { BrickSet, good } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { replicate } from '../../replicate/index.ts'
import { healerOf } from './healer.ts'

test('a brick whose disk has refused entries of its heal index is not known to be free', async () => {
  const bricks = await BrickSet.start({ count: 2 })
  onTestFinished(() => bricks.stop())
  const client = await bricks.join(replicate, {})
  const healer = healerOf(client.top)!
  const count = () => healer.soleSourcesAmong!([healer.bricks[0]!.brick], 5000)
  expect(await count()).toMatchObject({ count: 0, isComplete: true })

  await client.cut(1)
  // This directory can be listed, but takes no entry.
  const index = `${bricks.roots[0]}/.glusterfs/indices/xattrop`
  rmSync(index, { recursive: true })
  symlinkSync('/proc/self/ns', index)
  good(await client.volume.mkdir('/directory'))
  expect(await count()).toMatchObject({ count: 0, isComplete: false })
})

test('nor is a brick that fails to count them', async () => {
  const bricks = await BrickSet.start({ count: 2 })
  onTestFinished(() => bricks.stop())
  const client = await bricks.join(replicate, {})
  const healer = healerOf(client.top)!
  client
    .faultInjector(0)
    .interfere((_, { name }) => (name === UNINDEXED_COUNT ? failure(Errno.EIO) : undefined))
  expect(await healer.soleSourcesAmong!([healer.bricks[0]!.brick], 5000)).toMatchObject({
    isComplete: false,
  })
})
