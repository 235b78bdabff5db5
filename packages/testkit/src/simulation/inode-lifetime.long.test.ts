/** An inode outlives its names: link counts, deleted open files, and calls that race with a removal. */

import { expect, test } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan, type Plan } from './plan.ts'

const OLD = 'old'.repeat(1000)
const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  fileSystem: 'ext4',
  options: { 'heal-timeout': '60' },
}
const DISTRIBUTED: Plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, fileSystem: 'xfs' }

/** Two clients and the file `/f`. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start({ ...plan, clients: 2 })
  const [one, other] = [rig.client(0).volume, rig.client(1).volume]
  await rig.finish(one.write('/f', OLD))
  await rig.pass(3000)
  return { rig, cluster: rig.cluster, one, other, done: async call => good(await rig.finish(call)) }
}

test('a client that removes a name through a stale entry forgets the link count of its file', async () => {
  const { rig, one, other, done } = await start({
    ...DISTRIBUTED,
    sets: 1,
    volumeOptions: {},
    notifications: false,
  })
  await rig.finish(one.write('/g', OLD))
  await rig.pass(2000)
  const stale = await rig.finish(one.present('/g'))
  await done(other.unlink('/g'))
  await done(other.link('/f', '/g'))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(2)
  await done(one.top.unlink(one.ctx, { loc: stale, xflags: 0 }))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(1)
})
