/** An inode outlives its names: link counts, deleted open files, and calls that race with a removal. */

import {
  AWAIT_CLIENTS,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Fops,
  gfidText,
  inodeLoc,
  internalFop,
  LockCommand,
  LockType,
  OpenFlag,
  parseGfid,
  ROOT_CTX,
  SpecialPid,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import { FILE_MOVED, inspectionCall } from '@ashlar/formats'
import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import * as sys from '@ashlar/sys'
import { describe, expect, test } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences, pendingHeals, rootOf } from '../../stored.ts'

const OLD = 'old'.repeat(1000)
const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  fileSystem: 'ext4',
  options: { 'heal-timeout': '60' },
}
const DISPERSED: Plan = {
  ...REPLICATED,
  shape: 'dispersed-crash',
  disperse: { redundancy: 1, undoLog: 'sync' },
}
const SETS = [
  ['replicate', REPLICATED],
  ['disperse', DISPERSED],
] as const
const DISTRIBUTED: Plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, fileSystem: 'xfs' }

const namelessOn = brick =>
  [...rootOf(brick).child('.glusterfs').child('unlink').entries.keys()].filter(parseGfid)

/** Two clients and the file `/f`. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start({ ...plan, clients: 2 })
  const [one, other] = [rig.client(0).volume, rig.client(1).volume]
  await rig.finish(one.write('/f', OLD))
  await rig.pass(3000)
  return { rig, cluster: rig.cluster, one, other, done: async call => good(await rig.finish(call)) }
}

test('a client that removes a name through a stale entry forgets the link count of its file', async () => {
  const { rig, one, other, done } = await start({
    ...DISTRIBUTED,
    sets: 1,
    volumeOptions: {},
    notifications: false,
  })
  await rig.finish(one.write('/g', OLD))
  await rig.pass(2000)
  const stale = await rig.finish(one.present('/g'))
  await done(other.unlink('/g'))
  await done(other.link('/f', '/g'))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(2)
  await done(one.top.unlink(one.ctx, { loc: stale, xflags: 0 }))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(1)
})

describe.each(SETS)('link counts on %s', (_, plan) => {
  test.each([
    ['link', ['/f', '/h'], 3],
    ['unlink', ['/g'], 1],
    ['rename', ['/new', '/g'], 1],
  ])('a brick that has missed a %s is outdated for the file', async (fop, paths, links) => {
    const options = plan === REPLICATED ? { 'read-hash-mode': '0' } : {}
    const { rig, cluster, one, other, done } = await start({ ...plan, options })
    await done(one.link('/f', '/g'))
    await rig.finish(one.write('/new', OLD))
    const fd = await rig.finish(other.open('/f'))
    await rig.pass(6000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await done(one[fop](...paths))
    await cluster.startBrick(0)
    await rig.pass(10_000)
    expect(pendingHeals(cluster.brick(1))).toContain(gfidText(fd.inode.gfid))
    expect((await done(other.top.fstat(other.ctx, { fd }))).stat.nlink).toBe(links)
    await cluster.startHealer()
    await rig.pass(10_000)
    expect(differences(cluster)).toEqual([])
  })

  test('a heal waits once for a count that no entry heal corrects', async () => {
    const { rig, cluster, one, done } = await start(plan)
    const [oldloc, newloc] = await rig.finish(Promise.all([one.loc('/f'), one.free('/stray')]))
    await rig.pass(3000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await done(
      one.top.setxattr(one.ctx, {
        loc: oldloc,
        dict: new Dict().setString('user.a', 'b'),
        flags: 0,
      }),
    )
    await cluster.startBrick(0)
    await rig.pass(10_000)
    await done(one.graph.xlator('gv0-client-0').link(one.ctx, { oldloc, newloc }))
    await cluster.startHealer()
    await rig.pass(40_000)
    expect(cluster.healers[0].statistics().some(({ failed }) => failed > 0)).toBe(true)
    expect(cluster.bricks.flatMap(pendingHeals)).toEqual([])
  })
})

describe.each(SETS)('a deleted open file on %s', (_, plan) => {
  const outages = {
    'the replacement of each brick': (rig, index) => rig.finish(rig.cluster.replaceBrick(index)),
    'a power failure of each brick': async ({ cluster }, index) => {
      cluster.stopBrick(index, true)
      await cluster.startBrick(index)
    },
    'a blackout': async ({ cluster }) => {
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
    },
    'four minutes without any brick': async rig => {
      const { network, bricks } = rig.cluster
      for (const { name } of bricks) network.set(rig.client(0).name, name, 'cut')
      await rig.pass(240_000)
      for (const { name } of bricks) network.set(rig.client(0).name, name, 'good')
    },
    'a long partition from each brick': async (rig, index) => {
      rig.cluster.network.set(rig.client(0).name, `brick-${index}`, 'cut')
      await rig.pass(400_000)
      expect(namelessOn(rig.cluster.brick(index))).toEqual([])
      rig.cluster.network.set(rig.client(0).name, `brick-${index}`, 'good')
    },
  }

  test.each(Object.keys(outages))('survives %s, and is freed after its close', async outage => {
    const { rig, cluster, one, other, done } = await start(plan)
    const fd = await rig.finish(one.open('/f'))
    await done(other.unlink('/f'))
    for (const index of [0, 1, 2]) {
      await done(one.writeFd(fd, `${index}`, OLD.length + index))
      await done(one.top.fsync(one.ctx, { fd, datasync: false }))
      await outages[outage](rig, index)
      await rig.pass(30_000)
    }
    await rig.pass(300_000)
    expect(cluster.bricks.flatMap(namelessOn)).toHaveLength(3)
    const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 4096, flags: 0 }))
    expect(data.toString()).toBe(`${OLD}012`)
    fd.unref()
    await rig.pass(5000)
    expect([...cluster.bricks.flatMap(namelessOn), ...differences(cluster)]).toEqual([])
  })
})

test.each([
  ['an idle client', DISTRIBUTED, false],
  ['an idle client of replicas', { ...REPLICATED, sets: 2 }, false],
  ['a client that has missed the upcall', DISTRIBUTED, true],
  ['a client of fragments that has missed it', { ...DISPERSED, sets: 2 }, true],
])('%s keeps an open file that another migrates and deletes', async (_, plan, isDeaf) => {
  const { rig, cluster, one, other, done } = await start(plan)
  const fds = []
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) {
    await rig.finish(one.write('/old', OLD))
    fds.push(await rig.finish(one.open('/old')))
    await rig.pass(3000)
    cluster.network.filter = (_from, to, bytes) =>
      !isDeaf || to !== rig.client(0).name || !bytes.includes(FILE_MOVED)
    await done(other.rename('/old', `/${name}`))
    await rig.finish(other.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') }))
    await done(other.unlink(`/${name}`))
  }
  await rig.pass(isDeaf ? 60_000 : 400_000)
  for (const fd of fds) {
    const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 4096, flags: 0 }))
    expect(data.toString()).toBe(OLD)
  }
})

test.each(SETS)(
  'calls on a half-deleted file fail with ESTALE at once while a brick of %s is down',
  async (_, plan) => {
    const { rig, cluster, one, other, done } = await start(plan)
    const [loc, entry] = await rig.finish(Promise.all([one.loc('/f'), other.free('/f')]))
    cluster.stopBrick(2, false)
    await rig.pass(4000)
    await done(other.graph.xlator('gv0-client-1').unlink(other.ctx, { loc: entry, xflags: 0 }))
    const fd = one.graph.openFd(loc.inode, { flags: OpenFlag.RDWR, pid: 1 })
    for (const fop of ['stat', 'open', 'truncate']) {
      const call = one.top[fop](one.ctx, { loc, fd, flags: fd.flags, offset: 0 })
      expect(await rig.endsWithin(100, call)).toBe(true)
      expect(errnoOf(await call)).toBe(Errno.ESTALE)
    }
  },
)

test('a truncate of a half-deleted striped file fails with ESTALE', async () => {
  const GFS3_OP_UNLINK = 5
  const { rig, cluster, one, other } = await start({
    ...REPLICATED,
    sets: 2,
    stripe: { count: 2, coalesce: true },
  })
  const { network, timeline, bricks } = cluster
  const loc = await rig.finish(one.loc('/f'))
  network.filter = (from, to, bytes) =>
    to !== 'brick-0' || from !== rig.client(1).name || bytes.readUInt32BE(24) !== GFS3_OP_UNLINK
  void other.unlink('/f')
  const hasDeleted = brick => !rootOf(brick).entries.has('f')
  await timeline.run(timeline.now + 1000, () => bricks.filter(hasDeleted).length === 2)
  expect(bricks.filter(hasDeleted)).toHaveLength(2)
  expect(errnoOf(await rig.finish(one.top.truncate(one.ctx, { loc, offset: 1 })))).toBe(
    Errno.ESTALE,
  )
})

test('a link that races with a removal leaves its dispersed directory current on all bricks', async () => {
  const { rig, cluster, one, other, done } = await start(DISPERSED)
  await done(one.mkdir('/d'))
  await rig.pass(3000)
  const [oldloc, free, loc] = await rig.finish(
    Promise.all([one.loc('/f'), one.free('/d/g'), other.free('/f')]),
  )
  await done(other.graph.xlator('gv0-client-2').unlink(other.ctx, { loc, xflags: 0 }))
  const newloc = { ...free, inode: oldloc.inode, gfid: oldloc.gfid }
  expect(errnoOf(await rig.finish(one.top.link(one.ctx, { oldloc, newloc })))).toBe(Errno.ESTALE)
  cluster.brick(0).disk.troubles.full = true
  await done(one.mkdir('/d/e'))
})

test('new open files outlive their names although the bricks evict each inode that is not in use', async () => {
  const volumeOptions = { ...DISPERSED.volumeOptions, 'network.inode-lru-limit': '1' }
  const { rig, one, done } = await start({ ...DISPERSED, volumeOptions })
  const paths = ['/a', '/b', '/c', '/d', '/e', '/g']
  const created = await rig.finish(Promise.all(paths.map(path => one.create(path))))
  for (const path of paths) await done(one.unlink(path))
  await rig.pass(3000)
  for (const { fd } of created) await done(one.top.ftruncate(one.ctx, { fd, offset: 1 }))
})

test('a deleted open file survives a power failure that takes the record of its client', async () => {
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1 })
  const fd = await rig.finish(one.open('/f'))
  await done(one.unlink('/f'))
  const { entries } = rootOf(cluster.brick(0)).child('.glusterfs').child('unlink')
  for (const name of entries.keys()) if (name.startsWith('.client-')) entries.delete(name)
  cluster.brick(0).disk.files.syncAll()
  cluster.stopBrick(0, true)
  await cluster.startBrick(0)
  await rig.pass(60_000)
  await done(one.top.ftruncate(one.ctx, { fd, offset: 1 }))
})

test("a mount's deleted file survives a graph switch during the outage of another subvolume", async () => {
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, volumeOptions: {} })
  const client = await rig.mount()
  const task = new Task(client.mount.kernel)
  const fd = await rig.finish(task.open('/f', OpenFlag.RDWR))
  const idle = cluster.bricks.find(brick => !rootOf(brick).entries.has('f'))
  await done(one.unlink('/f'))
  cluster.stopBrick(idle, false)
  cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
  await rig.finish(cluster.update(client))
  await rig.pass(60_000)
  expect(String(await rig.finish(task.read(fd, 3, 0)))).toBe('old')
  await cluster.startBrick(idle)
  await rig.pass(20_000)
  expect(String(await rig.finish(task.read(fd, 3, 0)))).toBe('old')
})

test.each([undefined, { count: 2, coalesce: true }])(
  'a graph opens a deleted file of which it knows only the gfid, with stripe %o',
  async stripe => {
    const { rig, one, other, done } = await start({ ...DISTRIBUTED, stripe })
    const { gfid, type } = (await rig.finish(one.open('/f'))).inode
    await done(one.unlink('/f'))
    const { graph, top, ctx } = other
    const inode = graph.inodes.ref(graph.inodes.link(graph.inodes.create(), { gfid, type }))
    const fd = graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 1 })
    expect(
      errnoOf(await rig.finish(top.open(ctx, { loc: inodeLoc(inode), fd, flags: fd.flags }))),
    ).toBe(0)
  },
)

test('a drain does not complete with the deleted files of only one replica', async () => {
  const { rig, cluster } = await start({ ...REPLICATED, sets: 2 })
  const drain = await rig.newDrain(0)
  for (const name of ['gv0-client-1', 'gv0-client-2']) {
    const brick = cluster.daemons.at(-1).process.graph.xlator(name)
    const ipc = brick.ipc.bind(brick)
    brick.ipc = async (ctx, args) =>
      args.op === inspectionCall.op ? failure(Errno.EIO) : ipc(ctx, args)
  }
  await rig.endsWithin(60_000, drain.run())
  expect(drain.progress.state).not.toBe('completed')
})

test.each([['distribute', DISTRIBUTED], ...SETS])(
  'a remove-brick on %s migrates a deleted file while it is written',
  async (_, plan) => {
    const { rig, cluster, one, done } = await start({ ...plan, sets: 2 })
    const fd = await rig.finish(one.open('/f'))
    const subvolume = cluster.sets.findIndex(([brick]) => rootOf(brick).entries.has('f'))
    await done(one.unlink('/f'))
    const drain = await rig.newDrain(subvolume)
    const draining = drain.run()
    const hasBegun = () =>
      rootOf(cluster.sets[1 - subvolume][0]).entries.has(`.migrating-${gfidText(fd.inode.gfid)}`)
    expect(await cluster.timeline.run(cluster.timeline.now + 60_000, hasBegun)).toBe(true)
    let written = 0
    while (written < 20 && !(await rig.endsWithin(3, draining)))
      await done(one.writeFd(fd, 'n', written++))
    await rig.finish(draining)
    expect(drain.progress).toMatchObject({ state: 'completed', failures: 0 })
    await rig.pass(3000)
    for (const brick of cluster.sets[subvolume]) cluster.stopBrick(brick, false)
    const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 4096, flags: 0 }))
    expect(data.toString()).toBe('n'.repeat(written) + OLD.slice(written))
  },
)

test('a file that awaits its client stays in the heal index without a name', async () => {
  const { rig, cluster, one, done } = await start(REPLICATED)
  const fd = await rig.finish(one.open('/f'))
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await done(one.writeFd(fd, 'new'))
  await done(
    one.top.fsync(one.ctx, { fd, datasync: false, xdata: new Dict().setUint(AWAIT_CLIENTS, 1) }),
  )
  fd.unref()
  await rig.pass(3000)
  await done(one.unlink('/f'))
  expect(pendingHeals(cluster.brick(1))).toContain(gfidText(fd.inode.gfid))
})

test.each([1, 2, 3])(
  'no read of a deleted file reaches a replica that has lost a write, seed %i',
  async seed => {
    const { rig, cluster, one, other, done } = await start({
      ...REPLICATED,
      seed,
      options: { 'read-hash-mode': '0' },
    })
    const [written, fd] = await rig.finish(Promise.all([one.open('/f'), other.open('/f')]))
    cluster.brick(0).disk.files.syncAll()
    await done(one.writeFd(written, 'new'))
    await done(one.top.flush(one.ctx, { fd: written }))
    await done(one.unlink('/f'))
    cluster.stopClient(rig.client(0), true)
    cluster.stopBrick(0, true)
    await done(other.top.fsync(other.ctx, { fd, datasync: false }))
    await cluster.startBrick(0)
    await rig.pass(20_000)
    const { data } = await done(other.top.readv(other.ctx, { fd, offset: 0, size: 3, flags: 0 }))
    expect(data.toString()).toBe('new')
  },
)

test('catching up blames a replica that has lost a link of an old file', async () => {
  const { rig, cluster, one, done } = await start(REPLICATED)
  const { gfid } = await rig.finish(one.stat('/f'))
  cluster.stopClient(cluster.healer, true)
  // The history ages only while the brick is busy.
  for (let count = 0; count < 30; count++) {
    await done(one.mkdir(`/d${count}`))
    await rig.pass(10_000)
  }
  const [oldloc, newloc] = await rig.finish(Promise.all([one.loc('/f'), one.free('/g')]))
  cluster.stopBrick(0, true)
  for (const index of [1, 2])
    await done(one.graph.xlator(`gv0-client-${index}`).link(one.ctx, { oldloc, newloc }))
  await cluster.startBrick(0)
  await rig.pass(30_000)
  expect(pendingHeals(cluster.brick(1))).toContain(gfidText(gfid))
})

test('a link into a removed directory fails with ESTALE while a replica is down', async () => {
  const { rig, cluster, one, other, done } = await start(REPLICATED)
  await done(one.mkdir('/d'))
  const [oldloc, newloc] = await rig.finish(Promise.all([one.loc('/f'), one.free('/d/g')]))
  cluster.stopBrick(2, false)
  await done(other.rmdir('/d'))
  await rig.pass(3000)
  const linking = one.graph.xlator('gv0-replicate-0').link(one.ctx, { oldloc, newloc })
  expect(errnoOf(await rig.finish(linking))).toBe(Errno.ESTALE)
})

test('a create opens an existing file although one replica fails it', async () => {
  const { rig, cluster, one, other } = await start(REPLICATED)
  const loc = await rig.finish(one.free('/g'))
  await rig.finish(one.lookup('/g'))
  await rig.pass(50)
  cluster.brick(2).disk.troubles.full = true
  await rig.finish(other.create('/g'))
  const fd = one.graph.openFd(loc.inode, { flags: OpenFlag.RDWR | OpenFlag.CREAT, pid: 1 })
  const args = { loc, fd, flags: fd.flags, mode: 0o644, umask: 0, xdata: one.fresh() }
  expect(errnoOf(await rig.finish(one.top.create(one.ctx, args)))).toBe(0)
})

test('a drain finds a deleted file whose client has not reconnected yet', async () => {
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1 })
  const { gfid } = (await rig.finish(one.open('/f'))).inode
  await done(one.unlink('/f'))
  cluster.stopBrick(0, false)
  cluster.network.set(rig.client(0).name, 'brick-0', 'cut')
  await cluster.startBrick(0)
  const { process } = await cluster.addDaemon(
    'rebalance',
    rebalanceVolfile(cluster.definition),
    SpecialPid.DEFRAG,
  )
  await rig.pass(1000)
  const { result } = await done(
    inspectionCall.send(process.graph.xlator('gv0-client-0') as Fops, ROOT_CTX, {
      name: 'nameless',
      args: {},
    }),
  )
  expect(result.value).toEqual([gfidText(gfid)])
})

describe.each([['one brick', { ...DISTRIBUTED, sets: 1 }], ...SETS])(
  'a restart of %s',
  (_, plan) => {
    test.each(['a kill', 'a power failure', 'a grant and a kill'])(
      'keeps the open files of a late client after %s, and frees the others',
      async fault => {
        const { rig, cluster, one, other, done } = await start(plan)
        const setLinks = state =>
          cluster.bricks.forEach(({ name }) => cluster.network.set(rig.client(0).name, name, state))
        for (const path of ['/g', '/closed']) await rig.finish(one.write(path, OLD))
        const fds = await rig.finish(Promise.all([one.open('/f'), one.open('/g')]))
        await rig.pass(6000)
        setLinks('cut')
        await rig.pass(1000)
        const fd = await rig.finish(other.open('/f'))
        const flock = {
          type: LockType.WRLCK,
          whence: 0,
          start: 0n,
          len: 0n,
          pid: 1,
          lkOwner: other.ctx.lkOwner,
        }
        if (fault === 'a grant and a kill')
          await done(other.top.lk(other.ctx, { fd, command: LockCommand.SETLK, flock }))
        for (const brick of cluster.bricks) {
          brick.disk.files.syncAll()
          cluster.stopBrick(brick, fault === 'a power failure')
        }
        for (const brick of cluster.bricks) await cluster.startBrick(brick)
        await rig.pass(25_000)
        await done(other.rename('/closed', '/g'))
        for (const path of ['/f', '/g']) await done(other.unlink(path))
        fd.unref()
        await rig.pass(10_000)
        setLinks('good')
        await rig.pass(20_000)
        expect(cluster.bricks.flatMap(namelessOn)).toHaveLength(2 * plan.setSize)
        for (const each of fds) await done(one.top.ftruncate(one.ctx, { fd: each, offset: 1 }))
      },
    )
  },
)

test('calls on a deleted open file need no other subvolume', async () => {
  const { rig, cluster, one, other, done } = await start(DISTRIBUTED)
  const fd = await rig.finish(one.open('/f'))
  const idle = cluster.bricks.find(brick => !rootOf(brick).entries.has('f'))
  await done(other.unlink('/f'))
  await rig.pass(3000)
  expect(errnoOf(await rig.finish(one.lookup('/f')))).toBe(Errno.ENOENT)
  cluster.stopBrick(idle, true)
  const call = one.top.ftruncate(one.ctx, { fd, offset: 1 })
  expect(await rig.endsWithin(100, call)).toBe(true)
  good(await call)
})

test('a restarted brick keeps no shard that a truncate has removed', async () => {
  const volumeOptions = { 'features.shard': 'on' }
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1, volumeOptions })
  const fd = await rig.finish(one.open('/f'))
  await done(one.writeFd(fd, 'far', 100_000))
  await done(one.top.fsync(one.ctx, { fd, datasync: false }))
  cluster.stopBrick(0, true)
  await cluster.startBrick(0)
  await rig.pass(25_000)
  expect(rootOf(cluster.brick(0)).child('.shard').entries.size).toBeGreaterThan(0)
  await done(one.top.ftruncate(one.ctx, { fd, offset: 0 }))
  expect(namelessOn(cluster.brick(0))).toEqual([])
})

test('a client restores the quorum of its deleted file without the self-heal daemon', async () => {
  const { rig, cluster, one, other, done } = await start(REPLICATED)
  const fd = await rig.finish(one.open('/f'))
  cluster.stopClient(cluster.healer, true)
  await done(other.unlink('/f'))
  for (const brick of ['brick-0', 'brick-2']) {
    cluster.network.set(rig.client(0).name, brick, 'cut')
    await rig.pass(60_000)
    cluster.network.set(rig.client(0).name, brick, 'good')
    await rig.pass(10_000)
  }
  const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 4096, flags: 0 }))
  expect(data.toString()).toBe(OLD)
})

test('a lookup by gfid does not return the replica that has missed the unlink of an open file', async () => {
  const { rig, cluster, one, done } = await start(REPLICATED)
  const { inode } = await rig.finish(one.open('/f'))
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await done(one.unlink('/f'))
  await cluster.startBrick(0)
  await rig.pass(10_000)
  const found = one.graph.xlator('gv0-replicate-0').lookup(one.ctx, { loc: inodeLoc(inode) })
  expect(errnoOf(await rig.finish(found))).toBe(Errno.ESTALE)
})

test('a drain migrates the files that are deleted after its first server has finished', async () => {
  const { rig, cluster, one, done } = await start(DISTRIBUTED)
  const paths = Array.from({ length: 12 }, (_, n) => `/${n}`)
  const created = await rig.finish(Promise.all(paths.map(path => one.create(path))))
  await rig.finish((await rig.newDrain(0, 0, 2)).run())
  for (const path of paths) await done(one.unlink(path))
  await rig.finish((await rig.newDrain(0, 1, 2)).run())
  await rig.pass(3000)
  cluster.stopBrick(0, false)
  for (const { fd } of created) await done(one.top.ftruncate(one.ctx, { fd, offset: 1 }))
})

test('a deleted file keeps its mtime when its brick is killed', async () => {
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1 })
  const fd = await rig.finish(one.open('/f'))
  await done(one.unlink('/f'))
  const { poststat } = await done(one.writeFd(fd, 'new'))
  cluster.stopBrick(0, false)
  await cluster.startBrick(0)
  await rig.pass(10_000)
  expect((await done(one.top.fstat(one.ctx, { fd }))).stat.mtime).toBe(poststat.mtime)
})

test.each([
  ['replicate', REPLICATED],
  ['disperse', { ...DISPERSED, setSize: 5, disperse: { redundancy: 2, undoLog: 'sync' } }],
])('a heal on %s repairs the rot of a deleted file instead of copying it', async (_, plan) => {
  const volumeOptions = { ...plan.volumeOptions, 'features.bitrot': 'on' }
  const { rig, cluster, one, done } = await start({ ...plan, volumeOptions })
  await rig.pass()
  const fd = await rig.finish(one.open('/f'))
  await done(one.unlink('/f'))
  const paths = cluster.definition.bricks.map(
    ({ path }) => `${path}/.glusterfs/unlink/${gfidText(fd.inode.gfid)}`,
  )
  const stored = () => paths.map(path => sys.readFileSync(path).toString('hex', 0, 8))
  const intact = stored()
  sys.writeFileSync(paths[1], Buffer.from(sys.readFileSync(paths[1])).fill('rot', 0, 3))
  cluster.brick(1).disk.files.syncAll()
  await rig.finish(cluster.replaceBrick(0))
  await rig.pass(200_000)
  expect(stored()).toEqual(intact)
})

describe('a disk error beside a deleted file', () => {
  async function opened() {
    const started = await start({ ...DISTRIBUTED, sets: 1 })
    const { rig, cluster, one } = started
    const { disk } = cluster.brick(0)
    const root = rootOf(cluster.brick(0))
    const fd = await rig.finish(one.open('/f'))
    const leaf = one.graph.xlator('gv0-client-0')
    return {
      ...started,
      disk,
      root,
      fd,
      leaf,
      stored: root.child('f'),
      admit: disk.admit.bind(disk),
    }
  }

  test('leaves it usable, and leaks no space, if its handle cannot move', async () => {
    const { rig, one, done, disk, root, fd, stored, admit } = await opened()
    disk.admit = access =>
      access !== 'inspect' && !root.entries.has('f') ? -Errno.ENOSPC : admit(access)
    await done(one.unlink('/f'))
    disk.admit = admit
    await done(
      one.top.fsetxattr(one.ctx, { fd, dict: new Dict().setString('user.a', 'b'), flags: 0 }),
    )
    fd.unref()
    await rig.pass(15_000)
    expect(stored.links).toBe(0)
  })

  test('leaks no space if a heal fails to link it', async () => {
    const { rig, one, done, fd, leaf, stored } = await opened()
    await done(one.unlink('/f'))
    await done(one.mkdir('/taken'))
    const loc = await rig.finish(one.free('/taken'))
    const xdata = internalFop().setGfid('gfid-req', fd.inode.gfid)
    const linking = leaf.mknod(one.ctx, { loc, mode: 0o100644, rdev: 0, umask: 0, xdata })
    expect(errnoOf(await rig.finish(linking))).toBe(Errno.EEXIST)
    fd.unref()
    await rig.pass(15_000)
    expect(stored.links).toBe(0)
  })

  test('does not pass for its absence', async () => {
    const { rig, cluster, one, done, disk, fd, admit } = await opened()
    await done(one.unlink('/f'))
    cluster.stopBrick(0, false)
    await cluster.startBrick(0)
    const { graph } = cluster.brick(0).process
    const args = {
      loc: inodeLoc(graph.inodes.obtain(fd.inode.gfid)),
      xdata: new Dict().setUint(UNLINKED_LOOKUP, 1),
    }
    // The first call misses the handle.
    let calls = 0
    disk.admit = access => (calls++ === 1 ? -Errno.EIO : admit(access))
    expect(errnoOf(await rig.finish(graph.xlator('gv0-posix').lookup(ROOT_CTX, args)))).toBe(
      Errno.EIO,
    )
  })
})

test("a replica without stored times takes a write's time from its client", async () => {
  const { rig, cluster, one, done } = await start(REPLICATED)
  const fd = await rig.finish(one.open('/f'))
  await rig.pass(3000)
  cluster.stopBrick(0, false)
  expect(rootOf(cluster.brick(0)).child('f').xattrs.delete('trusted.glusterfs.mdata')).toBe(true)
  await cluster.startBrick(0)
  await rig.pass(10_000)
  await done(one.writeFd(fd, 'new'))
  await rig.pass(5000)
  expect(differences(cluster)).toEqual([])
})

test('a rename that moves different files on two replicas does not claim to have changed nothing', async () => {
  const { rig, cluster, one, other, done } = await start(REPLICATED)
  const [oldloc, newloc] = await rig.finish(Promise.all([one.present('/f'), one.free('/g')]))
  for (const path of ['/a', '/b']) await rig.finish(other.write(path, OLD))
  await done(other.rename('/a', '/f'))
  await rig.pass(3000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await done(other.rename('/b', '/f'))
  await cluster.startBrick(0)
  await rig.pass(10_000)
  cluster.stopBrick(1, false)
  await rig.pass(100)
  const reply = await rig.finish(
    one.graph.xlator('gv0-replicate-0').rename(one.ctx, { oldloc, newloc }),
  )
  expect([errnoOf(reply), rootOf(cluster.brick(2)).entries.has('g')]).toEqual([Errno.EIO, true])
})

test('an open file survives the heal of an unlink that a power failure has undone on one of its two replicas', async () => {
  const { rig, cluster, one, done } = await start({ ...REPLICATED, fileSystem: 'btrfs' })
  cluster.stopBrick(2, false)
  const { fd } = await rig.finish(one.create('/g'))
  await done(one.writeFd(fd, 'new'))
  await done(one.top.fsync(one.ctx, { fd, datasync: false }))
  await rig.pass(3000)
  cluster.brick(1).disk.files.syncAll()
  await done(one.unlink('/g'))
  cluster.stopBrick(1, true)
  expect(rootOf(cluster.brick(1)).entries.has('g')).toBe(true)
  cluster.network.set('client-0', 'brick-1', 'cut')
  for (const index of [1, 2]) await cluster.startBrick(index)
  await rig.pass(10_000)
  expect(rootOf(cluster.brick(1)).entries.has('g')).toBe(false)
  cluster.network.set('client-0', 'brick-1', 'good')
  await rig.pass(10_000)
  const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 9, flags: 0 }))
  expect(String(data)).toBe('new')
})

test.each(['xfs', 'btrfs'])(
  'a power failure on %s leaves no open file with only its handle',
  async fileSystem => {
    const { rig, cluster, one } = await start({ ...DISTRIBUTED, sets: 1, fileSystem })
    const fd = await rig.finish(one.open('/f'))
    const brick = cluster.brick(0)
    brick.disk.enter()
    expect(sys.unlinkat(sys.AT_FDCWD, `${brick.path}/f`)).toBe(0)
    brick.disk.files.syncAll()
    cluster.stopBrick(0, true)
    await cluster.startBrick(0)
    // Only btrfs tells the brick which inodes have changed.
    if (fileSystem === 'xfs') await rig.pass(60_000)
    expect(namelessOn(brick)).toEqual([gfidText(fd.inode.gfid)])
    fd.unref()
    await rig.pass(320_000)
    expect(namelessOn(brick)).toEqual([])
  },
)

test("a disk error does not make a directory's handle pass for a symbolic link", async () => {
  const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1 })
  await done(one.mkdir('/d'))
  const loc = inodeLoc((await rig.finish(one.present('/d'))).inode)
  await rig.restartInTurn()
  const stat = () => rig.finish(one.graph.xlator('gv0-client-0').stat(one.ctx, { loc }))
  const { disk } = cluster.brick(0)
  const admit = disk.admit.bind(disk)
  disk.admit = access =>
    new Error('where').stack.includes('readlinkat') ? -Errno.EIO : admit(access)
  expect(errnoOf(await stat())).toBe(Errno.EIO)
  disk.admit = admit
  expect(good(await stat()).stat.isDirectory).toBe(true)
})

test('a write through an anonymous fd fails with ESTALE if half of the fragments have just been removed', async () => {
  const { rig, cluster, one, other, done } = await start({
    ...DISPERSED,
    setSize: 6,
    disperse: { redundancy: 2, undoLog: 'sync' },
  })
  const fd = one.graph.anonymousFd((await rig.finish(one.present('/f'))).inode, OpenFlag.RDWR)
  const removal = { loc: await rig.finish(other.present('/f')), xflags: 0 }
  for (const index of [3, 4, 5])
    await done(other.graph.xlator(cluster.childName(index)).unlink(other.ctx, removal))
  expect(errnoOf(await rig.finish(one.writeFd(fd, 'new')))).toBe(Errno.ESTALE)
})

describe.each(SETS)('a file of %s that was opened while a brick was down', (_, plan) => {
  const writeSynced = async (one, fd) => {
    good(await one.writeFd(fd, 'new', 0))
    return one.top.fsync(one.ctx, { fd, datasync: false })
  }

  test('is open on that brick before the client uses it, although a heal has removed its name', async () => {
    const { rig, cluster, one, done } = await start(plan)
    cluster.stopBrick(0, false)
    await rig.pass(3000)
    const fd = await rig.finish(one.open('/f'))
    await done(writeSynced(one, fd))
    await done(one.unlink('/f'))
    cluster.network.set('client-0', 'brick-0', 'cut')
    await cluster.startBrick(0)
    await rig.pass(10_000)
    cluster.stopBrick(2, false)
    cluster.network.set('client-0', 'brick-0', 'good')
    await done(writeSynced(one, fd))
    expect(one.graph.xlator('gv0-client-0').fdLink.lacks(fd)).toBe(false)
    await rig.pass(10_000)
    expect(namelessOn(cluster.brick(0))).toEqual([gfidText(fd.inode.gfid)])
  })

  test('survives its removal if a heal has just created it there, and the next brick is down', async () => {
    const { rig, cluster, one, other, done } = await start(plan)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await rig.finish(one.write('/g', OLD))
    const fd = await rig.finish(one.open('/g'))
    await rig.pass(5000)
    await cluster.startBrick(0)
    // The client's attempts to open the file are now half a minute apart.
    await rig.pass(40_000)
    await cluster.startHealer()
    await rig.pass(5000)
    cluster.stopBrick(2, false)
    await done(writeSynced(one, fd))
    await done(other.unlink('/g'))
    await rig.pass(10_000)
    expect(namelessOn(cluster.brick(0))).toEqual([gfidText(fd.inode.gfid)])
  })
})

test('a brick keeps a deleted file whose reopen its disk has failed', async () => {
  const { rig, cluster, one, done } = await start(REPLICATED)
  const fd = await rig.finish(one.open('/f'))
  await done(one.unlink('/f'))
  await rig.pass(5000)
  cluster.stopBrick(1, false)
  const { graph } = cluster.brick(0).process
  const { troubles } = cluster.brick(0).disk
  // The disk fails once the brick has admitted the client.
  cluster.network.filter = (from, _to, bytes) => {
    if (from === 'client-0' && bytes.includes(fd.inode.gfid, 0, 'latin1'))
      troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 1 }
    return true
  }
  graph.xlator('gv0-server').disconnectAll()
  await rig.pass(300)
  expect(one.graph.xlator('gv0-client-0').fdLink.lacks(fd)).toBe(true)
  cluster.network.filter = () => true
  troubles.errors = undefined
  await rig.pass(400_000)
  expect(namelessOn(cluster.brick(0))).toEqual([gfidText(fd.inode.gfid)])
})

describe('an open file that is healed while its client is cut off from another brick', () => {
  async function removeBy(remover: number) {
    const { rig, cluster, one, done } = await start(DISPERSED)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await rig.finish(one.write('/g', OLD))
    const fd = await rig.finish(one.open('/g'))
    await rig.pass(5000)
    await cluster.startBrick(0)
    cluster.network.set('client-0', 'brick-2', 'cut')
    await rig.pass(40_000)
    await cluster.startHealer()
    await rig.pass(5000)
    await done(one.writeFd(fd, 'new', 0))
    await done(one.top.fsync(one.ctx, { fd, datasync: false }))
    await done(rig.client(remover).volume.unlink('/g'))
    cluster.network.set('client-0', 'brick-2', 'good')
    await rig.pass(60_000)
    const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 3, flags: 0 }))
    expect(data.toString()).toBe('new')
  }

  test('survives its removal by that client', () => removeBy(0))
  test('survives its removal by another', () => removeBy(1))
})

describe('a brick that has failed the open of a file that it lacked', () => {
  async function keptAfter(laterOpens: number) {
    const { rig, cluster, one, done } = await start({ ...REPLICATED, limits: { failedOpens: 1 } })
    const { env, graph } = rig.client(0).process
    const brick = graph.xlator('gv0-client-0')
    const gfids = Array.from({ length: 1 + laterOpens }, () => env.random.uuid())
    for (const gfid of gfids) {
      const inode = graph.inodes.obtain(gfid)
      const args = { loc: inodeLoc(inode), fd: graph.openFd(inode, { flags: 0, pid: 1 }), flags: 0 }
      expect(errnoOf(await rig.finish(brick.open(one.ctx, args)))).toBe(Errno.ESTALE)
    }
    const loc = entryLoc(graph.inodes.root, 'g', graph.inodes.create())
    const xdata = new Dict().setGfid('gfid-req', gfids[0])
    await done(one.top.mknod(one.ctx, { loc, mode: 0o100644, rdev: 0, umask: 0, xdata }))
    for (const path of ['/f', '/g']) await done(one.unlink(path))
    await rig.pass(280_000)
    const kept = namelessOn(cluster.brick(0))
    expect(kept).toContain(gfidText(gfids[0]))
    await rig.pass(40_000)
    expect(namelessOn(cluster.brick(0))).toEqual([])
    return kept
  }

  test('keeps only that file, for five minutes', async () => {
    expect(await keptAfter(1)).toHaveLength(1)
  })

  test('keeps every deleted file once its record is full', async () => {
    expect(await keptAfter(2)).toHaveLength(2)
  })
})

describe.each([false, true])(
  'a brick restarts without its client records (power failure: %s)',
  power => {
    async function stopped() {
      const { rig, cluster, one, done } = await start({ ...DISTRIBUTED, sets: 1 })
      const fd = await rig.finish(one.open('/f', OpenFlag.RDWR))
      await done(one.unlink('/f'))
      const directory = `${cluster.definition.bricks[0].path}/.glusterfs/unlink`
      for (const name of sys.readdirSync(directory))
        if (name.startsWith('.client-')) sys.rmSync(`${directory}/${name}`)
      cluster.brick(0).disk.files.syncAll()
      cluster.stopBrick(0, power)
      return { rig, cluster, one, done, fd }
    }

    test('and keeps a deleted file that is open', async () => {
      const { rig, cluster, one, done, fd } = await stopped()
      await cluster.startBrick(0)
      await rig.pass()
      const { data } = await done(one.top.readv(one.ctx, { fd, offset: 0, size: 4096, flags: 0 }))
      expect(data.toString()).toBe(OLD)
    })

    test('and frees one whose client does not return', async () => {
      const { rig, cluster } = await stopped()
      cluster.stopClient(rig.client(0), true)
      await cluster.startBrick(0)
      await rig.pass(330_000)
      expect(namelessOn(cluster.brick(0))).toEqual([])
    })
  },
)
