/** Shard takes no existing block for a hole, whichever bricks are stale, failing or still starting. */

import {
  entryLoc,
  Errno,
  gfidFromBytes,
  gfidText,
  ROOT_CTX,
  Seek,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
} from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

const BLOCKS = 8
/** GFS3_OP_OPENDIR. */
const OPENDIR = 20

async function start(shape, changes = {}) {
  const plan = { ...patientPlan(shape, { 'features.shard': 'on' }), ...changes }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  const { top, ctx } = volume
  good(await rig.finish(top.ftruncate(ctx, { fd, offset: BLOCKS * plan.blockBytes })))
  const write = async (index: number) => {
    good(await rig.finish(volume.writeFd(fd, 'data', index * plan.blockBytes)))
    good(await rig.finish(top.fsync(ctx, { fd, datasync: false })))
  }
  /** The start of a block, or the errno. */
  const read = async ({ volume: reader }, index: number) => {
    const open = await rig.finish(reader.open('/f'))
    const request = { fd: open, offset: index * plan.blockBytes, size: 4, flags: 0 }
    const reply = await rig.finish(reader.top.readv(reader.ctx, request))
    return reply.ok ? reply.data.toString() : reply.errno
  }
  const newClient = async () => {
    const client = await cluster.addClient()
    await rig.pass(300)
    return client
  }
  const blocksOn = (index: number) =>
    [...(rootOf(cluster.brick(index)).child(SHARD_DIRECTORY)?.entries.keys() ?? [])]
      .filter(name => /\.\d+$/.test(name))
      .map(name => Number(name.split('.')[1]))
  return { rig, cluster, fd, write, read, newClient, blocksOn }
}

it.each([0, 1])('reads the blocks although subvolume %i has lost /.shard', async lacking => {
  const { rig, cluster, write, read, newClient, blocksOn } = await start('distribute', { sets: 2 })
  for (let index = 1; index < BLOCKS; index++) await write(index)
  // As after a power failure that has undone the mkdir on that brick alone.
  const { graph } = rig.client(0).process
  const brick = graph.xlator(cluster.childName(lacking))
  const loc = entryLoc(graph.inodes.root, SHARD_DIRECTORY, graph.inodes.create())
  const { stat } = good(await rig.finish(brick.lookup(ROOT_CTX, { loc })))
  const directory = graph.inodes.find(stat.gfid)
  for (const name of rootOf(cluster.brick(lacking)).child(SHARD_DIRECTORY).entries.keys()) {
    const block = entryLoc(directory, name, graph.inodes.create())
    good(await rig.finish(brick.unlink(ROOT_CTX, { loc: block, xflags: 0 })))
  }
  good(await rig.finish(brick.rmdir(ROOT_CTX, { loc, xflags: 0 })))

  const reader = await newClient()
  expect(blocksOn(1 - lacking)).not.toEqual([])
  for (const index of blocksOn(1 - lacking)) expect(await read(reader, index)).toBe('data')
})

/** A truncate then lists `/.shard`, as it does for a large file. */
const LISTED = { limits: { shardProbedBlocks: 1 } }

it.each(
  [0, 1, 2].flatMap(stale => [
    [stale, {}],
    [stale, LISTED],
  ]),
)('a truncate removes a block that replica %i has just missed, with %j', async (stale, changes) => {
  const { rig, cluster, write, read, newClient } = await start('replica-3', changes)
  await write(1)
  const { volume } = rig.client(1)
  const fd = await rig.finish(volume.open('/f'))
  cluster.network.set(rig.client(0).name, cluster.brick(stale).name, 'cut')
  await rig.pass(10_000)
  // The second client has just found the replicas in sync.
  for (let count = 0; count < 3; count++) await read(rig.client(1), 1)
  await write(2)
  for (const offset of [0, BLOCKS * cluster.plan.blockBytes])
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset })))
  await rig.pass(2000)
  expect(await read(await newClient(), 2)).toBe('\0\0\0\0')
})

it('fails a read while only a stale replica can look the block up', async () => {
  const { rig, cluster, write, read, newClient } = await start('replica-3')
  await write(1)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await write(2)
  await cluster.startBrick(0)
  const reader = await newClient()
  expect(await read(reader, 1)).toBe('data')
  const fd = await rig.finish(reader.volume.open('/f'))
  await rig.pass(2000)
  const serves = (index: number) => reader.process.graph.xlator(cluster.childName(index))
  expect(serves(0).isConnected()).toBe(true)
  // The current replicas fail each request that names a block or its directory.
  cluster.network.filter = (from, to, bytes) => {
    const { troubles } = cluster.bricks.find(({ name }) => name === to)?.disk ?? {}
    if (from === reader.name && to !== 'brick-0' && troubles !== undefined) {
      const isHit = bytes.includes(Buffer.from(SHARD_DIRECTORY_GFID, 'latin1'))
      troubles.errors = isHit
        ? { accesses: ['inspect'], errno: Errno.ENOMEM, chance: 1 }
        : undefined
    }
    return true
  }
  const request = { fd, offset: 2 * cluster.plan.blockBytes, size: 4, flags: 0 }
  const reply = await rig.finish(reader.volume.top.readv(reader.volume.ctx, request))
  expect(reply.ok ? reply.data.toString() : 'an error').not.toBe('\0\0\0\0')
})

it.each(['up', 'down'])(
  'reads no hole while only one replica is not new, and that is %s',
  async state => {
    const { rig, cluster, write, read, newClient, blocksOn } = await start('two-sets', {
      arbiter: false,
    })
    for (let index = 1; index < BLOCKS; index++) await write(index)
    await rig.pass(5000)
    const reader = await newClient()
    const set = rootOf(cluster.brick(0)).entries.has('f') ? 3 : 0
    const [near] = blocksOn(3 - set)
    expect(await read(reader, near)).toBe('data')
    const blocks = blocksOn(set)
    for (const index of [set + 1, set + 2]) cluster.stopBrick(index, false)
    await rig.pass(3000)
    for (const index of [set + 1, set + 2]) {
      await rig.finish(cluster.replaceBrick(index))
      // As glusterd marks an empty brick.
      const blame = encodeCounters([1, 1, 1])
      rootOf(cluster.brick(index)).xattrs.set(`trusted.afr.${cluster.childName(index)}`, blame)
    }
    cluster.stopClient(cluster.healer, true)
    await rig.pass(10_000)
    if (state === 'down') {
      cluster.stopBrick(set, false)
      cluster.timeline.after(20_000, () => void cluster.startBrick(set))
    }
    expect(blocks).not.toEqual([])
    for (const index of blocks) expect(await read(reader, index)).not.toBe('\0\0\0\0')
    await cluster.startHealer()
    await rig.pass()
    for (const index of blocks) expect(await read(reader, index)).toBe('data')
  },
)

it.each([0, 1, 2])(
  'a truncate brings back no block whose deletion replica %i has missed',
  async stale => {
    const { rig, cluster, fd, write, read } = await start('two-sets', { arbiter: false })
    const blocks = [1, 2, 3, 4, 5, 6, 7]
    for (const index of blocks) await write(index)
    const [{ volume }, other] = [rig.client(0), rig.client(1)]
    const otherFd = await rig.finish(other.volume.open('/f'))
    await rig.pass(3000)
    for (const index of [stale, stale + 3])
      cluster.network.set(other.name, cluster.brick(index).name, 'cut')
    cluster.stopClient(cluster.healer, true)
    await rig.pass(10_000)
    for (const index of blocks) await read(rig.client(0), index)
    good(await rig.finish(other.volume.top.ftruncate(other.volume.ctx, { fd: otherFd, offset: 0 })))
    for (const offset of [0, BLOCKS * cluster.plan.blockBytes])
      good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset })))
    for (const index of blocks) expect(await read(rig.client(0), index)).toBe('\0\0\0\0')
  },
)

it.each(['/f', '/missing'])(
  'two renames onto %s free the blocks of the file that loses',
  async target => {
    const { rig, cluster, blocksOn } = await start('replica-3')
    const { clients, plan } = cluster
    for (const { volume, name } of clients)
      await rig.finish(volume.write(`/${name}`, 'x'.repeat(2 * plan.blockBytes)))
    await rig.finish(
      Promise.all(clients.map(({ volume, name }) => volume.rename(`/${name}`, target).then(good))),
    )
    await rig.pass()
    expect(blocksOn(0)).toEqual([1])
  },
)

it('an unlink frees the blocks of a file that takes the name during its wait for the lock', async () => {
  const { rig, cluster, blocksOn } = await start('replica-3')
  const [{ volume, process }, { volume: other }] = cluster.clients
  await rig.finish(other.write('/small', 'x'))
  await rig.finish(other.write('/large', 'x'.repeat(2 * cluster.plan.blockBytes)))
  const loc = await rig.finish(volume.present('/small'))
  await rig.pass(3000)
  const [set] = process.graph.xlator(`${cluster.definition.name}-dht`).distribution.children
  const { lookup } = set
  set.lookup = async (ctx, args) => {
    set.lookup = lookup
    const reply = await lookup(ctx, args)
    good(await other.rename('/small', '/away'))
    good(await other.rename('/large', '/small'))
    return reply
  }
  good(await rig.finish(volume.top.unlink(volume.ctx, { loc, xflags: 0 })))
  await rig.pass()
  expect(blocksOn(0)).toEqual([])
})

it('an unlink that has found no file leaks no blocks of one that then gets the name', async () => {
  const { rig, cluster, blocksOn } = await start('distribute', { sets: 1 })
  const [one, other] = cluster.clients
  await rig.finish(other.volume.write('/new', 'x'.repeat(2 * cluster.plan.blockBytes)))
  const loc = await rig.finish(one.volume.present('/f'))
  good(await rig.finish(other.volume.unlink('/f')))
  await rig.pass(5000)
  const { top, ctx } = one.volume
  const { network, timeline } = cluster
  const held = []
  // The requests that follow the first lookup arrive after the rename.
  network.filter = (_, to) => {
    if (to === one.name && held.length === 0)
      held.push(...cluster.bricks.map(({ name }) => network.hold(one.name, name)))
    return true
  }
  const removing = top.unlink(ctx, { loc, xflags: 0 })
  await timeline.run(timeline.now + 50)
  good(await rig.finish(other.volume.rename('/new', '/f')))
  for (const release of held) release()
  const { ok } = await rig.finish(removing)
  await rig.pass()
  expect(blocksOn(0)).toEqual(ok ? [] : [1])
})

it('frees the blocks within a minute after the bricks have freed a file that was long open', async () => {
  const { rig, fd, write, blocksOn } = await start('distribute', { sets: 1 })
  await write(1)
  good(await rig.finish(rig.client(1).volume.unlink('/f')))
  await rig.pass(520_000)
  expect(blocksOn(0)).toEqual([1])
  fd.unref()
  await rig.pass(65_000)
  expect(blocksOn(0)).toEqual([])
})

it('shows a client its own write within a size that a replica has missed', async () => {
  const { rig, cluster, fd, write } = await start('replica-3', {
    options: { 'read-hash-mode': '0' },
  })
  await write(1)
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  const size = 2 * BLOCKS * cluster.plan.blockBytes
  const open = await rig.finish(other.open('/f'))
  cluster.stopClient(cluster.healer, true)
  await rig.pass(3000)
  cluster.network.set('client-0', 'brick-0', 'cut')
  await rig.pass(3000)
  for (let poll = 0; poll < 2; poll++) await rig.finish(other.lookup('/f'))
  good(await rig.finish(one.top.ftruncate(one.ctx, { fd, offset: size })))
  good(await rig.finish(other.writeFd(open, 'data', size - 4)))
  // This takes the size lock from the writer, and changes nothing.
  good(await rig.finish(one.top.ftruncate(one.ctx, { fd, offset: size })))
  expect(good(await rig.finish(other.lookup('/f'))).stat.size).toBe(size)
})

it('reads holes on a client that has outlived the loss of /.shard on one subvolume', async () => {
  const { rig, cluster, write, read, blocksOn } = await start('distribute', { sets: 2 })
  await write(1)
  const { graph } = rig.client(0).process
  const empty = graph.xlator(cluster.childName(blocksOn(0).length))
  const loc = entryLoc(graph.inodes.root, SHARD_DIRECTORY, graph.inodes.create())
  good(await rig.finish(empty.rmdir(ROOT_CTX, { loc, xflags: 0 })))
  for (let index = 2; index < BLOCKS; index++)
    expect(await read(rig.client(0), index)).toBe('\0\0\0\0')
  expect(await read(rig.client(0), 1)).toBe('data')
})

it('frees the blocks of a target that the renaming client has cached as its source', async () => {
  const { rig, cluster, blocksOn } = await start('distribute', { sets: 1 })
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  await rig.finish(one.write('/a', 'x'.repeat(2 * cluster.plan.blockBytes)))
  const locs = await rig.finish(Promise.all([one.present('/a'), one.free('/b')]))
  good(await rig.finish(other.rename('/a', '/b')))
  await rig.finish(other.write('/a', 'small'))
  good(await rig.finish(one.rename(...locs)))
  await rig.pass(10_000)
  expect(blocksOn(0)).toEqual([])
})

it.each(['distribute', 'replica-3', 'dispersed'])(
  'uses no block that a truncate has deleted but the bricks still have, on %s',
  async shape => {
    const { rig, cluster, fd, write, read, newClient } = await start(shape, { sets: 1 })
    const { blockBytes } = cluster.plan
    const [{ top, ctx }, other] = [rig.client(0).volume, rig.client(1).volume]
    for (const index of [1, 2, 3]) await write(index)
    await rig.pass(3000)
    // A further link makes each brick keep the gfid handle, as a power failure can.
    const handles = cluster.bricks.flatMap(brick =>
      [...rootOf(brick).child(SHARD_DIRECTORY).entries.keys()].map(name => {
        const block = rootOf(brick).child(SHARD_DIRECTORY).child(name)
        const gfid = gfidText(gfidFromBytes(block.xattrs.get('trusted.gfid')))
        const handle = `${brick.path}/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}/${gfid}`
        const spare = `${brick.path}/.glusterfs/${gfid}`
        brick.disk.enter()
        expect(sys.linkat(sys.AT_FDCWD, handle, sys.AT_FDCWD, spare)).toBe(0)
        return { brick, spare }
      }),
    )
    const open = await rig.finish(other.open('/f'))
    for (const offset of [0, BLOCKS * blockBytes])
      good(await rig.finish(other.top.ftruncate(other.ctx, { fd: open, offset })))
    for (const { brick, spare } of handles) {
      brick.disk.enter()
      expect(sys.unlinkat(sys.AT_FDCWD, spare)).toBe(0)
    }
    await rig.pass(3000)

    await write(1)
    expect(await read(await newClient(), 1)).toBe('data')
    expect(await read(rig.client(0), 2)).toBe('\0\0\0\0')
    good(await rig.finish(other.writeFd(open, 'data', 4 * blockBytes - 4)))
    const seek = { fd, offset: 4 * blockBytes - 4, what: Seek.DATA }
    expect(good(await rig.finish(top.seek(ctx, seek))).offset).toBe(seek.offset)
  },
)

it('creates /.shard again after all bricks have lost it', async () => {
  const { rig, cluster, write, fd, blocksOn } = await start('distribute', { sets: 2 })
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/removed', 'x'.repeat(2 * cluster.plan.blockBytes)))
  good(await rig.finish(volume.unlink('/removed')))
  await rig.pass(10_000)
  const { graph } = volume
  const shards = graph.inodes.find(SHARD_DIRECTORY_GFID)
  for (const index of [0, 1]) {
    const brick = graph.xlator(cluster.childName(index))
    for (const [parent, name] of [
      [shards, '.remove_me'],
      [graph.inodes.root, SHARD_DIRECTORY],
    ]) {
      const loc = entryLoc(parent, name, graph.inodes.create())
      good(await rig.finish(brick.rmdir(ROOT_CTX, { loc, xflags: 0 })))
    }
  }
  await write(1)
  expect([0, 1].flatMap(blocksOn)).toEqual([1])
  fd.unref()
  good(await rig.finish(volume.unlink('/f')))
  await rig.pass(10_000)
  expect([0, 1].flatMap(blocksOn)).toEqual([])
})

it('finishes a truncate although a replica dies while it lists the blocks', async () => {
  const { rig, cluster, fd, write } = await start('replica-3', { ...LISTED, sets: 2 })
  await write(2)
  const { top, ctx } = rig.client(0).volume
  let isListing = false
  cluster.network.filter = (from, _, bytes) => {
    isListing ||= from === 'client-0' && bytes.readUInt32BE(24) === OPENDIR
    return true
  }
  const truncating = top.ftruncate(ctx, { fd, offset: 0 })
  expect(await cluster.timeline.run(cluster.timeline.now + 5000, () => isListing)).toBe(true)
  cluster.stopBrick(1, false)
  good(await rig.finish(truncating))
})
