/** The estimate of the bytes that a brick's pending heals have left. */

import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { Dict, Xattrop } from '@ashlar/core'
import { good, scratchParent, TestVolume } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { brickStorage } from '../../../storage/index.ts'
import { locks } from '../../locks/index.ts'
import { index } from '../index.ts'

/** Counting them takes long enough for the count to be reused. */
const FILES = 24

test('a healed file stops counting before the next count', async () => {
  const root = await mkdtemp(`${scratchParent()}/heal-bytes-`)
  const volume = await TestVolume.start({
    brick: true,
    definitions: [brickStorage, locks, index],
    volfile: `
volume p
  type storage/posix
  option directory ${root}
end-volume
volume l
  type features/locks
  subvolumes p
end-volume
volume i
  type features/index
  option index-base ${root}/.glusterfs/indices
  option xattrop-pending-watchlist trusted.afr.gv0-
  subvolumes l
end-volume`,
  })
  onTestFinished(async () => {
    await volume.stop()
    rmSync(root, { recursive: true })
  })
  const blame = async (path: string, change: number) => {
    const counters = Buffer.alloc(12)
    counters.writeInt32BE(change)
    const dict = Dict.from({ 'trusted.afr.gv0-client-1': counters })
    const loc = await volume.loc(path)
    good(await volume.top.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict }))
  }
  for (let n = 0; n < FILES; n++) {
    await volume.write(`/f${n}`, 'data')
    await blame(`/f${n}`, 1)
  }
  const bytesLeft = () => volume.graph.xlator('i').control['heal-bytes']()
  expect(await bytesLeft()).toBe(4 * FILES)
  await blame('/f0', -1)
  expect(await bytesLeft()).toBe(4 * (FILES - 1))
})
