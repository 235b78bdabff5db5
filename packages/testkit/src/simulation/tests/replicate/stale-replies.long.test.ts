/** Replies that must not come from a stale replica or cache. */

import {
  decodeDirectoryOffset,
  Errno,
  LockCommand,
  LockType,
  OpenFlag,
  SetAttr,
  SpecialPid,
} from '@ashlar/core'
import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { fopProgram } from '@ashlar/wire'
import { rebalancerOf } from '@ashlar/xlators'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

/** GFS3_OP_READLINK. */
const READLINK = 2

async function twoClients(shape: string, wishes = {}) {
  const plan = { ...makePlan(1, { shape }), clients: 2, options: {}, volumeOptions: {}, ...wishes }
  const rig = await DirectedVolume.start(plan)
  return { rig, cluster: rig.cluster, one: rig.client(0).volume, other: rig.client(1).volume }
}

it.each(['/f', '/new'])('fails a lookup of %s whose quorum is lost in flight', async path => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(5000)
  const loc = await rig.finish(path === '/f' ? other.loc(path) : other.free(path))
  cluster.stopBrick(2, false)
  await rig.finish(one.write(path, 'longer'))
  await rig.pass(5000)
  await cluster.startBrick(2)
  await rig.pass(10_000)
  const pending = other.graph.xlator('gv0-replicate-0').lookup(other.ctx, { loc })
  for (const index of [0, 1]) cluster.stopBrick(index, true)
  expect(errnoOf(await rig.finish(pending))).toBe(Errno.ENOTCONN)
})

it("shows a sharded file's new mode to the next holder of its lock", async () => {
  const volumeOptions = { 'features.shard': 'on' }
  const { rig, one, other } = await twoClients('replica-3', { volumeOptions })
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(other.open('/f'))
  good(await rig.finish(one.setattr('/f', SetAttr.MODE, { mode: 0o600 })))
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'other' }
  good(await rig.finish(other.top.lk(other.ctx, { fd, command: LockCommand.SETLK, flock })))
  const synced = good(await rig.finish(other.top.fsync(other.ctx, { fd, datasync: false })))
  expect(synced.poststat.mode).toBe(0o100600)
})

it('reads a hole in front of a write that write-behind has acknowledged', async () => {
  const { rig, one } = await twoClients('dispersed')
  const { fd } = await rig.finish(one.create('/f'))
  await rig.pass(5000)
  good(await one.top.writev(one.ctx, { fd, data: Buffer.from('x'), offset: 8192, flags: 0 }))
  const read = one.top.readv(one.ctx, { fd, offset: 0, size: 100, flags: 0 })
  expect(good(await rig.finish(read)).data).toEqual(Buffer.alloc(100))
})

/** Starts a rebalance that must move a symbolic link. `other` has looked it up before. */
async function migratingSymlink() {
  const { rig, cluster, one, other } = await twoClients('distribute', { sets: 2 })
  const has = (index: number, name: string) => rootOf(cluster.brick(index)).child(name)?.isSymlink
  good(await rig.finish(one.symlink('/s', 'target')))
  await rig.finish(one.write('/f', 'file'))
  const source = has(0, 's') ? 0 : 1
  let name = 's'
  for (let count = 0; !rootOf(cluster.brick(1 - source)).entries.has(name); count++)
    good(await rig.finish(one.rename(`/${name}`, `/${(name = `s${count}`)}`)))
  const loc = await rig.finish(other.present(`/${name}`))
  const volfile = rebalanceVolfile(cluster.definition)
  const daemon = await cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
  await rig.pass(1000)
  const shares = [{ subvolume: source, part: 0, parts: 1 }]
  const job = { kind: 'rebalance', force: true, commitHash: 7, shares } as const
  void rebalancerOf(daemon.process.graph, job).run()
  return { rig, cluster, other, daemon, has, source, name, loc }
}

it.each(['with', 'without'])(
  'keeps no copy of a migrating symbolic link after an unlink %s the migration lock',
  async how => {
    const { rig, cluster, other, daemon, has, source, name, loc } = await migratingSymlink()
    const { timeline, network } = cluster
    let isRead = false
    network.filter = (from, _, bytes) => {
      isRead ||= from === daemon.name && bytes.length > 28 && bytes.readUInt32BE(24) === READLINK
      return true
    }
    expect(await timeline.run(timeline.now + 60_000, () => isRead)).toBe(true)
    daemon.pausedUntil = timeline.now + 300
    await rig.pass(50)
    const on = how === 'with' ? other.top : other.graph.xlator(cluster.childName(source))
    good(await rig.finish(on.unlink(other.ctx, { loc, xflags: 0 })))
    if (how === 'without') await rig.pass(5000)
    const isBack = () => has(0, name) === true || has(1, name) === true
    expect(await timeline.run(timeline.now + 5000, isBack)).toBe(false)
  },
)

it.each(['unlink', 'rename', 'replacement'])(
  'shows no symbolic link after its %s, although an interrupted migration has left two',
  async change => {
    const { rig, cluster, other, daemon, has, source, name } = await migratingSymlink()
    await cluster.timeline.run(cluster.timeline.now + 60_000, () => has(1 - source, name) === true)
    cluster.stopClient(daemon, true)
    await rig.pass(5000)
    expect([has(0, name), has(1, name)]).toEqual([true, true])

    const path = `/${name}`
    if (change === 'unlink') good(await rig.finish(other.unlink(path)))
    if (change === 'rename') good(await rig.finish(other.rename(path, '/renamed')))
    if (change === 'replacement') good(await rig.finish(other.rename('/f', path)))
    expect([has(0, name), has(1, name)]).not.toContain(true)
  },
)

it.each([
  ['rename', 0],
  ['link', Errno.ENOTCONN],
] as const)(
  'returns no rounded size if dispersed bricks die just after a %s',
  async (fop, errno) => {
    const { rig, cluster, one } = await twoClients('dispersed')
    await rig.finish(one.write('/f', 'old'))
    await rig.pass(5000)
    const { LOOKUP } = fopProgram.procedures
    let isSizeRequested = false
    cluster.network.filter = (from, _, bytes) => {
      const isLookup =
        from === rig.client(0).name && bytes.length > 28 && bytes.readUInt32BE(24) === LOOKUP.num
      isSizeRequested ||= isLookup && rootOf(cluster.brick(0)).child('g') !== undefined
      return true
    }
    const pending = one[fop]('/f', '/g')
    expect(await cluster.timeline.run(cluster.timeline.now + 500, () => isSizeRequested)).toBe(true)
    for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    const reply = await rig.finish(pending)
    if (reply.ok) expect(reply.stat.isEmpty).toBe(true)
    await rig.pass(500)
    expect([errnoOf(reply), (await rig.finish(one.stat('/g'))).size]).toEqual([errno, 3])
  },
)

it.each([
  ['setattr', 5, 'longer'.length],
  ['link', 5, 'longer'.length],
  ['setattr', 700, undefined],
])(
  'returns no stale size from a %s during which the only current replica dies for %i s',
  async (fop, seconds, size) => {
    const { rig, cluster, one } = await twoClients('arbiter')
    cluster.stopClient(cluster.healer, true)
    await rig.finish(one.write('/f', 'old'))
    await rig.pass(5000)
    cluster.stopBrick(0, false)
    await rig.finish(one.write('/f', 'longer'))
    await rig.pass(5000)
    await cluster.startBrick(0)
    await rig.pass(10_000)
    const [loc, newloc] = [await rig.finish(one.loc('/f')), await rig.finish(one.free('/g'))]
    const stat = await rig.finish(one.stat('/f'))
    const args = { loc, stat, valid: SetAttr.MODE, oldloc: loc, newloc }
    const pending = one.graph.xlator('gv0-replicate-0')[fop](one.ctx, args)
    cluster.stopBrick(1, false)
    await rig.pass(seconds * 1000)
    await cluster.startBrick(1)
    const reply = await rig.finish(pending)
    expect((reply.poststat ?? reply.stat)?.size).toBe(size)
  },
)

/** A dispersed volume of three bricks, which nothing heals. The first one misses the call of `missing`. */
async function unhealedFragments(options = {}) {
  const { rig, cluster, one, other } = await twoClients('dispersed', {
    setSize: 3,
    disperse: { redundancy: 1, undoLog: 'sync' },
    volumeOptions: { ...options, 'disperse.background-heals': '0' },
  })
  cluster.stopClient(cluster.healer, true)
  const missing = async call => {
    await rig.pass(5000)
    cluster.stopBrick(0, false)
    good(await rig.finish(call()))
    await rig.pass(5000)
    await cluster.startBrick(0)
    await rig.pass(10_000)
  }
  return { rig, cluster, one, other, missing }
}

it('does not show a sharded file as empty while too few of its fragments are readable', async () => {
  const { rig, cluster, one, other, missing } = await unhealedFragments({ 'features.shard': 'on' })
  const { fd } = await rig.finish(one.create('/f'))
  await missing(() => one.writeFd(fd, 'data', 0))
  cluster.brick(1).disk.troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 1 }
  expect(good(await rig.finish(other.lookup('/f'))).stat.size).toBe('data'.length)
})

it('takes no size from a stale fragment while a current one is unreadable', async () => {
  const { rig, cluster, one, other, missing } = await unhealedFragments()
  await rig.finish(one.write('/f', 'longer'))
  const fd = await rig.finish(one.open('/f'))
  await missing(() => one.top.ftruncate(one.ctx, { fd, offset: 4 }))
  cluster.brick(1).disk.troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 1 }
  expect(good(await rig.finish(other.lookup('/f'))).stat.size).toBe(4)
})

it('takes no size from a stale fragment while a current one has lost its name', async () => {
  const { rig, cluster, one, other, missing } = await unhealedFragments()
  await rig.finish(one.write('/f', 'longer'))
  const fd = await rig.finish(one.open('/f'))
  const loc = await rig.finish(one.present('/f'))
  await missing(() => one.top.ftruncate(one.ctx, { fd, offset: 4 }))
  good(await rig.finish(one.graph.xlator(cluster.childName(2)).unlink(one.ctx, { loc, xflags: 0 })))
  expect(good(await rig.finish(other.lookup('/f'))).stat.size).toBe(4)
})

it.each(['fsync', 'readdirp'])(
  'returns no mode in a reply to %s from a replica that another client has blamed since',
  async fop => {
    const options = { 'read-hash-mode': '0' }
    const { rig, cluster, one, other } = await twoClients('replica-3', { options })
    cluster.stopClient(cluster.healer, true)
    for (const path of ['/f', '/earlier']) await rig.finish(one.write(path, 'data'))
    cluster.network.set('client-1', 'brick-0', 'cut')
    await rig.finish(other.write('/earlier', 'out of sync'))
    await rig.pass()
    const fd = await rig.finish(one.open('/f'))
    good(await rig.finish(one.writeFd(fd, 'more')))
    await rig.pass(5000)
    await rig.finish(one.stat('/f'))
    good(await rig.finish(other.setattr('/f', SetAttr.MODE, { mode: 0o600 })))
    await rig.pass(5000)
    const set = one.graph.xlator('gv0-replicate-0')
    const root = one.graph.anonymousFd(one.graph.inodes.root, 0)
    const args = fop === 'fsync' ? { fd, datasync: true } : { fd: root, size: 65_536, offset: 0n }
    const { poststat, entries } = good(await rig.finish(set[fop](one.ctx, args)))
    if (fop === 'fsync') expect(poststat.mode & 0o777).toBe(0o600)
    else expect(entries.find(({ name }) => name === 'f').stat.isEmpty).toBe(true)
  },
)

it('gives a rebalance no listing from a replica that another client has blamed since', async () => {
  const options = { 'read-hash-mode': '0' }
  const { rig, cluster, one, other } = await twoClients('replica-3', { options })
  cluster.stopClient(cluster.healer, true)
  const list = async () => {
    const args = { fd: one.graph.anonymousFd(one.graph.inodes.root, 0), size: 65_536, offset: 0n }
    const ctx = { ...one.ctx, pid: SpecialPid.DEFRAG }
    const reply = await rig.finish(one.graph.xlator('gv0-replicate-0').readdir(ctx, args))
    return good(reply).entries.map(({ name }) => name)
  }
  cluster.network.set('client-1', 'brick-0', 'cut')
  await rig.pass(5000)
  expect(await list()).not.toContain('new')
  good(await rig.finish(other.mkdir('/new')))
  expect(await list()).toContain('new')
})

it.each([0, 1, 2])('finds no striped file whose deletion brick %i has missed', async stale => {
  const { rig, cluster, one, other } = await twoClients('replica-3', {
    sets: 2,
    stripe: { count: 2, coalesce: true },
  })
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'o'.repeat(4 * cluster.plan.blockBytes)))
  await rig.pass(10_000)
  cluster.network.set(rig.client(0).name, cluster.brick(stale).name, 'silent')
  await rig.pass(60_000)
  const loc = await rig.finish(other.loc('/f'))
  await rig.pass(50)
  good(await rig.finish(one.unlink('/f')))
  const reply = await rig.finish(other.graph.xlator('gv0-stripe-0').lookup(other.ctx, { loc }))
  expect([Errno.ENOENT, Errno.ESTALE]).toContain(errnoOf(reply))
})

it.each([
  ['replica-3', 'replicate'],
  ['dispersed', 'disperse'],
])(
  'continues a listing on %s although another brick has served a first page since',
  async (shape, type) => {
    const { rig, cluster, one } = await twoClients(shape, { sets: 1 })
    const names = 'abcdefghijklmnopqrst'.split('')
    good(await rig.finish(one.mkdir('/d')))
    for (const name of names) await rig.finish(one.write(`/d/${name}`, ''))
    await rig.pass(10_000)
    const set = one.graph.xlator(`gv0-${type}-0`)
    const loc = await rig.finish(one.loc('/d'))
    const fd = one.graph.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: 1 })
    good(await rig.finish(set.opendir(one.ctx, { loc, fd })))
    const pageAt = async offset =>
      good(await rig.finish(set.readdirp(one.ctx, { fd, offset, size: 1024 }))).entries
    const brickOf = ([{ offset }]) => decodeDirectoryOffset(offset, cluster.bricks.length).leaf
    const first = await pageAt(0n)
    const { troubles } = cluster.brick(brickOf(first)).disk
    troubles.errors = { accesses: ['inspect', 'read'], errno: Errno.EIO, chance: 1 }
    expect(brickOf(await pageAt(0n))).not.toBe(brickOf(first))
    troubles.errors = undefined
    const listed = []
    for (let page = first; page.length > 0; page = await pageAt(page.at(-1).offset)) {
      expect(brickOf(page)).toBe(brickOf(first))
      listed.push(...page.map(({ name }) => name))
    }
    expect(listed.toSorted((a, b) => a.localeCompare(b))).toEqual(['.', '..', ...names])
  },
)

it.each([
  ['replica-3', 'replicate'],
  ['dispersed', 'disperse'],
])('omits no name on %s if the listing brick loses power between pages', async (shape, type) => {
  const { rig, cluster, one } = await twoClients(shape, { sets: 1, fileSystem: 'xfs' })
  const names = 'abcdefghijklmnopqrst'.split('')
  good(await rig.finish(one.mkdir('/d')))
  await rig.pass(60_000)
  cluster.stopClient(cluster.healer, true)
  for (const name of names) good(await rig.finish(one.mknod(`/d/${name}`)))
  const set = one.graph.xlator(`gv0-${type}-0`)
  const loc = await rig.finish(one.loc('/d'))
  const fd = one.graph.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: 1 })
  good(await rig.finish(set.opendir(one.ctx, { loc, fd })))
  const pageAt = async offset =>
    good(await rig.finish(set.readdirp(one.ctx, { fd, offset, size: 1024 }))).entries
  const first = await pageAt(0n)
  const { leaf } = decodeDirectoryOffset(first[0].offset, cluster.bricks.length)
  chooseLosses(cluster.brick(leaf).disk.files, LOSE_ALL)
  cluster.stopBrick(leaf, true)
  await cluster.startBrick(leaf)
  await rig.finish(one.top.statfs(one.ctx, { loc }))
  await rig.pass(10_000)
  const listed = []
  for (let page = first; page.length > 0; page = await pageAt(page.at(-1).offset))
    listed.push(...page.map(({ name }) => name))
  expect(listed.toSorted((a, b) => a.localeCompare(b))).toEqual(['.', '..', ...names])
})

// Found by simulation (seed 4403642).
describe('a lookup finds no entry that only a stale replica has, in a directory that', () => {
  /** Brick 2 misses the entry's rename. */
  async function start() {
    const { rig, cluster, one, other } = await twoClients('replica-3')
    cluster.stopClient(cluster.healer, true)
    await rig.finish(one.mkdir('/d'))
    await rig.finish(one.write('/d/f', 'old'))
    await rig.pass(5000)
    const loc = await rig.finish(other.free('/d/f'))
    cluster.stopBrick(2, false)
    good(await rig.finish(one.rename('/d/f', '/f')))
    const lookup = () => other.graph.xlator('gv0-replicate-0').lookup(other.ctx, { loc })
    return { rig, cluster, one, lookup }
  }

  it.each([
    ['has just been removed', 0],
    ['was removed long ago', 70_000],
  ])('%s', async (_, ms) => {
    const { rig, cluster, one, lookup } = await start()
    good(await rig.finish(one.rmdir('/d')))
    await rig.pass(ms)
    cluster.stopBrick(1, false)
    await cluster.startBrick(2)
    await rig.pass(10_000)
    const pending = lookup()
    // Brick 0 remembers a removal for a minute. Afterwards only brick 1 can tell.
    expect(await rig.endsWithin(5000, pending)).toBe(ms === 0)
    await cluster.startBrick(1)
    expect(errnoOf(await rig.finish(pending))).toBe(Errno.ESTALE)
  })

  it.each(['before', 'during'])('is removed during it, if a brick dies %s it', async when => {
    for (let requests = 1; requests <= 15; requests++) {
      const { rig, cluster, one, lookup } = await start()
      const { timeline, network } = cluster
      const loc = await rig.finish(one.entry('/d'))
      if (when === 'before') cluster.stopBrick(1, false)
      await cluster.startBrick(2)
      await rig.pass(10_000)
      const looking = rig.client(1)
      let sent = 0
      network.filter = from => {
        if (from === looking.name) sent++
        return true
      }
      const pending = lookup()
      await timeline.run(timeline.now + 100, () => sent >= requests)
      looking.pausedUntil = timeline.now + 300
      await rig.pass(50)
      for (const index of when === 'before' ? [0] : [0, 1]) {
        const brick = one.graph.xlator(cluster.childName(index))
        good(await rig.finish(brick.rmdir(one.ctx, { loc, xflags: 0 })))
      }
      if (when === 'during') cluster.stopBrick(1, false)
      expect([Errno.ENOENT, Errno.ESTALE]).toContain(errnoOf(await rig.finish(pending)))
    }
  })
})

it('finds an entry in a directory that one replica has missed, while another is down', async () => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(2, false)
  await rig.finish(one.mkdir('/d'))
  await rig.finish(one.write('/d/f', 'new'))
  await rig.pass(5000)
  cluster.stopBrick(1, false)
  await cluster.startBrick(2)
  await rig.pass(10_000)
  expect(await rig.finish(other.read('/d/f'))).toBe('new')
})
