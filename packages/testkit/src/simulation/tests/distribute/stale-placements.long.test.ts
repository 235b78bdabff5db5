/** A client has last seen a file on the set to which it is now migrating back, and the migrator has died after its commit. */

import { Dict, EMPTY_IATT, Errno, inodeLoc, LINKTO_KEY, OpenFlag, SetAttr } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { killAfterCommit } from '../../abandoned-migration.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

const NAMES = Array.from({ length: 16 }, (_, n) => `file${n}`)
const XATTR = 'user.colour'

async function grownVolume(shape) {
  const plan = patientPlan(shape)
  const rig = await DirectedVolume.start({ ...plan, sets: plan.stripe?.count ?? 1 })
  const { cluster } = rig
  for (const name of NAMES) await rig.finish(rig.client(0).volume.write(`/${name}`, 'abcd'))
  const earlier = cluster.bricks
  await rig.addSubvolume(cluster.clients)
  return { rig, cluster, earlier, added: cluster.bricks.slice(earlier.length) }
}

/** Makes the client believe that the file is on the destination of its migration from subvolume `from`. */
async function misplace(rig, name, from) {
  const { volume } = rig.client(0)
  good(await rig.finish(volume.lookup('/')))
  const { distribution } = volume.graph.xlator('gv0-dht')
  const [source, destination] = [from, 1 - from].map(index => distribution.children[index])
  const { inode } = await rig.finish(volume.present(`/${name}`))
  expect(distribution.states.get(inode).cached).toBe(source)
  const fd = distribution.self.anonymousFd(inode, OpenFlag.RDWR)
  const { top, ctx } = volume
  const contents = () =>
    Promise.all(
      [source, destination].map(async on =>
        String(good(await on.readv(ctx, { fd, size: 99, offset: 0, flags: 0 })).data),
      ),
    )
  distribution.states.set(inode, { cached: destination })
  return { rig, name, volume, top, ctx, inode, fd, distribution, destination, contents }
}

async function start(shape) {
  const { rig, added } = await grownVolume(shape)
  return misplace(rig, await killAfterCommit(rig, await rig.newRebalancer(), NAMES, added), 0)
}

const write = ({ top, ctx, fd }, flags = 0) =>
  top.writev(ctx, { fd, data: Buffer.from('X'), offset: 1, flags })

async function openAndWrite(state) {
  const { volume, top, ctx, inode } = state
  const fd = volume.graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 1 })
  const opened = await top.open(ctx, { loc: inodeLoc(inode), fd, flags: OpenFlag.RDWR })
  if (!opened.ok) return opened
  fd.bind()
  return write({ ...state, fd })
}

describe.each(['distribute', 'stripe', 'replica-3', 'dispersed'])('on %s', shape => {
  it.each([
    ['a write after an open', 'aXcd', openAndWrite],
    ['an anonymous write', 'aXcd', write],
    ['an anonymous append', 'abcdX', state => write(state, OpenFlag.APPEND)],
    [
      'a truncate',
      'a',
      ({ top, ctx, inode }) => top.truncate(ctx, { loc: inodeLoc(inode), offset: 1 }),
    ],
    ['an anonymous truncate', 'a', ({ top, ctx, fd }) => top.ftruncate(ctx, { fd, offset: 1 })],
    ['a discard', 'a\0\0d', ({ top, ctx, fd }) => top.discard(ctx, { fd, offset: 1, length: 2 })],
    ['a zerofill', 'a\0\0d', ({ top, ctx, fd }) => top.zerofill(ctx, { fd, offset: 1, length: 2 })],
    [
      'an allocation',
      'abcd\0',
      ({ top, ctx, fd }) => top.fallocate(ctx, { fd, offset: 0, length: 5, flags: 0 }),
    ],
  ])('%s reaches the source and the copy', async (_, expected, change) => {
    const state = await start(shape)
    good(await state.rig.finish(change(state)))
    expect(await state.rig.finish(state.contents())).toEqual([expected, expected])
  })

  describe.each(['', 'f'])('%ssetattr, and changes of xattrs,', prefix => {
    async function startChanging() {
      const state = await start(shape)
      const { rig, top, ctx, inode, fd } = state
      const target = prefix === '' ? { loc: inodeLoc(inode) } : { fd }
      const change = async (fop, args) =>
        good(await rig.finish(top[prefix + fop](ctx, { ...target, ...args })))
      /** What a client sees that looks the file up now. */
      const seen = async () => {
        const { volume } = await rig.cluster.addClient()
        await rig.pass(200)
        const loc = await rig.finish(volume.present(`/${state.name}`))
        const { stat } = good(await rig.finish(volume.top.stat(ctx, { loc })))
        const { dict } = good(await rig.finish(volume.top.getxattr(ctx, { loc, name: '' })))
        return { mode: stat.mode & 0o7777, mtime: stat.mtime, hasXattr: dict.has(XATTR) }
      }
      return { ...state, change, seen }
    }

    it.each([
      [{ mtime: 1234 }, SetAttr.MTIME],
      [{ mode: 0o604 }, SetAttr.MODE],
    ])('show %o to other clients', async (attributes, valid) => {
      const { change, seen } = await startChanging()
      await change('setattr', { stat: Object.assign(EMPTY_IATT.clone(), attributes), valid })
      expect(await seen()).toMatchObject(attributes)
    })

    it('show a new xattr, and then its removal, to other clients', async () => {
      const { change, seen, distribution, inode, destination } = await startChanging()
      await change('setxattr', { dict: new Dict().setString(XATTR, 'new'), flags: 0 })
      expect(await seen()).toMatchObject({ hasXattr: true })
      distribution.states.set(inode, { cached: destination })
      await change('removexattr', { name: XATTR })
      expect(await seen()).toMatchObject({ hasXattr: false })
    })
  })
})

it.each(['replica-3', 'dispersed'])(
  'a brick that has missed both migrations does not hide the copy from an open, on %s',
  async shape => {
    const { rig, cluster, earlier, added } = await grownVolume(shape)
    const [stale, ...current] = earlier
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(stale, false)
    await rig.rebalance()
    const moved = NAMES.filter(name => rootOf(added[0]).child(name) !== undefined)
    const name = await killAfterCommit(rig, await rig.newDrain(1), moved, current)
    const state = await misplace(rig, name, 1)
    await cluster.startBrick(stale)
    await rig.pass(10_000)
    expect(rootOf(stale).child(name).xattrs.has(LINKTO_KEY)).toBe(false)
    good(await rig.finish(openAndWrite(state)))
    expect(await rig.finish(state.contents())).toEqual(['aXcd', 'aXcd'])
  },
)

it('an open for writing fails while the source is down', async () => {
  const state = await start('distribute')
  state.rig.cluster.stopBrick(0, false)
  await state.rig.pass(100)
  expect(errnoOf(await state.rig.finish(openAndWrite(state)))).toBe(Errno.ENOTCONN)
})

it('a search from a third subvolume does not end at the copy', async () => {
  const { rig, inode } = await start('distribute')
  await rig.addSubvolume(rig.cluster.clients)
  const { top, ctx, graph } = rig.client(0).volume
  const { distribution } = graph.xlator('gv0-dht')
  const [source, destination, third] = distribution.children
  const known = graph.inodes.link(
    graph.inodes.create(),
    good(await rig.finish(source.lookup(ctx, { loc: inodeLoc(graph.inodes.obtain(inode.gfid)) })))
      .stat,
  )
  distribution.states.set(known, { cached: third })
  // The search takes the first subvolume that has a data file.
  distribution.upChildren = () => [destination, source, third]
  good(await rig.finish(top.stat(ctx, { loc: inodeLoc(known) })))
  expect(distribution.states.get(known).cached).toBe(source)
})
