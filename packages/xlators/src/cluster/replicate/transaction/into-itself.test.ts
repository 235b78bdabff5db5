import { existsSync } from 'node:fs'
import { entryLoc, NO_CAPABILITIES } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, expect, it, vi } from 'vitest'
import { Peer } from '../../../protocol/client/peer.ts'
import { replicate } from '../index.ts'

afterEach(() => vi.restoreAllMocks())

// Found by outages of GlusterFS's bricks: one lost the gfid handle of a directory by it, and whoever healed it
// made it anew.
it('a brick is not sent a rename of a directory into what is still its descendant there', async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  const bricks = await BrickSet.start({ count: 3 })
  try {
    await bricks.mkdir('/outer')
    await bricks.mkdir('/outer/inner')
    const client = await bricks.join(replicate)
    const { volume } = client
    const [outer, inner] = [await volume.inode('/outer'), await volume.inode('/outer/inner')]
    await client.cut(2)
    for (const index of [0, 1]) {
      good(await bricks.brick(index).rename('/outer/inner', '/inner'))
      await bricks.blame(index, '/', 2, [0, 0, 1], ['inner'])
      await bricks.blame(index, '/outer', 2, [0, 0, 1], ['inner'])
    }
    await client.reconnect(2)
    const asked: number[] = []
    for (const index of [0, 1, 2])
      client.faultInjector(index).interfere(fop => {
        if (fop === 'rename') asked.push(index)
        return undefined
      })
    const { root } = volume.graph.inodes
    const oldloc = entryLoc(root, 'outer', outer)
    const newloc = entryLoc(inner, 'outer', volume.graph.inodes.create())
    good(await volume.top.rename(volume.ctx, { oldloc, newloc }))
    expect(asked.toSorted()).toEqual([0, 1])
    expect(existsSync(`${bricks.roots[0]}/inner/outer`)).toBe(true)
  } finally {
    await bricks.stop()
  }
})
