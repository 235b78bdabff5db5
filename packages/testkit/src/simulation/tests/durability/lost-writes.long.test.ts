/** A sync fails if a power failure has undone an earlier write of its client, and only then. */

import {
  Dict,
  Errno,
  type Failure,
  OpenFlag,
  SpecialPid,
  SYNC_BATCHED,
  SYNC_MOUNT,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { changed, rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { rebalancerOf } from '@ashlar/xlators'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { setLinks } from '../../lost-locks.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences, pendingHeals, rootOf } from '../../stored.ts'

const REPLICA: Plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 1, options: {} }
const DISPERSE: Plan = {
  ...REPLICA,
  shape: 'dispersed',
  disperse: { redundancy: 1, undoLog: 'sync' },
}
const SETS: Record<string, Plan> = {
  replica: REPLICA,
  arbiter: { ...makePlan(1, { shape: 'arbiter' }), clients: 1, options: {} },
  disperse: DISPERSE,
}
const LONE: Plan = { ...REPLICA, shape: 'distribute', setSize: 1 }
const SHARDED: Plan = {
  ...REPLICA,
  volumeOptions: { ...REPLICA.volumeOptions, 'features.shard': 'on' },
}
const DATA = 'x'.repeat(5000)
const { EIO } = Errno

/** `/f` is durable, empty and open twice. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  const open = () => rig.finish(volume.open('/f', OpenFlag.RDWR))
  const other = await open()
  const root = await rig.finish(volume.loc('/'))
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  const errno = async (call: Promise<{ ok: true } | Failure>) => {
    const reply = await rig.finish(call)
    return reply.ok ? 0 : reply.errno
  }
  const fsync = (on = fd, datasync = false) =>
    errno(volume.top.fsync(volume.ctx, { fd: on, datasync }))
  const syncAll = (xdata = new Dict().setInt(SYNC_MOUNT, 1)) => {
    const fd = volume.graph.anonymousFd(root.inode, OpenFlag.DIRECTORY)
    xdata.setInt(SYNC_WHOLE_BRICK, 1)
    return errno(volume.top.fsyncdir(volume.ctx, { fd, datasync: false, xdata }))
  }
  /** The bricks have acknowledged the write when this resolves. */
  const write = async (offset = 0, flags = 0) => {
    const args = { fd, data: Buffer.from(DATA), offset, flags }
    good(await rig.finish(volume.top.writev(volume.ctx, args)))
    good(await rig.finish(volume.top.flush(volume.ctx, { fd })))
  }
  const restart = async (power: boolean, bricks = cluster.bricks) => {
    for (const brick of bricks) cluster.stopBrick(brick, power)
    for (const brick of bricks) await cluster.startBrick(brick)
    // An idle client notices a power failure only when it sends a request.
    await rig.finish(volume.top.statfs(volume.ctx, { loc: root }))
    await rig.pass(8000)
  }
  const read = () => rig.finish(volume.read('/f'))
  return { rig, cluster, volume, fd, other, open, fsync, syncAll, write, restart, read }
}

describe.each(Object.entries({ replica: REPLICA, disperse: DISPERSE, lone: LONE }))(
  '%s',
  (_, plan) => {
    it('reports a blackout once to each open descriptor, and once to the mount', async () => {
      const { other, open, fsync, syncAll, write, restart, read } = await start(plan)
      await write()
      await restart(true)
      expect(await syncAll(new Dict())).toBe(0)
      expect([await fsync(), await fsync()]).toEqual([EIO, 0])
      expect([await fsync(other, true), await fsync(other)]).toEqual([EIO, 0])
      expect(await fsync(await open())).toBe(0)
      expect([await syncAll(), await syncAll()]).toEqual([EIO, 0])
      await write()
      expect([await fsync(), await read()]).toEqual([0, DATA])
    })

    it('reports it after the file has been closed and opened again', async () => {
      const { fd, other, open, fsync, write, restart } = await start(plan)
      await write()
      for (const each of [fd, other]) each.unref()
      await restart(true)
      const reopened = await open()
      expect([await fsync(reopened), await fsync(reopened)]).toEqual([EIO, 0])
    })

    it('reports it although the bricks have restarted again before the client is back', async () => {
      const { cluster, fsync, write, restart } = await start(plan)
      await write()
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
      await restart(false)
      expect(await fsync()).toBe(EIO)
    })

    it('succeeds after the brick processes are killed, also after an earlier blackout', async () => {
      const { fsync, syncAll, write, restart, read } = await start(plan)
      await restart(true)
      await write()
      await restart(false)
      expect([await fsync(), await syncAll(), await read()]).toEqual([0, 0, DATA])
    })

    it('succeeds after an orderly reboot', async () => {
      const { rig, cluster, fsync, write, restart, read } = await start(plan)
      await write()
      await rig.finish(Promise.all(cluster.bricks.map(brick => cluster.shutDown(brick))))
      await restart(false)
      expect([await fsync(), await read()]).toEqual([0, DATA])
    })

    it.each([
      { disk: 'works', hangsMs: 0, errno: 0 },
      { disk: 'hangs', hangsMs: 60_000, errno: EIO },
    ])('hides no power failure after an orderly stop, if the disk $disk', async each => {
      const { rig, cluster, fsync, write, restart, read } = await start(plan)
      await write()
      const began = cluster.timeline.now
      const stops = cluster.bricks.map(({ disk, process }) => {
        disk.hangsUntil = began + each.hangsMs
        disk.enter()
        return process!.stop()
      })
      const killed = cluster.timeline.sleep(10_000).then(() => 'killed')
      const end = await rig.finish(Promise.race([Promise.all(stops), killed]))
      // The undo log waits for a flush of its own.
      expect(end === 'killed').toBe(plan === DISPERSE && each.hangsMs > 0)
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const { disk } of cluster.bricks) disk.hangsUntil = 0
      await restart(false)
      expect(await fsync()).toBe(each.errno)
      if (each.errno === 0) expect(await read()).toBe(DATA)
    })

    it.each(['fsync', 'the mount', 'O_DSYNC', 'time'])('succeeds if %s has synced', async how => {
      const { rig, volume, fsync, syncAll, write, restart, read } = await start(plan)
      await write(0, how === 'O_DSYNC' ? OpenFlag.DSYNC : 0)
      if (how === 'fsync') expect(await fsync()).toBe(0)
      if (how === 'the mount') expect(await syncAll()).toBe(0)
      if (how === 'time') {
        await rig.pass(301_000)
        await rig.finish(volume.mkdir('/later'))
      }
      await restart(true)
      expect([await fsync(), await syncAll(), await read()]).toEqual([0, 0, DATA])
    })
  },
)

describe.each(Object.entries(SETS))('%s', (_, plan) => {
  it.each([0, 2])('succeeds if brick %i loses power while the others are killed', async index => {
    const { cluster, fsync, write, restart, read } = await start(plan)
    await write()
    cluster.stopBrick(index, true)
    await restart(false)
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('succeeds if the bricks lose power in turn', async () => {
    const { cluster, fsync, write, restart, read } = await start(plan)
    await write()
    for (const brick of cluster.bricks) await restart(true, [brick])
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('succeeds if the release of the eager lock has synced', async () => {
    const { rig, fsync, write, restart, read } = await start(plan)
    await write()
    await rig.pass(3000)
    await restart(true)
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('succeeds if that release has synced without a holder that stays down', async () => {
    const { rig, cluster, fsync, write, restart, read } = await start(plan)
    await write()
    expect(await fsync()).toBe(0)
    await write()
    cluster.stopBrick(0, false)
    await rig.pass(3000)
    await restart(true, cluster.bricks.slice(1))
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('fails if the brick that has kept its cache has missed the write', async () => {
    const { rig, cluster, fsync, write, restart } = await start(plan)
    cluster.stopBrick(1, false)
    await rig.pass(15_000)
    await write()
    for (const index of [0, 2]) cluster.stopBrick(index, true)
    await restart(false)
    expect(await fsync()).toBe(EIO)
  })
})

it('fails if the only replica that has kept the write is down', async () => {
  const { cluster, fsync, write, restart } = await start(REPLICA)
  await write()
  cluster.stopBrick(2, false)
  await restart(true, cluster.bricks.slice(0, 2))
  expect(await fsync()).toBe(EIO)
})

it('waits for that replica if it goes down after the others are back, and before their heal', async () => {
  const { rig, cluster, volume, fd, read, write, restart } = await start(REPLICA)
  await write()
  cluster.stopClient(cluster.healer, true)
  await restart(true, cluster.bricks.slice(0, 2))
  cluster.stopBrick(2, false)
  await rig.pass(8000)
  const syncing = volume.top.fsync(volume.ctx, { fd, datasync: false })
  expect(await rig.endsWithin(30_000, syncing)).toBe(false)
  await cluster.startBrick(2)
  good(await rig.finish(syncing))
  expect(await read()).toBe(DATA)
})

it('succeeds only when the replica that alone has the write is back', async () => {
  const options = { 'absent-brick-timeout': '20' }
  const { rig, cluster, fsync, write, restart, read } = await start({ ...SETS.arbiter!, options })
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(1, false)
  await rig.pass(8000)
  await write()
  cluster.stopBrick(0, false)
  await restart(false, [cluster.brick(1)])
  expect(await fsync()).toBe(Errno.ENOTCONN)
  await restart(false)
  expect([await fsync(), await read()]).toEqual([0, DATA])
})

it('reports the lost blocks of a sharded file once to each descriptor', async () => {
  const { other, fsync, write, restart } = await start(SHARDED)
  const offsets = [0, 10_000]
  for (const offset of offsets) await write(offset)
  expect(await fsync()).toBe(0)
  for (const offset of offsets) await write(offset)
  await restart(true)
  const errnos = [await fsync(), await fsync(), await fsync(other), await fsync(other)]
  expect(errnos).toEqual([EIO, 0, EIO, 0])
})

it("leaves a loss to the program's fsync when a truncate syncs the size", async () => {
  const { rig, volume, fd, other, open, fsync, write, restart } = await start(SHARDED)
  await write()
  expect(await fsync()).toBe(0)
  await write()
  for (const each of [fd, other]) each.unref()
  await restart(true)
  const loc = await rig.finish(volume.loc('/f'))
  good(await rig.finish(volume.top.truncate(volume.ctx, { loc, offset: 100 })))
  expect(await fsync(await open())).toBe(EIO)
})

describe('a file that has left its brick or graph', () => {
  const TWO: Plan = { ...LONE, sets: 2 }

  async function startOnTwo() {
    const all = await start(TWO)
    const { rig, cluster, fd, other } = all
    const source = cluster.bricks.findIndex(brick => rootOf(brick).entries.has('f'))
    const close = () => [fd, other].forEach(each => each.unref())
    const drain = async () => {
      const { definition } = cluster
      const bricks = definition.bricks.map((each, at) => ({
        ...each,
        decommissioned: at === source,
      }))
      const volfile = rebalanceVolfile(changed(definition, { bricks }))
      const { process } = await cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
      await rig.pass(1000)
      const shares = [{ subvolume: source, part: 0, parts: 1 }]
      const job = { kind: 'remove-brick', force: true, commitHash: 7, shares } as const
      await rig.finish(rebalancerOf(process.graph, job).run())
      expect(rootOf(cluster.brick(source)).entries.has('f')).toBe(false)
    }
    return { ...all, source, close, drain }
  }

  it('fails if the brick is drained and removed before the client has reconnected', async () => {
    const { cluster, source, fsync, write, drain } = await startOnTwo()
    await write()
    cluster.network.set('client-0', `brick-${source}`, 'cut')
    cluster.stopBrick(source, true)
    await cluster.startBrick(source)
    await drain()
    cluster.stopBrick(source, false)
    expect([await fsync(), await fsync()]).toEqual([EIO, 0])
  })

  it('succeeds if the brick is drained and removed without a power failure', async () => {
    const { rig, cluster, source, fsync, write, drain, read } = await startOnTwo()
    await write()
    await drain()
    await rig.pass(100)
    cluster.stopBrick(source, false)
    await rig.pass(100)
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('fails if the closed file has migrated after the loss', async () => {
    const { open, close, fsync, write, restart, drain } = await startOnTwo()
    await write()
    close()
    await restart(true)
    await drain()
    const reopened = await open()
    expect([await fsync(reopened), await fsync(reopened)]).toEqual([EIO, 0])
  })

  it.each([
    { power: 'before', errno: EIO },
    { power: 'after', errno: 0 },
  ])('answers for a closed file if power fails $power a graph switch', async ({ power, errno }) => {
    const { rig, cluster, close, write, restart } = await startOnTwo()
    await write()
    close()
    if (power === 'before') await restart(true)
    await rig.addSubvolume(cluster.clients)
    if (power === 'after') {
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
    }
    const { volume } = rig.client(0)
    await rig.finish(volume.lookup('/'))
    await rig.pass(8000)
    const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
    const reply = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))
    expect(reply.ok ? 0 : reply.errno).toBe(errno)
    if (reply.ok) expect(await rig.finish(volume.read('/f'))).toBe(DATA)
  })

  it.each([
    { fault: 'is killed', isPower: false, errno: 0 },
    { fault: 'loses power', isPower: true, errno: EIO },
  ])(
    'answers for a brick that $fault, and is down at a graph switch',
    async ({ isPower, errno }) => {
      const { rig, cluster, source, fsync, close, write, restart } = await startOnTwo()
      // The new graph must not take an earlier power failure for a new one.
      await fsync()
      await restart(true)
      await write()
      close()
      cluster.stopBrick(source, isPower)
      await rig.addSubvolume(cluster.clients)
      await rig.pass(60_000)
      await cluster.startBrick(source)
      await rig.pass(8000)
      const { volume } = rig.client(0)
      const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
      const reply = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))
      expect(reply.ok ? 0 : reply.errno).toBe(errno)
    },
  )

  it.each(['replica', 'arbiter'])(
    'fails if a blackout has interrupted the flush of %s, and lasts beyond a graph switch',
    async name => {
      const { rig, cluster, fd, other, write } = await start(SETS[name])
      const client = rig.client(0)
      await write()
      for (const each of [fd, other]) each.unref()
      setLinks(rig, client, 'silent', [cluster.brick(0)])
      await rig.pass(2500)
      chooseLosses(cluster.brick(0).disk.files, LOSE_ALL)
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      setLinks(rig, client, 'good')
      cluster.publish(withOptions(cluster.definition, { 'performance.io-cache': 'on' }))
      const { graph } = client.process
      await rig.finish(cluster.update(client))
      await rig.pass(60_000)
      expect(client.process.graph).not.toBe(graph)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
      await rig.pass(8000)
      const { volume } = client
      const reopened = await rig.finish(volume.open('/f', OpenFlag.RDWR))
      const reply = await rig.finish(
        volume.top.fsync(volume.ctx, { fd: reopened, datasync: false }),
      )
      expect(reply.ok ? 0 : reply.errno).toBe(EIO)
    },
  )
})

it("reports flushed appends that a dispersed file's recovery cuts off", async () => {
  const { rig, cluster, volume, fsync, write, restart, read } = await start(DISPERSE)
  await write()
  // As the batch of another file's post-op does.
  const { graph } = volume
  const xdata = new Dict().setInt(SYNC_BATCHED, 1).setInt(SYNC_WHOLE_BRICK, 1)
  const args = { fd: graph.anonymousFd(graph.inodes.root, 0), datasync: true, xdata }
  for (const index of [0, 1, 2])
    good(await rig.finish(graph.xlator(cluster.childName(index)).fsync(volume.ctx, args)))
  cluster.stopBrick(2, true)
  await restart(true, cluster.bricks.slice(0, 2))
  await rig.pass()
  expect([await read(), await fsync()]).toEqual(['', EIO])
})

describe.each(Object.keys(SETS))('a flush of %s without a brick that has lost power', name => {
  /** Overwrites synced data. The `later` bricks lose power `ms` after the client has noticed the first. */
  async function outcome(seed: number, later: number[], ms: number, isSynced = false) {
    const { rig, cluster, volume, fd, fsync, write, restart, read } = await start({
      ...SETS[name],
      seed,
    })
    const data = Buffer.alloc(DATA.length, 'o')
    good(await rig.finish(volume.top.writev(volume.ctx, { fd, data, offset: 0, flags: 0 })))
    expect(await fsync()).toBe(0)
    await rig.pass(3000)
    const loc = await rig.finish(volume.loc('/'))
    await write()
    cluster.stopBrick(0, true)
    await cluster.startBrick(0)
    await rig.finish(volume.top.statfs(volume.ctx, { loc }))
    if (isSynced) expect(await fsync()).toBe(0)
    await rig.pass(ms)
    await restart(
      true,
      later.map(index => cluster.bricks[index]),
    )
    return { isKept: (await read()) === DATA, errno: await fsync() }
  }
  const SEEDS = [1, 2, 3, 4]

  it.each([[[1]], [[1, 2]]])('hides no loss if the bricks %j then lose its blame', async later => {
    for (const seed of SEEDS)
      for (const ms of name === 'disperse' ? [0, 0.5, 1, 1.5, 2, 20] : [2])
        expect(await outcome(seed, later, ms), `seed ${seed}, ${ms} ms`).not.toEqual({
          isKept: false,
          errno: 0,
        })
  })

  it('keeps the write once the blame is flushed too', async () => {
    expect(await outcome(1, [1, 2], 3000)).toEqual({ isKept: true, errno: 0 })
  })

  it("keeps the write after the program's fsync", async () => {
    for (const seed of SEEDS)
      expect(await outcome(seed, [1, 2], 0, true), `seed ${seed}`).toEqual({
        isKept: true,
        errno: 0,
      })
  })
})

// Found by simulation (seed 4371903).
describe.each(['replica', 'arbiter'])('a brick of %s that was healed unnoticed', name => {
  /** The client still takes brick 0 for stale when it writes. */
  async function written() {
    const started = await start(SETS[name])
    const { rig, cluster, volume, fd, fsync, write } = started
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    good(await rig.finish(volume.writeFd(fd, 'o'.repeat(DATA.length))))
    expect(await fsync()).toBe(0)
    await cluster.startBrick(0)
    await rig.pass(8000)
    good(await rig.finish(volume.writeFd(fd, 'p')))
    expect(await fsync()).toBe(0)
    await cluster.startHealer()
    // The client trusts what it has seen for a second.
    const isHealed = () => cluster.bricks.flatMap(pendingHeals).length === 0
    expect(await cluster.timeline.run(cluster.timeline.now + 900, isHealed)).toBe(true)
    await write()
    return started
  }

  it('must sync a write too, because a blackout can make it the source', async () => {
    const { rig, cluster, volume, fd } = await written()
    const { disk } = cluster.brick(0)
    setLinks(rig, rig.client(0), 'silent', [cluster.brick(0)])
    const syncing = volume.top.fsync(volume.ctx, { fd, datasync: true })
    await rig.pass(20)
    chooseLosses(disk.files, LOSE_ALL)
    for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
    setLinks(rig, rig.client(0), 'good')
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    expect(await rig.finish(syncing)).toMatchObject({ ok: false, errno: EIO })
  })

  it('causes no error for a blackout after its sync', async () => {
    const { rig, fsync, restart, read } = await written()
    await rig.pass(3000)
    await restart(true)
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })

  it('causes no error if it alone loses power', async () => {
    const { cluster, fsync, restart, read } = await written()
    await restart(true, [cluster.brick(0)])
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })
})

describe("an arbiter's data brick that loses a write while no brick can blame it", () => {
  /** Brick 0 is still down. The others have been killed, and are back with the write. */
  async function outage() {
    const started = await start(SETS.arbiter)
    const { rig, cluster, volume, fd, fsync, write, restart } = started
    const { fd: spare } = await rig.finish(volume.create('/g'))
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    good(await rig.finish(volume.writeFd(fd, 'o'.repeat(DATA.length))))
    expect(await fsync()).toBe(0)
    await rig.pass(3000)
    await write()
    const [lossy, holder, arbiter] = cluster.bricks
    chooseLosses(lossy.disk.files, LOSE_ALL)
    for (const brick of [holder, arbiter]) cluster.stopBrick(brick, false)
    cluster.stopBrick(lossy, true)
    await rig.pass(60_000)
    for (const brick of [holder, arbiter]) await cluster.startBrick(brick)
    await rig.pass(8000)
    const loc = await rig.finish(volume.loc('/'))
    /** The bricks reply long after the write. */
    const awaitWriteback = async () => {
      await rig.pass(400_000)
      good(await rig.finish(volume.top.statfs(volume.ctx, { loc })))
    }
    /** The holder has stored the write, but the brick that lacks it takes its place. */
    const swap = async () => {
      expect(await started.syncAll(new Dict())).toBe(0)
      cluster.stopBrick(holder, false)
      await restart(true, [lossy])
    }
    return { ...started, spare, lossy, holder, awaitWriteback, swap }
  }

  it('fails the sync if it becomes the source after a blackout, however late', async () => {
    const { fsync, restart, read, awaitWriteback } = await outage()
    await awaitWriteback()
    await restart(true)
    expect([await fsync(), (await read())[0]]).toEqual([EIO, 'o'])
  })

  it('fails the sync after a graph switch and a blackout', async () => {
    const { rig, cluster } = await outage()
    const client = rig.client(0)
    cluster.publish(withOptions(cluster.definition, { 'performance.io-cache': 'on' }))
    await rig.finish(cluster.update(client))
    await rig.pass(5000)
    await rig.blackout()
    const { volume } = client
    await rig.finish(volume.lookup('/absent'))
    await rig.pass(8000)
    const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
    const reply = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))
    expect(errnoOf(reply)).toBe(EIO)
  })

  it('fails the sync while it serves the file without the holder', async () => {
    const { fsync, read, swap } = await outage()
    await swap()
    expect([await fsync(), (await read())[0]]).toEqual([EIO, 'o'])
  })

  it('fails the sync if a later write has made it the source of a heal', async () => {
    const { rig, cluster, volume, fd, fsync, restart, read, holder, swap } = await outage()
    await swap()
    good(await rig.finish(volume.writeFd(fd, 'p')))
    await rig.pass(3000)
    await restart(false, [holder])
    const isHealed = () => cluster.bricks.flatMap(pendingHeals).length === 0
    expect(await cluster.timeline.run(cluster.timeline.now + 900, isHealed)).toBe(true)
    expect([await fsync(), (await read()).slice(0, 2)]).toEqual([EIO, 'po'])
  })

  it('fails the sync although it has served the file without the holder for minutes', async () => {
    const { rig, volume, spare, fsync, read, swap, awaitWriteback } = await outage()
    await swap()
    await awaitWriteback()
    // A write to another file makes the client drop the writes that have been written back.
    good(await rig.finish(volume.writeFd(spare, 'g')))
    expect([await fsync(), (await read())[0]]).toEqual([EIO, 'o'])
  })

  // A known issue: the writer cannot see that a heal has overwritten its holder.
  it.fails("fails the sync if another client's write has made it the source", async () => {
    const { rig, cluster, fsync, restart, read, holder, swap } = await outage()
    const { volume } = await cluster.addClient()
    await rig.pass(200)
    await swap()
    const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
    good(await rig.finish(volume.writeFd(fd, 'p')))
    await rig.pass(3000)
    await restart(false, [holder])
    expect([await fsync(), (await read()).slice(0, 2)]).toEqual([EIO, 'po'])
  })

  it('causes no error if it catches up, even before a later blackout', async () => {
    const { fsync, restart, read, lossy, awaitWriteback } = await outage()
    await awaitWriteback()
    await restart(true, [lossy])
    await awaitWriteback()
    await restart(true)
    expect([await fsync(), await read()]).toEqual([0, DATA])
  })
})

it("fails the sync if an arbiter's blame lets a heal overwrite the only holder", async () => {
  const { rig, cluster, volume, fd, fsync, write, restart, read } = await start(SETS.arbiter)
  good(await rig.finish(volume.writeFd(fd, 'o'.repeat(DATA.length))))
  expect(await fsync()).toBe(0)
  await write()
  const [holder, lossy] = cluster.bricks
  chooseLosses(lossy.disk.files, LOSE_ALL)
  cluster.stopBrick(holder, false)
  await rig.pass(20)
  await restart(true, [lossy])
  await restart(false, [holder])
  await rig.pass()
  expect([await fsync(), (await read())[0]]).toEqual([EIO, 'o'])
})

it.each(['together', 'in turn', 'around a write'])(
  "heals a new file whose arbiter's data bricks fail %s",
  async how => {
    for (let seed = 1; seed <= 3; seed++) {
      const { rig, cluster, volume, restart } = await start({ ...SETS.arbiter, seed })
      const { fd } = await rig.finish(volume.create('/new'))
      good(await rig.finish(volume.writeFd(fd, DATA)))
      await rig.pass(300)
      // Only the brick that fails first has stored the file by itself.
      cluster.brick(1).disk.files.syncAll()
      if (how === 'around a write') {
        const { troubles } = cluster.brick(1).disk
        troubles.errors = { accesses: ['write'], errno: EIO, chance: 1 }
        good(await rig.finish(volume.writeFd(fd, DATA)))
        await rig.pass(100)
        troubles.errors = undefined
      }
      cluster.stopBrick(1, false)
      if (how === 'in turn') await rig.pass(100)
      await restart(true, cluster.bricks.slice(0, 1))
      await cluster.startBrick(1)
      await rig.pass()
      expect(differences(cluster), `seed ${seed}`).toEqual([])
      expect(await rig.finish(volume.read('/new'))).toBe(DATA)
    }
  },
)

it.each(['restart', 'disconnect'])(
  "reports a writeback that has failed another client's sync, after a %s",
  async how => {
    const { rig, cluster, fsync, write, restart } = await start({ ...LONE, clients: 2 })
    const [brick, { volume }] = [cluster.brick(0), rig.client(1)]
    const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
    expect(await fsync()).toBe(0)
    await write()
    brick.disk.troubles.errors = { accesses: ['sync'], errno: EIO, chance: 1 }
    expect((await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))).ok).toBe(false)
    brick.disk.troubles.errors = undefined
    if (how === 'restart') await restart(false)
    else {
      setLinks(rig, rig.client(0), 'silent')
      await rig.finish(rig.client(0).volume.lookup('/missing'))
      await rig.pass(60_000)
      setLinks(rig, rig.client(0), 'good')
      await rig.pass(20_000)
    }
    expect([await fsync(), await fsync()]).toEqual([EIO, 0])
  },
)

describe.each([
  ['overwrite', 0],
  ['append', 5120],
])(
  'a recovery undoes the %s of a cut-off client, which only one fragment has lost',
  (_, offset) => {
    async function syncAfterRecovery({
      plan = DISPERSE,
      reached,
      before,
      after,
      switches = false,
      waits = false,
      left = DATA,
    } = {}) {
      const { rig, cluster, volume, fd, fsync, write, read } = await start(plan)
      const set = cluster.sets.findIndex(([brick]) => rootOf(brick).entries.has('f'))
      const [absent, intact, rebooted] = cluster.sets[set]
      await write()
      expect(await fsync()).toBe(0)
      await rig.pass(5000)
      for (const { disk } of cluster.bricks) disk.files.syncAll()
      good(await rig.finish(volume.writeFd(fd, 'y'.repeat(2048), offset)))
      good(await rig.finish(volume.top.flush(volume.ctx, { fd })))
      for (const { name } of cluster.bricks) cluster.network.set('client-0', name, 'cut')
      cluster.stopBrick(absent, false)
      chooseLosses(rebooted.disk.files, LOSE_ALL)
      cluster.stopBrick(rebooted, true)
      await cluster.startBrick(rebooted)
      await before?.(rig, rootOf(intact).child('f'))
      const other = await cluster.addClient()
      await rig.pass(15_000)
      const reading = other.volume.read('/f')
      expect(await rig.endsWithin(20_000, reading)).toBe(!waits)
      await cluster.startBrick(absent)
      expect(await rig.finish(reading)).toBe(left)
      await rig.pass(20_000)
      await after?.(rig, set)
      setLinks(rig, rig.client(0), 'good', cluster.bricks.slice(0, reached))
      await rig.pass(20_000)
      expect(await read()).toBe(left)
      if (switches) await rig.addSubvolume(cluster.clients)
      const now = rig.client(0).volume
      const synced = switches ? await rig.finish(now.open('/f')) : fd
      const sync = async () =>
        errnoOf(await rig.finish(now.top.fsync(now.ctx, { fd: synced, datasync: false })))
      return [await sync(), await sync()]
    }

    it('and its sync fails', async () => {
      expect(await syncAfterRecovery()).toEqual([EIO, 0])
    })

    it('and its sync fails although it cannot reach that brick', async () => {
      expect(await syncAfterRecovery({ reached: 2 })).toEqual([EIO, 0])
    })

    it('and its sync fails on a sharded volume', async () => {
      const plan = { ...DISPERSE, volumeOptions: SHARDED.volumeOptions }
      // The two remaining bricks differ in the size's xattr, so a read needs the third.
      const appended = { waits: true, left: DATA.padEnd(6144, '\0') + 'y'.repeat(1024) }
      expect(await syncAfterRecovery({ plan, ...(offset > 0 && appended) })).toEqual([EIO, 0])
    })

    it('and its sync fails although the file has migrated since', async () => {
      const after = async (rig, set) => rig.finish((await rig.newDrain(set)).run())
      expect(await syncAfterRecovery({ plan: { ...DISPERSE, sets: 2 }, after })).toEqual([EIO, 0])
    })

    it('and its sync fails although it has switched graphs since', async () => {
      expect(await syncAfterRecovery({ switches: true })).toEqual([EIO, 0])
    })

    it('and its sync fails although the first recovery has died after its pre-op', async () => {
      const before = async (rig, { xattrs }) => {
        const { cluster } = rig
        const state = () =>
          ['size', 'version'].map(key => xattrs.get(`trusted.ec.${key}`).toString('hex')).join()
        cluster.stopClient(cluster.healer, true)
        const initial = state()
        const reader = await cluster.addClient()
        await rig.pass(15_000)
        void Promise.allSettled([reader.volume.read('/f')])
        const { timeline } = cluster
        expect(await timeline.run(timeline.now + 60_000, () => state() !== initial)).toBe(true)
        cluster.stopClient(reader, true)
        await cluster.startHealer()
      }
      expect(await syncAfterRecovery({ before })).toEqual([EIO, 0])
    })
  },
)
