/** After a failed writeback, a brick's cache has data that its disk lacks. No heal may take that for a good copy. */

import {
  Dict,
  Errno,
  OpenFlag,
  ROOT_CTX,
  SpecialPid,
  SYNC_ANNOUNCED,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { describe, expect, it, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, UNFLUSHED } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

const REPLICA = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 1,
  volumeOptions: {},
  options: {},
}
const ONE_BRICK = { ...REPLICA, shape: 'distribute', setSize: 1 }
const PLANS = {
  'replica 3': REPLICA,
  arbiter: { ...REPLICA, arbiter: true },
  disperse: { ...REPLICA, shape: 'dispersed-crash', disperse: { redundancy: 1, undoLog: 'sync' } },
}

const contentOf = brick => rootOf(brick).child('f').content

function textOf(pages) {
  const buffer = Buffer.alloc(pages.size)
  pages.readInto(buffer, 0)
  return buffer.toString('latin1')
}

/** Brick 1 misses an overwrite, and brick 0 cannot store that file until `recover` is called. */
async function start(type, volumeOptions = {}) {
  const rig = await DirectedVolume.start({ ...PLANS[type], volumeOptions })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass(10_000)
  cluster.stopBrick(1, false)
  const fd = await rig.finish(volume.open('/f'))
  if (type !== 'disperse' || 'features.bitrot' in volumeOptions) {
    // The failing disk could neither list the overwritten replica nor invalidate a signature.
    good(await rig.finish(volume.writeFd(fd, 'old')))
    await rig.pass(100)
  }
  const { troubles } = cluster.brick(0).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  good(await rig.finish(volume.writeFd(fd, 'new')))
  expect((await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true }))).ok).toBe(false)
  fd.unref()
  await rig.pass(2000)
  return { rig, cluster, recover: () => (troubles.errors = undefined) }
}

it.each(Object.keys(PLANS))(
  'stores the source’s cached data before a heal ends: %s',
  async type => {
    const { rig, cluster, recover } = await start(type)
    recover()
    await cluster.startBrick(1)
    await rig.pass()
    for (const content of cluster.bricks.map(contentOf))
      expect(textOf(content.uncached())).toBe(textOf(content.cached))
    expect(differences(cluster)).toEqual([])
  },
)

it("stores the cached data that an untrusted client's heal has read", async () => {
  const { rig, cluster, recover } = await start('replica 3')
  cluster.stopClient(cluster.healer, true)
  recover()
  const outsider = await cluster.addOutsider()
  await rig.pass(15_000)
  const fd = await rig.finish(outsider.volume.open('/f'))
  const source = outsider.process.graph.xlator(cluster.childName(0))
  const content = contentOf(cluster.brick(0))
  expect(textOf(content.uncached())).toBe('old')
  const ctx = { ...ROOT_CTX, pid: SpecialPid.SELF_HEALD }
  good(await rig.finish(source.readv(ctx, { fd, offset: 0, size: 3, flags: 0 })))
  cluster.brick(0).disk.files.syncAll()
  expect(textOf(content.uncached())).toBe('new')
  fd.unref()
})

it.each(['replica 3', 'arbiter'])(
  'restores a replica although the source’s syncs keep failing: %s',
  async type => {
    const { rig, cluster } = await start(type)
    await cluster.startBrick(1)
    await rig.pass(10_000)
    cluster.stopBrick(0, false)
    const { volume } = await cluster.addClient()
    await rig.pass(10_000)
    expect(await rig.finish(volume.read('/f'))).toBe('new')
    expect(textOf(contentOf(cluster.brick(1)).uncached())).toBe('new')
  },
)

it.each(Object.keys(PLANS))('signs no data that only the cache has: %s', async type => {
  const { rig, cluster, recover } = await start(type, { 'features.bitrot': 'on' })
  recover()
  await rig.pass(300_000)
  const content = contentOf(cluster.brick(0))
  expect(textOf(content.uncached())).toBe(textOf(content.cached))
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(rig.client(0).volume.read('/f'))).toBe('new')
})

it('signs no cached data that the disk refuses again', async () => {
  const { rig, cluster, recover } = await start('arbiter', { 'features.bitrot': 'on' })
  const content = contentOf(cluster.brick(0))
  cluster.brick(0).disk.troubles.errors = { accesses: ['write'], errno: Errno.ENOSPC, chance: 1 }
  await rig.pass(300_000)
  expect([textOf(content.uncached()), textOf(content.cached)]).toEqual(['old', 'new'])
  recover()
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(rig.client(0).volume.read('/f'))).toBe('new')
})

it('reports a failed writeback that the signer has met first', async () => {
  const volumeOptions = { 'features.bitrot': 'on' }
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 1,
    volumeOptions,
  })
  const { volume } = rig.client(0)
  const { disk } = rig.cluster.brick(0)
  await rig.finish(volume.write('/f', 'data'))
  await rig.pass(100)
  const content = contentOf(rig.cluster.brick(0))
  const admit = disk.admit.bind(disk)
  vi.spyOn(disk, 'admit').mockImplementation(access =>
    access === 'sync' && content.isDirty ? -Errno.EIO : admit(access),
  )
  await rig.pass(10_000)
  expect(textOf(content.uncached())).not.toBe('data')
  const fd = await rig.finish(volume.open('/f'))
  expect(errnoOf(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))).toBe(
    Errno.EIO,
  )
})

describe.each(['fsync', 'synchronous write'])(
  "another client's %s has failed on the only copy",
  how => {
    async function afterFailure(volumeOptions) {
      const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 2, volumeOptions }
      const rig = await DirectedVolume.start(plan)
      const [one, other] = [rig.client(0).volume, rig.client(1).volume]
      const sync = async ({ top, ctx }, fd) =>
        errnoOf(await rig.finish(top.fsync(ctx, { fd, datasync: true })))
      const write = async ({ top, ctx }, fd, at, flags = 0) => {
        const args = { fd, data: Buffer.from('new'), offset: plan.blockBytes + at, flags }
        return errnoOf(await rig.finish(top.writev(ctx, args)))
      }
      await rig.finish(one.write('/f', 'o'.repeat(2 * plan.blockBytes)))
      const flags = how === 'fsync' ? 0 : OpenFlag.DSYNC
      const fd = await rig.finish(one.open('/f'))
      const others = await rig.finish(other.open('/f', OpenFlag.RDWR | flags))
      expect([await sync(one, fd), await write(one, fd, 0)]).toEqual([0, 0])
      await rig.pass(1000)
      const { troubles } = rig.cluster.brick(0).disk
      troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
      expect((await write(other, others, 10, flags)) || (await sync(other, others))).toBe(Errno.EIO)
      troubles.errors = undefined
      const syncTwice = async on => [await sync(one, on), await sync(one, on)]
      return { rig, one, fd, syncTwice }
    }

    it.each(['off', 'on'])('and the writer learns of it, with sharding %s', async value => {
      const { fd, syncTwice } = await afterFailure({ 'features.shard': value })
      expect(await syncTwice(fd)).toEqual([Errno.EIO, 0])
    })

    it('and the writer learns of it through a new descriptor', async () => {
      const { rig, one, syncTwice } = await afterFailure({})
      expect(await syncTwice(await rig.finish(one.open('/f')))).toEqual([Errno.EIO, 0])
    })

    it("and the writer learns of it after the brick's restart", async () => {
      const { rig, fd, syncTwice } = await afterFailure(UNFLUSHED)
      rig.cluster.stopBrick(0, false)
      await rig.cluster.startBrick(0)
      await rig.pass(10_000)
      expect(await syncTwice(fd)).toEqual([Errno.EIO, 0])
    })
  },
)

it.each([
  ['a truncate', 'one brick', Errno.EIO],
  ['a post-op', 'replica 3', Errno.EIO],
  ['a post-op', 'disperse', Errno.EIO],
  ['a post-op', 'replica 3', 0],
  ['a post-op', 'disperse', 0],
])('after a failed sync of %s on %s, the next fsync returns %i', async (syncer, type, errno) => {
  const plan = PLANS[type] ?? ONE_BRICK
  const rig = await DirectedVolume.start({ ...plan, volumeOptions: { 'features.shard': 'on' } })
  const { volume } = rig.client(0)
  const { top, ctx } = volume
  await rig.finish(volume.write('/f', 'o'.repeat(2 * plan.blockBytes)))
  await rig.pass(10_000)
  const writer = await rig.finish(volume.open('/f'))
  good(await rig.finish(volume.writeFd(writer, 'new')))
  // One failing disk of three loses nothing.
  const disks = rig.cluster.bricks.slice(0, errno === 0 ? 1 : 3).map(({ disk }) => disk.troubles)
  for (const each of disks) each.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  if (syncer === 'a truncate') await rig.finish(top.ftruncate(ctx, { fd: writer, offset: 10 }))
  await rig.pass(3000)
  for (const each of disks) each.errors = undefined
  const fd = await rig.finish(volume.open('/f'))
  const sync = async () => errnoOf(await rig.finish(top.fsync(ctx, { fd, datasync: true })))
  expect([await sync(), await sync()]).toEqual([errno, 0])
})

it.each(['before', 'after'])(
  "reports another client's failed sync of a file that the brick evicts %s it",
  async when => {
    const volumeOptions = { ...UNFLUSHED, 'network.inode-lru-limit': '1' }
    const rig = await DirectedVolume.start({ ...ONE_BRICK, clients: 2, volumeOptions })
    const [one, other] = [rig.client(0).volume, rig.client(1).volume]
    const sync = async volume => {
      const fd = await rig.finish(volume.open('/f'))
      const reply = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true }))
      fd.unref()
      return errnoOf(reply)
    }
    const evict = async () => {
      await rig.pass(300)
      for (const name of 'abc') await rig.finish(other.write(`/${name}`, name))
      await rig.pass(300)
    }
    await rig.finish(one.write('/f', 'old'))
    expect(await sync(one)).toBe(0)
    const writer = await rig.finish(one.open('/f'))
    good(await rig.finish(one.writeFd(writer, 'new')))
    good(await rig.finish(one.top.flush(one.ctx, { fd: writer })))
    writer.unref()
    await rig.pass(1000)
    if (when === 'before') await evict()
    const { troubles } = rig.cluster.brick(0).disk
    troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    expect(await sync(other)).toBe(Errno.EIO)
    troubles.errors = undefined
    expect(textOf(contentOf(rig.cluster.brick(0)).uncached())).toBe('old')
    if (when === 'after') await evict()
    expect([await sync(one), await sync(one)]).toEqual([Errno.EIO, 0])
  },
)

it("reports a failed sync within a compound, such as a heal's, at the program's next", async () => {
  const rig = await DirectedVolume.start(ONE_BRICK)
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'new'))
  const fd = await rig.finish(volume.open('/f'))
  const args = { fd, datasync: true }
  const { troubles } = rig.cluster.brick(0).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  const steps = [
    { fop: 'fstat', args: { fd } },
    { fop: 'fsync', args },
  ]
  const brick = volume.graph.xlator(rig.cluster.childName(0))
  const { replies } = good(await rig.finish(brick.compound(volume.ctx, { steps })))
  expect(replies.map(errnoOf)).toEqual([0, Errno.EIO])
  troubles.errors = undefined
  expect(errnoOf(await rig.finish(volume.top.fsync(volume.ctx, args)))).toBe(Errno.EIO)
})

// Found by simulation (seed 4430073).
it.each(['its own', "another client's"])(
  'does not count %s sync of the whole brick for a write whose writeback has failed',
  async whose => {
    const rig = await DirectedVolume.start({ ...ONE_BRICK, clients: 2 })
    const [one, other] = [rig.client(0).volume, rig.client(1).volume]
    const sync = async volume => {
      const fd = await rig.finish(volume.open('/f'))
      return errnoOf(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))
    }
    await rig.finish(one.write('/f', 'old'))
    expect(await sync(one)).toBe(0)
    const writer = await rig.finish(one.open('/f'))
    good(await rig.finish(one.writeFd(writer, 'new')))
    good(await rig.finish(one.top.flush(one.ctx, { fd: writer })))
    const { troubles } = rig.cluster.brick(0).disk
    troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    expect(await sync(other)).toBe(Errno.EIO)
    troubles.errors = undefined
    const { graph, ctx } = whose === 'its own' ? one : other
    const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, 1)
    if (whose !== 'its own') xdata.setInt(SYNC_ANNOUNCED, 1)
    const args = { fd: graph.anonymousFd(graph.inodes.root, 0), datasync: false, xdata }
    const syncBrick = () => rig.finish(graph.xlator('gv0-client-0').fsyncdir(ctx, args))
    // The first one can report the error.
    await syncBrick()
    good(await syncBrick())
    await rig.blackout()
    expect(textOf(contentOf(rig.cluster.brick(0)).uncached())).toBe('old')
    expect(await sync(one)).toBe(Errno.EIO)
  },
)
