/** A directory has one leader. With a second, a change during the first one's outage would be undone. */

import { Dict, entryLoc, Errno, failure, OpenFlag, SetAttr, SpecialPid } from '@ashlar/core'
import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { newSubvolumesOf } from '@ashlar/xlators'
import { expect, it, vi } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const MARK = 'trusted.glusterfs.dht.mds'

async function start() {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 2 }
  const rig = await DirectedVolume.start({ ...plan, options: {}, volumeOptions: {} })
  const { cluster } = rig
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  const { distribution } = other.graph.xlator('gv0-dht')
  const copyOf = (name, index) => rootOf(cluster.brick(index)).child(name)
  const leadersOf = name => [0, 1, 2].filter(index => copyOf(name, index).xattrs.has(MARK))
  /** Runs `change` while a subvolume is down. */
  const without = async (index, change) => {
    cluster.stopBrick(index, false)
    await rig.pass(100)
    await change()
    await cluster.startBrick(index)
    await rig.pass(5000)
  }
  return { rig, one, other, distribution, copyOf, leadersOf, without }
}

/** Creates `/d` with the MDS xattr on exactly the subvolumes `leaders`. */
async function startWith(leaders) {
  const setting = await start()
  const { rig, one, copyOf } = setting
  good(await rig.finish(one.mkdir('/d', 0o755)))
  await rig.pass(2000)
  for (const index of [0, 1, 2]) {
    const { xattrs } = copyOf('d', index)
    if (leaders.includes(index)) xattrs.set(MARK, Buffer.alloc(4))
    else xattrs.delete(MARK)
    rig.cluster.brick(index).disk.files.syncAll()
  }
  return setting
}

// Found by simulation (seed 4700014 of the shape distributed-stripe).
it('gets no second leader from a lookup that overlaps its rename', async () => {
  const { rig, one: renamer, other: looker, distribution, leadersOf } = await start()
  good(await rig.finish(renamer.mkdir('/first')))
  const [leader] = leadersOf('first')
  good(await rig.finish(looker.lookup('/')))
  const hashedOf = name => distribution.hashedChild(looker.graph.inodes.root, name).index
  const name = 'abcdefgh'.split('').find(each => hashedOf(each) !== leader)
  good(await rig.finish(renamer.rename('/first', `/${name}`)))

  // The leader gets the lookup only after the next rename.
  const child = distribution.children[leader]
  const lookup = child.lookup.bind(child)
  const renamed = Promise.withResolvers<void>()
  child.lookup = (ctx, args) => renamed.promise.then(() => lookup(ctx, args))
  const looking = looker.lookup(`/${name}`)
  await rig.pass(100)
  good(await rig.finish(renamer.rename(`/${name}`, '/last')))
  renamed.resolve()
  await rig.finish(looking)
  expect(leadersOf('last')).toEqual([leader])
})

it('gets one leader from two clients that prefer different subvolumes', async () => {
  const { rig, one, other, leadersOf } = await startWith([])
  const marks = []
  for (const [index, client] of [one, other].entries()) {
    good(await rig.finish(client.lookup('/')))
    const { distribution } = client.graph.xlator('gv0-dht')
    const preferred = distribution.children[index]
    // As if the client had cached another layout of the parent.
    distribution.hashedChild = () => preferred
    const setxattr = preferred.setxattr.bind(preferred)
    preferred.setxattr = (ctx, args) => {
      const { promise, resolve } = Promise.withResolvers<void>()
      marks.push(resolve)
      return promise.then(() => setxattr(ctx, args))
    }
  }
  const lookups = Promise.all([one.lookup('/d'), other.lookup('/d')])
  await rig.pass(1000)
  for (const send of marks) send()
  for (const reply of await rig.finish(lookups)) good(reply)
  expect(leadersOf('d')).toHaveLength(1)
})

it('loses its second leader at a lookup', async () => {
  const { rig, other, leadersOf } = await startWith([0, 2])
  good(await rig.finish(other.lookup('/d')))
  expect(leadersOf('d')).toHaveLength(1)
})

it.each([
  [0, 2],
  [2, 0],
])('keeps a chmod and an xattr that leader %i missed and leader %i took', async (down, up) => {
  const { rig, one, other, copyOf, leadersOf, without } = await startWith([down, up])
  await without(down, async () => {
    good(await rig.finish(other.setattr('/d', SetAttr.MODE, { mode: 0o700 })))
    good(await rig.finish(other.setxattr('/d', { 'user.a': Buffer.from('new') })))
  })
  expect((await rig.finish(one.stat('/d'))).mode).toBe(0o40700)
  expect(String(copyOf('d', down).xattrs.get('user.a'))).toBe('new')
  expect(leadersOf('d')).toEqual([up])
})

it('keeps a chmod by a client that has cached the removed leader', async () => {
  const { rig, one, other, copyOf, leadersOf, without } = await startWith([2])
  const loc = await rig.finish(other.present('/d'))
  copyOf('d', 2).xattrs.delete(MARK)
  copyOf('d', 0).xattrs.set(MARK, Buffer.alloc(4))
  const stat = await rig.finish(one.stat('/d'))
  stat.mode = 0o700
  await without(0, async () => {
    good(
      await rig.finish(
        other.graph.xlator('gv0-dht').setattr(other.ctx, { loc, stat, valid: SetAttr.MODE }),
      ),
    )
  })
  // A later ctime on the subvolume that missed the chmod does not outweigh the count.
  const times = { loc, stat, valid: SetAttr.ATIME | SetAttr.MTIME }
  good(await rig.finish(other.graph.xlator(rig.cluster.childName(0)).setattr(other.ctx, times)))
  expect((await rig.finish(one.stat('/d'))).mode).toBe(0o40700)
  expect(leadersOf('d')).toEqual([2])
})

it.each([0, 2])('keeps the latest chmod, on leader %i, if no client has counted it', async last => {
  const { rig, one, other, copyOf, leadersOf } = await startWith([0])
  const loc = await rig.finish(other.present('/d'))
  const stat = await rig.finish(other.stat('/d'))
  copyOf('d', 2).xattrs.set(MARK, Buffer.alloc(4))
  stat.mode = 0o700
  const leader = other.graph.xlator(rig.cluster.childName(last))
  good(await rig.finish(leader.setattr(other.ctx, { loc, stat, valid: SetAttr.MODE })))
  expect((await rig.finish(one.stat('/d'))).mode).toBe(0o40700)
  expect(leadersOf('d')).toEqual([last])
})

// As GlusterFS's clients and those of 0.4.0 leave it.
it.each([0, 2])('keeps an uncounted chmod, although leader %i has a later entry', async down => {
  const { rig, one, other, copyOf, leadersOf } = await startWith([0])
  const loc = await rig.finish(other.present('/d'))
  const stat = await rig.finish(other.stat('/d'))
  const { distribution } = other.graph.xlator('gv0-dht')
  const name = 'abcdefghijkl'
    .split('')
    .find(each => distribution.hashedChild(loc.inode, each).index === down)
  stat.mode = 0o700
  for (const child of distribution.children.filter(({ index }) => index !== down))
    good(await rig.finish(child.setattr(other.ctx, { loc, stat, valid: SetAttr.MODE })))
  await rig.pass(100)
  const entry = entryLoc(loc.inode, name, other.graph.inodes.create())
  const xdata = new Dict().setGfid('gfid-req', '00000000-0000-4000-8000-0000000000aa')
  const link = { loc: entry, target: 'x', umask: 0, xdata }
  good(await rig.finish(distribution.children[down].symlink(other.ctx, link)))
  copyOf('d', 2).xattrs.set(MARK, Buffer.alloc(4))

  const warning = vi.spyOn(one.graph.xlator('gv0-dht').distribution.self.env.log, 'warning')
  expect((await rig.finish(one.stat('/d'))).mode).toBe(0o40700)
  expect(leadersOf('d')).toEqual([2 - down])
  expect(warning).toHaveBeenCalledWith(
    'discarding the owner and mode of a second MDS',
    expect.objectContaining({ gfid: stat.gfid, mode: '40755' }),
  )
})

it('keeps a synced chmod that a second leader missed, through a blackout', async () => {
  const { rig, one, other, copyOf, leadersOf } = await startWith([2])
  const loc = await rig.finish(other.present('/d'))
  const stat = await rig.finish(other.stat('/d'))
  const dht = other.graph.xlator('gv0-dht')
  copyOf('d', 0).xattrs.set(MARK, Buffer.alloc(4))
  for (const index of [0, 1]) rig.cluster.stopBrick(index, false)
  await rig.pass(100)
  stat.mode = 0o700
  good(await rig.finish(dht.setattr(other.ctx, { loc, stat, valid: SetAttr.MODE })))
  const fd = dht.distribution.self.anonymousFd(loc.inode, OpenFlag.DIRECTORY)
  good(await rig.finish(dht.fsyncdir(other.ctx, { fd, datasync: false })))
  fd.unref()
  await rig.blackout()

  const times = { loc, stat, valid: SetAttr.ATIME | SetAttr.MTIME }
  good(await rig.finish(dht.distribution.children[0].setattr(other.ctx, times)))
  expect((await rig.finish(one.stat('/d'))).mode).toBe(0o40700)
  expect(leadersOf('d')).toEqual([2])
})

it('does not get its second leader back from a power failure', async () => {
  const { rig, other, leadersOf } = await startWith([0, 2])
  good(await rig.finish(other.lookup('/d')))
  const elected = leadersOf('d')
  const removed = rig.cluster.brick(2 - elected[0])
  chooseLosses(removed.disk.files, LOSE_ALL)
  rig.cluster.stopBrick(removed, true)
  await rig.cluster.startBrick(removed)
  expect(leadersOf('d')).toEqual(elected)
})

it('logs a failed removal of its second leader, and repeats it', async () => {
  const { rig, one, other, distribution, leadersOf } = await startWith([0, 2])
  const warning = vi.spyOn(distribution.self.env.log, 'warning')
  for (const child of distribution.children)
    child.removexattr = () => Promise.resolve(failure(Errno.EIO))
  good(await rig.finish(other.lookup('/d')))
  expect(warning).toHaveBeenCalledWith(
    'cannot remove the second MDS of a directory',
    expect.objectContaining({ errno: Errno.EIO }),
  )
  good(await rig.finish(one.lookup('/d')))
  expect(leadersOf('d')).toHaveLength(1)
})

it('keeps its count until the second leader is removed', async () => {
  const { rig, one, other, distribution, copyOf } = await startWith([0, 2])
  const count = () => copyOf('d', 2).xattrs.get(MARK).readInt32BE(0)
  copyOf('d', 2).xattrs.set(MARK, Buffer.alloc(4, 0xff))
  distribution.children[0].removexattr = () => Promise.resolve(failure(Errno.EIO))
  good(await rig.finish(other.lookup('/d')))
  expect(count()).toBe(-1)
  good(await rig.finish(one.lookup('/d')))
  expect(count()).toBe(0)
})

it('keeps its count until the removal of the second leader is synced', async () => {
  const { rig, one, other, distribution, copyOf } = await startWith([0, 2])
  const count = () => copyOf('d', 2).xattrs.get(MARK).readInt32BE(0)
  copyOf('d', 2).xattrs.set(MARK, Buffer.alloc(4, 0xff))
  distribution.children[0].fsyncdir = () => Promise.resolve(failure(Errno.EIO))
  good(await rig.finish(other.lookup('/d')))
  // The next lookup finds no second leader, once the cached reply has expired.
  await rig.pass(5000)
  good(await rig.finish(other.lookup('/d')))
  expect(count()).toBe(-1)
  good(await rig.finish(one.lookup('/d')))
  expect(count()).toBe(0)
})

it('gets one leader from a lookup that overlaps an add-brick', async () => {
  const { rig, other, distribution, leadersOf } = await startWith([])
  good(await rig.finish(other.lookup('/')))
  const preferred = distribution.children[2]
  distribution.hashedChild = () => preferred
  const setxattr = preferred.setxattr.bind(preferred)
  const sent = Promise.withResolvers<void>()
  preferred.setxattr = (ctx, args) => sent.promise.then(() => setxattr(ctx, args))
  const looking = other.lookup('/d')
  await rig.pass(100)

  await rig.addSubvolume([])
  const volfile = rebalanceVolfile(rig.cluster.definition)
  const { process } = await rig.cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
  await rig.pass(1000)
  const creating = newSubvolumesOf(process.graph, 3).createPaths(['/d'], 60_000)
  await rig.pass(1000)
  sent.resolve()
  good(await rig.finish(looking))
  expect(await rig.finish(creating)).toBeUndefined()
  expect(leadersOf('d')).toEqual([2])
})

it('has its xattrs on a new subvolume, although the first election has failed', async () => {
  const { rig, one, copyOf } = await start()
  good(await rig.finish(one.mkdir('/d', 0o755)))
  good(await rig.finish(one.setxattr('/d', { 'user.a': Buffer.from('kept') })))
  for (const index of [0, 1, 2]) copyOf('d', index).xattrs.delete(MARK)
  await rig.addSubvolume([rig.client(1)])
  await rig.pass(1000)
  const other = rig.client(1).volume
  for (const child of other.graph.xlator('gv0-dht').distribution.children.slice(0, 3)) {
    const setxattr = child.setxattr.bind(child)
    child.setxattr = (ctx, args) =>
      args.dict.has(MARK) ? Promise.resolve(failure(Errno.ENOSPC)) : setxattr(ctx, args)
  }
  good(await rig.finish(other.lookup('/d')))
  expect(String(copyOf('d', 3).xattrs.get('user.a'))).toBe('kept')
})
