/** Calls that need an absent brick wait for it. The shape `reboots` tries whole workloads. */

import { Volume } from '@ashlar/client'
import {
  Dict,
  EntrylkCommand,
  EntrylkType,
  Errno,
  gfidText,
  LockCommand,
  LockType,
  OpenFlag,
  S_IFREG,
  Xattrop,
} from '@ashlar/core'
import { ChangeKind, countersOf, encodeCounters } from '@ashlar/formats'
import { healVolfile } from '@ashlar/glusterd/volumes'
import { AT_FDCWD, existsSync, unlinkat } from '@ashlar/sys/model'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { healersOf } from '../../cluster.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences, rootOf, treeOf } from '../../stored.ts'

const REPLICA: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 1,
  options: { 'absent-brick-timeout': '20' },
}
const DISPERSE: Plan = {
  ...REPLICA,
  shape: 'dispersed',
  disperse: { redundancy: 1, undoLog: 'sync' },
}

/** Without a self-heal daemon, `/new` is created while brick 0 is down. That brick is then started. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  cluster.stopClient(cluster.healer, true)
  await rig.finish(volume.write('/old', 'old'))
  await rig.pass(2500)
  await rig.finish(cluster.shutDown(cluster.brick(0)))
  const flags = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.APPEND
  const { fd } = await rig.finish(volume.create('/new', { flags }))
  const append = (ctx = volume.ctx) =>
    volume.top.writev(ctx, { fd, data: Buffer.from('x'), offset: 0, flags: OpenFlag.APPEND })
  good(await rig.finish(append()))
  await rig.pass(1500)
  await cluster.startBrick(0)
  const timed = async <T>(call: Promise<T>) => {
    const began = cluster.timeline.now
    const reply = await rig.finish(call)
    return { reply, ms: cluster.timeline.now - began }
  }
  return { rig, cluster, volume, fd, append, timed }
}

describe.each(Object.entries({ replica: REPLICA, disperse: DISPERSE }))('%s', (_, plan) => {
  it('holds a change until its brick is back, while other files go on', async () => {
    const { rig, cluster, volume, append, timed } = await start(plan)
    await rig.pass(2000)
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    const held = append()
    expect(await timed(volume.read('/old'))).toEqual({ reply: 'old', ms: expect.closeTo(0, -3) })
    await rig.pass(15_000)
    await cluster.startBrick(1)
    good(await rig.finish(held))
    expect(await rig.finish(volume.read('/new'))).toBe('xx')
  })

  it('waits for its connection to a brick that is back after more than the timeout', async () => {
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume, name } = rig.client(0)
    await rig.finish(cluster.shutDown(cluster.brick(0)))
    await rig.pass(25_000)
    cluster.network.set(name, 'brick-0', 'cut')
    await cluster.startBrick(0)
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    await rig.pass(100)
    const creating = volume.mkdir('/d')
    await rig.pass(1000)
    cluster.network.set(name, 'brick-0', 'good')
    good(await rig.finish(creating))
  })

  it.each([
    ['cut', 400],
    ['silent', 67_000],
  ] as const)(
    'waits for a brick that is just back, after a link was %s for %i ms',
    async (state, ms) => {
      const rig = await DirectedVolume.start(plan)
      const { cluster } = rig
      const { volume, name } = rig.client(0)
      cluster.network.set(name, 'brick-0', 'cut')
      cluster.network.set(name, 'brick-0', state)
      await rig.pass(ms)
      cluster.network.set(name, 'brick-0', 'good')
      cluster.stopBrick(1, false)
      await rig.pass(10)
      const creating = volume.mkdir('/d')
      expect(await rig.endsWithin(3200, creating)).toBe(true)
      good(await creating)
    },
  )

  it('waits for a brick that is back while it reopens its files there', async () => {
    const rig = await DirectedVolume.start({ ...plan, timeouts: { 'ping-timeout': '42' } })
    const { cluster } = rig
    const { name, process, volume } = rig.client(0)
    await rig.finish(volume.create('/open'))
    await rig.pass(3000)
    cluster.stopBrick(0, false)
    await rig.pass(3000)
    await cluster.startBrick(0)
    const { brickLink } = process.graph.xlator('gv0-client-0')
    expect(
      await cluster.timeline.run(cluster.timeline.now + 5000, () => brickLink.isReopening),
    ).toBe(true)
    const resume = cluster.network.hold(name, 'brick-0')
    cluster.stopBrick(1, false)
    await rig.pass(10)
    const creating = volume.mkdir('/d')
    expect(await rig.endsWithin(7000, creating)).toBe(false)
    resume()
    good(await rig.finish(creating))
  })

  it('fails calls promptly when all bricks have stopped together', async () => {
    const rig = await DirectedVolume.start(plan)
    for (const brick of rig.cluster.bricks) rig.cluster.stopBrick(brick, false)
    await rig.pass(10)
    const creating = rig.client(0).volume.mkdir('/d')
    expect(await rig.endsWithin(200, creating)).toBe(true)
    expect(errnoOf(await creating)).toBe(Errno.ENOTCONN)
  })

  it("delays a stop until a brick that is back has a rename's locks", async () => {
    const rig = await DirectedVolume.start({ ...plan, sets: 2 })
    const { cluster } = rig
    const { volume, name } = rig.client(0)
    const each = (bricks, action) =>
      rig.finish(Promise.all(bricks.map(at => action(cluster.brick(at)))))
    await each([0, 3], brick => cluster.network.set(name, brick.name, 'cut'))
    await rig.pass(1500)
    await rig.finish(volume.write('/tmp', 'new'))
    await rig.pass(1500)
    let isLocking = false
    cluster.network.filter = (_from, _to, bytes) => {
      isLocking ||= bytes.includes('dht.entry.sync')
      return true
    }
    const renaming = volume.rename('/tmp', '/f')
    expect(await cluster.timeline.run(cluster.timeline.now + 100, () => isLocking)).toBe(true)
    await each([0, 3], brick => cluster.network.set(name, brick.name, 'good'))
    await each([1, 4], brick => cluster.shutDown(brick))
    await rig.pass(3000)
    for (const index of [1, 4]) await cluster.startBrick(index)
    good(await rig.finish(renaming))
    expect(await rig.finish(volume.read('/f'))).toBe('new')
  })

  it('starts a graph without a hung brick, and uses that brick when it replies', async () => {
    const rig = await DirectedVolume.start({ ...plan, sets: 2, timeouts: { 'ping-timeout': '42' } })
    const { cluster } = rig
    cluster.stopClient(cluster.healer, true)
    good(await rig.finish(rig.client(0).volume.mkdir('/clean')))
    await rig.pass(3000)
    cluster.brick(0).pausedUntil = cluster.timeline.now + 20_000
    const { volume } = await cluster.addClient()
    await rig.pass(11_000)
    good(await rig.finish(volume.mkdir('/d')))
    good(await rig.finish(volume.rmdir('/d')))
    await rig.pass(11_000)
    good(await rig.finish(volume.mkdir('/clean/e')))
    cluster.brick(0).disk.enter()
    expect(existsSync(`${cluster.brick(0).path}/clean/e`)).toBe(true)
  })

  it('sets aside the handle of a deleted file that a power failure has kept', async () => {
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume } = rig.client(0)
    const { disk, path } = cluster.brick(0)
    await rig.finish(volume.write('/f', 'old'))
    const gfid = gfidText((await rig.finish(volume.stat('/f'))).gfid)
    const handle = `${path}/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}/${gfid}`
    await rig.pass(3000)
    disk.enter()
    expect(unlinkat(AT_FDCWD, `${path}/f`)).toBe(0)
    disk.files.syncAll()
    expect(existsSync(handle)).toBe(true)
    cluster.stopBrick(0, true)
    good(await rig.finish(volume.unlink('/f')))
    await cluster.startBrick(0)
    await rig.pass(20_000)
    disk.enter()
    expect(existsSync(handle)).toBe(false)
  })

  it('lets a deleted open file wait for the brick that it needs', async () => {
    const { rig, cluster, volume, append } = await start(plan)
    good(await rig.finish(volume.unlink('/new')))
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    await rig.pass(4000)
    const appending = append()
    await rig.pass(3000)
    await cluster.startBrick(1)
    good(await rig.finish(appending))
  })

  it('counts a deleted file among the losses of bricks for as long as it is open', async () => {
    const { rig, cluster, volume, fd } = await start(plan)
    cluster.stopBrick(0, false)
    good(await rig.finish(volume.unlink('/new')))
    const { process } = await cluster.addDaemon('glfsheal', healVolfile(cluster.definition))
    const leaving = [1, 2].map(index => cluster.childName(index))
    const count = async () => {
      await rig.pass(3000)
      return (await rig.finish(healersOf(process.graph)[0].soleSourcesAmong(leaving, 5000))).count
    }
    const whileOpen = await count()
    fd.unref()
    expect(whileOpen - (await count())).toBe(1)
  })

  it('finishes the changes in flight before a brick that they need stops', async () => {
    const { rig, cluster, volume, append } = await start(plan)
    await rig.pass(2000)
    cluster.brick(1).disk.hangsUntil = cluster.timeline.now + 500
    const begun = append()
    await rig.pass(100)
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    await cluster.startBrick(1)
    good(await rig.finish(begun))
    expect(await rig.finish(volume.read('/new'))).toBe('xx')
  })

  it.each(['append', 'fsync', 'rename'])(
    'repeats the %s that was waiting for a lock when a brick that it needs crashed',
    async fop => {
      const { rig, cluster, volume, fd, append } = await start(plan)
      await rig.pass(2000)
      const { volume: other } = await cluster.addClient()
      await rig.pass(200)
      const loc = await rig.finish(other.loc(fop === 'rename' ? '/' : '/new'))
      const lock = async (type: number) => {
        const domain = `gv0-${plan === REPLICA ? 'replicate' : 'disperse'}-0`
        const brick = other.graph.xlator(cluster.childName(2))!
        const ctx = { ...other.ctx, lkOwner: 'healer' }
        const flock = { type, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner: 'healer' }
        const command = type === LockType.UNLCK ? EntrylkCommand.UNLOCK : EntrylkCommand.LOCK
        const entries = { domain, loc, name: undefined, command, type: EntrylkType.WRLCK }
        const isEntry = plan === REPLICA && fop === 'rename'
        good(
          await rig.finish(
            isEntry
              ? brick.entrylk(ctx, entries)
              : brick.inodelk(ctx, { domain, loc, command: LockCommand.SETLKW, flock }),
          ),
        )
      }
      await lock(LockType.WRLCK)
      const fsync = () => volume.top.fsync(volume.ctx, { fd, datasync: false })
      const waiting = { append, fsync, rename: () => volume.rename('/new', '/moved') }[fop]!()
      await rig.pass(300)
      cluster.stopBrick(1, false)
      await rig.pass(300)
      await lock(LockType.UNLCK)
      await rig.pass(3000)
      await cluster.startBrick(1)
      good(await rig.finish(waiting))
      const found = await rig.finish(volume.read(fop === 'rename' ? '/moved' : '/new'))
      expect(found).toBe(fop === 'append' ? 'xx' : 'x')
    },
  )

  it('keeps a file open that needs the absent brick during a graph switch', async () => {
    const { rig, cluster } = await start(plan)
    const { session } = rig.client(0).process
    await rig.pass(2000)
    const library = new Volume({ session, disconnect: async () => {} })
    const handle = await rig.finish(library.open('/new', 'r'))
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    cluster.publish(withOptions(cluster.definition, { 'performance.quick-read': 'on' }))
    const switched = cluster.update(rig.client(0))
    await rig.pass(8000)
    await cluster.startBrick(1)
    await rig.finish(switched)
    expect(await rig.finish(handle.readFile('utf8'))).toBe('x')
  })

  it('bridges the time until it has reconnected to the previous brick', async () => {
    const { rig, cluster, volume } = await start(plan)
    cluster.stopBrick(1, false)
    await rig.pass(1)
    expect(cluster.reaches(rig.client(0), 0)).toBe(false)
    expect(await rig.finish(volume.read('/old'))).toBe('old')
  })

  it('bridges that time for the close of a locked file', async () => {
    const { rig, cluster, volume, fd } = await start(plan)
    const { top, ctx } = volume
    const { lkOwner } = ctx
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner }
    good(await rig.finish(top.lk(ctx, { fd, command: LockCommand.SETLK, flock })))
    cluster.stopBrick(1, false)
    await rig.pass(10)
    expect(cluster.reaches(rig.client(0), 0)).toBe(false)
    good(await rig.finish(top.flush(ctx, { fd })))
  })

  it('ends the wait at the timeout, or when the caller gives up', async () => {
    const { rig, cluster, volume, append, timed } = await start(plan)
    await rig.pass(2000)
    await rig.finish(cluster.shutDown(cluster.brick(1)))
    const controller = new AbortController()
    const abandoned = append({ ...volume.ctx, signal: controller.signal })
    await rig.pass(2000)
    controller.abort()
    const early = await timed(abandoned)
    const late = await timed(append())
    for (const { reply } of [early, late])
      expect([Errno.EIO, Errno.ENOTCONN]).toContain(errnoOf(reply))
    expect(early.ms).toBeLessThan(1500)
    expect(early.ms + late.ms).toBeCloseTo(18_000, -3)
  })
})

it('lets a brick stop while a step of a compound waits for it', async () => {
  const { rig, cluster, volume, fd, timed } = await start(REPLICA)
  await rig.pass(2000)
  cluster.brick(1).disk.hangsUntil = cluster.timeline.now + 300
  const args = { fd, data: Buffer.from('x'), offset: 0, flags: OpenFlag.APPEND }
  const steps = [0, 1].map(() => ({ fop: 'writev', args }) as const)
  const begun = volume.graph.xlator('gv0-replicate-0')!.compound(volume.ctx, { steps })
  await rig.pass(100)
  expect((await timed(cluster.shutDown(cluster.brick(1)))).ms).toBeLessThan(1000)
  await cluster.startBrick(1)
  expect(good(await rig.finish(begun)).replies.map(errnoOf)).toEqual([0, 0])
  expect(await rig.finish(volume.read('/new'))).toBe('xxx')
})

it('repeats a create that fails on a stale entry while the absent brick comes back', async () => {
  const { rig, cluster, volume } = await start(REPLICA)
  await rig.pass(2000)
  await rig.finish(cluster.shutDown(cluster.brick(0)))
  good(await rig.finish(volume.unlink('/old')))
  await cluster.startBrick(0)
  await rig.pass(4000)
  await rig.finish(cluster.shutDown(cluster.brick(1)))
  const loc = await rig.finish(volume.free('/old'))
  const slow = cluster.brick(2)
  slow.disk.trap(0, () => (slow.pausedUntil = cluster.timeline.now + 3500))
  const creating = volume.create(loc)
  await rig.pass(100)
  await cluster.startBrick(1)
  good((await rig.finish(creating)).reply)
})

it('drops no brick under a rename that has begun before the third brick was back', async () => {
  const { rig, cluster, volume } = await start(REPLICA)
  await rig.pass(4000)
  await rig.finish(volume.mkdir('/clean'))
  await rig.finish(volume.write('/clean/a', 'a'))
  await rig.pass(2500)
  await rig.finish(cluster.shutDown(cluster.brick(0)))
  await rig.pass(100)
  const slow = cluster.brick(2)
  slow.disk.trap(0, () => (slow.pausedUntil = cluster.timeline.now + 4500))
  const renaming = volume.rename('/clean/a', '/clean/b')
  await rig.pass(100)
  await cluster.startBrick(0)
  good(await rig.finish(renaming))
})

it('repeats an entry lock that a crash has left without a quorum', async () => {
  const { rig, cluster, volume } = await start(REPLICA)
  const loc = await rig.finish(volume.loc('/'))
  const request = { domain: 'test', loc, name: 'name', type: EntrylkType.WRLCK }
  cluster.stopBrick(1, false)
  const set = volume.graph.xlator('gv0-replicate-0')!
  good(await rig.finish(set.entrylk(volume.ctx, { ...request, command: EntrylkCommand.LOCK })))
})

it('fails at once in a split-brain that the absent brick cannot decide', async () => {
  const { rig, cluster, volume, timed } = await start(REPLICA)
  const fd = await rig.finish(volume.open('/old'))
  const blame = encodeCounters(countersOf(ChangeKind.DATA, 1))
  for (const [index, brick] of cluster.bricks.entries())
    for (const other of [0, 1, 2].filter(each => each !== index))
      treeOf(brick)
        .get('/old')!
        .xattrs.set(`trusted.afr.${cluster.childName(other)}`, blame)
  await rig.pass(2000)
  await rig.finish(cluster.shutDown(cluster.brick(1)))
  const { reply, ms } = await timed(
    volume.top.readv(volume.ctx, { fd, offset: 0, size: 3, flags: 0 }),
  )
  expect(errnoOf(reply)).toBe(Errno.EIO)
  expect(ms).toBeLessThan(500)
})

it('holds a read of a file that is known only by its gfid, and that one brick which is up lacks', async () => {
  const { rig, cluster, fd } = await start(REPLICA)
  const { volume } = await cluster.addClient()
  await rig.pass(2000)
  await rig.finish(cluster.shutDown(cluster.brick(1)))
  const { inodes } = volume.graph
  const inode = inodes.ref(inodes.link(inodes.create(), { gfid: fd.inode.gfid, type: S_IFREG }))
  const anonymous = volume.graph.anonymousFd(inode, OpenFlag.RDONLY)
  const replicate = volume.graph.xlator('gv0-replicate-0')
  const reading = replicate.readv(volume.ctx, { fd: anonymous, offset: 0, size: 10, flags: 0 })
  await rig.pass(5000)
  await cluster.startBrick(1)
  expect(good(await rig.finish(reading)).data.toString()).toBe('x')
})

it('removes a deleted file from two sinks that blame the source for lacking it', async () => {
  const rig = await DirectedVolume.start({
    ...REPLICA,
    options: { 'use-anonymous-inode': 'no', 'heal-timeout': '60' },
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass(5000)
  const [root, file] = await rig.finish(Promise.all([volume.loc('/'), volume.present('/f')]))
  const brick = index => volume.graph.xlator(cluster.childName(index))
  const blame = async (on, blamed, loc, kind) => {
    const dict = new Dict().setBytes(
      `trusted.afr.${cluster.childName(blamed)}`,
      encodeCounters(countersOf(kind, 1)),
    )
    good(await rig.finish(brick(on).xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  good(await rig.finish(brick(0).unlink(volume.ctx, { loc: file, xflags: 0 })))
  for (const sink of [1, 2]) await blame(0, sink, root, ChangeKind.ENTRY)
  for (const sink of [1, 2]) await blame(sink, 0, file, ChangeKind.DATA)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(rootOf(cluster.brick(1)).entries.has('f')).toBe(false)
})

it("does not confirm a stale brick's entry whose name is reused during its heal", async () => {
  const rig = await DirectedVolume.start({
    ...REPLICA,
    clients: 2,
    options: { 'use-anonymous-inode': 'no' },
  })
  const { cluster } = rig
  const [{ volume }, reader] = cluster.clients
  cluster.stopClient(cluster.healer, true)
  good(await rig.finish(volume.mkdir('/p')))
  const loc = await rig.finish(reader.volume.present('/p'))
  cluster.stopBrick(0, false)
  good(await rig.finish(volume.rename('/p', '/q')))
  cluster.network.set(rig.client(0).name, 'brick-0', 'cut')
  await cluster.startBrick(0)
  await rig.pass(5000)
  const looking = reader.volume.graph.xlator('gv0-replicate-0').lookup(reader.volume.ctx, { loc })
  reader.pausedUntil = cluster.timeline.now + 200
  await rig.pass(50)
  good(await rig.finish(volume.mkdir('/p')))
  expect(errnoOf(await rig.finish(looking))).toBe(Errno.ESTALE)
})

it('counts the loss of a file whose directory is healed during the count', async () => {
  const rig = await DirectedVolume.start({ ...REPLICA, setSize: 2 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  cluster.stopClient(cluster.healer, true)
  await rig.finish(volume.write('/f', 'text'))
  const [root, file] = await rig.finish(Promise.all([volume.loc('/'), volume.loc('/f')]))
  const idle = withOptions(cluster.definition, { 'cluster.self-heal-daemon': 'off' })
  const { process } = await cluster.addDaemon('glfsheal', healVolfile(idle))
  await rig.pass(3000)
  const blame = async (loc, kind, amount) => {
    const key = `trusted.afr.${cluster.childName(0)}`
    const dict = new Dict().setBytes(key, encodeCounters(countersOf(kind, amount)))
    const source = volume.graph.xlator(cluster.childName(1))
    good(await rig.finish(source.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  await blame(root, ChangeKind.ENTRY, 1)
  const counting = healersOf(process.graph)[0].soleSourcesAmong([cluster.childName(1)], 5000)
  await rig.pass(100)
  await blame(file, ChangeKind.DATA, 1)
  await blame(root, ChangeKind.ENTRY, -1)
  expect(await rig.finish(counting)).toMatchObject({ count: 1, isComplete: true })
})
