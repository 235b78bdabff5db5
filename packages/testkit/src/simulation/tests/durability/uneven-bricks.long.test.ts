/** After restarts and power failures, one brick of a set can have what the others have lost. */

import { EntrylkCommand, EntrylkType, Errno, Iatt, SetAttr } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences, rootOf, treeOf } from '../../stored.ts'

const REPLICA: Plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 2, options: {} }

it.each([13, 21])('heals a name that btrfs has stored with its file alone, seed %i', async seed => {
  const rig = await DirectedVolume.start({ ...REPLICA, seed, arbiter: true, fileSystem: 'btrfs' })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.mkdir('/d'))
  await rig.pass(130_000)
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  // The client syncs the written file by itself, but not on the arbiter.
  await rig.finish(volume.write('/d/f', 'old'))
  good(await rig.finish(volume.writeFd(await rig.finish(volume.open('/d/f')), 'new', 3)))
  await rig.pass(4000)
  cluster.stopClient(rig.client(0), true)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it.each([64, 0])(
  'keeps a synced file on btrfs beside a brick that has missed it, with room for %i directories',
  async blamingDirectories => {
    const plan = { ...REPLICA, fileSystem: 'btrfs', limits: { blamingDirectories } } as const
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume } = rig.client(0)
    cluster.stopClient(cluster.healer, true)
    await rig.finish(volume.mkdir('/d'))
    await rig.pass(5000)
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    cluster.stopBrick(0, false)
    await rig.pass(200)
    const { fd } = await rig.finish(volume.create('/d/f'))
    good(await rig.finish(volume.writeFd(fd, 'synced', 0)))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
    chooseLosses(cluster.brick(2).disk.files, LOSE_ALL)
    cluster.stopBrick(2, true)
    await cluster.startBrick(0)
    await rig.pass(6000)
    await rig.finish(volume.write('/d/later', 'text'))
    cluster.stopBrick(1, false)
    await cluster.startBrick(2)
    await cluster.startHealer()
    await rig.pass()
    expect(treeOf(cluster.brick(2)).has('/d/f')).toBe(true)
    await cluster.startBrick(1)
    await rig.pass()
    expect(await rig.finish(rig.client(1).volume.read('/d/f'))).toBe('synced')
    expect(differences(cluster)).toEqual([])
  },
)

it('keeps the shards of a deleted file that only one brick still has open', async () => {
  const volumeOptions = { 'features.shard': 'on' }
  const rig = await DirectedVolume.start({ ...REPLICA, volumeOptions })
  const { cluster } = rig
  const [reader, remover] = [rig.client(0).volume, rig.client(1).volume]
  const offset = 640 * cluster.plan.blockBytes
  await rig.finish(reader.write('/f', 'old'))
  const fd = await rig.finish(reader.open('/f'))
  good(await rig.finish(reader.writeFd(fd, 'end', offset)))
  await rig.pass(5000)
  // Nothing heals the deleted file onto the bricks that restart.
  cluster.hosts.kill(cluster.healer, true)
  good(await rig.finish(remover.unlink('/f')))
  for (const index of [1, 2]) {
    cluster.brick(index).disk.files.syncAll()
    cluster.stopBrick(index, true)
    await cluster.startBrick(index)
    await rig.pass(10_000)
  }
  await rig.pass(60_000)
  const blocks = brick => [...treeOf(brick).keys()].filter(path => path.endsWith('.640'))
  expect(cluster.bricks.map(brick => blocks(brick).length)).toEqual([1, 1, 1])
})

it('refuses the chmod of a directory until its leader answers a lookup', async () => {
  const plan = makePlan(1, { shape: 'distribute' })
  const rig = await DirectedVolume.start({
    ...plan,
    sets: 3,
    clients: 2,
    notifications: false,
    volumeOptions: {},
  })
  const { volume } = rig.client(0)
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
  for (const name of names) good(await rig.finish(rig.client(1).volume.mkdir(`/${name}`)))
  const leader = rig.cluster.brick(2)
  const path = `/${names.find(name => rootOf(leader).child(name).xattrs.has('trusted.glusterfs.dht.mds'))}`
  await rig.finish(volume.present(path))
  await rig.pass(3000)
  leader.disk.troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 1 }
  const loc = await rig.finish(volume.present(path))
  const stat = Object.assign(new Iatt(), { mode: 0o700 })
  const chmod = () => rig.finish(volume.top.setattr(volume.ctx, { loc, stat, valid: SetAttr.MODE }))
  expect(errnoOf(await chmod())).toBe(Errno.EIO)
  leader.disk.troubles.errors = undefined
  good(await chmod())
  await rig.pass(3000)
  expect((await rig.finish(volume.stat(path))).mode).toBe(0o40700)
})

it('finds no removed file on a stale brick of replica 2 while its name is locked', async () => {
  const rig = await DirectedVolume.start({ ...REPLICA, setSize: 2, arbiter: false })
  const { cluster } = rig
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'text'))
  cluster.stopBrick(0, false)
  await rig.pass(200)
  good(await rig.finish(one.unlink('/f')))
  await cluster.startBrick(0)
  await rig.pass(6000)
  const lock = { domain: 'test', name: 'f', command: EntrylkCommand.LOCK, type: EntrylkType.WRLCK }
  good(await rig.finish(one.top.entrylk(one.ctx, { ...lock, loc: await rig.finish(one.loc('/')) })))
  expect(treeOf(cluster.brick(0)).has('/f')).toBe(true)
  expect(errnoOf(await rig.finish(other.lookup('/f')))).toBe(Errno.ENOENT)
})

it('shows no stale mode while an unlink has reached only the current replica', async () => {
  const rig = await DirectedVolume.start({ ...REPLICA, arbiter: false })
  const { cluster } = rig
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'text'))
  await rig.pass(6000)
  cluster.stopBrick(0, false)
  await rig.pass(200)
  good(await rig.finish(one.setattr('/f', SetAttr.MODE, { mode: 0o600 })))
  await cluster.startBrick(0)
  await rig.pass(6000)
  cluster.stopBrick(2, false)
  await rig.pass(6000)
  const UNLINK = 5
  cluster.network.filter = (from, to, bytes) => {
    if (to === cluster.brick(0).name && bytes.length > 28 && bytes.readUInt32BE(24) === UNLINK)
      void cluster.timeline.sleep(200).then(cluster.network.hold(from, to))
    return true
  }
  const removing = one.unlink('/f')
  await rig.pass(50)
  expect([0, 1].map(index => treeOf(cluster.brick(index)).has('/f'))).toEqual([true, false])
  expect(errnoOf(await rig.finish(other.lookup('/f')))).toBe(Errno.ENOENT)
  good(await rig.finish(removing))
})
