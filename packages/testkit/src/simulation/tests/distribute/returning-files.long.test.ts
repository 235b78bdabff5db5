/** A file migrates to a set in which one replica still keeps an earlier, deleted incarnation. */

import { Dict, entryLoc, gfidFromBytes, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

it.each([
  ['data file', 0o100644],
  ['aborted copy', 0o101000],
])('leaves no bytes of an earlier %s in the holes', async (_, mode) => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    clients: 1,
    volumeOptions: {},
  })
  const { cluster } = rig
  const names = 'abcdefgh'.split('')
  const { volume } = rig.client(0)
  for (const name of names) {
    const { fd } = await rig.finish(volume.create(`/${name}`))
    good(await rig.finish(volume.writeFd(fd, name, 65_536)))
    fd.unref()
  }
  await rig.addSubvolume([rig.client(0)])
  const { graph, ctx } = (await cluster.addClient()).volume
  await rig.pass(5000)
  const replica = graph.xlator(cluster.childName(5))
  const fds = []
  for (const name of names) {
    const gfid = gfidFromBytes(rootOf(cluster.brick(0)).child(name).xattrs.get('trusted.gfid'))
    const loc = entryLoc(graph.inodes.root, name, graph.inodes.obtain(gfid))
    const fd = graph.openFd(loc.inode, { flags: OpenFlag.RDWR, pid: 1 })
    const xdata = new Dict().setGfid('gfid-req', gfid)
    xdata.setString('trusted.glusterfs.dht.linkto', 'gv0-replicate-0')
    good(
      await rig.finish(
        replica.create(ctx, { loc, fd, flags: OpenFlag.RDWR, mode, umask: 0, xdata }),
      ),
    )
    good(
      await rig.finish(
        replica.writev(ctx, { fd, data: Buffer.from('stale'), offset: 0, flags: 0 }),
      ),
    )
    good(await rig.finish(replica.unlink(ctx, { loc, xflags: 0 })))
    fds.push(fd)
  }
  await rig.rebalance()
  for (const fd of fds) fd.unref()
  await rig.pass()
  expect(names.filter(name => rootOf(cluster.brick(5)).child(name))).not.toEqual([])
  expect(differences(cluster)).toEqual([])
})
