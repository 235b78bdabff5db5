/** A drain loses no name or xattr, and overwrites no file with a stale copy. */

import {
  ACL_ACCESS_KEY,
  AWAIT_CLIENTS,
  Dict,
  entryLoc,
  Errno,
  inodeLoc,
  LINKTO_KEY,
  OpenFlag,
  S_IFREG,
  SetAttr,
} from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { describe, expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const DISTRIBUTED: Plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, fileSystem: 'xfs' }

async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const one = rig.client(0).volume
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(3000)
  const source = cluster.sets.findIndex(([brick]) => rootOf(brick).entries.has('f'))
  return { rig, cluster, one, source, done: async call => good(await rig.finish(call)) }
}

test('a file keeps a hard link that is removed from its copy as a stale linkto file', async () => {
  const { rig, cluster, one, source, done } = await start(DISTRIBUTED)
  await done(one.link('/f', '/g'))
  const drain = await rig.newDrain(source)
  const { graph } = cluster.daemons.at(-1).process
  const destination = graph.xlator('gv0-dht').distribution.children[1 - source]
  const { open } = destination
  let removal
  destination.open = async (ctx, args) => {
    const loc = entryLoc(graph.inodes.root, 'g', graph.inodes.create())
    removal ??= await destination.unlink(one.ctx, { loc, xflags: 0 })
    return open(ctx, args)
  }
  await rig.finish(drain.run())
  expect(removal.ok).toBe(true)
  expect(drain.progress).toMatchObject({ state: 'completed', failures: 0 })
  await rig.pass(3000)
  for (const path of ['/f', '/g']) expect(await rig.finish(one.read(path))).toBe('old')
})

describe('a drain leaves a file alone whose stale copy', () => {
  async function drainStaleCopy(isDeleted: boolean) {
    const { rig, cluster, one, source, done } = await start(DISTRIBUTED)
    const { inode } = await rig.finish(one.present('/f'))
    const brick = one.graph.xlator(cluster.childName(1 - source))
    const loc = entryLoc(one.graph.inodes.root, 'stale', inode)
    const xdata = new Dict().setGfid('gfid-req', inode.gfid)
    await done(brick.mknod(one.ctx, { loc, mode: S_IFREG | 0o644, rdev: 0, umask: 0, xdata }))
    if (isDeleted) {
      const keeping = new Dict().setUint(AWAIT_CLIENTS, 1)
      await done(brick.lookup(one.ctx, { loc: inodeLoc(inode), xdata: keeping }))
      await done(brick.unlink(one.ctx, { loc, xflags: 0 }))
    }
    const drain = await rig.newDrain(1 - source)
    expect(await rig.endsWithin(280_000, drain.run())).toBe(true)
    await rig.pass(3000)
    expect(await rig.finish(one.read('/f'))).toBe('old')
    return drain.progress
  }

  test('has no name', async () => {
    expect(await drainStaleCopy(true)).toMatchObject({ state: 'completed', failures: 0 })
  })

  test('has another name, and reports that', async () => {
    expect((await drainStaleCopy(false)).failures).toBe(1)
  })
})

test('a directory keeps an xattr that only its drained MDS has', async () => {
  const { rig, cluster, one, done } = await start(DISTRIBUTED)
  await done(one.mkdir('/d'))
  const xattrsOn = index => rootOf(cluster.brick(index)).child('d').xattrs
  const mds = xattrsOn(0).has('trusted.glusterfs.dht.mds') ? 0 : 1
  const loc = await rig.finish(one.present('/d'))
  const dict = new Dict().setBytes('user.mark', Buffer.from('new'))
  await done(one.graph.xlator(cluster.childName(mds)).setxattr(one.ctx, { loc, dict, flags: 0 }))
  await rig.finish((await rig.newDrain(mds)).run())
  expect(String(xattrsOn(1 - mds).get('user.mark'))).toBe('new')
})

describe('a migrator has died between the commit and the stub', () => {
  async function interrupt({ rig, cluster, source }) {
    const drain = await rig.newDrain(source)
    const daemon = cluster.daemons.at(-1)
    const child = daemon.process.graph.xlator('gv0-dht').distribution.children[source]
    const stubbing = new Promise(resolve => (child.fsetattr = () => new Promise(resolve)))
    void drain.run()
    await rig.finish(stubbing)
    cluster.stopClient(daemon, false)
  }

  test.each(['its name', 'an earlier linkto file'])(
    '%s does not lead to the copy while the source is down',
    async way => {
      const started = await start({ ...DISTRIBUTED, sets: 3 })
      const { rig, cluster, one, source, done } = started
      const names = way === 'its name' ? ['f'] : 'f g h i j k l m n'.split(' ')
      for (const name of names.slice(1)) await done(one.link('/f', `/${name}`))
      await interrupt(started)
      const filesOn = index => names.flatMap(name => rootOf(cluster.brick(index)).child(name) ?? [])
      const others = [0, 1, 2].filter(index => index !== source)
      const copy = others.find(index => filesOn(index)[0]?.content.cached.size > 0)
      for (const { xattrs } of filesOn(others.find(index => index !== copy)))
        xattrs.set(LINKTO_KEY, Buffer.from(`${cluster.childName(copy)}\0`))
      cluster.stopBrick(source, false)
      const other = (await cluster.addClient()).volume
      await rig.pass(60_000)
      for (const name of names)
        expect(errnoOf(await rig.finish(other.lookup(`/${name}`)))).toBe(Errno.ENOTCONN)
      await cluster.startBrick(source)
      await rig.pass(60_000)
      expect(await rig.finish(other.read('/f'))).toBe('old')
    },
  )

  test('the next drain keeps a mode that an older client has given the copy alone', async () => {
    const started = await start(DISTRIBUTED)
    const { rig, cluster, one, source, done } = started
    const loc = await rig.finish(one.present('/f'))
    const stat = Object.assign((await rig.finish(one.stat('/f'))).clone(), {
      mode: S_IFREG | 0o600,
    })
    await interrupt(started)
    const brick = one.graph.xlator(cluster.childName(1 - source))
    await done(brick.setattr(one.ctx, { loc, stat, valid: SetAttr.MODE }))
    await rig.finish((await rig.newDrain(source)).run())
    expect(rootOf(cluster.brick(source)).entries.has('f')).toBe(false)
    expect((await done(brick.stat(one.ctx, { loc }))).stat.mode).toBe(stat.mode)
  })
})

test.each(['a client', 'the next drain'])(
  "%s restores the mode and mtime of a file whose migrator has died just after the copy's ACL",
  async who => {
    const { rig, cluster, one, source, done } = await start(DISTRIBUTED)
    // u::rwx,u:5:r-x,g::r-x,m::r-x,o::---
    const acl =
      '0200000001000700ffffffff020005000500000004000500ffffffff10000500ffffffff20000000ffffffff'
    await done(one.setxattr('/f', { [ACL_ACCESS_KEY]: Buffer.from(acl, 'hex') }))
    const loc = await rig.finish(one.present('/f'))
    const wanted = { mode: S_IFREG | 0o6750, mtime: 1000 }
    const stat = Object.assign((await rig.finish(one.stat('/f'))).clone(), wanted)
    await done(one.top.setattr(one.ctx, { loc, stat, valid: SetAttr.MODE | SetAttr.MTIME }))
    const drain = await rig.newDrain(source)
    const daemon = cluster.daemons.at(-1)
    const child = daemon.process.graph.xlator('gv0-dht').distribution.children[1 - source]
    const { setxattr } = child
    const aclSet = new Promise(resolve => {
      child.setxattr = async (ctx, args) => {
        const reply = await setxattr(ctx, args)
        return args.dict.has(ACL_ACCESS_KEY) ? new Promise(resolve) : reply
      }
    })
    void drain.run()
    await rig.finish(aclSet)
    cluster.stopClient(daemon, false)
    // The simulated disk does not derive the permission bits from an ACL, as Linux does.
    rootOf(cluster.brick(1 - source)).child('f').mode |= 0o750
    if (who === 'a client') await done(one.link('/f', '/g'))
    else await rig.finish((await rig.newDrain(source)).run())
    const brick = one.graph.xlator(cluster.childName(1 - source))
    expect((await done(brick.stat(one.ctx, { loc }))).stat).toMatchObject(wanted)
  },
)

// Found by simulation (seed 4570370), and by the torture test (seed 682117).
test.each([
  ['replica-3', 'complete'],
  ['replica-2', 'complete'],
  ['replica-3', 'unfilled'],
  ['replica-2', 'unfilled'],
  ['replica-2-quorum', 'unfilled'],
])('spends no retries on deleted files that one brick of %s keeps %s', async (shape, state) => {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape }), sets: 2 })
  const { graph, ctx } = rig.client(0).volume
  const name = rig.cluster.childName(shape === 'replica-2-quorum' ? 0 : 1)
  const replica = graph.xlator(name)
  const flags = OpenFlag.RDWR
  for (let n = 0; n < 10; n++) {
    const xdata = rig.client(0).volume.fresh()
    // A heal creates its sink with this blame of itself.
    if (state === 'unfilled') xdata.setBytes(`trusted.afr.${name}`, encodeCounters([1, 1, 0]))
    const loc = entryLoc(graph.inodes.root, `f${n}`, graph.inodes.obtain(xdata.getGfid('gfid-req')))
    const fd = graph.openFd(loc.inode, { flags, pid: 1 })
    good(await rig.finish(replica.create(ctx, { loc, fd, flags, mode: 0o644, umask: 0, xdata })))
    good(await rig.finish(replica.unlink(ctx, { loc, xflags: 0 })))
  }
  const drain = await rig.newDrain(0)
  expect(await rig.endsWithin(10_000, drain.run())).toBe(true)
  expect(drain.progress).toMatchObject({ state: 'completed', failures: 0 })
})
