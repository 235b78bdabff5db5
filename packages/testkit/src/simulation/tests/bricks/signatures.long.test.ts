/** A signature that outlived a write would make the next scrub take the file for damaged. */

import { Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { expect, it } from 'vitest'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { makePlan } from '../../plan.ts'
import { pendingHeals, rootOf } from '../../stored.ts'

/** GFS3_OP_READ, and the place of the caller's pid in a request. */
const [READ, PID_OFFSET] = [12, 36]
const ROT = Buffer.alloc(512, 'rot')

it('changes no file whose signature the disk cannot read', async () => {
  const plan = patientPlan('distribute', { 'features.bitrot': 'on' })
  const rig = await DirectedVolume.start({ ...plan, sets: 1, clients: 1 })
  const { volume } = rig.client(0)
  const brick = rig.cluster.brick(0)
  const names = Array.from({ length: 30 }, (_, n) => `f${n}`)
  const versionOf = name => rootOf(brick).child(name).xattrs.get('trusted.bit-rot.version')
  for (const name of names) await rig.finish(volume.write(`/${name}`, 'old'))
  await rig.pass()
  const before = names.map(versionOf)
  expect(before).not.toContain(undefined)
  const fds = await rig.finish(Promise.all(names.map(name => volume.open(`/${name}`))))
  brick.disk.troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 0.1 }
  const replies = await rig.finish(Promise.all(fds.map(fd => volume.writeFd(fd, 'new'))))
  expect(new Set(replies.map(({ ok }) => ok)).size).toBe(2)
  expect(names.filter((name, n) => replies[n].ok && versionOf(name).equals(before[n]))).toEqual([])
})

/** The first brick has marked its fragment of `/f`, and the self-heal daemon is down. */
async function withRottenFragment() {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'dispersed' }),
    sets: 1,
    setSize: 3,
    disperse: { redundancy: 1, undoLog: 'sync' },
    volumeOptions: { 'features.bitrot': 'on' },
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const until = async condition =>
    expect(await cluster.timeline.run(cluster.timeline.now + 200_000, condition)).toBe(true)
  const path = `${cluster.definition.bricks[0].path}/f`
  const rot = () => {
    sys.writeFileSync(path, ROT)
    cluster.brick(0).disk.files.syncAll()
  }
  const isMarked = () => rootOf(cluster.brick(0)).child('f').xattrs.has('trusted.bit-rot.bad-file')
  const overwrite = async () => {
    await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'new'))
    await rig.pass(5000)
  }
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass()
  cluster.stopClient(cluster.healer, true)
  rot()
  await until(isMarked)
  return { rig, cluster, volume, path, until, rot, isMarked, overwrite }
}

it('can read a damaged fragment as soon as a heal has rebuilt it', async () => {
  const { rig, cluster, volume, until, overwrite } = await withRottenFragment()
  await overwrite()
  await cluster.startHealer()
  await until(() => cluster.bricks.every(brick => pendingHeals(brick).length === 0))
  cluster.stopBrick(1, false)
  expect(await rig.finish(volume.read('/f'))).toBe('new')
})

it('marks a fragment again that still differs after its repair', async () => {
  const { rig, cluster, until, rot, isMarked } = await withRottenFragment()
  await cluster.startHealer()
  await until(() => !isMarked())
  rot()
  await rig.pass(100)
  expect(isMarked()).toBe(true)
})

it('keeps an outdated fragment while too few others are readable', async () => {
  const { rig, cluster, path, overwrite } = await withRottenFragment()
  await overwrite()
  cluster.brick(1).disk.troubles.errors = { accesses: ['read'], errno: Errno.EIO, chance: 1 }
  await cluster.startHealer()
  await rig.pass()
  expect(sys.readFileSync(path)).toEqual(ROT)
})

it('has no brick verify its fragment under the lock that prepares the sinks', async () => {
  const { rig, cluster, path, overwrite } = await withRottenFragment()
  await overwrite()
  const pids = new Set()
  cluster.network.filter = (from, _, bytes) => {
    const isRead = from === 'healer' && bytes.readUInt32BE(24) === READ
    if (isRead && sys.readFileSync(path).equals(ROT)) pids.add(bytes.readInt32BE(PID_OFFSET))
    return true
  }
  await cluster.startHealer()
  await rig.pass()
  expect([...pids]).toEqual([0])
})
