import { Errno, OpenFlag } from '@ashlar/core'
import { BrickSet, errnoOf, good } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { replicate } from './index.ts'

it('reports a directory that no replica has as missing, not as an I/O error', async () => {
  const bricks = await BrickSet.start({ count: 3 })
  onTestFinished(() => bricks.stop())
  await bricks.mkdir('/d')
  const { volume } = await bricks.join(replicate)
  const fd = await volume.open('/d', OpenFlag.RDONLY)
  for (const brick of bricks.bricks) good(await brick.rmdir('/d'))
  const reply = await volume.top.readdir(volume.ctx, { fd, size: 4096, offset: 0n })
  fd.unref()
  expect([Errno.ENOENT, Errno.ESTALE]).toContain(errnoOf(reply))
})
