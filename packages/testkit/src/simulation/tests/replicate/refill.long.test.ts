/** Heals that copy small files in batches, on the real bricks and under faults. */

import { beginRefill } from '@ashlar/brick'
import {
  BATCH_FILE_BYTES_MAX,
  EntrylkCommand,
  EntrylkType,
  Errno,
  inodeLoc,
  parseGfid,
  ROOT_CTX,
  ROOT_GFID,
  SetAttr,
  SpecialPid,
} from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import * as sys from '@ashlar/sys/model'
import { batchProgram, fopProgram } from '@ashlar/wire'
import { expect, it } from 'vitest'
import { sized } from '../../../long-run.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences, heldLocks, pendingHeals, rootOf, treeOf } from '../../stored.ts'

const SHAPES = ['replica-3', 'arbiter', 'dispersed']
const FILES = 6
const { MKNOD, READ } = fopProgram.procedures
const { WRITE, RELEASE } = batchProgram.procedures

/** The program and procedure of each RPC record. */
function* callsIn(bytes) {
  for (let at = 0; at + 28 <= bytes.length; at += 4 + (bytes.readUInt32BE(at) & 0x7fff_ffff))
    yield [bytes.readUInt32BE(at + 16), bytes.readUInt32BE(at + 24)]
}

async function started(shape, wishes = {}) {
  const plan = { ...makePlan(1, { shape }), clients: 1, volumeOptions: {}, options: {}, ...wishes }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const sent = { mknods: 0, batches: 0 }
  const watchers = []
  cluster.network.filter = (_from, _to, bytes) => {
    for (const [program, procedure] of callsIn(bytes)) {
      if (program === fopProgram.number && procedure === MKNOD.num) sent.mknods++
      if (program !== batchProgram.number) continue
      if (procedure === WRITE.num) sent.batches++
      for (const watcher of watchers) watcher(procedure)
    }
    return true
  }
  /** Calls `action` once, when the healer sends this call. */
  const at = (row, action) => {
    let isDone = false
    watchers.push(procedure => {
      if (isDone || procedure !== row.num) return
      isDone = true
      action()
    })
  }
  return { rig, cluster, volume: rig.client(0).volume, sent, at }
}

const contentOf = n => `${n}`.repeat(n * 700)

async function fill(rig, volume) {
  good(await rig.finish(volume.mkdir('/d')))
  for (let n = 0; n < FILES; n++) await rig.finish(volume.write(`/d/f${n}`, contentOf(n)))
  await rig.pass(10_000)
}

async function expectHealed(rig) {
  await rig.pass(30_000)
  expect(differences(rig.cluster)).toEqual([])
  expect(heldLocks(rig.cluster)).toEqual([])
}

it.each([
  ['replica-3', 0],
  ['arbiter', 1],
  ['arbiter', 2],
  ['dispersed', 0],
])('refills a brick of %s (index %d) with one batch', async (shape, victim) => {
  const { rig, cluster, volume, sent } = await started(shape)
  await fill(rig, volume)
  const owner = { uid: 7, gid: 8, mode: 0o104750 }
  good(await rig.finish(volume.setattr('/d/f1', SetAttr.UID | SetAttr.GID, owner)))
  good(await rig.finish(volume.setattr('/d/f1', SetAttr.MODE, owner)))
  good(await rig.finish(volume.setxattr('/d/f2', { 'user.a': Buffer.from('b') })))
  await rig.pass(10_000)
  await rig.finish(cluster.replaceBrick(victim))
  await expectHealed(rig)
  expect(sent).toEqual({ mknods: 0, batches: 1 })
})

it.each(SHAPES)('copies the files of an outage on %s, and clears their blame', async shape => {
  const { rig, cluster, volume, sent } = await started(shape)
  cluster.stopBrick(1, false)
  await rig.pass(1000)
  await fill(rig, volume)
  await cluster.startBrick(1)
  await expectHealed(rig)
  expect(sent).toEqual({ mknods: 0, batches: 1 })
})

it.each(['replica-3', 'dispersed'])(
  'leaves links, renames and large files on %s to the ordinary heal',
  async shape => {
    const { rig, cluster, volume, sent } = await started(shape)
    await fill(rig, volume)
    cluster.stopBrick(1, false)
    await rig.pass(1000)
    good(await rig.finish(volume.rename('/d/f1', '/d/renamed')))
    await rig.finish(volume.write('/d/large', 'x'.repeat(5 * BATCH_FILE_BYTES_MAX)))
    await rig.finish(volume.write('/d/linked', 'y'))
    good(await rig.finish(volume.link('/d/linked', '/second')))
    await rig.pass(10_000)
    await cluster.startBrick(1)
    await expectHealed(rig)
    expect(sent.mknods).toBeGreaterThanOrEqual(2)
  },
)

it('counts xattrs towards the size of a file and of a batch', async () => {
  const { rig, cluster, volume, sent } = await started('replica-3', { fileSystem: 'xfs' })
  for (let n = 0; n < 24; n++) {
    await rig.finish(volume.write(`/f${n}`, 'x'))
    for (let key = 0; key < (n === 0 ? 5 : 4); key++)
      good(
        await rig.finish(volume.setxattr(`/f${n}`, { [`user.${key}`]: Buffer.alloc(60_000, 1) })),
      )
  }
  await rig.pass(10_000)
  await rig.finish(cluster.replaceBrick(0))
  await expectHealed(rig)
  expect(sent.mknods).toBe(1)
  expect(sent.batches).toBeGreaterThan(1)
})

it.each([0, 4 * 1024 ** 2])('copies no signed file that is now a hole of %i bytes', async size => {
  const volumeOptions = { 'features.bitrot': 'on' }
  const { rig, cluster, volume } = await started('arbiter', { volumeOptions })
  await fill(rig, volume)
  const source = cluster.brick(0)
  expect(treeOf(source).get('/d/f3').xattrs.has('trusted.bit-rot.signature')).toBe(true)
  source.disk.enter()
  for (const length of [0, size]) sys.truncateSync(`${source.path}/d/f3`, length)
  await rig.finish(cluster.replaceBrick(1))
  await rig.pass(30_000)
  expect(pendingHeals(source)).toHaveLength(1)
  expect(treeOf(cluster.brick(1)).get('/d/f4').content.cached.bytes().toString()).toBe(contentOf(4))
})

const POWER_CUTS = SHAPES.flatMap(shape => ['xfs', 'ext4', 'btrfs'].map(type => [shape, type]))

/** Cuts the new brick's power at one system call. Returns false if the batch had ended by then. */
async function cutPower(shape, fileSystem, calls) {
  const { rig, cluster, volume, at } = await started(shape, { fileSystem })
  await fill(rig, volume)
  const brick = cluster.brick(0)
  at(WRITE, () =>
    brick.disk.trap(calls, () => {
      // Any other program's fsync can commit the entries and gfids, without the data.
      const { files } = brick.disk
      files.sync(treeOf(brick).get('/d'), files.serial, false)
      cluster.stopBrick(brick, true)
    }),
  )
  at(RELEASE, () => brick.disk.clearTrap())
  await rig.finish(cluster.replaceBrick(0))
  await rig.pass(15_000)
  const isCut = brick.process === undefined
  if (isCut) await cluster.startBrick(0)
  await expectHealed(rig)
  return isCut
}

it.each(sized([POWER_CUTS[0], POWER_CUTS.at(-1)], POWER_CUTS))(
  'resumes on %s and %s after the new brick has lost power in a batch',
  async (shape, fileSystem) => {
    let cuts = 0
    while (await cutPower(shape, fileSystem, cuts * sized(29, 7))) cuts++
    expect(cuts).toBeGreaterThan(sized(1, FILES))
  },
  120_000,
)

it('keeps the tally of a refill through a power failure', async () => {
  const { rig, cluster } = await started('replica-3', { fileSystem: 'xfs' })
  const brick = cluster.brick(0)
  const tally = () => {
    brick.disk.enter()
    return controlOf(brick.process.graph, 'storage/posix')['refill-tally']({})
  }
  brick.disk.enter()
  beginRefill(brick.path, 'job')
  cluster.stopBrick(brick, false)
  for (let cuts = 0; cuts < 5; cuts++) {
    await cluster.startBrick(brick)
    await rig.pass(2000)
    expect(tally()).toMatchObject({ id: 'job' })
    // An idle brick first checks that its file system is not frozen, and saves at the next request.
    await rig.pass(5)
    tally()
    const { files } = brick.disk
    files.sync(rootOf(brick).child('.glusterfs'), files.serial, false)
    cluster.stopBrick(brick, true)
  }
})

it.each(SHAPES)('keeps a write that a client sends during the batch on %s', async shape => {
  const { rig, cluster, volume, at } = await started(shape)
  await fill(rig, volume)
  const fd = await rig.finish(volume.open('/d/f3'))
  const written = new Promise(resolve => at(WRITE, () => resolve(volume.writeFd(fd, 'new'))))
  await rig.finish(cluster.replaceBrick(0))
  await rig.pass(15_000)
  good(await written)
  await expectHealed(rig)
  cluster.stopBrick(1, false)
  expect(await rig.finish(volume.read('/d/f3'))).toBe(`new${contentOf(3).slice(3)}`)
})

it('holds a request for a file that a crash would still remove', async () => {
  const { rig, cluster, volume, at } = await started('replica-3')
  await fill(rig, volume)
  const brick = cluster.brick(0)
  const { gfid } = await rig.finish(volume.stat('/d/f3'))
  at(WRITE, () => (brick.disk.troubles.slowMs = 200))
  await rig.finish(cluster.replaceBrick(0))
  await cluster.timeline.run(cluster.timeline.now + 30_000, () => treeOf(brick).has('/d/f3'))
  const { graph } = rig.client(0).process
  const inode = graph.inodes.obtain(gfid)
  const loc = { gfid, inode, name: '', pargfid: ROOT_GFID, parent: undefined, path: '' }
  good(await rig.finish(graph.xlator(cluster.childName(0)).stat(ROOT_CTX, { loc })))
  cluster.stopBrick(brick, true)
  await cluster.startBrick(0)
  expect(treeOf(brick).get('/d/f3')?.content.cached.bytes().toString()).toBe(contentOf(3))
})

it('holds a rename that would take an unsynced file out of the record', async () => {
  const { rig, cluster, volume, at } = await started('replica-3', { fileSystem: 'xfs' })
  await fill(rig, volume)
  const brick = cluster.brick(0)
  const oldloc = await rig.finish(volume.entry('/d/f3'))
  const newloc = await rig.finish(volume.free('/d/moved'))
  at(WRITE, () => (brick.disk.troubles.slowMs = 200))
  await rig.finish(cluster.replaceBrick(0))
  await cluster.timeline.run(cluster.timeline.now + 30_000, () => treeOf(brick).has('/d/f3'))
  // The directory's lock ends with the healer.
  cluster.stopClient(cluster.healer, true)
  const child = rig.client(0).process.graph.xlator(cluster.childName(0))
  good(await rig.finish(child.rename(ROOT_CTX, { oldloc, newloc })))
  expect(treeOf(brick).get('/d/moved').content.isDirty).toBe(false)
})

it.each(['replica-3', 'dispersed'])(
  'removes the files on %s that the disk has failed to sync',
  async shape => {
    const { rig, cluster, volume } = await started(shape)
    await fill(rig, volume)
    const brick = cluster.brick(0)
    await rig.finish(cluster.replaceBrick(0))
    await cluster.timeline.run(cluster.timeline.now + 30_000, () => treeOf(brick).has('/d/f3'))
    brick.disk.troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    await rig.pass(500)
    expect(treeOf(brick).has('/d/f3')).toBe(false)
    brick.disk.troubles.errors = undefined
    await rig.pass(90_000)
    await expectHealed(rig)
  },
)

// Found by simulation (seed 4470803).
it.each(['replica-3', 'dispersed'])(
  'keeps no unsynced file on %s for the clients that a restarted brick awaits',
  async shape => {
    const { rig, cluster, volume } = await started(shape, { clients: 2 })
    const absent = rig.client(1)
    await rig.finish(absent.volume.write('/held', 'text'))
    await rig.finish(absent.volume.open('/held'))
    await rig.pass(10_000)
    const brick = cluster.brick(0)
    cluster.stopBrick(brick, false)
    cluster.stopClient(absent, false)
    await fill(rig, volume)
    await cluster.startBrick(brick)
    await cluster.timeline.run(cluster.timeline.now + 90_000, () => treeOf(brick).has('/d/f3'))
    brick.disk.troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    await cluster.timeline.run(cluster.timeline.now + 500, () => !treeOf(brick).has('/d/f3'))
    expect(treeOf(brick).has('/d/f3')).toBe(false)
    const nameless = [...rootOf(brick).child('.glusterfs').child('unlink').entries.keys()]
    expect(nameless.filter(name => parseGfid(name) !== undefined)).toEqual([])
    brick.disk.troubles.errors = undefined
    await rig.pass(700_000)
    cluster.stopBrick(brick, true)
    await cluster.startBrick(brick)
    await expectHealed(rig)
  },
)

it('keeps serving a directory whose batch a full brick has refused', async () => {
  const { rig, cluster, volume, at } = await started('replica-3')
  await fill(rig, volume)
  const brick = cluster.brick(0)
  const { inode } = await rig.finish(volume.loc('/d'))
  at(WRITE, () => (brick.disk.troubles.full = true))
  await rig.finish(cluster.replaceBrick(0))
  await rig.pass(10_000)
  expect(brick.disk.troubles.full).toBe(true)
  const child = rig.client(0).process.graph.xlator(cluster.childName(0))
  good(await rig.finish(child.stat(ROOT_CTX, { loc: inodeLoc(inode) })))
  brick.disk.troubles.full = false
  await rig.pass(90_000)
  await expectHealed(rig)
})

it('rejects a batch that does not come from self-heal, or is too large', async () => {
  const { rig, cluster } = await started('replica-3')
  const { batches } = cluster.healer.process.graph.xlator(cluster.childName(0))
  const healer = { ...ROOT_CTX, pid: SpecialPid.SELF_HEALD }
  const read = { directory: ROOT_GFID, domain: 'd', sizeMax: 0, withContent: false }
  const errnoFor = async (ctx, names) =>
    errnoOf(await rig.finish(batches.read(ctx, { ...read, names })))
  expect(await errnoFor({ ...healer, uid: 1000 }, ['f'])).toBe(Errno.EPERM)
  expect(await errnoFor({ ...ROOT_CTX, pid: SpecialPid.DEFRAG }, ['f'])).toBe(Errno.EPERM)
  expect(await errnoFor(healer, Array(257).fill('f'))).toBe(Errno.E2BIG)
  const names = ['..', 'a/b', '.glusterfs', 'x'.repeat(300), '']
  const reply = good(await rig.finish(batches.read(healer, { ...read, names })))
  expect(reply.files).toEqual(names.map(() => undefined))
})

it('finds a file while most replicas are new, and a heal has locked its name', async () => {
  const { rig, cluster, volume } = await started('replica-3', {
    volumeOptions: { 'cluster.self-heal-daemon': 'off' },
  })
  for (let n = 0; n < FILES; n++) await rig.finish(volume.write(`/f${n}`, contentOf(n)))
  await rig.pass(10_000)
  for (const index of [0, 1]) cluster.stopBrick(index, false)
  await rig.pass(1000)
  for (const index of [0, 1]) await rig.finish(cluster.replaceBrick(index))
  await rig.pass(10_000)
  const other = (await rig.finish(cluster.addClient())).volume
  await rig.pass(1000)
  const { graph } = rig.client(0).process
  const loc = inodeLoc(graph.inodes.root)
  const entrylk = command =>
    graph.xlator(cluster.childName(2)).entrylk(volume.ctx, {
      loc,
      domain: 'gv0-replicate-0',
      name: 'f3',
      command,
      type: EntrylkType.WRLCK,
    })
  good(await rig.finish(entrylk(EntrylkCommand.LOCK)))
  expect([0, 1, 2].filter(index => treeOf(cluster.brick(index)).has('/f3'))).toEqual([2])
  const found = other.lookup('/f3')
  await rig.pass(500)
  good(await rig.finish(entrylk(EntrylkCommand.UNLOCK)))
  expect(errnoOf(await rig.finish(found))).toBe(0)
})

it("undoes no client's change of the times while it heals a file's data", async () => {
  const { rig, cluster, volume } = await started('replica-3')
  await rig.finish(volume.write('/f', 'old'))
  const fd = await rig.finish(volume.open('/f'))
  await rig.pass(3000)
  cluster.stopBrick(2, false)
  good(await rig.finish(volume.writeFd(fd, 'newer')))
  await rig.pass(3000)
  const { timeline } = cluster
  let isReading = false
  cluster.network.filter = (_from, _to, bytes) => {
    const isRead = ([program, procedure]) => program === fopProgram.number && procedure === READ.num
    if (isReading || ![...callsIn(bytes)].some(isRead)) return true
    isReading = true
    cluster.healer.pausedUntil = timeline.now + 2000
    return true
  }
  await cluster.startBrick(2)
  expect(await timeline.run(timeline.now + 10_000, () => isReading)).toBe(true)
  await rig.pass(1000)
  good(await rig.finish(volume.setattr('/f', SetAttr.MTIME, { mtime: 1000 })))
  await rig.pass(10_000)
  expect(differences(cluster)).toEqual([])
})
