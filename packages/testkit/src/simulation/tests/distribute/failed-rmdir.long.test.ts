/** An rmdir that fails must leave its directory reachable. */

import { Errno } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const MDS = 'trusted.glusterfs.dht.mds'

it("keeps a directory whose parent's layout was read while its subvolume was down", async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, clients: 2, options: {} }
  const rig = await DirectedVolume.start({ ...plan, volumeOptions: {} })
  const { cluster } = rig
  const [remover, reader] = cluster.clients.map(({ volume }) => volume)
  good(await rig.finish(remover.mkdir('/p')))
  good(await rig.finish(remover.mkdir('/p/d')))
  const copies = cluster.bricks.map(brick => rootOf(brick).child('p').child('d'))
  const hashed = copies.findIndex(({ xattrs }) => xattrs.has(MDS))
  for (const name of 'abcdefgh') {
    await rig.finish(remover.write(`/p/d/${name}`, name))
    if (copies[hashed].entries.has(name)) good(await rig.finish(remover.unlink(`/p/d/${name}`)))
  }
  const names = [...copies[1 - hashed].entries.keys()].sort()
  const loc = await rig.finish(remover.entry('/p/d'))
  cluster.stopBrick(hashed, false)
  await rig.pass(5000)
  good(await rig.finish(remover.lookup('/p')))
  await cluster.startBrick(hashed)
  await rig.pass(10_000)

  const reply = await rig.finish(remover.top.rmdir(remover.ctx, { loc, xflags: 0 }))
  expect(errnoOf(reply)).toBe(Errno.ENOTEMPTY)
  expect(await rig.finish(reader.names('/p/d'))).toEqual(names)
})
