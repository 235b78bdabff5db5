/** The fsync of a sharded file fails if a power failure has undone a write together with its block. */

import {
  entryLoc,
  Errno,
  OpenFlag,
  ROOT_CTX,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
} from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const DRAWN = makePlan(1, { shape: 'replica-3' })
const REPLICA: Plan = {
  ...DRAWN,
  clients: 1,
  options: { 'absent-brick-timeout': '20' },
  fileSystem: 'xfs',
  volumeOptions: { ...DRAWN.volumeOptions, 'features.shard': 'on' },
}
const PLANS: Record<string, Plan> = {
  replica: REPLICA,
  disperse: { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } },
  lone: { ...REPLICA, shape: 'distribute', setSize: 1 },
}
const HOLE = 10 * REPLICA.blockBytes
/** The disks decide at random whether they keep a new block. */
const SEEDS = [2, 4]
const { EIO } = Errno

/** `/f` is durable, and has a second block and a hole at `HOLE`. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { top, ctx } = volume
  const { fd } = await rig.finish(volume.create('/f'))
  const root = await rig.finish(volume.loc('/'))
  const write = async (offset: number) => {
    good(await rig.finish(volume.writeFd(fd, 'data', offset)))
    good(await rig.finish(top.flush(ctx, { fd })))
  }
  good(await rig.finish(top.ftruncate(ctx, { fd, offset: 2 * HOLE })))
  await write(plan.blockBytes)
  good(await rig.finish(top.fsync(ctx, { fd, datasync: false })))
  for (const { disk } of cluster.bricks) disk.files.syncAll()

  const cutPower = async (bricks = cluster.bricks) => {
    for (const brick of bricks) cluster.stopBrick(brick, true)
    for (const brick of bricks) await cluster.startBrick(brick)
    // An idle client notices a power failure only when it sends a request.
    await rig.finish(top.statfs(ctx, { loc: root }))
    await rig.pass(8000)
  }
  const fsync = async (synced = fd) => {
    const now = rig.client(0).volume
    const reply = await rig.finish(now.top.fsync(now.ctx, { fd: synced, datasync: false }))
    return reply.ok ? 0 : reply.errno
  }
  return { rig, cluster, volume, fd, write, cutPower, fsync }
}

describe.each(Object.entries(PLANS))('%s', (_, plan) => {
  it.each(SEEDS)('reports a blackout that removes a new block, with seed %i', async seed => {
    const { write, cutPower, fsync } = await start({ ...plan, seed })
    await write(HOLE)
    await cutPower()
    expect(await fsync()).toBe(EIO)
  })

  it('reports it although the file has been closed and the graph has changed', async () => {
    const { rig, cluster, fd, write, cutPower, fsync } = await start(plan)
    await write(HOLE)
    fd.unref()
    await cutPower()
    await rig.addSubvolume(cluster.clients)
    const reopened = await rig.finish(rig.client(0).volume.open('/f', OpenFlag.RDWR))
    expect(await fsync(reopened)).toBe(EIO)
  })

  it('reports the loss of a new size, although the block has been synced', async () => {
    const { rig, cluster, volume, fd, write, cutPower, fsync } = await start(plan)
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: plan.blockBytes + 4 })))
    await write(plan.blockBytes + 4)
    const { graph } = volume
    const shards = rootOf(cluster.brick(0)).child(SHARD_DIRECTORY)
    const name = [...shards.entries.keys()].find(each => each.endsWith('.1'))
    const loc = entryLoc(graph.inodes.find(SHARD_DIRECTORY_GFID), name, graph.inodes.create())
    const below = rig.client(0).process.graph.xlator(`${cluster.definition.name}-dht`)
    const { stat } = good(await rig.finish(below.lookup(ROOT_CTX, { loc })))
    const block = graph.anonymousFd(graph.inodes.find(stat.gfid), OpenFlag.RDWR)
    good(await rig.finish(below.fsync(ROOT_CTX, { fd: block, datasync: false })))
    await cutPower()
    expect([await fsync(), await fsync()]).toEqual([EIO, 0])
  })

  it('succeeds after a blackout if the written block had been cut off', async () => {
    const { rig, volume, fd, write, cutPower, fsync } = await start(plan)
    await write(HOLE)
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: 10 })))
    expect(await fsync()).toBe(0)
    await cutPower()
    expect(await fsync()).toBe(0)
  })

  it('succeeds after a blackout that follows an fdatasync of a new size', async () => {
    const { rig, volume, fd, write, cutPower, fsync } = await start(plan)
    await write(2 * HOLE)
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))
    await rig.pass(3000)
    await cutPower()
    expect(await fsync()).toBe(0)
    expect((await rig.finish(volume.read('/f'))).slice(2 * HOLE)).toBe('data')
  })
})

it('succeeds if one connected replica has kept the new block', async () => {
  const { rig, cluster, volume, write, cutPower, fsync } = await start(REPLICA)
  await write(HOLE)
  await cutPower(cluster.bricks.slice(0, 2))
  expect(await fsync()).toBe(0)
  expect((await rig.finish(volume.read('/f'))).slice(HOLE, HOLE + 4)).toBe('data')
})

it.each(SEEDS)('fails if only replicas without the write are left, with seed %i', async seed => {
  const { rig, cluster, write, cutPower, fsync } = await start({ ...REPLICA, seed })
  await write(HOLE)
  cluster.stopClient(cluster.healer, true)
  await cutPower(cluster.bricks.slice(0, 2))
  cluster.stopBrick(2, false)
  await rig.pass(8000)
  expect(await fsync()).toBe(EIO)
})

describe('a new block that one fragment has missed', () => {
  async function written() {
    const run = await start(PLANS.disperse)
    await run.rig.pass(5000)
    run.cluster.stopBrick(1, false)
    await run.write(HOLE)
    setLinks(run.rig, run.rig.client(0), 'cut')
    return run
  }

  async function reconnect({ rig, cluster }) {
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await rig.pass(20_000)
    setLinks(rig, rig.client(0), 'good', cluster.bricks.slice(0, 2))
    await rig.pass(20_000)
  }

  it('is reported if it vanishes in the power failure of a brick that the writer cannot reach', async () => {
    const { rig, cluster, fsync } = await written()
    chooseLosses(cluster.brick(2).disk.files, LOSE_ALL)
    cluster.stopBrick(2, true)
    await reconnect({ rig, cluster })
    expect(rootOf(cluster.brick(0)).child(SHARD_DIRECTORY).entries.size).toBe(1)
    expect([await fsync(), await fsync()]).toEqual([EIO, 0])
  })

  it.each([10, 2 * HOLE])('is synced without that brick after a truncate to %i', async offset => {
    const { rig, cluster, volume, fd, fsync } = await written()
    await reconnect({ rig, cluster })
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset })))
    expect(await fsync()).toBe(0)
  })
})

it.each([0, 1, 2])(
  'takes no size from fragment %i, which has lost it together with its writer',
  async index => {
    const plan = {
      ...patientPlan('dispersed', { 'features.shard': 'on' }),
      setSize: 3,
      disperse: { redundancy: 1, undoLog: 'sync' },
    }
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume } = rig.client(0)
    const [brick, key] = [cluster.brick(index), 'trusted.glusterfs.shard.file-size']
    await rig.finish(volume.write('/f', 'old'))
    await rig.pass(5000)
    const old = rootOf(brick).child('f').xattrs.get(key)
    good(
      await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'new', plan.blockBytes)),
    )
    for (const client of [cluster.healer, ...cluster.clients]) cluster.stopClient(client, true)
    brick.disk.files.syncAll()
    cluster.stopBrick(brick, true)
    rootOf(brick).child('f').xattrs.set(key, old)
    await cluster.startBrick(brick)
    const reader = await cluster.addClient()
    await rig.pass(3000)
    expect((await rig.finish(reader.volume.stat('/f'))).size).toBe(plan.blockBytes + 3)
  },
)
