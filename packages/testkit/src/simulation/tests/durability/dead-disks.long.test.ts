/** A blackout, after which the first disk of a set does not come back. */

import { Errno, failure, OpenFlag } from '@ashlar/core'
import { disperse } from '@ashlar/xlators'
import { describe, expect, it, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf } from '../../stored.ts'

const dispersed = (setSize, redundancy) => ({
  ...patientPlan('dispersed'),
  setSize,
  disperse: { redundancy, undoLog: 'sync' },
})

/** `/f` is open, and has an unsynced overwrite. */
async function start(plan) {
  const rig = await DirectedVolume.start({ ...plan, fileSystem: 'ext4' })
  const { cluster } = rig
  const [writer, reader] = cluster.clients.map(({ volume }) => volume)
  await rig.finish(writer.write('/f', 'old'))
  await rig.pass(60_000)
  const fd = await rig.finish(writer.open('/f'))
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  const sync = () => rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })).then(errnoOf)
  const burnOut = async (bricks = cluster.bricks) => {
    for (const brick of bricks) {
      chooseLosses(brick.disk.files, LOSE_ALL)
      cluster.stopBrick(brick, true)
    }
    for (const brick of bricks.slice(1)) await cluster.startBrick(brick)
    await rig.pass(60_000)
  }
  const replace = async () => {
    await rig.finish(cluster.replaceBrick(0))
    await rig.pass(60_000)
    expect(differences(cluster)).toEqual([])
  }
  return { rig, cluster, writer, sync, burnOut, replace, read: () => rig.finish(reader.read('/f')) }
}

describe.each([dispersed(3, 1), dispersed(6, 2)])('a dispersed set of $setSize', plan => {
  it.each(['file', 'directory'])(
    'keeps a %s whose unlock only some disks have stored',
    async kind => {
      const { rig, cluster, writer, sync, burnOut, replace, read } = await start(plan)
      expect(await sync()).toBe(0)
      if (kind === 'directory') {
        await rig.pass(60_000)
        good(await rig.finish(writer.mkdir('/d')))
      }
      await rig.pass(2500)
      for (const { disk } of cluster.bricks.slice(-plan.disperse.redundancy))
        disk.files.commitJournal()
      await burnOut()
      expect(await read()).toBe('new')
      await replace()
      expect(await read()).toBe('new')
    },
  )
})

it('reports a lost write, although the new disk syncs the file', async () => {
  const { sync, burnOut, replace, read } = await start({
    ...patientPlan('replica-3'),
    arbiter: false,
  })
  await burnOut()
  await replace()
  expect([await read(), await sync()]).toEqual(['old', Errno.EIO])
})

it('does not let an arbiter blame the last data brick', async () => {
  const { cluster, sync, burnOut, replace, read } = await start(patientPlan('arbiter'))
  expect(await sync()).toBe(0)
  cluster.stopBrick(1, false)
  await burnOut(cluster.bricks.slice(0, 2))
  await replace()
  expect(await read()).toBe('new')
})

/** The second data brick is down, and has every write. */
async function degradedArbiterSet() {
  const started = await start(patientPlan('arbiter'))
  expect(await started.sync()).toBe(0)
  await started.rig.pass(60_000)
  started.cluster.stopBrick(1, false)
  await started.rig.pass(10_000)
  return started
}

it.each([0, OpenFlag.APPEND])(
  'nor does the pre-op of a failed write with the flags %i',
  async flags => {
    const { rig, cluster, writer, replace, read } = await degradedArbiterSet()
    const fd = await rig.finish(writer.open('/f', OpenFlag.RDWR | OpenFlag.SYNC | flags))
    await rig.finish(writer.read('/f'))
    const writing = writer.writeFd(fd, 'bad', 3)
    cluster.stopBrick(0, true)
    expect(errnoOf(await rig.finish(writing))).toBe(Errno.ENOTCONN)
    await cluster.startBrick(1)
    await rig.pass(60_000)
    await replace()
    expect(await read()).toBe('new')
  },
)

it.each(['named', 'deleted'])(
  'does not take a %s file for empty, if a new fragment matches a stale one',
  async kind => {
    const { rig, cluster, writer } = await start(dispersed(3, 1))
    const { fd } = await rig.finish(writer.create('/lost'))
    if (kind === 'deleted') good(await rig.finish(writer.unlink('/lost')))
    await rig.pass(60_000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(1, false)
    good(await rig.finish(writer.writeFd(fd, 'synced', 0)))
    good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
    cluster.stopBrick(0, true)
    await cluster.startBrick(1)
    await rig.finish(cluster.startHealer())
    await rig.pass(60_000)
    await rig.finish(cluster.replaceBrick(0))
    await rig.pass(60_000)
    const read = writer.top.readv(writer.ctx, { fd, size: 6, offset: 0, flags: 0 })
    expect(errnoOf(await rig.finish(read))).toBe(Errno.EIO)
    if (kind === 'deleted') return
    fd.unref()
    good(await rig.finish(writer.unlink('/lost')))
    await rig.pass(660_000)
    expect(differences(cluster)).toEqual([])
  },
)

it.each(['/free', '/f', '/d/free', '/d/f'].flatMap(target => [1, 2].map(kept => [target, kept])))(
  'keeps a dispersed file whose rename to %s only brick %i has stored',
  async (target, kept) => {
    const { rig, cluster, writer, burnOut, replace } = await start(dispersed(3, 1))
    good(await rig.finish(writer.mkdir('/d')))
    await rig.finish(writer.write('/d/f', 'replaced'))
    await rig.finish(writer.write('/source', 'synced'))
    await rig.pass(60_000)
    // The directories are locked and dirty before the rename.
    for (const path of ['/other', '/d/other']) good(await rig.finish(writer.mkdir(path)))
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    good(await rig.finish(writer.rename('/source', target)))
    cluster.brick(kept).disk.files.commitJournal()
    const { volume: reader } = rig.client(1)
    cluster.stopClient(rig.client(0), true)
    await burnOut()
    await replace()
    const isUndone = (await rig.finish(reader.lookup('/source'))).ok
    expect(await rig.finish(reader.read(isUndone ? '/source' : target))).toBe('synced')
  },
)

it('does not take a file for empty while its only written fragment cannot be looked up', async () => {
  const { rig, cluster, writer, burnOut } = await start(dispersed(3, 1))
  const { fd } = await rig.finish(writer.create('/source'))
  await rig.pass(60_000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(1, false)
  good(await rig.finish(writer.writeFd(fd, 'synced', 0)))
  good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
  await rig.pass(60_000)
  await cluster.startBrick(1)
  await rig.pass(60_000)
  good(await rig.finish(writer.mkdir('/other')))
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  good(await rig.finish(writer.rename('/source', '/target')))
  cluster.brick(2).disk.files.commitJournal()
  const { content } = rootOf(cluster.brick(2)).child('target')
  const { size } = content.cached
  cluster.stopClient(rig.client(0), true)
  await burnOut()
  const created = vi.spyOn(disperse, 'create')
  await rig.finish(cluster.startHealer())
  await rig.pass(60_000)
  const child = created.mock.lastCall[0].children[2]
  const lookup = child.lookup.bind(child)
  vi.spyOn(child, 'lookup').mockImplementation(async (ctx, args) =>
    args.loc.inode.gfid === fd.inode.gfid ? failure(Errno.EIO) : lookup(ctx, args),
  )
  await rig.finish(cluster.replaceBrick(0))
  await rig.pass(60_000)
  vi.restoreAllMocks()
  await rig.pass(660_000)
  expect([...rootOf(cluster.brick(0)).entries.keys()]).not.toContain('source')
  expect(size).toBeGreaterThan(0)
  expect(rootOf(cluster.brick(2)).child('target').content.cached.size).toBe(size)
})
