import { existsSync } from 'node:fs'
import { Errno, failure, ROOT_GFID } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInode } from './inode.ts'

it('keeps a sink blamed for a name that another sink has kept from being healed', async () => {
  const bricks = await BrickSet.start({ count: 3 })
  onTestFinished(() => bricks.stop())
  const healer = await bricks.join(bare)
  for (const name of ['/unplanned', '/refused']) good(await bricks.brick(0).mkdir(name))
  for (const sink of [1, 2]) await bricks.blame(0, '/', sink, [1, 0, 1])
  healer
    .faultInjector(2)
    .interfere((fop, { loc }) =>
      fop === 'mkdir' || loc?.name === 'unplanned' ? failure(Errno.EIO) : undefined,
    )
  expect((await healInode(bareSet(), ROOT_GFID)).kind).toBe('failed')
  expect(['/unplanned', '/refused'].map(name => existsSync(bricks.roots[1] + name))).toEqual([
    false,
    true,
  ])
  expect(bricks.xattr(0, '/', `trusted.afr.${bricks.childName(1)}`).readInt32BE(8)).toBeGreaterThan(
    0,
  )
})
