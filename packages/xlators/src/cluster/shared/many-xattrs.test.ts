/** Files whose owner has set more xattrs than Linux can list. */

import { Errno } from '@ashlar/core'
import { llistxattr, lsetxattr } from '@ashlar/sys'
import { BrickSet } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, type TestContext } from 'vitest'
import { disperse } from '../disperse/index.ts'
import { replicate } from '../replicate/index.ts'
import { stripe } from '../stripe/index.ts'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

function flood(context: TestContext) {
  for (const root of bricks.roots) {
    for (let n = 0; n < 280; n++) {
      const result = lsetxattr(`${root}/f`, `user.${n}`.padEnd(250, 'x'), Buffer.from('x'))
      context.skip(result === -Errno.ENOSPC, 'this file system holds too few xattrs')
    }
    expect(llistxattr(`${root}/f`)).toBe(-Errno.E2BIG)
  }
}

it('does not read a blamed replica', async context => {
  await bricks.write('/f', 'old')
  for (const index of [1, 2]) {
    await bricks.overwrite(index, '/f', 'new')
    await bricks.blame(index, '/f', 0, [1, 0, 0])
  }
  flood(context)
  const { volume } = await bricks.join(replicate, { 'read-subvolume-index': '0' })
  expect(await volume.read('/f')).toBe('new')
})

it.for([
  ['striped', stripe, {}],
  ['dispersed', disperse, { redundancy: '1' }],
] as const)('reads a %s file', async ([, top, options], context) => {
  await (await bricks.join(top, options)).volume.write('/f', 'text')
  await bricks.leave()
  flood(context)
  const { volume } = await bricks.join(top, options)
  expect((await volume.stat('/f')).size).toBe(4)
  expect(await volume.read('/f')).toBe('text')
})
