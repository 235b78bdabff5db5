/** A set gets a linkto file for a gfid whose data only some of its bricks have. */

import { Errno, failure, internalFop, LINKTO_KEY, LINKTO_MODE, S_IFREG } from '@ashlar/core'
import { replicate } from '@ashlar/xlators'
import { expect, it, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { setLinks } from '../../lost-locks.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

async function start(shape, wishes) {
  const plan = { ...makePlan(1, { shape }), clients: 2, options: {}, volumeOptions: {}, ...wishes }
  const rig = await DirectedVolume.start(plan)
  setLinks(rig, rig.cluster.healer, 'silent')
  const [writer, reader] = rig.cluster.clients.map(({ volume }) => volume)
  for (const path of ['/from', '/to']) good(await rig.finish(writer.mkdir(path)))
  return { rig, cluster: rig.cluster, writer, reader }
}

it.each([
  ['replica-3', 'no other fault'],
  ['replica-3', 'a blackout'],
  ['arbiter', 'no other fault'],
  ['dispersed', 'no other fault'],
])('a brick that has missed a migration revives no old data: %s, %s', async (shape, fault) => {
  const { rig, cluster, writer, reader } = await start(shape, { sets: 2 })
  const holders = (directory, name) =>
    cluster.bricks.filter(brick => rootOf(brick).child(directory).entries.has(name))
  let name = 'first'
  await rig.finish(writer.write(`/from/${name}`, 'old'))
  const source = holders('from', name)
  for (let n = 0; holders('from', name).length === source.length; n++)
    good(await rig.finish(writer.rename(`/from/${name}`, `/from/${(name = `name-${n}`)}`)))
  await rig.pass()
  const path = `/from/${name}`
  cluster.stopBrick(source[1], false)
  const migrate = { 'trusted.distribute.migrate-data': Buffer.from('force') }
  good(await rig.finish(writer.setxattr(path, migrate)))
  await rig.finish(writer.write(path, 'newer'))
  await cluster.startBrick(source[1])
  await rig.pass()

  const links = Array.from({ length: 8 }, (_, n) => `/to/link-${n}`)
  for (const link of links) good(await rig.finish(writer.link(path, link)))
  expect(rootOf(source[0]).child('to').entries.size).toBeGreaterThan(0)
  if (fault === 'a blackout') {
    for (const brick of cluster.bricks) if (!source.includes(brick)) brick.disk.files.syncAll()
    await rig.blackout()
  }
  setLinks(rig, cluster.healer, 'good')
  await rig.pass(900_000)
  expect(differences(cluster)).toEqual([])
  cluster.stopBrick(source[0], false)
  for (const link of links) expect(await rig.finish(reader.read(link))).toBe('newer')
})

it.each(['no other fault', 'a failed lookup', 'no blame in the directory'])(
  'a linkto file does not outdate the only replica of a new file: %s',
  async fault => {
    const created = vi.spyOn(replicate, 'create')
    const { rig, cluster, writer, reader } = await start('replica-2', { sets: 1 })
    cluster.stopBrick(1, false)
    await rig.finish(writer.write('/from/f', 'only copy'))
    const { gfid } = await rig.finish(writer.stat('/from/f'))
    await cluster.startBrick(1)
    await rig.pass()
    const loc = await rig.finish(reader.free('/to/link'))
    const xdata = internalFop().setGfid('gfid-req', gfid).setString(LINKTO_KEY, 'elsewhere')
    const args = { loc, mode: S_IFREG | LINKTO_MODE, rdev: 0, umask: 0, xdata }
    const [{ children }] = created.mock.calls.find(([self]) => self.inodes === reader.graph.inodes)
    if (fault === 'a failed lookup')
      vi.spyOn(children[0], 'lookup').mockResolvedValue(failure(Errno.EIO))
    const { xattrs } = rootOf(cluster.brick(0)).child('from')
    const key = `trusted.afr.${cluster.childName(1)}`
    const blame = xattrs.get(key)
    if (fault === 'no blame in the directory') expect(xattrs.delete(key)).toBe(true)
    const made = await rig.finish(reader.graph.xlator('gv0-replicate-0').mknod(reader.ctx, args))
    expect(errnoOf(made)).toBe(Errno.ENOTCONN)
    vi.restoreAllMocks()
    xattrs.set(key, blame)
    setLinks(rig, cluster.healer, 'good')
    await rig.pass(900_000)
    expect(differences(cluster)).toEqual([])
    expect(await rig.finish(reader.read('/from/f'))).toBe('only copy')
  },
)
