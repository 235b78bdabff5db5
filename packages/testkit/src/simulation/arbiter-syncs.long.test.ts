/** The data bricks of an arbiter set lose power in turn: one before a sync, and the other right after it. */

import { Dict, OpenFlag, SYNC_MOUNT, SYNC_WHOLE_BRICK } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from './directed.ts'
import { patientPlan } from './lost-locks.ts'
import { differences } from './stored.ts'

async function start() {
  const rig = await DirectedVolume.start({ ...patientPlan('arbiter'), fileSystem: 'ext4' })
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
