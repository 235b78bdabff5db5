/** Directed tests of the faults that random seeds have found. */

import { Volume } from '@ashlar/client'
import { Errno, LINKTO_KEY, SetAttr } from '@ashlar/core'
import { lsetxattr } from '@ashlar/sys/model'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

it('keeps an open file usable after a lookup has found that another client deleted it', async () => {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'distribute' }), clients: 2 })
  const [one, other] = [rig.client(0).volume, rig.client(1).volume]
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  await rig.finish(other.inode('/f'))
  good(await rig.finish(other.unlink('/f')))
  expect(errnoOf(await rig.finish(one.lookup('/f')))).not.toBe(0)
  expect(errnoOf(await rig.finish(one.writeFd(fd, 'new')))).toBe(0)
})

it('shows a write that was acknowledged during a rename of its file', async () => {
  const plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass(2000)
  const fd = await rig.finish(volume.open('/f'))
  const places = await rig.finish(Promise.all([volume.present('/f'), volume.present('/g')]))
  const renamed = volume.rename(...places)
  await rig.pass(0.01)
  good(await rig.finish(volume.writeFd(fd, 'longer')))
  good(await rig.finish(renamed))
  expect(good(await rig.finish(volume.top.fstat(volume.ctx, { fd }))).stat.size).toBe(6)
})

it('lets the library close a file while it moves to a new graph', async () => {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'distribute' }), clients: 1 })
  const { cluster } = rig
  const { process } = rig.client(0)
  const library = new Volume({ session: process.session, disconnect: async () => {} })
  const handle = await rig.finish(library.open('/f', 'w+'))
  for (const { disk } of cluster.bricks) disk.hangsUntil = cluster.timeline.now + 1000
  cluster.publish(withOptions(cluster.definition, { 'performance.write-behind': 'on' }))
  const old = process.graph
  const switched = cluster.update(rig.client(0))
  await rig.pass(500)
  await rig.finish(Promise.all([handle.close(), switched]))
  expect(cluster.hosts.bugs).toEqual([])
  expect(process.graph).not.toBe(old)
})

it("takes no size from an arbiter's notification", async () => {
  const volumeOptions = {
    'features.cache-invalidation': 'on',
    'performance.cache-invalidation': 'on',
  }
  const plan = { ...makePlan(1, { shape: 'arbiter' }), clients: 2, volumeOptions }
  const rig = await DirectedVolume.start(plan)
  const [one, other] = [rig.client(0).volume, rig.client(1).volume]
  await rig.finish(one.write('/f', 'old'))
  const fds = await rig.finish(Promise.all([one.open('/f'), other.open('/f')]))
  await rig.pass(3000)
  // The arbiter's notification arrives last.
  rig.cluster.network.set('client-0', 'brick-2', 'silent')
  good(await rig.finish(other.top.ftruncate(other.ctx, { fd: fds[1], offset: 5 })))
  await rig.pass(50)
  rig.cluster.network.set('client-0', 'brick-2', 'good')
  await rig.pass(50)
  expect(good(await rig.finish(one.top.fstat(one.ctx, { fd: fds[0] }))).stat.size).toBe(5)
})

/** Adds a replica set, of which only the first client learns. */
async function withLateClient(shape: string) {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape }), clients: 2 })
  await rig.finish(rig.client(1).volume.write('/f', 'old'))
  await rig.addSubvolume([rig.client(0)])
  return { rig, early: rig.client(0).volume, late: rig.client(1).volume }
}

it.each(['replica-3', 'distribute'])(
  'lets a late client of %s neither read nor remove a new linkto file',
  async shape => {
    const { rig, early, late } = await withLateClient(shape)
    good(await rig.finish(early.mkdir('/d')))
    const outcomes = new Set()
    for (const name of 'abcdefghijklmnopqrstuvwx') {
      await rig.finish(early.write(`/d/${name}.tmp`, 'old'))
      good(await rig.finish(early.rename(`/d/${name}.tmp`, `/d/${name}`)))
      outcomes.add(await rig.finish(late.read(`/d/${name}`).catch(({ message }) => message)))
    }
    expect(outcomes).toContain(`errno ${Errno.ENOTCONN}`)
    expect(outcomes).not.toContain('')
  },
)

it("fails a late client's write to a file that migrates to the second subvolume", async () => {
  const { rig, early, late } = await withLateClient('replica-3')
  const fd = await rig.finish(late.open('/f'))
  good(await rig.finish(early.setattr('/f', SetAttr.MODE, { mode: 0o3644 })))
  for (const { path } of rig.cluster.bricks.slice(0, 3))
    lsetxattr(`${path}/f`, LINKTO_KEY, Buffer.from('gv0-replicate-1\0'))
  expect(errnoOf(await rig.finish(late.writeFd(fd, 'new')))).toBe(Errno.ENOTCONN)
})

it('caches no name from a create that has opened a file during its rename', async () => {
  const plan = { ...makePlan(1, { shape: 'dispersed' }), clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { volume } = rig.client(0)
  for (let ms = 0; ms < 4; ms += 0.25) {
    const [from, to] = [`/f${ms}`, `/g${ms}`]
    await rig.finish(volume.write(from, 'old'))
    const places = await rig.finish(Promise.all([volume.present(from), volume.present(to)]))
    const created = volume.create(await rig.finish(volume.free(from)))
    await rig.pass(ms)
    good(await rig.finish(volume.rename(...places)))
    const { reply, fd } = await rig.finish(created)
    if (reply.ok) good(await rig.finish(volume.top.fstat(volume.ctx, { fd })))
    const found = await rig.finish(volume.top.lookup(volume.ctx, { loc: places[0] }))
    expect(found.ok && found.stat.gfid).not.toBe(places[0].inode.gfid)
  }
})
