/** A heal discards the last block of a sink whose disk fails a write. That sink must not pass for a good replica. */

import { Dict, Errno, OpenFlag, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { expect, it, vi } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, treeOf } from '../../stored.ts'

/** The model's own write errors would fail the truncates too. */
function failWrites({ disk }) {
  const admit = disk.admit.bind(disk)
  const isWrite = access => access === 'write' && new Error().stack.includes('pwrite')
  return vi
    .spyOn(disk, 'admit')
    .mockImplementation(access => admit(access) || (isWrite(access) ? -Errno.EIO : 0))
}

// Found by simulation (seed 4303816).
it.each(['replica-2-quorum', 'replica-3'])(
  'keeps synced data although the unblamed sinks of a dirty file fail their writes on %s',
  async shape => {
    const rig = await DirectedVolume.start({ ...patientPlan(shape), arbiter: false })
    const { cluster } = rig
    const { volume } = rig.client(0)
    await rig.finish(volume.write('/f', 'old, synced'))
    await rig.pass()
    const loc = await rig.finish(volume.loc('/f'))
    const child = index => volume.graph.xlator(cluster.childName(index))
    const markDirty = async (index, count) => {
      const dict = new Dict().setBytes('trusted.afr.dirty', encodeCounters([count, 0, 0]))
      good(await rig.finish(child(index).xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
    }
    const faults = cluster.bricks.filter((_, index) => index !== 1).map(failWrites)
    // A failed write has reached only brick 1, which becomes the source.
    const fd = volume.graph.anonymousFd(loc.inode, OpenFlag.RDWR)
    good(
      await rig.finish(
        child(1).writev(volume.ctx, { fd, data: Buffer.from('new'), offset: 0, flags: 0 }),
      ),
    )
    await markDirty(1, 1)
    const { content } = treeOf(cluster.brick(0)).get('/f')
    const isCut = () => content.cached.bytes().equals(Buffer.alloc(11))
    expect(await cluster.timeline.run(cluster.timeline.now + 90_000, isCut)).toBe(true)
    await rig.pass(1000)

    cluster.stopBrick(1, true)
    for (const fault of faults) fault.mockRestore()
    await markDirty(0, 2)
    cluster.brick(0).disk.files.syncAll()
    const reading = rig
      .client(1)
      .volume.read('/f')
      .catch(() => 'failed')
    await rig.pass(5000)
    await rig.blackout()
    expect(await rig.finish(reading)).toMatch(/synced|failed/)
    await rig.pass(700_000)
    expect(await rig.finish(volume.read('/f'))).toMatch(/^(old|new), synced$/)
    expect(differences(cluster)).toEqual([])
  },
)

/** Bricks 0 and 1 blame brick 2, which fails its writes. No disk has the blame yet. */
async function outvoted() {
  const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), arbiter: false })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old, synced'))
  await rig.pass()
  cluster.stopClient(cluster.healer, true)
  const loc = await rig.finish(volume.loc('/f'))
  const fd = volume.graph.anonymousFd(loc.inode, OpenFlag.RDWR)
  for (const index of [0, 1]) {
    const child = volume.graph.xlator(cluster.childName(index))
    const dict = new Dict().setBytes(
      `trusted.afr.${cluster.childName(2)}`,
      encodeCounters([1, 0, 0]),
    )
    good(await rig.finish(child.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  const overwrite = async text => {
    const write = { fd, data: Buffer.from(text), offset: 0, flags: 0 }
    for (const index of [0, 1])
      good(
        await rig.finish(volume.graph.xlator(cluster.childName(index)).writev(volume.ctx, write)),
      )
  }
  await overwrite('new')
  const fault = failWrites(cluster.brick(2))
  const { content } = treeOf(cluster.brick(2)).get('/f')
  const isCut = () => content.cached.bytes().equals(Buffer.alloc(11))
  return { rig, cluster, fault, isCut, overwrite }
}

it('keeps synced data although a blackout follows the cut of a blamed sink', async () => {
  const { rig, cluster, fault, isCut } = await outvoted()
  await cluster.startHealer()
  expect(await cluster.timeline.run(cluster.timeline.now + 90_000, isCut)).toBe(true)
  cluster.stopClient(cluster.healer, true)
  cluster.brick(2).disk.files.syncAll()
  for (const { disk } of cluster.bricks) chooseLosses(disk.files, LOSE_ALL)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  fault.mockRestore()
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await cluster.startHealer()
  await rig.pass(700_000)
  for (const brick of cluster.bricks)
    expect(treeOf(brick).get('/f').content.cached.bytes().toString()).toMatch(/^(old|new), synced$/)
})

it('cuts no sink while the other replicas cannot sync their blame', async () => {
  const { cluster, isCut } = await outvoted()
  for (const index of [0, 1])
    cluster.brick(index).disk.troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  await cluster.startHealer()
  expect(await cluster.timeline.run(cluster.timeline.now + 90_000, isCut)).toBe(false)
})

it('heals a replica whose sync has failed before the cut of a sink', async () => {
  const { rig, cluster, fault, isCut, overwrite } = await outvoted()
  const { disk } = cluster.brick(1)
  const admit = disk.admit.bind(disk)
  const { content } = treeOf(cluster.brick(1)).get('/f')
  disk.admit = access =>
    admit(access) || (access === 'sync' && content.failures === 0 ? -Errno.EIO : 0)
  const isStored = () => content.uncached().bytes().equals(content.cached.bytes())
  await cluster.startHealer()
  // The file must have an unwritten page whenever the heal begins.
  for (let round = 100; round < 110 && !isCut(); round++) {
    await overwrite(String(round))
    await cluster.timeline.run(cluster.timeline.now + 10_000, isCut)
  }
  expect([isCut(), isStored()]).toEqual([true, false])
  fault.mockRestore()
  await rig.pass(700_000)
  expect(isStored()).toBe(true)
  expect(differences(cluster)).toEqual([])
})
