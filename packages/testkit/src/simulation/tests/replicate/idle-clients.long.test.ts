/** What a heal costs beside idle clients, and that those clients still cannot undo it. */

import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences } from '../../stored.ts'

const REPLICA = {
  ...makePlan(1, { shape: 'replica-3' }),
  ...{ sets: 1, clients: 2, options: {}, volumeOptions: {}, limits: {} },
  timeouts: { 'ping-timeout': '42' },
}
const DISPERSE = { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'on' } }
const TYPES = Object.entries({ replica: REPLICA, disperse: DISPERSE })
const FILES = ['/a', '/b', '/c', '/d']

/** Client 1 writes the files and falls idle. Client 0 changes them without brick 0, which is then healed. */
async function healBesideIdleClient(plan) {
  const rig = await DirectedVolume.start(plan)
  const { network } = rig.cluster
  const [writer, idle] = [rig.client(0), rig.client(1)]
  for (const path of FILES) await rig.finish(idle.volume.write(path, 'old'))
  const fd = await rig.finish(idle.volume.open('/a'))
  await rig.pass(20_000)
  network.set(writer.name, 'brick-0', 'cut')
  for (const path of FILES) await rig.finish(writer.volume.write(path, 'new'))
  network.set(writer.name, 'brick-0', 'good')
  expect(differences(rig.cluster)).not.toEqual([])
  const packets = []
  network.filter = (from, to) => {
    if (from === idle.name || to === idle.name) packets.push(`${from} to ${to}`)
    return true
  }
  await rig.pass(30_000)
  expect(differences(rig.cluster)).toEqual([])
  return { rig, writer, idle, fd, packets }
}

it.each(TYPES)('a heal on %s exchanges no packet with an idle client', async (_, plan) => {
  expect((await healBesideIdleClient(plan)).packets).toEqual([])
})

const CHANGES = {
  write: (volume, fd) => volume.writeFd(fd, 'two').then(good),
  overwrite: volume => volume.write('/b', 'two'),
  create: volume => volume.write('/e', 'two'),
  mkdir: volume => volume.mkdir('/e').then(good),
  rename: volume => volume.rename('/b', '/c').then(good),
  unlink: volume => volume.unlink('/b').then(good),
}

it.each(TYPES.flatMap(([type, plan]) => Object.keys(CHANGES).map(name => [name, type, plan])))(
  'the first %s of an idle client on %s reaches all bricks, which distrust it for every inode',
  async (name, _, plan) => {
    const { rig, idle, fd } = await healBesideIdleClient({ ...plan, limits: { recentHeals: 1 } })
    rig.cluster.stopClient(rig.cluster.healer, true)
    const change = CHANGES[name](idle.volume, fd)
    expect(await rig.endsWithin(200, change)).toBe(true)
    await change
    await rig.pass(5000)
    expect(differences(rig.cluster)).toEqual([])
  },
)

it('the late write of a client that was idle does not undo a heal', async () => {
  // Caches would serve the reads, and let the two writes reach the bricks in either order.
  const caches = ['write-behind', 'open-behind', 'quick-read', 'stat-prefetch']
  const volumeOptions = Object.fromEntries(caches.map(name => [`performance.${name}`, 'off']))
  const { rig, writer, idle, fd } = await healBesideIdleClient({ ...REPLICA, volumeOptions })
  const { cluster } = rig
  const {
    ctx,
    graph: { top },
  } = idle.volume
  const other = await rig.finish(writer.volume.open('/a'))
  // Refreshes the replicas' state, so that the write is the first request that the silent link holds back.
  for (let n = 0; n < 2; n++) {
    good(await rig.finish(top.readv(ctx, { fd, offset: 0, size: 3, flags: 0 })))
    await rig.pass(50)
  }
  cluster.network.set(idle.name, 'brick-0', 'silent')
  good(await rig.finish(idle.volume.writeFd(fd, 'bad')))
  good(await rig.finish(writer.volume.writeFd(other, 'two')))
  await rig.pass(3000)
  await rig.finish(cluster.healers[0].healInode(fd.inode.gfid))
  await rig.pass(3000)
  expect(differences(cluster)).toEqual([])
  cluster.network.set(idle.name, 'brick-0', 'good')
  await rig.pass(100)
  expect(differences(cluster)).toEqual([])
})
