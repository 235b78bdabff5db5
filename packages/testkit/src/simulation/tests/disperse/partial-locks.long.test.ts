/** A brick connects after a client has locked a dispersed inode on the others. */

import { LockCommand, LockType } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'
import { differences } from '../../stored.ts'

it.each([
  ['rmdir', volume => volume.rmdir('/victim'), ['source']],
  ['rename', volume => volume.rename('/source', '/victim'), ['victim']],
])('%s does not wait for a rival that has only the lock of that brick', async (_, call, names) => {
  const disperse = { redundancy: 1, undoLog: 'sync' }
  const rig = await DirectedVolume.start({
    ...patientPlan('dispersed'),
    sets: 1,
    setSize: 3,
    disperse,
  })
  const { cluster } = rig
  const [{ volume }, { volume: rival }] = cluster.clients
  for (const path of ['/victim', '/source']) good(await rig.finish(volume.mkdir(path)))
  await rig.pass()
  const loc = await rig.finish(rival.loc('/victim'))
  const lock = (brick, type) => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner: rival.ctx.lkOwner }
    const args = { loc, domain: 'gv0-disperse-0', command: LockCommand.SETLK, flock }
    return rig.finish(rival.graph.xlator(`gv0-client-${brick}`).inodelk(rival.ctx, args)).then(good)
  }
  setLinks(rig, rig.client(0), 'cut', [cluster.brick(0)])
  await rig.pass(10_000)
  for (const brick of [0, 1]) await lock(brick, LockType.WRLCK)
  const removal = call(volume)
  await rig.pass(100)
  setLinks(rig, rig.client(0), 'good')
  await rig.pass(10_000)
  await lock(1, LockType.UNLCK)
  good(await rig.finish(removal))
  await lock(0, LockType.UNLCK)
  await rig.pass(900_000)
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(rival.names('/'))).toEqual(names)
})

it('its catching up takes no fragment from a writer', async () => {
  const disperse = { redundancy: 2, undoLog: 'sync' }
  const rig = await DirectedVolume.start({
    ...patientPlan('dispersed'),
    sets: 1,
    setSize: 6,
    disperse,
  })
  const { cluster } = rig
  const [{ volume: writer }, { volume: reader }] = cluster.clients
  await rig.finish(writer.write('/f', 'old and synced'))
  await rig.pass()
  cluster.stopClient(cluster.healer, true)
  for (const index of [1, 5]) cluster.stopBrick(index, true)
  await cluster.startBrick(1)
  await rig.pass()
  setLinks(rig, rig.client(0), 'cut', [cluster.brick(5)])
  const fd = await rig.finish(writer.open('/f'))
  const write = async () => {
    good(await rig.finish(writer.writeFd(fd, 'new', 0)))
    good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
  }
  await write()
  await cluster.startBrick(5)
  // The writer keeps its lock while the other client compares the bricks.
  for (let n = 0; n < 50; n++) await write().then(() => rig.pass(100))
  cluster.stopBrick(3, false)
  await write()
  fd.unref()
  await cluster.startBrick(3)
  await cluster.startHealer()
  await rig.pass()
  expect(await rig.finish(reader.read('/f'))).toBe('new and synced')
  expect(differences(cluster)).toEqual([])
})
