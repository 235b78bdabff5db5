/** A directory's xattrs end up equal on all subvolumes, despite power failures and concurrent changes. */

import { Dict, Errno, failure, inodeLoc } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const KEY = 'user.colour'
/** Longer than the ping timeout, by which clients notice a power failure. */
const RECONNECT_MS = 120_000
const ALL = [0, 1, 2]

/** Starts three subvolumes with a synced `/d`, on which `change` sets the xattr. */
async function start(path = '/d') {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 2 }
  const rig = await DirectedVolume.start({ ...plan, options: {}, volumeOptions: {} })
  const { cluster } = rig
  const [changer, looker] = cluster.clients.map(({ volume }) => volume)
  good(await rig.finish(changer.mkdir('/d', 0o755)))
  await rig.pass(2000)
  for (const index of ALL) cluster.brick(index).disk.files.syncAll()
  const loc =
    path === '/' ? inodeLoc(changer.graph.inodes.root) : await rig.finish(changer.present(path))
  const copyOn = index => {
    const root = rootOf(cluster.brick(index))
    return path === '/' ? root : root.child('d')
  }
  const mds = ALL.find(index => copyOn(index).xattrs.has('trusted.glusterfs.dht.mds'))
  const dict = new Dict().setString(KEY, 'green')
  return {
    rig,
    mds,
    follower: ALL.find(index => index !== mds),
    children: changer.graph.xlator('gv0-dht').distribution.children,
    change: () => changer.top.setxattr(changer.ctx, { loc, dict, flags: 0 }),
    values: () => ALL.map(index => String(copyOn(index).xattrs.get(KEY))),
    holders: () => ALL.filter(index => copyOn(index).xattrs.has(KEY)),
    lookUp: async () => {
      await rig.pass(5000)
      good(await rig.finish(looker.lookup(path)))
    },
    cutPower: async index => {
      chooseLosses(cluster.brick(index).disk.files, LOSE_ALL)
      cluster.stopBrick(index, true)
      await cluster.startBrick(index)
      await rig.pass(RECONNECT_MS)
    },
    looker,
  }
}

/** Delays each `fop` to `child` until the returned function is called. */
function delay(child, fop) {
  const { promise, resolve } = Promise.withResolvers<void>()
  const send = child[fop].bind(child)
  child[fop] = (ctx, args) => promise.then(() => send(ctx, args))
  return resolve
}

it.each(['/d', '/'].flatMap(path => ALL.map(index => [path, index])))(
  'keeps an xattr of %s on subvolume %i, which loses power after the change',
  async (path, index) => {
    const { rig, change, cutPower, lookUp, holders } = await start(path)
    good(await rig.finish(change()))
    await cutPower(index)
    await lookUp()
    expect(holders()).toEqual(ALL)
  },
)

it('keeps a healed xattr on a follower that then loses power', async () => {
  const { rig, follower, change, cutPower, lookUp, holders } = await start()
  rig.cluster.stopBrick(follower, false)
  await rig.pass(100)
  good(await rig.finish(change()))
  await rig.cluster.startBrick(follower)
  await lookUp()
  expect(holders()).toEqual(ALL)
  await cutPower(follower)
  await lookUp()
  expect(holders()).toEqual(ALL)
})

it('does not heal from a change that the MDS can still lose', async () => {
  const { rig, mds, children, change, looker, cutPower, holders } = await start()
  delay(children[mds], 'fsyncdir')
  void change()
  await rig.pass(100)
  good(await rig.finish(looker.lookup('/d')))
  await cutPower(mds)
  expect(holders()).toEqual(ALL)
})

it('heals a missed change whose count a concurrent heal has reset', async () => {
  const { rig, mds, follower, children, change, lookUp, holders } = await start()
  const resume = delay(children[mds], 'setxattr')
  children[follower].setxattr = () => Promise.resolve(failure(Errno.ENOTCONN))
  const changing = change()
  await lookUp()
  resume()
  good(await rig.finish(changing))
  await lookUp()
  expect(holders()).toEqual(ALL)
})

it.each(['/d', '/'])('applies two concurrent changes of %s in one order', async path => {
  const { rig, follower, children, change, looker, values } = await start(path)
  const resume = delay(children[follower], 'setxattr')
  const first = change()
  await rig.pass(100)
  const second = looker.setxattr(path, { [KEY]: Buffer.from('blue') })
  await rig.pass(100)
  resume()
  for (const reply of await rig.finish(Promise.all([first, second]))) good(reply)
  expect(values()).toEqual(['blue', 'blue', 'blue'])
})

it('heals a follower that has failed to sync the change and lost it', async () => {
  const { rig, follower, children, change, cutPower, lookUp, holders } = await start()
  children[follower].fsyncdir = () => Promise.resolve(failure(Errno.EIO))
  good(await rig.finish(change()))
  await cutPower(follower)
  await lookUp()
  expect(holders()).toEqual(ALL)
})

it.each(['/d', '/'])('reports that no subvolume could sync a change of %s', async path => {
  const { rig, children, change } = await start(path)
  for (const child of children) child.fsyncdir = () => Promise.resolve(failure(Errno.EIO))
  expect(await rig.finish(change())).toMatchObject({ ok: false, errno: Errno.EIO })
})

it.each(['/d', '/'])('keeps an xattr of %s on a new subvolume that loses power', async path => {
  const { rig, change } = await start(path)
  good(await rig.finish(change()))
  await rig.addSubvolume([rig.client(1)])
  await rig.pass(1000)
  good(await rig.finish(rig.client(1).volume.lookup(path)))
  const added = rig.cluster.brick(3)
  chooseLosses(added.disk.files, LOSE_ALL)
  rig.cluster.stopBrick(added, true)
  await rig.cluster.startBrick(added)
  const copy = path === '/' ? rootOf(added) : rootOf(added).child('d')
  expect(copy?.xattrs.has(KEY)).toBe(true)
})
