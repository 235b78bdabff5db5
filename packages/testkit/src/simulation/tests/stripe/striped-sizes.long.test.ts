/** The size of a striped file follows from the lengths of its pieces, which a client reads at different times. */

import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

// Found by simulation (seed 4480174).
it('shows the old or the new size while a truncate ends the file in a hole', async () => {
  const plan = { ...makePlan(1, { shape: 'stripe' }), setSize: 1, clients: 2 }
  const rig = await DirectedVolume.start({ ...plan, sets: 3, stripe: { count: 3, coalesce: true } })
  const { cluster } = rig
  const block = plan.blockBytes / 2
  const [writer, reader] = [rig.client(0), rig.client(1)]
  await rig.finish(writer.volume.write('/f', ''))
  const fd = await rig.finish(writer.volume.open('/f'))
  good(await rig.finish(writer.volume.writeFd(fd, 'x', 5 * block)))
  const theirs = await rig.finish(reader.volume.open('/f'))
  await rig.pass()

  const release = cluster.network.hold(reader.name, cluster.brick(2).name)
  const stat = reader.volume.top.fstat(reader.volume.ctx, { fd: theirs })
  await rig.pass(10)
  const cut = writer.volume.top.ftruncate(writer.volume.ctx, { fd, offset: 3.5 * block })
  await rig.pass(50)
  release()
  expect([3.5 * block, 5 * block + 1]).toContain(good(await rig.finish(stat)).stat.size)
  expect(good(await rig.finish(cut)).poststat.size).toBe(3.5 * block)
})
