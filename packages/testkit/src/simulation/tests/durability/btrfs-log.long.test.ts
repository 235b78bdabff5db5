/** btrfs's log can store the removal of a name without the changes that came before it. */

import { Errno } from '@ashlar/core'
import { describe, expect, it, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences, holdsData, strayNames, treeOf } from '../../stored.ts'

const REPLICA = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  options: {},
  fileSystem: 'btrfs',
}
const LONE = { ...REPLICA, setSize: 1 }
const STRIPED = { ...LONE, sets: 2, stripe: { count: 2, coalesce: true } }
const DISPERSED = { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } }

async function start(plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  for (const path of ['/a', '/b']) good(await rig.finish(volume.mkdir(path)))
  for (const path of ['/a/file', '/a/other']) await rig.finish(volume.write(path, path))
  await rig.pass(200_000)
  const sync = async (path, fop = 'fsync') => {
    const fd =
      fop === 'fsync'
        ? await rig.finish(volume.open(path))
        : volume.graph.anonymousFd(await rig.finish(volume.inode(path)), 0)
    const reply = await rig.finish(volume.top[fop](volume.ctx, { fd, datasync: false }))
    // The mount and the library end each fsync so.
    const failed = volume.graph.info.lostWrites.reportFailure(fd, reply)
    fd.unref()
    return errnoOf(failed ?? reply)
  }
  const blackout = async () => {
    cluster.stopClient(rig.client(0), true)
    await rig.blackout()
  }
  return { rig, cluster, volume, sync, blackout }
}

describe.each(Object.entries({ LONE, REPLICA, STRIPED, DISPERSED }))('%s', (_, plan) => {
  it.each([
    ['removed', volume => volume.unlink('/a/file')],
    ['replaced', volume => volume.rename('/a/other', '/a/file')],
  ])('keeps the new link of a file whose old name is %s', async (_how, remove) => {
    const { rig, volume, sync, blackout } = await start(plan)
    good(await rig.finish(volume.link('/a/file', '/b/file')))
    good(await rig.finish(remove(volume)))
    expect(await sync('/a', 'fsyncdir')).toBe(0)
    await blackout()
    expect(await rig.finish(rig.client(1).volume.read('/b/file'))).toBe('/a/file')
  })
})

it.each([false, true])(
  'keeps the old name and the error if the new link cannot be synced (unsynced write: %s)',
  async isWritten => {
    const { rig, cluster, volume, sync } = await start(LONE)
    const { troubles } = cluster.brick(0).disk
    // Otherwise the error would hit the brick's indices.
    expect(await sync('/a/file')).toBe(0)
    if (isWritten)
      good(await rig.finish(volume.writeFd(await rig.finish(volume.open('/a/file')), 'new', 0)))
    good(await rig.finish(volume.link('/a/file', '/b/file')))
    troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    expect(errnoOf(await rig.finish(volume.unlink('/a/file')))).toBe(Errno.EIO)
    troubles.errors = undefined
    good(await rig.finish(volume.unlink('/a/file')))
    expect([await sync('/b/file'), await sync('/b/file')]).toEqual([Errno.EIO, 0])
  },
)

it('keeps the new link of a symbolic link', async () => {
  const { rig, cluster, volume, sync, blackout } = await start(LONE)
  good(await rig.finish(volume.symlink('/a/link', 'target')))
  await rig.pass(200_000)
  good(await rig.finish(volume.link('/a/link', '/b/link')))
  good(await rig.finish(volume.unlink('/a/link')))
  expect(await sync('/a', 'fsyncdir')).toBe(0)
  await blackout()
  expect(treeOf(cluster.brick(0)).has('/b/link')).toBe(true)
})

it('removes the only name of a file without a sync', async () => {
  const { rig, cluster, volume } = await start(LONE)
  const syncs = vi.spyOn(cluster.brick(0).disk.files, 'sync')
  good(await rig.finish(volume.unlink('/a/file')))
  expect(syncs).not.toHaveBeenCalled()
})

it.each([1, 2])(
  'heals a dispersed directory after %i bricks have logged an unlink alone',
  async count => {
    const { rig, cluster, volume, sync, blackout } = await start(DISPERSED)
    good(await rig.finish(volume.mknod('/a/new')))
    await rig.pass(3000)
    expect([await sync('/a/new'), await sync('/a', 'fsyncdir')]).toEqual([0, 0])
    await rig.pass(3000)
    good(await rig.finish(volume.unlink('/a/new')))
    for (const {
      disk: { files },
    } of cluster.bricks.slice(0, count))
      files.sync(files.root, files.serial, false)
    await blackout()
    expect(differences(cluster)).toEqual([])
    expect(treeOf(cluster.brick(0)).has('/a/new')).toBe(count === 1)
  },
)

// Found by simulation (seed 4231345).
it.each(['a rename', 'a migration'])(
  'migrates a file to a linkto file whose predecessor %s has removed before a blackout',
  async remover => {
    const { rig, cluster, volume, sync, blackout } = await start({ ...LONE, sets: 2 })
    const migrate = { 'trusted.distribute.migrate-data': Buffer.from('force') }
    let path = '/a/file'
    let renames = 0
    const holders = () => cluster.bricks.filter(brick => treeOf(brick).has(path))
    const renameUntilLinked = async directory => {
      do good(await rig.finish(volume.rename(path, (path = `${directory}/name-${renames++}`))))
      while (holders().length === 1)
    }
    await renameUntilLinked('/a')
    await rig.pass(200_000)
    if (remover === 'a migration') good(await rig.finish(volume.setxattr(path, migrate)))
    else while (holders().length === 2) good(await rig.finish(volume.rename(path, (path += 'x'))))
    await rig.pass(2000)
    await renameUntilLinked('/b')
    expect(await sync('/b', 'fsyncdir')).toBe(0)
    await blackout()
    expect(strayNames(cluster)).toEqual([])
    good(await rig.finish(rig.client(1).volume.setxattr(path, migrate)))
    expect(holders().map(brick => holdsData(treeOf(brick).get(path)))).toEqual([true])
    const reader = (await cluster.addClient()).volume
    await rig.pass()
    expect(await rig.finish(reader.read(path))).toBe('/a/file')
  },
)
