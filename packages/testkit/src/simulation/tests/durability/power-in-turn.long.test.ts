/** The bricks of a replica set lose power in turn, around a sync. */

import { Dict, Errno, OpenFlag, SetAttr, SYNC_MOUNT, SYNC_WHOLE_BRICK } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'
import { differences } from '../../stored.ts'

async function start(arbiter = true) {
  const rig = await DirectedVolume.start({ ...patientPlan('arbiter'), arbiter, fileSystem: 'ext4' })
  const { cluster } = rig
  const [writer, reader] = cluster.clients.map(({ volume }) => volume)
  const cutPower = index => {
    chooseLosses(cluster.bricks[index].disk.files, LOSE_ALL)
    cluster.stopBrick(index, true)
  }
  await rig.finish(writer.write('/f', 'old'))
  await rig.pass(60_000)
  const root = writer.graph.anonymousFd(writer.graph.inodes.root, OpenFlag.DIRECTORY)
  const fd = await rig.finish(writer.open('/f'))
  return { rig, cluster, writer, reader, root, fd, cutPower }
}

it.each(['fsync', 'syncfs'])('%s outdates the data brick that has missed it', async call => {
  const { rig, cluster, writer, reader, root, fd, cutPower } = await start()
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.finish(writer.read('/f'))

  cutPower(0)
  const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, 1).setInt(SYNC_MOUNT, 1)
  const syncing =
    call === 'fsync'
      ? writer.top.fsync(writer.ctx, { fd, datasync: false })
      : writer.top.fsyncdir(writer.ctx, { fd: root, datasync: false, xdata })
  good(await rig.finish(syncing.finally(() => [1, 2].forEach(cutPower))))

  for (const index of [0, 2]) await cluster.startBrick(index)
  await rig.pass(60_000)
  // It waits for the second brick.
  const reading = reader.read('/f')
  await rig.pass(120_000)
  await cluster.startBrick(1)
  await rig.pass(120_000)
  expect(await rig.finish(reading)).toBe('new')
  expect(differences(cluster)).toEqual([])
})

it('reports a write whose blame the arbiter has lost, although its only replica has synced it', async () => {
  const { rig, cluster, writer, reader, fd, cutPower } = await start()
  const sync = () => writer.top.fsync(writer.ctx, { fd, datasync: false })
  cluster.stopBrick(1, false)
  await rig.pass(10_000)
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.finish(writer.read('/f'))
  cutPower(2)
  // The post-op syncs the replica.
  await rig.pass(3000)
  cutPower(0)
  for (const index of [1, 2]) await cluster.startBrick(index)
  await rig.pass(60_000)
  expect(await rig.finish(reader.read('/f'))).toBe('old')
  expect(errnoOf(await rig.finish(sync()))).toBe(Errno.EIO)
})

it('reports a write that its only replica lost before a heal, without reaching that brick', async () => {
  const { rig, cluster, writer, reader, fd, cutPower } = await start()
  cluster.stopBrick(1, false)
  await rig.pass(10_000)
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.finish(writer.read('/f'))
  setLinks(rig, cluster.clients[0], 'silent', [cluster.bricks[0]])
  cutPower(0)
  for (const index of [0, 1]) await cluster.startBrick(index)
  await rig.pass(180_000)
  expect(await rig.finish(reader.read('/f'))).toBe('old')
  const synced = await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false }))
  expect(errnoOf(synced)).toBe(Errno.EIO)
})

it.each([true, false])(
  'does not serve a replica that only an absent brick has found stale (arbiter: %s)',
  async arbiter => {
    const { rig, cluster, writer, reader, fd, cutPower } = await start(arbiter)
    good(await rig.finish(writer.writeFd(fd, 'new', 0)))
    await rig.finish(writer.read('/f'))
    setLinks(rig, cluster.healer, 'silent')
    for (const index of [1, 2]) cutPower(index)
    await cluster.startBrick(1)
    await rig.pass(60_000)
    good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
    cluster.stopBrick(0, false)
    await cluster.startBrick(2)
    await rig.pass(60_000)
    const reading = reader.read('/f')
    await rig.pass(10_000)
    await cluster.startBrick(0)
    expect(await rig.finish(reading)).toBe('new')
  },
)

it('keeps the dirty mark until a disconnected brick is blamed', async () => {
  const { rig, cluster, writer, fd } = await start()
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.finish(writer.read('/f'))
  setLinks(rig, cluster.clients[0], 'silent', [cluster.bricks[2]])
  cluster.stopBrick(1, false)
  await rig.pass(3000)
  expect(differences(cluster).join()).toMatch(/brick-0: \S+ is in the heal index/)
})

it.each([true, false])(
  'keeps a synced file that the only current directory has lost (arbiter: %s)',
  async arbiter => {
    const { rig, cluster, writer, reader, cutPower } = await start(arbiter)
    setLinks(rig, cluster.healer, 'silent')
    for (const index of [0, 1]) {
      good(await rig.finish(writer.mkdir(`/lost-by-${index}`)))
      cutPower(index)
      await cluster.startBrick(index)
      await rig.pass(60_000)
    }
    await rig.finish(writer.write('/new', 'synced'))
    const fd = await rig.finish(writer.open('/new'))
    cutPower(2)
    good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
    await cluster.startBrick(2)
    setLinks(rig, cluster.healer, 'good')
    await rig.pass(180_000)
    expect(await rig.finish(reader.read('/new'))).toBe('synced')
    expect(differences(cluster)).toEqual([])
  },
)

describe('a change that the first brick has missed and the third has lost', () => {
  const syncMount = new Dict().setInt(SYNC_WHOLE_BRICK, 1).setInt(SYNC_MOUNT, 1)
  const data = {
    change: ({ writer, fd }) => writer.writeFd(fd, 'new', 0).finally(() => writer.read('/f')),
    sync: ({ writer, fd }) => writer.top.fsync(writer.ctx, { fd, datasync: false }),
    isKept: async reader => (await reader.read('/f')) === 'new',
  }
  const cases = {
    data,
    'data, with syncfs': {
      ...data,
      sync: ({ writer, root }) =>
        writer.top.fsyncdir(writer.ctx, { fd: root, datasync: false, xdata: syncMount }),
    },
    mode: {
      ...data,
      change: ({ writer }) => writer.setattr('/f', SetAttr.MODE, { mode: 0o600 }),
      isKept: async reader => ((await reader.stat('/f')).mode & 0o777) === 0o600,
    },
    entry: {
      change: ({ writer }) => writer.mkdir('/new'),
      sync: ({ writer, root }) => writer.top.fsyncdir(writer.ctx, { fd: root, datasync: false }),
      isKept: async reader => (await reader.names('/')).includes('new'),
    },
  }

  it.each(Object.entries(cases))('survives its sync: %s', async (_, { change, sync, isKept }) => {
    const started = await start(false)
    const { rig, cluster, reader, cutPower } = started
    setLinks(rig, cluster.healer, 'silent')
    cluster.stopBrick(0, false)
    await rig.pass(60_000)
    good(await rig.finish(change(started)))
    cutPower(2)
    await rig.pass(60_000)
    await cluster.startBrick(0)
    await rig.pass(60_000)
    good(await rig.finish(sync(started)))
    cluster.stopBrick(1, false)
    await cluster.startBrick(2)
    await rig.pass(60_000)
    const waiting = isKept(reader)
    await rig.pass(10_000)
    await cluster.startBrick(1)
    setLinks(rig, cluster.healer, 'good')
    await rig.pass(180_000)
    expect(await rig.finish(waiting)).toBe(true)
    expect(await rig.finish(isKept(reader))).toBe(true)
    expect(differences(cluster)).toEqual([])
  })
})

it('syncs a directory only when a current replica is back', async () => {
  const { rig, cluster, writer, root } = await start(false)
  setLinks(rig, cluster.healer, 'silent')
  for (const index of [0, 1]) {
    cluster.stopBrick(index, false)
    good(await rig.finish(writer.mkdir(`/missed-by-${index}`)))
    await cluster.startBrick(index)
    await rig.pass(60_000)
  }
  let isSynced = false
  const syncing = writer.top
    .fsyncdir(writer.ctx, { fd: root, datasync: false })
    .finally(() => (isSynced = true))
  cluster.stopBrick(2, false)
  await rig.pass(10_000)
  expect(isSynced).toBe(false)
  await cluster.startBrick(2)
  good(await rig.finish(syncing))
})

it('reports a write that only one replica could sync at a graph switch', async () => {
  const { rig, cluster, writer, fd, cutPower } = await start()
  cluster.stopBrick(1, false)
  await rig.pass(10_000)
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.finish(writer.read('/f'))
  cutPower(2)
  fd.unref()
  await rig.pass(60_000)
  for (const client of [cluster.healer, ...cluster.clients])
    setLinks(rig, client, 'silent', cluster.bricks.slice(1))
  await rig.addSubvolume(cluster.clients.slice(0, 1))
  await rig.pass(60_000)
  cutPower(0)
  setLinks(rig, cluster.clients[0], 'good')
  await rig.pass(60_000)
  const { volume } = rig.client(0)
  expect(await rig.finish(volume.read('/f'))).toBe('old')
  const reopened = await rig.finish(volume.open('/f'))
  const synced = await rig.finish(volume.top.fsync(volume.ctx, { fd: reopened, datasync: false }))
  expect(errnoOf(synced)).toBe(Errno.EIO)
})
