/** Further directed tests of the faults that random seeds have found. */

import { Volume } from '@ashlar/client'
import {
  ANONYMOUS_INODE_PREFIX,
  Dict,
  EntrylkCommand,
  EntrylkType,
  entryLoc,
  Errno,
  gfidFromBytes,
  gfidText,
  Iatt,
  inodeLoc,
  LINKTO_KEY,
  LockCommand,
  LockType,
  OpenFlag,
  S_IFDIR,
  SetAttr,
  SpecialPid,
  Xattrop,
} from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { AT_FDCWD, lsetxattr, mkdirSync, unlinkat, writeFileSync } from '@ashlar/sys/model'
import { rebalancerOf } from '@ashlar/xlators'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan } from '../../plan.ts'
import { differences, heldLocks, rootOf, treeOf } from '../../stored.ts'

async function twoClients(shape: string, wishes = {}) {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape }), clients: 2, ...wishes })
  return { rig, cluster: rig.cluster, one: rig.client(0).volume, other: rig.client(1).volume }
}

it('releases the locks on a brick that has failed one health check', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  await rig.pass(29_500)
  await rig.finish(one.write('/f', 'old'))
  const { troubles } = cluster.brick(2).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  await rig.pass(1000)
  expect(cluster.reaches(rig.client(0), 2)).toBe(false)
  troubles.errors = undefined
  await rig.pass(10_000)
  good(await rig.finish(other.writeFd(await rig.finish(other.open('/f')), 'new')))
})

it('heals a dispersed entry that one brick has without a gfid', async () => {
  const { rig, cluster, one } = await twoClients('dispersed')
  writeFileSync(`${cluster.brick(0).path}/f`, '')
  cluster.stopBrick(0, false)
  await rig.finish(one.write('/f', 'new'))
  await cluster.startBrick(0)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('heals a file whose dirty mark has survived a power failure on btrfs without its index entry', async () => {
  const { rig, cluster, one } = await twoClients('replica-3', { fileSystem: 'btrfs' })
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(10_000)
  for (const { path, disk } of cluster.bricks) {
    lsetxattr(`${path}/f`, 'trusted.afr.dirty', Buffer.from('000000010000000000000000', 'hex'))
    disk.files.syncAll()
  }
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('heals an open unlinked file that gets a name again', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  const { gfid } = await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  cluster.stopBrick(0, false)
  good(await rig.finish(one.writeFd(fd, 'new')))
  good(await rig.finish(one.unlink('/f')))
  await cluster.startBrick(0)
  await rig.pass()
  const xdata = new Dict().setGfid('gfid-req', gfid).setInt('glusterfs-internal-fop', 1)
  good(await rig.finish(one.mknod('/f', 0o100644, xdata)))
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

// Found by simulation (seed 4233788).
it('heals an unlinked file that one brick has kept through a restart, when it gets a name again', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  const { gfid } = await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  good(await rig.finish(one.unlink('/f')))
  cluster.stopBrick(0, false)
  good(await rig.finish(one.writeFd(fd, 'new')))
  await rig.pass(5000)
  cluster.stopBrick(1, false)
  fd.unref()
  await rig.pass(5000)
  for (const index of [0, 1]) await cluster.startBrick(index)
  await rig.pass()
  const xdata = new Dict().setGfid('gfid-req', gfid).setInt('glusterfs-internal-fop', 1)
  good(await rig.finish(one.mknod('/f', 0o100644, xdata)))
  await rig.pass(700_000)
  expect(differences(cluster)).toEqual([])
})

it('shows an acknowledged write in the first lookup of another link', async () => {
  const { rig, one, other } = await twoClients('replica-3', { volumeOptions: {} })
  await rig.finish(one.write('/f', 'old'))
  const fds = await rig.finish(Promise.all([one.open('/f'), other.open('/f')]))
  good(await rig.finish(other.link('/f', '/g')))
  await rig.pass(3000)
  // Its lock delays the next write.
  good(await rig.finish(other.writeFd(fds[1], 'new')))
  await rig.pass(20)
  good(await rig.finish(one.writeFd(fds[0], 'longer')))
  expect(good(await rig.finish(one.lookup('/g'))).stat.size).toBe(6)
})

it('lets no notification hide an acknowledged write', async () => {
  const volumeOptions = {
    'features.cache-invalidation': 'on',
    'performance.cache-invalidation': 'on',
  }
  const { rig, cluster, one, other } = await twoClients('distribute', { volumeOptions })
  await rig.finish(one.write('/f', 'old'))
  const fds = await rig.finish(Promise.all([one.open('/f'), other.open('/f')]))
  await rig.pass(3000)
  const setLinks = state =>
    cluster.bricks.forEach(({ name }) => cluster.network.set('client-0', name, state))
  setLinks('silent')
  good(await rig.finish(one.writeFd(fds[0], 'longer')))
  good(await rig.finish(other.top.ftruncate(other.ctx, { fd: fds[1], offset: 4 })))
  setLinks('good')
  await rig.pass(50)
  expect(good(await rig.finish(one.top.fstat(one.ctx, { fd: fds[0] }))).stat.size).toBe(6)
})

it('caches no name from a lookup that has overlapped its rename', async () => {
  for (let ms = 0; ms < 6; ms += 0.5) {
    const { rig, one } = await twoClients('distribute', { volumeOptions: {} })
    good(await rig.finish(one.mkdir('/p')))
    await rig.pass(2000)
    const places = await rig.finish(Promise.all([one.present('/p'), one.present('/q')]))
    const renamed = one.rename(...places)
    await rig.pass(ms)
    await rig.finish(Promise.all([renamed, one.top.lookup(one.ctx, { loc: places[0] })]))
    expect((await rig.finish(one.top.lookup(one.ctx, { loc: places[0] }))).ok).toBe(false)
  }
})

/** Brick 1 has missed a change of `/f`, and brick 0 is down. */
async function withStaleBrick(shape: string, change, volumeOptions = makePlan(1).volumeOptions) {
  const { rig, cluster, one, other } = await twoClients(shape, {
    setSize: 3,
    volumeOptions: { ...volumeOptions, 'cluster.absent-brick-timeout': '5' },
    ...(shape === 'dispersed' && { disperse: { redundancy: 1, undoLog: 'on' } }),
  })
  await rig.finish(one.write('/f', 'older'))
  const fd = await rig.finish(one.open('/f'))
  await rig.pass(3000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(1, false)
  good(await rig.finish(change(one, fd)))
  await cluster.startBrick(1)
  await rig.pass(10_000)
  cluster.stopBrick(0, false)
  await rig.pass(100)
  return rig.finish(other.lookup('/f'))
}

it("takes a sharded file's size from the arbiter if the only other replica is stale", async () => {
  const volumeOptions = { ...makePlan(1).volumeOptions, 'features.shard': 'on' }
  const extend = (volume, fd) => volume.writeFd(fd, 'new', 3000)
  expect(good(await withStaleBrick('arbiter', extend, volumeOptions)).stat.size).toBe(3003)
})

it.each(['arbiter', 'dispersed'])(
  'guesses no size on %s while the brick that knows it is down',
  async shape => {
    const cut = (volume, fd) => volume.top.ftruncate(volume.ctx, { fd, offset: 2 })
    expect((await withStaleBrick(shape, cut)).ok).toBe(false)
  },
)

it('moves a file that the library opens during a graph switch', async () => {
  const { rig, cluster } = await twoClients('distribute')
  const library = new Volume({ session: rig.client(0).process.session, disconnect: async () => {} })
  const { top } = rig.client(0).process.graph
  const { create } = top
  top.create = (ctx, args) => cluster.timeline.sleep(500).then(() => create(ctx, args))
  const opened = library.open('/f', 'w+')
  cluster.publish(withOptions(cluster.definition, { 'performance.quick-read': 'on' }))
  await rig.finish(cluster.update(rig.client(0)))
  await rig.finish((await opened).writeFile('new'))
  expect(await rig.finish(library.readFile('/f', 'utf8'))).toBe('new')
})

it('keeps the layout of a directory whose rmdir fails', async () => {
  const { rig, cluster, one } = await twoClients('distribute')
  const layouts = name =>
    cluster.bricks.map(each => rootOf(each).child(name).xattrs.get('trusted.glusterfs.dht'))
  for (const name of 'abcdef') {
    good(await rig.finish(one.mkdir(`/${name}.tmp`)))
    await rig.finish(one.write(`/${name}.tmp/f`, 'old'))
    good(await rig.finish(one.rename(`/${name}.tmp`, `/${name}`)))
    const before = layouts(name)
    expect(errnoOf(await rig.finish(one.rmdir(`/${name}`)))).toBe(Errno.ENOTEMPTY)
    expect(layouts(name)).toEqual(before)
  }
})

it('revokes the lock of a vanished client that blocks a heal, behind which a lookup waits', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopBrick(0, false)
  good(await rig.finish(other.mkdir('/p')))
  await rig.pass(3000)
  const lock = { loc: await one.loc('/'), domain: 'gv0-replicate-0', name: 'a' }
  const request = { ...lock, command: EntrylkCommand.LOCK, type: EntrylkType.WRLCK }
  good(await rig.finish(one.graph.xlator('gv0-client-1').entrylk(one.ctx, request)))
  cluster.stopClient(rig.client(0), false)
  await cluster.startBrick(0)
  await rig.pass(4000)
  const began = cluster.timeline.now
  good(await rig.finish(other.lookup('/p')))
  expect(cluster.timeline.now - began).toBeLessThan(5000)
})

it('removes a directory that a heal has put aside on a full disk, and created again', async () => {
  const { rig, cluster, one } = await twoClients('replica-3', { options: { 'heal-timeout': '60' } })
  for (const path of ['/p', '/q', '/p/d', '/q/e']) good(await rig.finish(one.mkdir(path)))
  for (const path of ['/p/d/f', '/q/e/f']) await rig.finish(one.write(path, 'old'))
  const brick = cluster.brick(1)
  cluster.stopBrick(brick, false)
  good(await rig.finish(one.rename('/p/d', '/q/d')))
  good(await rig.finish(one.rename('/q/e', '/p/e')))
  const isAside = () => [...treeOf(brick).keys()].some(path => /anonymous-inode[^/]*\//.test(path))
  const fillWhenAside = () =>
    isAside() ? (brick.disk.troubles.full = true) : brick.disk.trap(0, fillWhenAside)
  await cluster.startBrick(brick)
  brick.disk.trap(0, fillWhenAside)
  await rig.pass(10_000)
  expect(brick.disk.troubles.full).toBe(true)
  brick.disk.troubles.full = false
  await rig.pass(200_000)
  expect(differences(cluster)).toEqual([])
})

it('links no name to an open file that was deleted', async () => {
  const { rig, one, other } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  const locs = { oldloc: inodeLoc(fd.inode), newloc: await rig.finish(one.free('/g')) }
  good(await rig.finish(other.unlink('/f')))
  expect(errnoOf(await rig.finish(one.top.link(one.ctx, locs)))).toBe(Errno.ENOENT)
})

it.each([
  ['replica-3', { 'features.shard': 'on' }],
  ['striped', {}],
])(
  "appends to %s %o after another client's append that a replica has missed",
  async (shape, features) => {
    const volumeOptions = { ...makePlan(1).volumeOptions, ...features }
    const wishes = { volumeOptions, arbiter: false, options: { 'read-hash-mode': '0' } }
    const { rig, cluster, one, other } = await twoClients(shape, wishes)
    await rig.finish(one.write('/f', 'a'))
    const open = volume => volume.open('/f', OpenFlag.RDWR | OpenFlag.APPEND)
    const fds = await rig.finish(Promise.all([one, other].map(open)))
    cluster.stopClient(cluster.healer, true)
    cluster.network.set('client-0', 'brick-0', 'cut')
    await rig.pass(3000)
    for (let poll = 0; poll < 2; poll++)
      await rig.finish(other.top.fstat(other.ctx, { fd: fds[1] }))
    good(await rig.finish(one.writeFd(fds[0], 'b')))
    good(await rig.finish(other.writeFd(fds[1], 'c')))
    await rig.pass(3000)
    expect(await rig.finish(one.read('/f'))).toBe('abc')
  },
)

it('removes an index entry whose first removal a failing disk has refused', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  const [brick] = cluster.bricks
  cluster.stopBrick(2, false)
  good(await rig.finish(one.writeFd(fd, 'new')))
  const child = one.graph.xlator('gv0-client-0')
  const key = 'glusterfs.xattrop_index_gfid'
  const { dict } = good(
    await rig.finish(child.getxattr(one.ctx, { loc: await one.loc('/'), name: key })),
  )
  const { inodes } = one.graph
  const view = inodes.link(inodes.create(), {
    gfid: gfidFromBytes(dict.getBytes(key)),
    type: S_IFDIR,
  })
  const loc = entryLoc(view, gfidText(fd.inode.gfid), inodes.create())
  brick.disk.troubles.errors = { accesses: ['change'], errno: Errno.EIO, chance: 1 }
  expect(errnoOf(await rig.finish(child.unlink(one.ctx, { loc, xflags: 0 })))).toBe(Errno.EIO)
  brick.disk.troubles.errors = undefined
  await cluster.startBrick(2)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it("does not write to a stale replica's older file of the same name", async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  const loc = await rig.finish(one.free('/f'))
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  good(await rig.finish(one.rename('/f', '/g')))
  await cluster.startBrick(0)
  await rig.pass(5000)
  const { fd } = await rig.finish(one.create(loc))
  good(await rig.finish(one.writeFd(fd, 'longer')))
  expect(treeOf(cluster.brick(0)).get('/f').content.cached.size).toBe(3)
})

it.each([3, 2])(
  'reports a missing xattr that a change in progress has set on one of %i replicas',
  async up => {
    const { rig, cluster, one, other } = await twoClients('replica-3')
    await rig.finish(one.write('/f', 'old'))
    if (up === 2) cluster.stopBrick(0, false)
    await rig.pass(4000)
    const dict = new Dict().setString('user.a', 'b')
    const change = { loc: await rig.finish(other.loc('/f')), dict, flags: 0 }
    good(await rig.finish(other.graph.xlator('gv0-client-2').setxattr(other.ctx, change)))
    const removal = { loc: await rig.finish(one.loc('/f')), name: 'user.a' }
    expect(errnoOf(await rig.finish(one.top.removexattr(one.ctx, removal)))).toBe(Errno.ENODATA)
  },
)

it('leaves a dispersed directory clean that is created again with its gfid', async () => {
  const { rig, cluster, one } = await twoClients('dispersed', { options: {} })
  const { stat } = good(await rig.finish(one.mkdir('/d')))
  good(await rig.finish(one.mkdir('/d/e')))
  for (const path of ['/d/e', '/d']) good(await rig.finish(one.rmdir(path)))
  const loc = await rig.finish(one.free('/d'))
  const xdata = new Dict().setGfid('gfid-req', stat.gfid)
  good(await rig.finish(one.top.mkdir(one.ctx, { loc, mode: 0o755, umask: 0, xdata })))
  await rig.pass(5000)
  expect(differences(cluster)).toEqual([])
})

it('caches no size from a read that has overtaken a write to another range', async () => {
  const { rig, one } = await twoClients('replica-3', { volumeOptions: {} })
  const { fd } = await rig.finish(one.create('/f'))
  good(await rig.finish(one.writeFd(fd, 'new')))
  good(await rig.finish(one.top.readv(one.ctx, { fd, offset: 100, size: 1, flags: 0 })))
  expect(good(await rig.finish(one.top.fstat(one.ctx, { fd }))).stat.size).toBe(3)
})

it('removes a file that a heal has put aside if another replica has only its handle', async () => {
  const { rig, cluster, one } = await twoClients('replica-5')
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  const loc = await rig.finish(one.free('/f'))
  cluster.stopBrick(0, false)
  unlinkat(AT_FDCWD, `${cluster.brick(1).path}/f`)
  good(await rig.finish(one.top.unlink(one.ctx, { loc, xflags: 0 })))
  await cluster.startBrick(0)
  await rig.pass(200_000)
  expect(differences(cluster)).toEqual([])
})

it.each([3, 2])(
  'reports a file as deleted that an unlink in progress has left on one of %i replicas',
  async up => {
    const { rig, cluster, one, other } = await twoClients('replica-3')
    await rig.finish(one.write('/f', 'old'))
    const [loc, entry] = await rig.finish(Promise.all([one.loc('/f'), other.free('/f')]))
    cluster.stopBrick(2, false)
    await rig.pass(4000)
    if (up === 3) await cluster.startBrick(2)
    await rig.pass(4000)
    const unlinkOn = index =>
      other.graph.xlator(`gv0-client-${index}`).unlink(other.ctx, { loc: entry, xflags: 0 })
    // Its cached state is void after a brick's return, and so is the knowledge that the set is in sync.
    cluster.network.set('client-0', 'brick-1', 'cut')
    cluster.network.set('client-0', 'brick-1', 'good')
    await rig.pass(4000)
    for (let index = 1; index < up; index++) good(await rig.finish(unlinkOn(index)))
    const found = one.top.access(one.ctx, { loc, mask: 4 })
    await rig.pass(8)
    good(await rig.finish(unlinkOn(0)))
    expect([0, Errno.ENOENT, Errno.ESTALE]).toContain(errnoOf(await rig.finish(found)))
  },
)

it('heals the xattrs of a directory that an earlier power failure has left without a gfid', async () => {
  const { rig, cluster, one } = await twoClients('replica-3', {
    options: { 'granular-entry-heal': 'no' },
  })
  const brick = cluster.brick(0)
  good(await rig.finish(one.mkdir('/d')))
  const directory = rootOf(brick).child('d')
  const handle = gfidText(gfidFromBytes(directory.xattrs.get('trusted.gfid')))
  unlinkat(
    AT_FDCWD,
    `${brick.path}/.glusterfs/${handle.slice(0, 2)}/${handle.slice(2, 4)}/${handle}`,
  )
  for (const name of [...directory.xattrs.keys()])
    brick.disk.files.setXattr(directory, name, undefined)
  brick.disk.files.setXattr(
    rootOf(brick).child('.glusterfs').child('changing-name'),
    'trusted.ashlar.entry',
    undefined,
  )
  cluster.stopBrick(brick, false)
  await rig.finish(one.write('/f', 'new'))
  await cluster.startBrick(brick)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('creates shards after a power failure has taken their directory from a subvolume', async () => {
  const volumeOptions = { ...makePlan(1).volumeOptions, 'features.shard': 'on' }
  const { rig, cluster, one } = await twoClients('distribute', { volumeOptions })
  const { fd } = await rig.finish(one.create('/f'))
  good(await rig.finish(one.writeFd(fd, 'old', 3000)))
  const brick = cluster.bricks.find(each => rootOf(each).child('.shard').entries.size === 0)
  const handle = gfidText(gfidFromBytes(rootOf(brick).child('.shard').xattrs.get('trusted.gfid')))
  unlinkat(
    AT_FDCWD,
    `${brick.path}/.glusterfs/${handle.slice(0, 2)}/${handle.slice(2, 4)}/${handle}`,
  )
  brick.disk.files.setEntries([{ parent: rootOf(brick), name: '.shard' }, undefined])
  cluster.stopBrick(brick, false)
  const { volume } = await cluster.addClient()
  await rig.pass(1000)
  await rig.finish(volume.read('/f').catch(() => {}))
  await cluster.startBrick(brick)
  await rig.pass(5000)
  good(await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'n'.repeat(20_000))))
})

it('reports a file as deleted whose last descriptors are closed during a change of its mode', async () => {
  for (let ms = 0; ms < 4; ms += 0.25) {
    const { rig, cluster, one, other } = await twoClients('replica-3')
    await rig.finish(one.write('/f', 'old'))
    const loc = inodeLoc((await rig.finish(one.loc('/f'))).inode)
    const { inode } = await rig.finish(other.loc('/f'))
    const fds = [0, 2].map(() => other.graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 1 }))
    for (const [at, fd] of fds.entries()) {
      const child = other.graph.xlator(cluster.childName(2 * at))
      good(
        await rig.finish(
          child.open(other.ctx, { loc: inodeLoc(inode), fd: fd.bind(), flags: fd.flags }),
        ),
      )
    }
    good(await rig.finish(other.unlink('/f')))
    const stat = Object.assign(new Iatt(), { mode: 0o600 })
    const changed = one.top.setattr(one.ctx, { loc, stat, valid: SetAttr.MODE })
    await rig.pass(ms)
    fds[1].unref()
    expect([0, Errno.ESTALE]).toContain(errnoOf(await rig.finish(changed)))
  }
})

it("caches no other file's attributes from a rename whose source was replaced", async () => {
  const { rig, one, other } = await twoClients('replica-3', { volumeOptions: {} })
  await rig.finish(one.write('/f', 'old'))
  const places = await rig.finish(Promise.all([one.present('/f'), one.present('/g')]))
  good(await rig.finish(other.rename('/f', '/h')))
  await rig.finish(other.write('/f', 'longer'))
  good(await rig.finish(one.rename(...places)))
  const loc = inodeLoc(places[0].inode)
  expect(good(await rig.finish(one.top.stat(one.ctx, { loc }))).stat.size).toBe(3)
})

it('heals a file whose index entry a full disk has refused', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  await rig.pass(3000)
  const dict = new Dict().setBytes(
    'trusted.afr.gv0-client-2',
    Buffer.from('000000010000000000000000', 'hex'),
  )
  const { troubles } = cluster.brick(0).disk
  lsetxattr(`${cluster.brick(0).path}/f`, 'trusted.afr.gv0-client-2', Buffer.alloc(12))
  troubles.full = true
  const blame = { loc: inodeLoc(fd.inode), op: Xattrop.ADD_ARRAY, dict }
  good(await rig.finish(one.graph.xlator('gv0-client-0').xattrop(one.ctx, blame)))
  await rig.pass(7000)
  troubles.full = false
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('finds no entry in a removed directory that a stale replica still has', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  good(await rig.finish(one.mkdir('/d')))
  await rig.finish(one.write('/d/f', 'old'))
  const loc = await rig.finish(one.free('/d/f'))
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(2, false)
  good(await rig.finish(other.unlink('/d/f')))
  good(await rig.finish(other.rmdir('/d')))
  await cluster.startBrick(2)
  await rig.pass(5000)
  expect(errnoOf(await rig.finish(one.top.lookup(one.ctx, { loc })))).toBe(Errno.ESTALE)
})

it('hides the marks of an open file that was deleted during its migration', async () => {
  const { rig, cluster, one } = await twoClients('distribute')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  const index = cluster.bricks.findIndex(each => rootOf(each).entries.has('f'))
  const file = rootOf(cluster.brick(index)).child('f')
  good(await rig.finish(one.unlink('/f')))
  file.xattrs.set(LINKTO_KEY, Buffer.from(`${cluster.childName(Number(index === 0))}\0`))
  file.mode |= 0o3000
  expect(good(await rig.finish(one.top.fstat(one.ctx, { fd }))).stat.mode & 0o7000).toBe(0)
})

it('keeps a dispersed file whose rename is interrupted while a brick has missed its creation', async () => {
  const wishes = { setSize: 3, disperse: { redundancy: 1, undoLog: 'sync' } }
  const { rig, cluster, one, other } = await twoClients('dispersed', wishes)
  await rig.finish(one.write('/first', 'old'))
  await rig.pass(3000)
  cluster.stopBrick(2, false)
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  const [oldloc, newloc] = await rig.finish(Promise.all([one.present('/f'), one.free('/g')]))
  good(await rig.finish(one.graph.xlator('gv0-client-0').rename(one.ctx, { oldloc, newloc })))
  await cluster.startBrick(2)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(other.read('/f').catch(() => other.read('/g')))).toBe('old')
})

it('stats an open file on a single subvolume that was deleted before any lookup of it', async () => {
  const { rig, one, other } = await twoClients('replica-3')
  await rig.finish(other.write('/f', 'old'))
  // As a listing links it.
  const { inodes } = one.graph
  const inode = inodes.link(inodes.create(), good(await rig.finish(other.lookup('/f'))).stat)
  const fd = one.graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 1 }).bind()
  good(await rig.finish(one.top.open(one.ctx, { loc: inodeLoc(inode), fd, flags: fd.flags })))
  good(await rig.finish(other.unlink('/f')))
  expect(good(await rig.finish(one.top.fstat(one.ctx, { fd }))).stat.size).toBe(3)
})

it('migrates the xattrs to every replica of a set on which one has the earlier copy open', async () => {
  const { rig, cluster, one, other } = await twoClients('two-sets', {
    arbiter: false,
    options: { 'read-hash-mode': '0' },
  })
  await rig.finish(one.write('/f', 'old'))
  good(await rig.finish(one.setxattr('/f', { 'user.a': Buffer.from('b') })))
  const isHome = name => rootOf(cluster.brick(home)).child(name) !== undefined
  const home = rootOf(cluster.brick(0)).entries.has('f') ? 0 : 3
  const loc = inodeLoc(await rig.finish(other.inode('/f')))
  const fd = other.graph.openFd(loc.inode, { flags: OpenFlag.RDWR, pid: 1 }).bind()
  good(
    await rig.finish(
      other.graph.xlator(cluster.childName(home)).open(other.ctx, { loc, fd, flags: fd.flags }),
    ),
  )
  const moveTo = async (from, to) => {
    good(await rig.finish(one.rename(`/${from}`, `/${to}`)))
    await rig.finish(one.setxattr(`/${to}`, { [MIGRATE_DATA]: Buffer.from('force') }))
  }
  let name = 'f'
  for (let count = 0; isHome(name); count++) await moveTo(name, (name = `g${count}`))
  await moveTo(name, 'f')
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it.each(['before', 'after'])(
  'keeps a chmod that comes just %s the first step of marking a file for migration',
  async when => {
    const { rig, cluster, one, other } = await twoClients('distribute', { sets: 2 })
    const { timeline, bricks } = cluster
    await rig.finish(one.write('/f', 'old'))
    const source = bricks.findIndex(brick => rootOf(brick).entries.has('f'))
    const file = rootOf(bricks[source]).child('f')
    let name = 'f'
    for (let count = 0; !rootOf(bricks[1 - source]).entries.has(name); count++)
      good(await rig.finish(one.rename(`/${name}`, `/${(name = `g${count}`)}`)))
    await rig.finish(other.lookup(`/${name}`))
    const copy = rootOf(bricks[1 - source]).child(name)
    const migration = one.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') })
    const isDue = () =>
      when === 'after'
        ? file.xattrs.has('trusted.ashlar.migration.mode')
        : copy.content.cached.size > 0
    expect(await timeline.run(timeline.now + 10_000, isDue)).toBe(true)
    rig.client(0).pausedUntil = timeline.now + 200
    good(await rig.finish(other.setattr(`/${name}`, SetAttr.MODE, { mode: 0o600 })))
    const isUndone = () => file.links > 0 && (file.mode & 0o777) === 0o644
    expect(await timeline.run(timeline.now + 10_000, isUndone)).toBe(false)
    await rig.finish(migration)
    expect((await rig.finish(other.stat(`/${name}`))).mode & 0o7777).toBe(0o600)
  },
)

it('releases the lock of a vanished client on all replicas within the same 10 s', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  const lock = async (volume, command) => {
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'a' }
    const request = { loc: await volume.loc('/'), domain: 'gv0-shard', command, flock }
    return volume.top.inodelk(volume.ctx, request)
  }
  good(await rig.finish(lock(one, LockCommand.SETLK)))
  cluster.stopClient(rig.client(0), false)
  const began = cluster.timeline.now
  good(await rig.finish(lock(other, LockCommand.SETLKW)))
  expect(cluster.timeline.now - began).toBeLessThan(15_000)
})

it.each([0, 1])(
  "undoes no change of the root's mode that has succeeded while subvolume %i was down",
  async absent => {
    const { rig, cluster, one, other } = await twoClients('distribute', { sets: 2 })
    const request = { loc: await rig.finish(other.free('/d')), mode: 0o755, umask: 0 }
    await rig.finish(one.stat('/'))
    cluster.network.set('client-0', `brick-${absent}`, 'cut')
    await rig.pass(100)
    const changed = await rig.finish(one.setattr('/', SetAttr.MODE, { mode: 0o700 }))
    expect(changed.ok || changed.errno).toBe(absent === 0 ? Errno.ENOTCONN : true)
    await rig.pass(100)
    // The subvolume that has missed the change gets the later ctime.
    const ctx = { ...other.ctx, time: rig.client(1).process.env.clock.wall() }
    const stale = other.graph.xlator(`gv0-client-${absent}`)
    good(await rig.finish(stale.mkdir(ctx, { ...request, xdata: other.fresh() })))
    const mode = changed.ok ? 0o40700 : 0o40755
    expect((await rig.finish(other.stat('/'))).mode).toBe(mode)
    expect(cluster.bricks.map(brick => rootOf(brick).mode)).toEqual([mode, mode])
  },
)

it("keeps the root's mode and owner when its subvolumes miss one change each", async () => {
  const { rig, cluster, one } = await twoClients('distribute', { sets: 2 })
  await rig.finish(one.stat('/'))
  cluster.stopBrick(1, false)
  await rig.pass(100)
  good(await rig.finish(one.setattr('/', SetAttr.MODE, { mode: 0o700 })))
  cluster.stopBrick(0, false)
  await cluster.startBrick(1)
  await rig.pass(5000)
  const chown = await rig.finish(one.setattr('/', SetAttr.UID, { uid: 7 }))
  await cluster.startBrick(0)
  await rig.pass(5000)
  expect(await rig.finish(one.stat('/'))).toMatchObject({ mode: 0o40700, uid: chown.ok ? 7 : 0 })
})

it('keeps a directory usable whose rename meets a full disk', async () => {
  const { rig, cluster, one, other } = await twoClients('distribute', { sets: 1 })
  good(await rig.finish(one.mkdir('/old')))
  await rig.finish(one.write('/old/f', 'kept'))
  cluster.brick(0).disk.troubles.full = true
  expect(errnoOf(await rig.finish(one.rename('/old', '/new')))).toBe(Errno.ENOSPC)
  expect(await rig.finish(other.read('/old/f'))).toBe('kept')
})

it('heals a file that a failing disk has let a batch neither finish nor remove', async () => {
  const { rig, cluster, one } = await twoClients('dispersed', { fileSystem: 'xfs' })
  cluster.stopBrick(0, false)
  await rig.pass(5000)
  await rig.finish(one.write('/f', 'new'))
  await rig.pass(5000)
  const brick = cluster.brick(0)
  const hasData = () =>
    rootOf(brick).entries.has('f') && rootOf(brick).child('f').content.cached.size > 0
  // The file's chown fails, and then its unlink.
  let failures = 2
  brick.disk.troubles.errors = {
    accesses: ['change'],
    errno: Errno.EIO,
    get chance() {
      return Number(hasData() && failures-- > 0)
    },
  }
  await cluster.startBrick(0)
  await rig.pass()
  expect(failures).toBeLessThanOrEqual(0)
  expect(differences(cluster)).toEqual([])
})

it('keeps the dirty mark on a brick whose disk fails halfway through a post-op', async () => {
  const { rig, cluster, one } = await twoClients('dispersed', { fileSystem: 'xfs' })
  const brick = cluster.brick(0)
  const [dirty, version] = ['trusted.ec.dirty', 'trusted.ec.version']
  const add = async (counters: Record<string, bigint>) => {
    const dict = new Dict()
    for (const [key, by] of Object.entries(counters)) {
      const operand = Buffer.alloc(16)
      operand.writeBigInt64BE(by)
      dict.setBytes(key, operand)
    }
    const args = { loc: await one.loc('/'), op: Xattrop.ADD_ARRAY64, dict }
    return one.graph.xlator('gv0-client-0').xattrop(one.ctx, args)
  }
  good(await rig.finish(add({ [dirty]: 1n })))
  const state = () => [dirty, version].map(key => rootOf(brick).xattrs.get(key)?.toString('hex'))
  const before = state()
  brick.disk.troubles.errors = {
    accesses: ['change'],
    errno: Errno.EIO,
    get chance() {
      return Number(state().join() !== before.join())
    },
  }
  expect(errnoOf(await rig.finish(add({ [dirty]: -1n, [version]: 1n })))).toBe(Errno.EIO)
  expect(state()[0]).toBe(before[0])
})

it('restores the lost handle of a file when a heal lists its directory', async () => {
  const { rig, cluster, one } = await twoClients('replica-3')
  const text = gfidText((await rig.finish(one.write('/f', ''))).gfid)
  await rig.pass(5000)
  const handle = `.glusterfs/${text.slice(0, 2)}/${text.slice(2, 4)}/${text}`
  expect(unlinkat(AT_FDCWD, `${cluster.brick(2).path}/${handle}`)).toBe(0)
  const fd = one.graph.anonymousFd(one.graph.inodes.root, 0)
  const request = { fd, offset: 0n, size: 65_536 }
  good(await rig.finish(one.graph.xlator('gv0-client-2').readdirp(one.ctx, request)))
  expect(differences(cluster)).toEqual([])
})

it('reports no file as missing while a subvolume that the rebalance has not finished is down', async () => {
  const volumeOptions = { 'cluster.lookup-optimize': 'on' }
  const { rig, cluster, one } = await twoClients('distribute', { sets: 1, volumeOptions })
  const paths = 'abcdefgh'.split('').map(name => `/d/${name}`)
  good(await rig.finish(one.mkdir('/d')))
  for (const path of paths) await rig.finish(one.write(path, 'old'))
  await rig.addSubvolume(cluster.clients)
  const rebalance = async (subvolume: number) => {
    const volfile = rebalanceVolfile(cluster.definition)
    const { process } = await cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
    await rig.pass(1000)
    const shares = [{ subvolume, part: 0, parts: 1 }]
    const job = { kind: 'rebalance', force: true, commitHash: 7, shares } as const
    await rig.finish(rebalancerOf(process.graph, job).run())
  }
  await rebalance(1)
  cluster.stopBrick(0, false)
  const { volume } = await cluster.addClient()
  await rig.pass(5000)
  for (const path of paths)
    expect(errnoOf(await rig.finish(volume.lookup(path)))).toBe(Errno.ENOTCONN)

  await cluster.startBrick(0)
  await rebalance(0)
  const layouts = cluster.bricks.map(brick =>
    rootOf(brick).child('d').xattrs.get('trusted.glusterfs.dht'),
  )
  expect(layouts.map(layout => layout.readUInt32BE())).toEqual([7, 7])
})

it('heals a rename although a power failure has left the anonymous directory without a gfid', async () => {
  const { rig, cluster, one } = await twoClients('replica-3', { options: {} })
  good(await rig.finish(one.mkdir('/d')))
  await rig.finish(one.write('/f', 'old'))
  mkdirSync(`${cluster.brick(1).path}/${ANONYMOUS_INODE_PREFIX}-${cluster.definition.id}`)
  await rig.pass(10_000)
  cluster.stopBrick(1, false)
  good(await rig.finish(one.rename('/f', '/d/f')))
  await rig.pass(5000)
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it('fails with ESTALE on a deleted file that only a stale replica still has', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3', { volumeOptions: {} })
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(5000)
  const loc = await rig.finish(one.loc('/f'))
  cluster.stopBrick(2, false)
  good(await rig.finish(other.unlink('/f')))
  await cluster.startBrick(2)
  await rig.pass(10_000)
  const replicate = one.graph.xlator('gv0-replicate-0')
  expect(errnoOf(await rig.finish(replicate.stat(one.ctx, { loc })))).toBe(Errno.ESTALE)
})

it.each([0, 1, 2])(
  "shows a directory's new mode while its MDS is down, although subvolume %i has missed it",
  async stale => {
    const { rig, cluster, one } = await twoClients('distribute', { sets: 3 })
    const isMds = (index: number, name: string) =>
      rootOf(cluster.brick(index)).child(name).xattrs.has('trusted.glusterfs.dht.mds')
    let name = ''
    for (let count = 0; name === '' || isMds(stale, name); count++)
      good(await rig.finish(one.mkdir(`/${(name = `d${count}`)}`)))
    await rig.pass(2000)
    cluster.stopBrick(stale, false)
    await rig.pass(100)
    good(await rig.finish(one.setattr(`/${name}`, SetAttr.MODE, { mode: 0o700 })))
    cluster.stopBrick(
      [0, 1, 2].find(index => isMds(index, name)),
      false,
    )
    await cluster.startBrick(stale)
    const { volume } = await cluster.addClient()
    await rig.pass(5000)
    expect((await rig.finish(volume.stat(`/${name}`))).mode).toBe(0o40700)
  },
)

it("shows no migration's stub as the attributes of a deleted file", async () => {
  const { rig, cluster, one, other } = await twoClients('distribute', {
    sets: 2,
    volumeOptions: {},
  })
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(one.open('/f'))
  good(await rig.finish(one.writeFd(fd, 'new')))
  await rig.pass(2000)
  const target = cluster.bricks.find(brick => !rootOf(brick).entries.has('f'))
  let name = 'f'
  for (let count = 0; !rootOf(target).entries.has(name); count++)
    good(await rig.finish(other.rename(`/${name}`, `/${(name = `g${count}`)}`)))
  good(await rig.finish(other.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') })))
  good(await rig.finish(other.unlink(`/${name}`)))
  await rig.pass(2000)
  const { stat } = good(await rig.finish(one.top.stat(one.ctx, { loc: inodeLoc(fd.inode) })))
  expect([stat.mode & 0o7777, stat.size, stat.nlink]).toEqual([0o644, 3, 0])
})

it.each(['replica-3', 'dispersed'])(
  'heals a symbolic link that has migrated while a brick had its linkto file: %s',
  async shape => {
    const { rig, cluster, one } = await twoClients(shape, {
      sets: 2,
      setSize: 3,
      volumeOptions: {},
    })
    good(await rig.finish(one.symlink('/s', 'target')))
    const target = rootOf(cluster.brick(0)).entries.has('s') ? 3 : 0
    let name = 's'
    for (let count = 0; !rootOf(cluster.brick(target)).entries.has(name); count++)
      good(await rig.finish(one.rename(`/${name}`, `/${(name = `s${count}`)}`)))
    await rig.pass(5000)
    cluster.stopBrick(target + 2, false)
    const volfile = rebalanceVolfile(cluster.definition)
    const { process } = await cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
    await rig.pass(5000)
    const shares = [0, 1].map(subvolume => ({ subvolume, part: 0, parts: 1 }))
    const job = { kind: 'rebalance', force: true, commitHash: 7, shares } as const
    await rig.finish(rebalancerOf(process.graph, job).run())
    expect(rootOf(cluster.brick(3 - target)).entries.has(name)).toBe(false)
    await cluster.startBrick(target + 2)
    await rig.pass()
    expect(differences(cluster)).toEqual([])
  },
)

it("takes a file's mode from the arbiter if the remaining data brick has missed its change", async () => {
  const { rig, cluster, one, other } = await twoClients('arbiter')
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(other.open('/f'))
  await rig.pass(5000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  const [loc, wanted] = await rig.finish(Promise.all([one.present('/f'), one.stat('/f')]))
  wanted.mode = 0o100600
  good(await rig.finish(one.top.setattr(one.ctx, { loc, stat: wanted, valid: SetAttr.MODE })))
  await cluster.startBrick(0)
  await rig.pass(10_000)
  cluster.stopBrick(1, false)
  await rig.pass(2000)
  const { stat } = good(await rig.finish(other.top.fstat(other.ctx, { fd })))
  expect([stat.mode & 0o777, stat.size]).toEqual([0o600, 3])
})

it('keeps the mtime of a write when the arbiter is the source of a metadata heal', async () => {
  const { rig, cluster, one, other } = await twoClients('arbiter')
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(5000)
  const fd = await rig.finish(one.open('/f'))
  const { poststat } = good(await rig.finish(one.writeFd(fd, 'new')))
  await rig.pass(5000)
  const dict = new Dict()
  for (const index of [0, 1])
    dict.setBytes(`trusted.afr.${cluster.childName(index)}`, encodeCounters([0, 1, 0]))
  const args = { loc: inodeLoc(fd.inode), op: Xattrop.ADD_ARRAY, dict }
  good(await rig.finish(one.graph.xlator(cluster.childName(2)).xattrop(one.ctx, args)))
  cluster.stopClient(cluster.healer, true)
  await cluster.startHealer()
  await rig.pass(20_000)
  expect(differences(cluster)).toEqual([])
  expect((await rig.finish(other.stat('/f'))).mtime).toBe(poststat.mtime)
})

it('awaits a rename that has reached only the good replica of an arbiter set', async () => {
  const { rig, cluster, one, other } = await twoClients('arbiter')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  cluster.stopBrick(1, false)
  good(await rig.finish(one.writeFd(await rig.finish(one.open('/f')), 'new')))
  await cluster.startBrick(1)
  await rig.pass(10_000)
  const [oldloc, newloc] = await rig.finish(Promise.all([one.present('/f'), one.free('/g')]))
  const bricks = [0, 1, 2].map(index => one.graph.xlator(cluster.childName(index)))
  const lock = {
    domain: 'gv0-replicate-0',
    loc: inodeLoc(one.graph.inodes.root),
    name: 'f',
    type: EntrylkType.WRLCK,
  }
  const entrylk = async command => {
    for (const brick of bricks) good(await rig.finish(brick.entrylk(one.ctx, { ...lock, command })))
  }
  await entrylk(EntrylkCommand.LOCK)
  good(await rig.finish(bricks[0].rename(one.ctx, { oldloc, newloc })))
  const looking = other.lookup('/f')
  await rig.pass(100)
  for (const brick of bricks.slice(1))
    good(await rig.finish(brick.rename(one.ctx, { oldloc, newloc })))
  await entrylk(EntrylkCommand.UNLOCK)
  expect(errnoOf(await rig.finish(looking))).toBe(Errno.ENOENT)
})

it('takes no xattr of the root from a new brick while the old one is down', async () => {
  const { rig, cluster, one } = await twoClients('distribute', { sets: 1 })
  good(await rig.finish(one.setxattr('/', { 'user.mark': Buffer.from('kept') })))
  await rig.addSubvolume([])
  cluster.stopBrick(0, false)
  const { volume } = await cluster.addClient()
  await rig.pass(5000)
  expect(errnoOf(await rig.finish(volume.getxattr('/', 'user.mark')))).toBe(Errno.ENOTCONN)
})

it('unlocks a name where it was locked, although an earlier subvolume has come back', async () => {
  const { rig, cluster, one } = await twoClients('distribute', { sets: 2 })
  const lock = {
    domain: 'shard',
    loc: inodeLoc(one.graph.inodes.root),
    name: 'f',
    type: EntrylkType.WRLCK,
  }
  const entrylk = command => rig.finish(one.top.entrylk(one.ctx, { ...lock, command }))
  cluster.stopBrick(0, false)
  await rig.pass(1000)
  good(await entrylk(EntrylkCommand.LOCK))
  await cluster.startBrick(0)
  await rig.pass(5000)
  await entrylk(EntrylkCommand.UNLOCK)
  expect(heldLocks(cluster)).toEqual([])
})
