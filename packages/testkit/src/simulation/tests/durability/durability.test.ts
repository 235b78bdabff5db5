/** What a brick's syncs store, on the model of each file system. */

import { MDATA_KEY } from '@ashlar/brick'
import { Errno, gfidFromBytes, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf, treeOf } from '../../stored.ts'

/** Each seed loses another part of the unsynced changes. */
const SEEDS = [1, 2, 3]

async function oneBrick(seed, fileSystem, options = {}) {
  const plan = makePlan(seed, { shape: 'distribute' })
  const volumeOptions = { ...plan.volumeOptions, ...options }
  const rig = await DirectedVolume.start({
    ...plan,
    sets: 1,
    clients: 1,
    fileSystem,
    volumeOptions,
  })
  return { rig, brick: rig.cluster.brick(0), volume: rig.client(0).volume }
}

function gfidAfterPowerFailure(rig, brick) {
  rig.cluster.stopBrick(brick, true)
  const stored = treeOf(brick).get('/f').xattrs.get('trusted.gfid')
  return stored && gfidFromBytes(stored)
}

it.each(SEEDS)('stores the gfid of an empty file with fdatasync on ext4, seed %i', async seed => {
  const { rig, brick, volume } = await oneBrick(seed, 'ext4')
  const { fd } = await rig.finish(volume.create('/f'))
  good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))
  expect(gfidAfterPowerFailure(rig, brick)).toBe(fd.inode.gfid)
})

it.each(SEEDS)("stores a new entry's gfid with its directory's sync, seed %i", async seed => {
  const { rig, brick, volume } = await oneBrick(seed, 'xfs', { 'features.ctime': 'off' })
  const { inode } = (await rig.finish(volume.create('/f'))).fd
  const fd = volume.graph.anonymousFd(volume.graph.inodes.root, OpenFlag.DIRECTORY)
  good(await rig.finish(volume.top.fsyncdir(volume.ctx, { fd, datasync: false })))
  expect(gfidAfterPowerFailure(rig, brick)).toBe(inode.gfid)
})

it('fails an fsync that cannot store the times, and stores them when the disk has recovered', async () => {
  const { rig, brick, volume } = await oneBrick(1, 'xfs')
  const { fd } = await rig.finish(volume.create('/f'))
  brick.disk.troubles.errors = { accesses: ['change'], errno: Errno.EIO, chance: 1 }
  const synced = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))
  expect(errnoOf(synced)).toBe(Errno.EIO)
  await rig.pass(2500)
  brick.disk.troubles.errors = undefined
  await rig.pass(1500)
  expect(treeOf(brick).get('/f').xattrs.has(MDATA_KEY)).toBe(true)
})

it('removes a directory that a power failure has left without its gfid', async () => {
  const { rig, brick, volume } = await oneBrick(1, 'xfs')
  const { disk } = brick
  const failAfterEntry = () => {
    if (!rootOf(brick).entries.has('d')) return disk.trap(0, failAfterEntry)
    // As on a file system that does not commit its metadata in order.
    disk.files.setXattr(
      rootOf(brick).child('.glusterfs').child('changing-name'),
      'trusted.ashlar.entry',
      undefined,
    )
    disk.files.syncAll()
    rig.cluster.stopBrick(brick, true)
  }
  disk.trap(0, failAfterEntry)
  expect((await rig.finish(volume.mkdir('/d'))).ok).toBe(false)
  await rig.cluster.startBrick(brick)
  await rig.pass(10_000)
  expect(errnoOf(await rig.finish(volume.lookup('/d')))).toBe(Errno.ENOENT)
  good(await rig.finish(volume.mkdir('/d')))
})

it('reports no size after a truncate whose stat the disk has failed', async () => {
  const { rig, brick, volume } = await oneBrick(1, 'xfs')
  const { fd } = await rig.finish(volume.create('/f'))
  const { troubles } = brick.disk
  brick.disk.trap(
    0,
    () => (troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 1 }),
    'write',
  )
  expect(errnoOf(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: 7 })))).toBe(
    Errno.EIO,
  )
})
