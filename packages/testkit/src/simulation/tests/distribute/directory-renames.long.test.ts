/** The rename of a directory that a full subvolume lacks, or that a full brick misses. */

import { entryLoc, Errno, failure, inodeLoc, LockHandle } from '@ashlar/core'
import { expect, it, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf, treeOf } from '../../stored.ts'

it('succeeds only if every client finds the directory under its new name', async () => {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 2 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const names = Array.from({ length: 12 }, (_, n) => `n${n}`)
  for (const name of names) await rig.finish(volume.write(`/${name}`, ''))
  const [source, target] = [0, 1].map(index =>
    names.find(name => rootOf(cluster.brick(index)).entries.has(name)),
  )
  for (const name of names) good(await rig.finish(volume.unlink(`/${name}`)))
  cluster.brick(1).disk.troubles.full = true
  good(await rig.finish(volume.mkdir(`/${source}`)))
  expect(rootOf(cluster.brick(1)).entries.has(source)).toBe(false)

  const renamed = await rig.finish(volume.rename(`/${source}`, `/${target}`))
  const other = rig.client(1).volume
  const found = await rig.finish(
    Promise.all([source, target].map(name => other.lookup(`/${name}`))),
  )
  expect(found.map(reply => reply.ok)).toEqual([!renamed.ok, renamed.ok])
})

it.each([0, 1, 2, 3, 4, 5])(
  'is not undone by a lookup that reads brick %i, which has missed it',
  async missing => {
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 2 })
    const { cluster } = rig
    const [{ volume }, { volume: other }] = [rig.client(0), rig.client(1)]
    const names = ['/a', '/b', '/c', '/d']
    cluster.stopClient(cluster.healer, true)
    for (const name of names) good(await rig.finish(volume.mkdir(name)))
    await rig.pass(3000)
    for (const name of names) good(await rig.finish(other.lookup(name)))
    await rig.pass(50)
    cluster.brick(missing).disk.troubles.full = true
    for (const name of names) good(await rig.finish(volume.rename(name, `${name}-new`)))
    cluster.brick(missing).disk.troubles.full = false
    for (const name of names) await rig.finish(other.lookup(name))
    await rig.pass(3000)
    const found = async (name: string) => (await rig.finish(volume.lookup(name))).ok
    for (const name of names)
      expect([await found(name), await found(`${name}-new`)]).toEqual([false, true])
  },
)

it.each([0, 1, 2])(
  'is seen by a lookup under a lock, although brick %i has missed it',
  async missing => {
    const rig = await DirectedVolume.start(patientPlan('replica-3'))
    const { cluster } = rig
    const [{ volume }, other] = [rig.client(0), rig.client(1)]
    cluster.stopClient(cluster.healer, true)
    good(await rig.finish(volume.mkdir('/a')))
    await rig.pass(3000)
    good(await rig.finish(other.volume.lookup('/a')))
    await rig.pass(50)
    const { graph } = other.process
    const { ctx } = other.volume
    const set = graph.xlator(`${cluster.definition.name}-replicate-0`)
    good(await rig.finish(set.lookup(ctx, { loc: inodeLoc(graph.inodes.root) })))
    cluster.brick(missing).disk.troubles.full = true
    good(await rig.finish(volume.rename('/a', '/b')))
    const guarded = new LockHandle('volume', { ...ctx, lkOwner: 'above' }).guard(ctx)
    const loc = entryLoc(graph.inodes.root, 'a', graph.inodes.create())
    // The name's heal fails the first time.
    for (const isFull of [true, false]) {
      cluster.brick(missing).disk.troubles.full = isFull
      expect(await rig.finish(set.lookup(guarded, { loc }))).toMatchObject({ errno: Errno.ENOENT })
    }
  },
)

it.each(['empty', 'not empty'])(
  'gives a name one directory although a subvolume has lost its rmdir, and is %s',
  async state => {
    const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 2 })
    const { cluster } = rig
    const [{ volume }, other] = [rig.client(0), rig.client(1).volume]
    const paths = ['a', 'b', 'c', 'd', 'e', 'f'].map(name => `/d/${name}`)
    const copyOn = index => rootOf(cluster.brick(index)).child('d')
    good(await rig.finish(volume.mkdir('/d')))
    const hashed = [0, 1].find(index => copyOn(index).xattrs.has('trusted.glusterfs.dht.mds'))
    for (const path of state === 'empty' ? [] : paths) await rig.finish(volume.write(path, 'old'))
    for (const name of [...copyOn(hashed).entries.keys()])
      good(await rig.finish(volume.unlink(`/d/${name}`)))
    const removal = { loc: await rig.finish(volume.present('/d')), xflags: 0 }
    good(
      await rig.finish(volume.graph.xlator(cluster.childName(hashed)).rmdir(volume.ctx, removal)),
    )

    expect(errnoOf(await rig.finish(other.mkdir('/d')))).toBe(state === 'empty' ? 0 : Errno.EEXIST)
    expect(copyOn(0).xattrs.get('trusted.gfid')).toEqual(copyOn(1).xattrs.get('trusted.gfid'))
    for (const path of paths) await rig.finish(other.write(path, 'new'))
    expect(await rig.finish(other.names('/d'))).toHaveLength(paths.length)
  },
)

it.each(
  [0, 1, 2].flatMap(index => [
    [index, 'rename'],
    [index, 'mkdir'],
  ]),
)(
  'serves a directory although subvolume %i has lost the %s that replaced another',
  async (index, call) => {
    const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 1, volumeOptions: {} }
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume } = rig.client(0)
    const fill = async path => {
      good(await rig.finish(volume.mkdir(path)))
      for (const name of 'abcdefghijkl') await rig.finish(volume.write(`${path}/${name}`, name))
    }
    good(await rig.finish(volume.mkdir('/q')))
    if (call === 'rename') await fill('/p')
    await rig.pass(5000)
    const { files } = cluster.brick(index).disk
    files.syncAll()
    vi.spyOn(files, 'sync').mockImplementation(() => {})
    good(await rig.finish(call === 'rename' ? volume.rename('/p', '/q') : volume.rmdir('/q')))
    if (call === 'mkdir') await fill('/q')
    await rig.pass(100)
    chooseLosses(files, LOSE_ALL)
    cluster.stopBrick(index, true)
    await cluster.startBrick(index)
    const reader = (await cluster.addClient()).volume
    await rig.pass(5000)
    const names = await rig.finish(reader.names('/q'))
    if (call === 'rename') expect(names).toHaveLength(12)
    else expect(names).not.toEqual([])
    for (const name of names) expect(await rig.finish(reader.read(`/q/${name}`))).toBe(name)
  },
)

it.each([[[2]], [[1, 2]]])(
  'heals a replaced directory after bricks %j have lost the rename, and brick 1 is blamed',
  async losers => {
    const rig = await DirectedVolume.start(patientPlan('replica-3'))
    const { cluster } = rig
    const { volume } = rig.client(0)
    for (const path of ['/p', '/q']) good(await rig.finish(volume.mkdir(path)))
    await rig.finish(volume.write('/p/f', 'synced'))
    await rig.pass()
    cluster.stopClient(cluster.healer, true)
    good(await rig.finish(volume.rename('/p', '/q')))
    for (const [index, brick] of cluster.bricks.entries()) {
      if (!losers.includes(index)) brick.disk.files.syncAll()
      chooseLosses(brick.disk.files, LOSE_ALL)
      cluster.stopBrick(index, true)
      expect(rootOf(brick).entries.has('p')).toBe(losers.includes(index))
    }
    for (const index of [0, 2]) await cluster.startBrick(index)
    await rig.pass(5000)
    await rig.finish(volume.write('/missed', ''))
    await cluster.startBrick(1)
    await cluster.startHealer()
    await rig.pass(200_000)
    expect(differences(cluster)).toEqual([])
    const reader = (await cluster.addClient()).volume
    await rig.pass(5000)
    expect(await rig.finish(reader.read(losers.length === 1 ? '/q/f' : '/p/f'))).toBe('synced')
  },
)

it('keeps a new directory whose only file is neither on its hashed subvolume nor beside the old directory', async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  await rig.pass(5000)
  const [loser, holder] = cluster.bricks.filter(
    brick => !rootOf(brick).child('d').xattrs.has('trusted.glusterfs.dht.mds'),
  )
  loser.disk.files.syncAll()
  vi.spyOn(loser.disk.files, 'sync').mockImplementation(() => {})
  good(await rig.finish(volume.rmdir('/d')))
  good(await rig.finish(volume.mkdir('/d')))
  let name = 'f'
  for (; ; name += 'f') {
    await rig.finish(volume.write(`/d/${name}`, 'kept'))
    if (rootOf(holder).child('d').entries.has(name)) break
    good(await rig.finish(volume.unlink(`/d/${name}`)))
  }
  await rig.pass(100)
  chooseLosses(loser.disk.files, LOSE_ALL)
  cluster.stopBrick(loser, true)
  await cluster.startBrick(loser)
  const reader = (await cluster.addClient()).volume
  await rig.pass(5000)
  expect(await rig.finish(reader.read(`/d/${name}`))).toBe('kept')
})

it.each([0, 1, 2])(
  'keeps a new empty directory and its mode after brick %i has brought the old one back',
  async index => {
    const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 1, volumeOptions: {} }
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume } = rig.client(0)
    const loser = cluster.brick(index)
    good(await rig.finish(volume.mkdir('/d', 0o777)))
    await rig.pass(5000)
    loser.disk.files.syncAll()
    vi.spyOn(loser.disk.files, 'sync').mockImplementation(() => {})
    good(await rig.finish(volume.rmdir('/d')))
    const { gfid } = good(await rig.finish(volume.mkdir('/d', 0o700))).stat
    await rig.pass(100)
    chooseLosses(loser.disk.files, LOSE_ALL)
    cluster.stopBrick(loser, true)
    await cluster.startBrick(loser)
    const reader = (await cluster.addClient()).volume
    await rig.pass(5000)
    const { stat } = good(await rig.finish(reader.lookup('/d')))
    expect([stat.gfid, stat.mode & 0o777]).toEqual([gfid, 0o700])
  },
)

it('keeps the entry of an old directory that has returned, rather than its empty successor', async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  await rig.finish(volume.write('/d/f', 'kept'))
  await rig.pass(5000)
  const loser = cluster.bricks.find(brick => treeOf(brick).has('/d/f'))
  loser.disk.files.syncAll()
  vi.spyOn(loser.disk.files, 'sync').mockImplementation(() => {})
  good(await rig.finish(volume.unlink('/d/f')))
  good(await rig.finish(volume.rmdir('/d')))
  good(await rig.finish(volume.mkdir('/d')))
  await rig.pass(100)
  chooseLosses(loser.disk.files, LOSE_ALL)
  cluster.stopBrick(loser, true)
  await cluster.startBrick(loser)
  const reader = (await cluster.addClient()).volume
  await rig.pass(5000)
  expect(await rig.finish(reader.read('/d/f'))).toBe('kept')
})

it('reports a directory as missing that a lookup has seen with two gfids, and that was removed before the repair', async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  const reader = (await rig.cluster.addClient()).volume
  await rig.pass(5000)
  const late = rig.cluster.bricks.findIndex(
    brick => !rootOf(brick).child('d').xattrs.has('trusted.glusterfs.dht.mds'),
  )
  const child = reader.graph.xlator('gv0-dht').distribution.children[late]
  const { lookup } = child
  child.lookup = async (ctx, args) => {
    if (args.loc.name !== 'd') return lookup(ctx, args)
    child.lookup = lookup
    good(await volume.rmdir('/d'))
    good(await volume.mkdir('/d'))
    const reply = await lookup(ctx, args)
    good(await volume.rmdir('/d'))
    return reply
  }
  expect(await rig.finish(reader.lookup('/d'))).toMatchObject({ errno: Errno.ENOENT })
})

/** Of the rename of `/p` over `/q`, a blackout leaves only one brick's part. The disk of brick 0 dies. */
async function splitRename({ shape = 'arbiter', loser = 2, options = {}, wasFilled = false }) {
  const plan = { ...makePlan(1, { shape }), clients: 1, fileSystem: 'btrfs', options }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  for (const path of ['/p', '/q']) good(await rig.finish(volume.mkdir(path)))
  await rig.finish(volume.write('/p/f', 'synced'))
  if (wasFilled) await rig.finish(volume.write('/q/old', 'removed'))
  await rig.pass(5000)
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  const { files } = cluster.brick(loser).disk
  const sync = vi.spyOn(files, 'sync').mockImplementation(() => {})
  if (wasFilled) good(await rig.finish(volume.unlink('/q/old')))
  good(await rig.finish(volume.rename('/p', '/q')))
  cluster.brick(3 - loser).disk.files.syncAll()
  chooseLosses(files, LOSE_ALL)
  cluster.stopClient(rig.client(0), false)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  sync.mockRestore()
  for (const index of [1, 2]) await cluster.startBrick(index)
  await rig.pass()
  await rig.finish(cluster.replaceBrick(0))
  const reader = (await cluster.addClient()).volume
  await rig.pass()
  return { rig, cluster, reader }
}

// Found by simulation (seed 4233734).
it.each([
  ['arbiter', 2, 'yes', '/q/f'],
  ['arbiter', 1, 'yes', '/p/f'],
  ['replica-3', 2, 'yes', '/q/f'],
  ['replica-3', 2, 'no', '/q/f'],
  ['replica-3', 1, 'no', '/p/f'],
])(
  'heals a split rename of a directory on %s, which brick %i has lost (anonymous inodes: %s)',
  async (shape, loser, parks, path) => {
    const options = { 'use-anonymous-inode': parks }
    const { rig, cluster, reader } = await splitRename({ shape, loser, options })
    expect(await rig.finish(reader.read(path))).toBe('synced')
    await rig.blackout()
    expect(await rig.finish(reader.read(path))).toBe('synced')
    expect(differences(cluster)).toEqual([])
  },
)

it('leaves a split rename to source-brick if both directories have entries', async () => {
  const { rig, cluster, reader } = await splitRename({ wasFilled: true })
  expect(errnoOf(await rig.finish(reader.lookup('/q')))).toBe(Errno.EIO)
  const source = { policy: 'source-brick', brick: cluster.childName(1) } as const
  const [resolved] = await rig.finish(cluster.healers[0].resolve(source, '/q'))
  expect(resolved).toMatchObject({ outcome: 'healed' })
  // The daemon's next crawl drops the index entry of the deleted `/q/old`, which the reboot has marked.
  cluster.stopClient(cluster.healer, true)
  await cluster.startHealer()
  await rig.pass()
  expect(await rig.finish(reader.read('/q/f'))).toBe('synced')
  expect(differences(cluster)).toEqual([])
})

/** `/source` and `/target` on two subvolumes. Only the target's hashed subvolume has its file. */
async function startOccupied(limits) {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, clients: 2, volumeOptions: {} }
  const rig = await DirectedVolume.start({ ...plan, limits })
  const { volume } = rig.client(0)
  const { distribution } = volume.graph.xlator('gv0-dht')
  good(await rig.finish(volume.mkdir('/target')))
  const hashed = distribution.hashedChild(volume.graph.inodes.root, 'target')
  const other = distribution.children[1 - hashed.index]
  const nameOn = (child, parent) =>
    'abcdefghijkl'.split('').find(name => distribution.hashedChild(parent, name) === child)
  const source = `/${nameOn(other, volume.graph.inodes.root)}`
  good(await rig.finish(volume.mkdir(source)))
  await rig.finish(volume.write(`${source}/file`, 'of the source'))
  const file = `/target/${nameOn(hashed, (await rig.finish(volume.present('/target'))).inode)}`
  return { rig, volume, other, source, file }
}

// Found by simulation (seed 4803682).
it('changes no subvolume for a target whose first page has only `.` and `..`', async () => {
  const { rig, volume, other, source, file } = await startOccupied({ listingBytes: 512 })
  await rig.finish(volume.write(file, 'of the target'))
  const rename = vi.spyOn(other, 'rename')
  expect(errnoOf(await rig.finish(volume.rename(source, '/target')))).toBe(Errno.ENOTEMPTY)
  expect(rename).not.toHaveBeenCalled()
})

it.each(['its client', 'another client'])(
  'lets %s undo a refused rename, after a full brick has failed the rollback',
  async who => {
    const { rig, volume, other, source, file } = await startOccupied({})
    const second = rig.client(1).volume
    good(await rig.finish(second.lookup('/target')))
    const { rename } = other
    other.rename = async (ctx, args) => {
      // The file enters the target after the check.
      await second.write(file, 'of the target')
      other.rename = () => Promise.resolve(failure(Errno.ENOSPC))
      return rename(ctx, args)
    }
    expect(errnoOf(await rig.finish(volume.rename(source, '/target')))).toBe(Errno.ENOTEMPTY)
    const reader = (await rig.cluster.addClient()).volume
    if (who === 'its client') other.rename = rename
    else rig.cluster.stopClient(rig.client(0), false)
    await rig.pass(10_000)
    if (who !== 'its client') good(await rig.finish(reader.lookup('/target')))
    expect(await rig.finish(reader.read(`${source}/file`))).toBe('of the source')
    expect(await rig.finish(reader.read(file))).toBe('of the target')
  },
)
