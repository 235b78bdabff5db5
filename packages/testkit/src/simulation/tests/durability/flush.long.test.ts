/** Bricks sync their clients' changes within a second, and a mount syncs before it ends. */

import { OpenFlag, SetAttr, syncBricks, syncForExit } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf } from '../../../kernel/process.ts'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

const FLUSHED = { 'storage.flush-interval': '1' }
const SHAPES = ['distribute', 'stripe', 'replica-2', 'replica-3', 'arbiter', 'dispersed']

async function start(shape, volumeOptions = {}) {
  const rig = await DirectedVolume.start(patientPlan(shape, volumeOptions))
  const [writer, reader] = rig.cluster.clients.map(({ volume }) => volume)
  await rig.finish(writer.write('/old', 'old'))
  await rig.pass(60_000)
  return { rig, cluster: rig.cluster, writer, reader }
}

it.each(SHAPES)('keeps changes of data, entries and attributes after 1.5 s on %s', async shape => {
  const { rig, cluster, writer, reader } = await start(shape, FLUSHED)
  await rig.finish(writer.write('/f', 'data'))
  good(await rig.finish(writer.mkdir('/d')))
  good(await rig.finish(writer.setattr('/old', SetAttr.MODE, { mode: 0o600 })))
  cluster.stopClient(cluster.clients[0], true)
  await rig.pass(1500)
  await rig.blackout()
  expect(await rig.finish(reader.read('/f'))).toBe('data')
  expect((await rig.finish(reader.names('/'))).toSorted()).toEqual(['d', 'f', 'old'])
  expect((await rig.finish(reader.stat('/old'))).mode & 0o777).toBe(0o600)
})

it('tells the writer of the flush, so that its later fsync succeeds', async () => {
  const { rig, writer } = await start('distribute', FLUSHED)
  const fd = await rig.finish(writer.open('/old'))
  good(await rig.finish(writer.writeFd(fd, 'new', 0)))
  await rig.pass(1500)
  await rig.blackout()
  good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
  expect(await rig.finish(writer.read('/old'))).toBe('new')
})

it('keeps up with a writer that never pauses', async () => {
  const { rig, writer, reader } = await start('distribute', FLUSHED)
  for (let step = 0; step < 100; step++) {
    await rig.finish(writer.write(`/${step}`, 'data'))
    await rig.pass(100)
  }
  await rig.blackout()
  for (let step = 0; step < 85; step++)
    expect(await rig.finish(reader.read(`/${step}`))).toBe('data')
})

it.each(SHAPES)('keeps everything that came before the sync of an unmount on %s', async shape => {
  const { rig, cluster, writer, reader } = await start(shape)
  await rig.finish(writer.write('/f', 'data'))
  good(await rig.finish(writer.unlink('/old')))
  expect(await rig.finish(syncForExit(writer.graph))).toBe(true)
  cluster.stopClient(cluster.clients[0], false)
  await rig.blackout()
  expect(await rig.finish(reader.names('/'))).toEqual(['f'])
  expect(await rig.finish(reader.read('/f'))).toBe('data')
})

it('reports at an unmount only the absent bricks that have unsynced writes', async () => {
  const { rig, cluster, writer, reader } = await start('distribute')
  await rig.finish(writer.write('/f', 'data'))
  for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
  await rig.pass(1000)
  expect(await rig.finish(syncForExit(reader.graph))).toBe(true)
  expect(await rig.finish(syncForExit(writer.graph))).toBe(false)
})

it.each(['distribute', 'replica-3', 'dispersed'])(
  'loses no write to a closed file in a blackout after a handover on %s',
  async shape => {
    const { rig, reader } = await start(shape)
    const { mount } = await rig.mount()
    const task = new Task(mount.kernel)
    const written = await rig.finish(task.open('/old', OpenFlag.RDWR))
    await rig.finish(task.write(written, Buffer.from('new'), 0))
    await rig.finish(task.close(written))
    expect(await rig.finish(mount.handOver())).toBeUndefined()
    await rig.blackout()
    const fd = await rig.finish(task.open('/old', OpenFlag.RDWR))
    expect(await rig.finish(task.fsync(fd).then(() => 0, errnoOf))).toBe(0)
    expect(await rig.finish(reader.read('/old'))).toBe('new')
  },
)

it.each([
  [
    'an entry',
    volume => volume.mknod('/d/f'),
    async volume => (await volume.names('/d')).join(),
    'f',
  ],
  [
    'a mode',
    volume => volume.setattr('/old', SetAttr.MODE, { mode: 0o600 }),
    async volume => (await volume.stat('/old')).mode & 0o777,
    0o600,
  ],
])(
  'keeps %s after a syncfs, although three replicas fail in turn',
  async (_, change, look, seen) => {
    const { rig, cluster, writer, reader } = await start('replica-3')
    good(await rig.finish(writer.mkdir('/d')))
    await rig.pass(60_000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(2, false)
    await rig.pass(3000)
    good(await rig.finish(change(writer)))
    chooseLosses(cluster.brick(1).disk.files, LOSE_ALL)
    cluster.stopBrick(1, true)
    await cluster.startBrick(2)
    await rig.pass(90_000)
    good(await rig.finish(syncBricks(writer.graph)))
    cluster.stopBrick(0, false)
    await cluster.startBrick(1)
    await rig.pass(30_000)
    const looking = look(reader)
    await rig.pass(10_000)
    await cluster.startBrick(0)
    await cluster.startHealer()
    expect(await rig.finish(looking)).toBe(seen)
    await rig.pass()
    expect(await rig.finish(look(reader))).toBe(seen)
  },
)
