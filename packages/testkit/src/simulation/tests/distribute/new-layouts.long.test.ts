/** Files that are created just after their directory has got a new layout. */

import { Dict, entryLoc, Errno, failure, S_IFREG, SpecialPid } from '@ashlar/core'
import { rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { rebalancerOf } from '@ashlar/xlators'
import { expect, it } from 'vitest'
import { SeededRandom } from '../../../seeded-random.ts'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { holdsData, rootOf, treeOf } from '../../stored.ts'

const NAMES = 'a b c d e f g h'.split(' ')
const LAYOUT = 'trusted.glusterfs.dht'

/** Rebalance has given `/d` a new layout. A client has deleted its files before, without a sync. */
async function withNewLayout(moment) {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 1,
    fileSystem: 'xfs',
  })
  const { cluster } = rig
  await rig.finish(rig.client(0).volume.mkdir('/d'))
  for (const name of NAMES) await rig.finish(rig.client(0).volume.write(`/d/${name}`, 'old'))
  for (const name of NAMES) await rig.finish(rig.client(0).volume.write(`/new-${name}`, 'new'))
  await rig.addSubvolume(cluster.clients)
  const { volume } = rig.client(0)
  const [old, added] = cluster.bricks
  const rangeOn = brick => rootOf(brick).child('d')?.xattrs.get(LAYOUT) ?? Buffer.alloc(16)
  const daemon = await cluster.addDaemon(
    'rebalance',
    rebalanceVolfile(cluster.definition),
    SpecialPid.DEFRAG,
  )
  await rig.pass(1000)
  old.disk.files.syncAll()
  for (const name of NAMES) good(await rig.finish(volume.unlink(`/d/${name}`)))

  const shares = [0, 1].map(subvolume => ({ subvolume, part: 0, parts: 1 }))
  void rebalancerOf(daemon.process.graph, {
    kind: 'rebalance',
    force: true,
    commitHash: 7,
    shares,
  }).run()
  const isDue = brick => {
    const [hash, start, stop] = [0, 8, 12].map(at => rangeOn(brick).readUInt32BE(at))
    return moment === 'settled' ? hash === 7 : stop > start && stop - start < 2 ** 32 - 1
  }
  expect(
    await cluster.timeline.run(cluster.timeline.now + 20_000, () => cluster.bricks.every(isDue)),
  ).toBe(true)
  cluster.stopClient(daemon, true)

  const range = rangeOn(old)
  const placed = () => [...rootOf(added).child('d').entries.keys()]
  const expectNoReturn = () => {
    added.disk.files.syncAll()
    cluster.stopBrick(old, true)
    expect(placed()).not.toEqual([])
    expect(placed().filter(name => rootOf(old).child('d').entries.has(name))).toEqual([])
    expect(rangeOn(old).subarray(8)).toEqual(range.subarray(8))
  }
  return { rig, volume, placed, expectNoReturn }
}

it.each(['written', 'settled'])(
  'no deleted file returns to hide a synced one, once the layout is %s',
  async moment => {
    const { rig, volume, expectNoReturn } = await withNewLayout(moment)
    for (const name of NAMES) await rig.finish(volume.write(`/d/${name}`, 'new'))
    expectNoReturn()
  },
)

it.each(['mkdir', 'rename'])('a %s places no entry by a layout whose sync fails', async fop => {
  const { rig, volume, placed, expectNoReturn } = await withNewLayout('written')
  const { graph } = rig.client(0).process
  const [first] = graph.xlator(`${rig.cluster.definition.name}-dht`).distribution.children
  const { fsyncdir } = first
  const place = name =>
    fop === 'mkdir' ? volume.mkdir(`/d/${name}`) : volume.rename(`/new-${name}`, `/d/${name}`)
  first.fsyncdir = async () => failure(Errno.EIO)
  for (const reply of await rig.finish(Promise.all(NAMES.map(place))))
    expect(reply.errno).toBe(Errno.EIO)
  expect(placed()).toEqual([])

  let syncs = 0
  first.fsyncdir = (ctx, args) => (syncs++, fsyncdir(ctx, args))
  await rig.finish(Promise.all(NAMES.map(name => volume.write(`/d/${name}`, 'new'))))
  expect(syncs).toBe(1)
  expectNoReturn()
})

it('places a file by the layout that its client has learned while the create waited', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 1,
  })
  const { cluster } = rig
  good(await rig.finish(rig.client(0).volume.mkdir('/d')))
  await rig.addSubvolume(cluster.clients)
  const { volume, process } = rig.client(0)
  const directory = await rig.finish(volume.inode('/d'))
  await rig.rebalance()
  const { graph } = process
  const [first] = graph.xlator(`${cluster.definition.name}-dht`).distribution.children
  const { lookup } = first
  const random = new SeededRandom(1, 'gfids')
  const waiting = []
  first.lookup = (ctx, args) =>
    new Promise(resolve => waiting.push(() => resolve(lookup(ctx, args))))
  const creates = NAMES.map(name => {
    const loc = entryLoc(directory, name, graph.inodes.create())
    const xdata = new Dict().setGfid('gfid-req', random.uuid())
    return graph.top.mknod(volume.ctx, { loc, mode: S_IFREG | 0o644, rdev: 0, umask: 0, xdata })
  })
  await rig.pass(10)
  first.lookup = lookup
  good(await rig.finish(volume.lookup('/d')))
  expect(waiting).toHaveLength(NAMES.length)
  for (const resume of waiting) resume()
  for (const reply of await rig.finish(Promise.all(creates))) good(reply)
  expect(NAMES.filter(name => rootOf(cluster.brick(1)).child('d').entries.has(name))).not.toEqual(
    [],
  )
  for (const name of NAMES) good(await rig.finish(volume.lookup(`/d/${name}`)))
})

it('finds the files that a client with old layouts creates on full subvolumes', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 2,
    clients: 2,
    volumeOptions: { 'cluster.min-free-disk': '100TB' },
  })
  // The first refused create renews a directory's layout, so each file has its own.
  const names = Array.from({ length: 30 }, (_, n) => `name-${n}`)
  for (const name of names) good(await rig.finish(rig.client(0).volume.mkdir(`/${name}`)))
  await rig.addSubvolume(rig.cluster.clients)
  const [{ volume: writer }, { volume: reader }] = rig.cluster.clients
  const locs = []
  for (const name of names) locs.push(await rig.finish(writer.entry(`/${name}/${name}`)))
  await rig.finish(writer.write('/measures-the-space', ''))
  await rig.finish((await rig.newRebalancer()).run())
  for (const loc of locs) {
    const args = { loc, mode: S_IFREG | 0o644, rdev: 0, umask: 0, xdata: writer.fresh() }
    good(await rig.finish(writer.top.mknod(writer.ctx, args)))
  }
  await rig.finish(reader.lookup('/'))
  for (const name of names) good(await rig.finish(reader.lookup(`/${name}/${name}`)))
})

/** Thirty directories whose layouts the next rebalance changes, and a free name in each. */
async function beforeRebalance() {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, clients: 2, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const names = Array.from({ length: 30 }, (_, n) => `name-${n}`)
  for (const name of names) good(await rig.finish(rig.client(0).volume.mkdir(`/${name}`)))
  await rig.finish(rig.client(0).volume.write('/file', 'data'))
  await rig.addSubvolume(rig.cluster.clients)
  const [{ volume: writer }, { volume: reader }] = rig.cluster.clients
  const { children } = writer.graph.xlator('gv0-dht').distribution
  return { rig, writer, reader, children, paths: names.map(name => `/${name}/${name}`) }
}

/** Delays each `fop` until the returned function is called. */
function holdBack(children, fop) {
  let release
  const released = new Promise(resolve => (release = resolve))
  for (const child of children) {
    const call = child[fop].bind(child)
    child[fop] = (ctx, args) => released.then(() => call(ctx, args))
  }
  return release
}

/** Fails the lookups for which `isChosen` holds, until the returned function is called. */
function failLookups(children, isChosen) {
  let fails = true
  for (const child of children) {
    const lookup = child.lookup.bind(child)
    child.lookup = async (ctx, args) =>
      fails && isChosen(args) ? failure(Errno.EIO) : lookup(ctx, args)
  }
  return () => (fails = false)
}

it.each([false, true])(
  'finds the symbolic links whose creation a rebalance has overtaken (lookups fail: %s)',
  async lookupsFail => {
    const { rig, writer, reader, children, paths } = await beforeRebalance()
    const release = holdBack(children, 'symlink')
    const creating = Promise.all(paths.map(path => writer.symlink(path, 'target')))
    await rig.pass(1000)
    // The calls lose their locks on the layouts.
    for (const brick of rig.cluster.bricks) rig.cluster.stopBrick(brick, false)
    for (const brick of rig.cluster.bricks) await rig.cluster.startBrick(brick)
    await rig.pass(10_000)
    await rig.finish((await rig.newRebalancer()).run())
    const recover = failLookups(children, () => lookupsFail)
    release()
    for (const reply of await rig.finish(creating)) good(reply)
    recover()
    if (lookupsFail) await rig.pass()
    await rig.finish(reader.lookup('/'))
    for (const path of paths) good(await rig.finish(reader.lookup(path)))
  },
)

it.each([
  ['symlink', writer => writer.symlink('/new', 'target')],
  ['link', writer => writer.link('/file', '/new')],
  ['rename of a file', writer => writer.rename('/file', '/new')],
  ['rename of a directory', writer => writer.rename('/name-0', '/new')],
  ['rmdir', writer => writer.rmdir('/name-0')],
])('a %s changes nothing if it cannot verify the layout', async (_, call) => {
  const { rig, writer, reader, children } = await beforeRebalance()
  await rig.rebalance()
  good(await rig.finish(writer.lookup('/')))
  const before = await rig.finish(reader.names('/'))
  const readsRange = ({ xdata }) => xdata?.size === 1 && xdata.has(LAYOUT)
  failLookups(children, readsRange)
  for (const child of children) {
    const compound = child.compound.bind(child)
    child.compound = async (ctx, args) => {
      const reply = await compound(ctx, args)
      const at = args.steps.findIndex(step => step.fop === 'lookup' && readsRange(step.args))
      return at < 0 ? reply : { ok: true, replies: reply.replies.with(at, failure(Errno.EIO)) }
    }
  }
  expect((await rig.finish(call(writer))).errno).toBe(Errno.EIO)
  await rig.pass()
  expect(await rig.finish(reader.names('/'))).toEqual(before)
})

it('finds all files after a blackout in which btrfs has kept only a new layout', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 2,
    clients: 1,
    fileSystem: 'btrfs',
    volumeOptions: {},
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  for (const name of NAMES) await rig.finish(volume.write(`/d/${name}`, name))
  await rig.pass()
  const drain = await rig.newDrain(1)
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  const ranges = () =>
    cluster.bricks.map(brick => rootOf(brick).child('d').xattrs.get(LAYOUT).toString('hex'))
  const before = ranges()
  void drain.run()
  const { timeline } = cluster
  expect(
    await timeline.run(timeline.now + 10_000, () =>
      ranges().every(range => !before.includes(range)),
    ),
  ).toBe(true)
  cluster.stopClient(cluster.daemons.at(-1), true)
  for (const brick of cluster.bricks)
    brick.disk.files.sync(rootOf(brick).child('d'), brick.disk.files.serial, false)
  await rig.blackout()
  expect(ranges()).not.toEqual(before)
  const reader = (await cluster.addClient()).volume
  await rig.pass(5000)
  for (const name of NAMES) expect(await rig.finish(reader.read(`/d/${name}`))).toBe(name)
})

// Found by simulation (seed 4344500).
it('replaces a target that has appeared since its lookup, and has no linkto file under a new layout', async () => {
  const { rig, writer, reader, paths } = await beforeRebalance()
  const renames = []
  for (const path of paths) {
    await rig.finish(writer.write(`${path}.new`, 'new'))
    renames.push(await rig.finish(Promise.all([writer.present(`${path}.new`), writer.free(path)])))
    await rig.finish(reader.write(path, 'old'))
  }
  await rig.finish((await rig.newRebalancer('fix-layout')).run())
  for (const [from, to] of renames) good(await rig.finish(writer.rename(from, to)))
  const files = rig.cluster.bricks.flatMap(brick => [...treeOf(brick).values()].filter(holdsData))
  const contents = files.map(({ content }) => content.cached.bytes().toString())
  expect(contents.sort((a, b) => a.localeCompare(b))).toEqual(['data', ...paths.map(() => 'new')])
})

it.each([
  ['symlink', (volume, path) => volume.symlink(path, 'target')],
  ['link', (volume, path) => volume.link(`${path}.old`, path)],
])('a %s and a create never both get one name during a rebalance', async (fop, makeLink) => {
  const { rig, writer, reader, children, paths } = await beforeRebalance()
  // Each file is on the subvolume of the free name, so its link needs no linkto file.
  for (const path of paths) {
    await rig.finish(writer.write(path, 'old'))
    good(await rig.finish(writer.rename(path, `${path}.old`)))
  }
  const release = holdBack(children, fop)
  const linking = Promise.all(paths.map(path => makeLink(writer, path)))
  await rig.pass(1000)
  const rebalancing = (await rig.newRebalancer('fix-layout')).run()
  await rig.pass(10_000)
  good(await rig.finish(reader.lookup('/')))
  const creating = Promise.all(paths.map(path => reader.mknod(path, S_IFREG | 0o644)))
  await rig.pass(1000)
  release()
  const [links, creates] = await rig.finish(Promise.all([linking, creating, rebalancing]))
  expect(paths.filter((_, i) => links[i].ok === creates[i].ok)).toEqual([])
})
