/** A client loses power with one dispersed brick, whose directory keeps the current version but lacks a name. */

import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences } from '../../stored.ts'

it.each(['without', 'with'])('lists the unsynced name %s the lock of its directory', async how => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    shape: 'dispersed',
    fileSystem: 'ext4',
    disperse: { redundancy: 1, undoLog: 'sync' },
    options: { 'read-policy': 'round-robin' },
    clients: 2,
  })
  const { cluster } = rig
  const [writer, { volume: reader }] = cluster.clients
  cluster.stopClient(cluster.healer, true)
  good(await rig.finish(writer.volume.mkdir('/kept')))
  cluster.brick(1).disk.files.syncAll()
  good(await rig.finish(writer.volume.mkdir('/new')))
  cluster.stopClient(writer, true)
  chooseLosses(cluster.brick(1).disk.files, LOSE_ALL)
  cluster.stopBrick(1, true)
  await cluster.startBrick(1)
  await rig.pass(90_000)
  for (const turn of cluster.bricks.keys()) {
    if (how === 'with') good(await rig.finish(reader.mkdir(`/later-${turn}`)))
    expect(await rig.finish(reader.names('/'))).toContain('new')
    await rig.pass(5000)
  }
  await rig.finish(cluster.startHealer())
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})
