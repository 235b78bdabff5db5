/** After a failed writeback, a brick's cache has data that its disk lacks. No heal may take that for a good copy. */

import { Errno } from '@ashlar/core'
import { expect, it, vi } from 'vitest'
import { errnoOf, good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'
import { differences, rootOf } from './stored.ts'

const REPLICA = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 1,
  volumeOptions: {},
  options: {},
}
const PLANS = {
  'replica 3': REPLICA,
  arbiter: { ...REPLICA, arbiter: true },
  disperse: { ...REPLICA, shape: 'dispersed-crash', disperse: { redundancy: 1, undoLog: 'sync' } },
}

const contentOf = brick => rootOf(brick).child('f').content

function textOf(pages) {
  const buffer = Buffer.alloc(pages.size)
  pages.readInto(buffer, 0)
  return buffer.toString('latin1')
}

/** Brick 1 misses an overwrite, and brick 0 cannot store that file until `recover` is called. */
async function start(type) {
  const rig = await DirectedVolume.start(PLANS[type])
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass(10_000)
  cluster.stopBrick(1, false)
  const fd = await rig.finish(volume.open('/f'))
  const { troubles } = cluster.brick(0).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  good(await rig.finish(volume.writeFd(fd, 'new')))
  expect((await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true }))).ok).toBe(false)
  fd.unref()
  await rig.pass(2000)
  return { rig, cluster, recover: () => (troubles.errors = undefined) }
}

it.each(Object.keys(PLANS))(
  'stores the source’s cached data before a heal ends: %s',
  async type => {
    const { rig, cluster, recover } = await start(type)
    recover()
    await cluster.startBrick(1)
    await rig.pass()
    for (const content of cluster.bricks.map(contentOf))
      expect(textOf(content.uncached())).toBe(textOf(content.cached))
    expect(differences(cluster)).toEqual([])
  },
)

it.each(['replica 3', 'arbiter'])(
  'restores a replica although the source’s syncs keep failing: %s',
  async type => {
    const { rig, cluster } = await start(type)
    await cluster.startBrick(1)
    await rig.pass(10_000)
    cluster.stopBrick(0, false)
    const { volume } = await cluster.addClient()
    await rig.pass(10_000)
    expect(await rig.finish(volume.read('/f'))).toBe('new')
    expect(textOf(contentOf(cluster.brick(1)).uncached())).toBe('new')
  },
)

it('reports a failed writeback that the signer has met first', async () => {
  const volumeOptions = { 'features.bitrot': 'on' }
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 1,
    volumeOptions,
  })
  const { volume } = rig.client(0)
  const { disk } = rig.cluster.brick(0)
  await rig.finish(volume.write('/f', 'data'))
  await rig.pass(100)
  const content = contentOf(rig.cluster.brick(0))
  const admit = disk.admit.bind(disk)
  vi.spyOn(disk, 'admit').mockImplementation(access =>
    access === 'sync' && content.isDirty ? -Errno.EIO : admit(access),
  )
  await rig.pass(10_000)
  expect(textOf(content.uncached())).not.toBe('data')
  const fd = await rig.finish(volume.open('/f'))
  expect(errnoOf(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))).toBe(
    Errno.EIO,
  )
})
