/** An open overtakes a deletion only on an empty replica and on the arbiter. The brick with the data has freed it. */

import { Errno, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

const [EMPTY, ARBITER] = [1, 2]

async function openWhileDeleted() {
  const rig = await DirectedVolume.start(patientPlan('arbiter'))
  const { cluster } = rig
  const [remover, reader] = [rig.client(0).volume, rig.client(1).volume]
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(EMPTY, false)
  await rig.pass(10_000)
  await rig.finish(remover.write('/f', 'data'))
  await rig.pass(10_000)
  await cluster.startBrick(EMPTY)
  await rig.pass(600_000)
  // The lookup creates the empty replica.
  const loc = await rig.finish(reader.loc('/f'))
  const flags = OpenFlag.RDWR
  const fd = reader.graph.openFd(loc.inode, { flags, pid: reader.ctx.pid })
  for (const index of [EMPTY, ARBITER]) {
    const child = reader.graph.xlator(cluster.childName(index))
    good(await rig.finish(child.open(reader.ctx, { loc, fd, flags })))
  }
  fd.bind()
  good(await rig.finish(remover.unlink('/f')))
  return { rig, ctx: reader.ctx, set: reader.graph.xlator('gv0-replicate-0'), fd }
}

// Found by the simulator (seed 5502168).
it('the heal does not turn the file into an empty one', async () => {
  const { rig, ctx, set, fd } = await openWhileDeleted()
  await rig.cluster.startHealer()
  await rig.pass(700_000)
  const read = set.readv(ctx, { fd, offset: 0, size: 100, flags: 0 })
  expect(errnoOf(await rig.finish(read))).toBe(Errno.EIO)
})

it('fsync fails instead of returning a size that the file never had', async () => {
  const { rig, ctx, set, fd } = await openWhileDeleted()
  const synced = set.fsync(ctx, { fd, datasync: false })
  expect(errnoOf(await rig.finish(synced))).toBe(Errno.ESTALE)
})
