/** Directed tests of calls that meet a stale or absent brick. Random seeds have found these faults. */

import { Dict, Errno, Iatt, OpenFlag, SetAttr, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { AT_FDCWD, unlinkat } from '@ashlar/sys/model'
import { compoundProgram } from '@ashlar/wire'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan } from '../../plan.ts'
import { differences, pendingHeals, rootOf, treeOf } from '../../stored.ts'

const NAMES = 'abcdefgh'.split('')

/** The first brick serves the reads of a replica set. */
async function twoClients(shape: string, wishes = {}) {
  const plan = makePlan(1, { shape })
  const options = plan.disperse ? {} : { 'read-hash-mode': '0' }
  const rig = await DirectedVolume.start({ ...plan, clients: 2, options, ...wishes })
  return { rig, cluster: rig.cluster, one: rig.client(0).volume, other: rig.client(1).volume }
}

/** Removes a name on one brick, as the first step of an unlink or rmdir does. */
async function removeOn(rig: DirectedVolume, index: number, fop: string, loc) {
  const { graph, ctx } = rig.client(1).volume
  good(await rig.finish(graph.xlator(rig.cluster.childName(index))[fop](ctx, { loc, xflags: 0 })))
}

it('finds an entry after EEXIST, although the brick that serves lookups has missed it', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.network.set('client-1', 'brick-0', 'cut')
  await rig.pass(3000)
  const loc = await rig.finish(one.free('/d'))
  await rig.finish(one.lookup('/x'))
  await rig.pass(50)
  good(await rig.finish(other.mkdir('/d')))
  const request = { loc, mode: 0o755, umask: 0, xdata: one.fresh() }
  expect(errnoOf(await rig.finish(one.top.mkdir(one.ctx, request)))).toBe(Errno.EEXIST)
  good(await rig.finish(one.lookup('/d')))
})

it('returns no EIO for a name in a directory that only a stale replica still has', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  good(await rig.finish(one.mkdir('/d')))
  cluster.network.set('client-1', 'brick-0', 'cut')
  await rig.pass(3000)
  await rig.finish(other.write('/d/f', 'new'))
  good(await rig.finish(other.unlink('/d/f')))
  await rig.pass(1500)
  good(await rig.finish(one.lookup('/d')))
  const loc = await rig.finish(one.free('/d/g'))
  good(await rig.finish(other.rmdir('/d')))
  const reply = await rig.finish(one.graph.xlator('gv0-replicate-0').lookup(one.ctx, { loc }))
  expect([Errno.ENOENT, Errno.ESTALE]).toContain(errnoOf(reply))
})

it('fails a chmod with ESTALE if an unlink overtakes it on one brick, and its blame on another', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  const entry = await rig.finish(other.free('/f'))
  const [loc, open] = await rig.finish(Promise.all([one.loc('/f'), other.loc('/f')]))
  await rig.pass(50)
  const file = rootOf(cluster.brick(2)).child('f')
  const fd = other.graph.openFd(open.inode, { flags: OpenFlag.RDWR, pid: 1 }).bind()
  const last = other.graph.xlator(cluster.childName(2))
  good(await rig.finish(last.open(other.ctx, { loc: open, fd, flags: fd.flags })))
  for (const index of [0, 2]) await removeOn(rig, index, 'unlink', entry)
  const stat = Object.assign(new Iatt(), { mode: 0o600 })
  const changed = one.top.setattr(one.ctx, { loc, stat, valid: SetAttr.MODE })
  await cluster.timeline.run(cluster.timeline.now + 100, () => file.mode === 0o100600)
  cluster.network.set('client-0', 'brick-2', 'silent')
  fd.unref()
  await rig.pass(50)
  cluster.network.set('client-0', 'brick-2', 'good')
  expect(errnoOf(await rig.finish(changed))).toBe(Errno.ESTALE)
})

it('lists with readdir-optimize the directories that the first subvolume has missed', async () => {
  const volumeOptions = { 'cluster.readdir-optimize': 'on' }
  const { rig, cluster, one, other } = await twoClients('distribute', { volumeOptions })
  good(await rig.finish(one.lookup('/')))
  cluster.stopBrick(0, false)
  await rig.pass(100)
  const created = []
  for (const name of NAMES) if ((await rig.finish(one.mkdir(`/${name}`))).ok) created.push(name)
  await cluster.startBrick(0)
  await rig.pass(10_000)
  expect(created).not.toEqual([])
  expect((await rig.finish(other.names('/'))).sort()).toEqual(created)
})

it('heals a linkto file of whose migrated file a stale brick still has a fragment', async () => {
  const { rig, cluster, one } = await twoClients('distributed-dispersed')
  const holders = name => [0, 3].filter(index => rootOf(cluster.brick(index)).entries.has(name))
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  const [home] = holders('f')
  cluster.stopBrick(home + 1, false)
  let name = 'f'
  for (const next of NAMES) {
    if (!holders(name).includes(home)) break
    good(await rig.finish(one.rename(`/${name}`, `/${next}`)))
    name = next
    await rig.finish(one.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') }))
  }
  await rig.pass(3000)
  good(await rig.finish(one.rename(`/${name}`, '/f')))
  expect(holders('f')).toEqual([0, 3])
  await cluster.startBrick(home + 1)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('fails a chmod with ESTALE if its own lock delays an unlink while a replica is down', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  cluster.stopBrick(2, false)
  await rig.pass(4000)
  const [loc, entry] = await rig.finish(Promise.all([one.loc('/f'), other.free('/f')]))
  cluster.network.filter = (from, to, bytes) => {
    const isChange = bytes.length > 20 && bytes.readUInt32BE(16) === compoundProgram.number
    if (isChange && to === 'brick-0') cluster.network.set(from, to, 'silent')
    return true
  }
  const file = rootOf(cluster.brick(1)).child('f')
  const stat = Object.assign(new Iatt(), { mode: 0o600 })
  const changed = one.top.setattr(one.ctx, { loc, stat, valid: SetAttr.MODE })
  await cluster.timeline.run(cluster.timeline.now + 100, () => file.mode === 0o100600)
  expect(file.mode).toBe(0o100600)
  cluster.network.filter = () => true
  await removeOn(rig, 0, 'unlink', entry)
  cluster.network.set('client-0', 'brick-0', 'good')
  await removeOn(rig, 1, 'unlink', entry)
  expect(errnoOf(await rig.finish(changed))).toBe(Errno.ESTALE)
})

it('heals an xattr that a client has set on one replica before it was cut off', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  void one.setxattr('/f', { 'user.a': Buffer.from('b') })
  const hasXattr = brick => rootOf(brick).child('f').xattrs.has('user.a')
  await cluster.timeline.run(cluster.timeline.now + 100, () => cluster.bricks.some(hasXattr))
  for (const { name } of cluster.bricks) cluster.network.set('client-0', name, 'cut')
  await rig.pass(10)
  expect(differences(cluster)).not.toEqual([])
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('replaces no directory on the one replica that has just missed its entry', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  for (const path of ['/p', '/q']) good(await rig.finish(one.mkdir(path)))
  cluster.network.set('client-1', 'brick-2', 'cut')
  await rig.pass(3000)
  const places = await rig.finish(Promise.all([one.present('/p'), one.present('/q')]))
  await rig.pass(50)
  await rig.finish(other.write('/q/f', 'new'))
  expect(errnoOf(await rig.finish(one.rename(...places)))).toBe(Errno.ENOTEMPTY)
  expect(rootOf(cluster.brick(2)).entries.has('p')).toBe(true)
})

it('leaves no index entry for a missing file, if the disk was too full for it', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  const loc = await rig.finish(one.loc('/f'))
  good(await rig.finish(one.unlink('/f')))
  await rig.pass(3000)
  const { troubles } = cluster.brick(0).disk
  troubles.full = true
  const dict = new Dict().setBytes('trusted.afr.gv0-client-1', encodeCounters([1, 0, 0]))
  const request = { loc, op: Xattrop.ADD_ARRAY, dict }
  const reply = await rig.finish(one.graph.xlator('gv0-client-0').xattrop(one.ctx, request))
  expect(errnoOf(reply)).toBe(Errno.ESTALE)
  troubles.full = false
  await rig.pass()
  expect(pendingHeals(cluster.brick(0))).toEqual([])
})

it('gives no gfid to the object of a failed create that the disk has not let go', async () => {
  const { rig, cluster, one } = await twoClients('distribute', { sets: 1 })
  const { disk } = cluster.brick(0)
  const errors = { accesses: ['change'], errno: Errno.EIO, chance: 1 }
  // After the record and the mkdir.
  disk.trap(2, () => (disk.troubles.errors = errors), 'change')
  expect(errnoOf(await rig.finish(one.mkdir('/d')))).toBe(Errno.EIO)
  disk.troubles.errors = undefined
  expect(rootOf(cluster.brick(0)).entries.has('d')).toBe(true)
  await rig.pass(3000)
  expect(errnoOf(await rig.finish(one.lookup('/d', one.fresh())))).toBe(Errno.ENOENT)
})

it('leaves no data beyond the size of a sharded file that is truncated during a write', async () => {
  const volumeOptions = { ...makePlan(1).volumeOptions, 'features.shard': 'on' }
  const { rig, cluster, one, other } = await twoClients('distribute', { volumeOptions, sets: 1 })
  await rig.finish(one.write('/f', 'o'.repeat(4000)))
  const fds = await rig.finish(Promise.all([one.open('/f'), other.open('/f')]))
  await rig.pass(3000)
  const truncated = other.top.ftruncate(other.ctx, { fd: fds[1], offset: 0 })
  const isCut = () => ![...treeOf(cluster.brick(0)).keys()].some(path => path.endsWith('.1'))
  await cluster.timeline.run(cluster.timeline.now + 100, isCut)
  rig.client(1).pausedUntil = cluster.timeline.now + 500
  good(await rig.finish(one.writeFd(fds[0], 'new', 3000)))
  good(await rig.finish(truncated))
  expect(await rig.finish(other.read('/f'))).toBe(`${'\0'.repeat(3000)}new`)
})

it.each([0, 1])(
  'leaves a striped file no shorter than a truncate that fails on brick %i',
  async index => {
    const stripe = { count: 2, coalesce: true }
    const { rig, cluster, one } = await twoClients('stripe', { sets: 2, stripe })
    await rig.finish(one.write('/f', 'old'))
    const fd = await rig.finish(one.open('/f'))
    good(await rig.finish(one.writeFd(fd, 'end', 5000)))
    const { troubles } = cluster.brick(index).disk
    troubles.errors = { accesses: ['inspect', 'change', 'write'], errno: Errno.EIO, chance: 1 }
    expect(errnoOf(await rig.finish(one.top.ftruncate(one.ctx, { fd, offset: 1500 })))).toBe(
      Errno.EIO,
    )
    troubles.errors = undefined
    expect((await rig.finish(one.stat('/f'))).size).toBeGreaterThan(1499)
  },
)

it('leaves a striped file no shorter than a truncate that a power failure partly undoes', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const stripe = { count: 2, coalesce: true }
    const { rig, cluster, one, other } = await twoClients('stripe', { seed, sets: 2, stripe })
    await rig.finish(one.write('/f', 'old'))
    const fd = await rig.finish(one.open('/f'))
    good(await rig.finish(one.writeFd(fd, 'end', 5000)))
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    good(await rig.finish(one.top.ftruncate(one.ctx, { fd, offset: 1500 })))
    cluster.stopBrick(1, true)
    await cluster.startBrick(1)
    await rig.pass()
    expect((await rig.finish(other.stat('/f'))).size).toBe(1500)
  }
})

it('fails a mkdir of an existing name with EEXIST, although one replica is full', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  const loc = await rig.finish(one.free('/d'))
  await rig.pass(3000)
  await rig.finish(one.lookup('/x'))
  await rig.pass(50)
  cluster.brick(1).disk.troubles.full = true
  good(await rig.finish(other.mkdir('/d')))
  const request = { loc, mode: 0o755, umask: 0, xdata: one.fresh() }
  expect(errnoOf(await rig.finish(one.top.mkdir(one.ctx, request)))).toBe(Errno.EEXIST)
})

it('fails a rename with ENOENT whose source only a stale replica still has', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  cluster.network.set('client-1', 'brick-2', 'cut')
  await rig.pass(3000)
  const places = await rig.finish(Promise.all([one.present('/f'), one.present('/g')]))
  await rig.pass(50)
  good(await rig.finish(other.unlink('/f')))
  expect(errnoOf(await rig.finish(one.rename(...places)))).toBe(Errno.ENOENT)
  expect(rootOf(cluster.brick(2)).entries.has('g')).toBe(true)
  await cluster.startHealer()
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(one.names('/'))).toEqual([])
})

it.each(['two-sets', 'distributed-dispersed'])(
  'leaves no dirty counter on a file that migrates away and back on %s',
  async shape => {
    const { rig, cluster, one } = await twoClients(shape)
    cluster.stopClient(cluster.healer, true)
    await rig.finish(one.write('/f', 'old'))
    const home = rootOf(cluster.brick(rootOf(cluster.brick(0)).entries.has('f') ? 0 : 3))
    const moveTo = async (from, to) => {
      good(await rig.finish(one.rename(`/${from}`, `/${to}`)))
      await rig.finish(one.setxattr(`/${to}`, { [MIGRATE_DATA]: Buffer.from('force') }))
    }
    let name = 'f'
    for (let count = 0; home.entries.has(name); count++) await moveTo(name, (name = `g${count}`))
    await moveTo(name, 'f')
    await rig.pass(10_000)
    expect(differences(cluster)).toEqual([])
  },
)

it('fails a rename with ESTALE whose target directory only a stale replica still has', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  good(await rig.finish(one.mkdir('/d')))
  cluster.network.set('client-1', 'brick-2', 'cut')
  await rig.pass(3000)
  const places = await rig.finish(Promise.all([one.present('/f'), one.present('/d/f')]))
  await rig.pass(50)
  good(await rig.finish(other.rmdir('/d')))
  expect(errnoOf(await rig.finish(one.rename(...places)))).toBe(Errno.ESTALE)
  await cluster.startHealer()
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(one.names('/'))).toEqual(['f'])
})

it.each(['lookup', 'unlink', 'rename'])(
  'takes no file for one without a gfid if the disk fails one call of a %s',
  async fop => {
    const { rig, cluster, one } = await twoClients('distribute', { sets: 1 })
    const { disk } = cluster.brick(0)
    const admit = disk.admit.bind(disk)
    const numbers = [...Array(12).keys()].reverse()
    for (const number of numbers)
      for (const name of ['f', 'g']) await rig.finish(one.write(`/${name}${number}`, 'old'))
    // The brick would repeat a failed lookup of an entry that it has cached.
    cluster.stopBrick(0, false)
    await cluster.startBrick(0)
    await rig.pass(5000)
    for (const failing of numbers) {
      const [path, source] = [`/f${failing}`, `/g${failing}`]
      const file = rootOf(cluster.brick(0)).child(path.slice(1))
      const [from, loc] = await rig.finish(
        Promise.all([one.entry(source), fop === 'lookup' ? one.free(path) : one.entry(path)]),
      )
      const client = one.graph.xlator(cluster.childName(0))
      const args = { loc, oldloc: from, newloc: loc, xflags: 0 }
      let calls = 0
      disk.admit = access =>
        access === 'inspect' && calls++ === failing ? -Errno.EBADMSG : admit(access)
      const reply = await rig.finish(client[fop](one.ctx, args))
      disk.admit = admit
      await rig.pass(10)
      expect([0, Errno.EBADMSG, Errno.EIO]).toContain(errnoOf(reply))
      // A handle without a name would keep the file's space for good.
      expect(file.links).not.toBe(1)
    }
  },
)

it('removes a replaced file from a stale disperse brick, although another has kept its handle', async () => {
  const disperse = { redundancy: 1, undoLog: 'on' }
  const { rig, cluster, one } = await twoClients('dispersed', { setSize: 3, disperse })
  for (const path of ['/f', '/g']) await rig.finish(one.write(path, 'old'))
  await rig.pass(3000)
  const places = await rig.finish(Promise.all([one.present('/g'), one.present('/f')]))
  cluster.stopBrick(0, false)
  cluster.brick(1).disk.enter()
  expect(unlinkat(AT_FDCWD, `${cluster.brick(1).path}/f`)).toBe(0)
  good(await rig.finish(one.rename(...places)))
  await cluster.startBrick(0)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('heals an open deleted file of which a stale replica has only the handle', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  await rig.pass(3000)
  cluster.brick(2).disk.enter()
  expect(unlinkat(AT_FDCWD, `${cluster.brick(2).path}/f`)).toBe(0)
  cluster.stopBrick(2, false)
  good(await rig.finish(one.writeFd(fd, 'new')))
  good(await rig.finish(one.unlink('/f')))
  await cluster.startBrick(2)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it.each(['two-sets', 'distributed-dispersed'])(
  'lists a migrated file on %s, whichever brick still has its linkto file',
  async shape => {
    for (const stale of [0, 1, 2]) {
      const volumeOptions = shape === 'two-sets' ? {} : { 'disperse.background-heals': '0' }
      const { rig, cluster, one, other } = await twoClients(shape, { volumeOptions })
      cluster.stopClient(cluster.healer, true)
      await rig.finish(one.write('/f', 'old'))
      const away = rootOf(cluster.brick(0)).entries.has('f') ? 3 : 0
      let name = 'f'
      for (let count = 0; !rootOf(cluster.brick(away)).entries.has(name); count++)
        good(await rig.finish(one.rename(`/${name}`, `/${(name = `g${count}`)}`)))
      await rig.pass(5000)
      cluster.network.set('client-0', `brick-${away + stale}`, 'cut')
      await rig.pass(3000)
      good(await rig.finish(one.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') })))
      await rig.pass(3000)
      expect(await rig.finish(other.names('/'))).toEqual([name])
    }
  },
)

it('keeps a renamed file reachable after a link to its new name has failed on a full brick', async () => {
  const { rig, cluster, one, other } = await twoClients('distribute', { sets: 2 })
  await rig.finish(one.write('/f', 'old'))
  const oldloc = await rig.finish(other.loc('/f'))
  const home = rootOf(cluster.brick(0)).entries.has('f') ? 0 : 1
  const { entries } = rootOf(cluster.brick(1 - home))
  let name = 'f'
  for (let count = 0; !entries.has(name); count++)
    good(await rig.finish(one.rename(`/${name}`, `/${(name = `g${count}`)}`)))
  cluster.brick(home).disk.troubles.full = true
  await rig.pass(10_000)
  const newloc = await rig.finish(other.free(`/${name}`))
  expect(errnoOf(await rig.finish(other.top.link(other.ctx, { oldloc, newloc })))).toBe(
    Errno.ENOSPC,
  )
  expect(entries.has(name)).toBe(true)
})

it('repeats a write that two replicas have lost while it waited for the third', async () => {
  const volumeOptions = { 'performance.write-behind': 'off' }
  const timeouts = { 'ping-timeout': '42', 'failover-timeout': '0' }
  const { rig, cluster, one } = await twoClients('replica-3', { volumeOptions, timeouts })
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  good(await rig.finish(one.writeFd(fd, 'old')))
  good(await rig.finish(one.top.fsync(one.ctx, { fd, datasync: false })))
  cluster.network.hold('client-0', 'brick-2')
  const written = one.writeFd(fd, 'new')
  await rig.pass(20)
  for (const index of [0, 1]) chooseLosses(cluster.brick(index).disk.files, LOSE_ALL)
  for (const index of [0, 1]) cluster.stopBrick(index, true)
  for (const index of [0, 1]) await cluster.startBrick(index)
  // A request reveals that the old connections are dead.
  for (const index of [0, 1]) void one.graph.xlator(cluster.childName(index)).fstat(one.ctx, { fd })
  good(await rig.finish(written))
  good(await rig.finish(one.top.fsync(one.ctx, { fd, datasync: false })))
  await rig.blackout()
  for (const index of [0, 1])
    expect(String(rootOf(cluster.brick(index)).child('f').content.cached.bytes())).toBe('new')
})

it('reports a write that both data bricks have lost while it waited for the arbiter', async () => {
  const volumeOptions = { 'performance.write-behind': 'off' }
  const timeouts = { 'ping-timeout': '42', 'failover-timeout': '0' }
  const { rig, cluster, one } = await twoClients('arbiter', { volumeOptions, timeouts })
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  good(await rig.finish(one.writeFd(fd, 'old')))
  good(await rig.finish(one.top.fsync(one.ctx, { fd, datasync: false })))
  cluster.network.set('client-0', 'brick-2', 'silent')
  const written = one.writeFd(fd, 'new')
  await rig.pass(20)
  for (const index of [0, 1]) chooseLosses(cluster.brick(index).disk.files, LOSE_ALL)
  for (const index of [0, 1]) cluster.stopBrick(index, true)
  for (const index of [0, 1]) await cluster.startBrick(index)
  // A request reveals that the old connections are dead.
  for (const index of [0, 1]) void one.graph.xlator(cluster.childName(index)).fstat(one.ctx, { fd })
  await rig.pass(3000)
  cluster.network.set('client-0', 'brick-2', 'good')
  good(await rig.finish(written))
  expect(errnoOf(await rig.finish(one.top.fsync(one.ctx, { fd, datasync: false })))).toBe(Errno.EIO)
})

it('keeps a dispersed file intact while a full brick prevents the recovery of a zerofill', async () => {
  const { rig, cluster, one } = await twoClients('dispersed-crash', {
    setSize: 3,
    disperse: { redundancy: 1, undoLog: 'sync' },
    fileSystem: 'btrfs',
    volumeOptions: { 'performance.write-behind': 'off' },
    options: { 'absent-brick-timeout': '0' },
  })
  const old = 'old.'.repeat(1024)
  await rig.finish(one.write('/f', old))
  const fd = await rig.finish(one.open('/f'))
  cluster.stopBrick(0, false)
  await rig.pass(10_000)
  good(await rig.finish(one.writeFd(fd, 'old.')))
  good(await rig.finish(one.top.fsync(one.ctx, { fd, datasync: false })))
  cluster.brick(2).disk.troubles.full = true
  const calls = [
    () => one.top.zerofill(one.ctx, { fd, offset: 0, length: 1024 }),
    () => one.top.readv(one.ctx, { fd, offset: 0, size: 1024, flags: 0 }),
    () => one.writeFd(fd, 'new', 3000),
  ]
  for (const call of calls) expect.soft((await rig.finish(call())).ok).toBe(false)
  cluster.brick(2).disk.troubles.full = false
  await rig.pass(10_000)
  expect(await rig.finish(one.read('/f'))).toBe('\0'.repeat(1024) + old.slice(1024))
})
