/** A client whose cached layout, commit hash or inode is outdated, and disturbed migrations. */

import { existsSync, statSync } from 'node:fs'
import {
  defineXlator,
  Dict,
  entryLoc,
  Errno,
  failure,
  inodeLoc,
  LINKTO_KEY,
  MdataFlag,
  type OpTime,
  SetAttr,
  systemClock,
  WRITES_LOST,
} from '@ashlar/core'
import { BrickSet, errnoOf, good, until } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { rebalancerOf } from '../rebalancer.ts'
import { NameHash } from './hash.ts'
import { distribute } from './index.ts'

const LAYOUT = 'trusted.glusterfs.dht'

/** Two bricks that were rebalanced once, and a client. `layers` are above each brick's storage. */
async function setUp(layers = [], options = {}) {
  const bricks = await BrickSet.start({ count: 2, layers: () => layers })
  onTestFinished(() => bricks.stop())
  let skew = 0
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skew }
  const join = async (more = {}) => {
    const graph = await bricks.join(
      distribute,
      { 'min-free-disk': '0%', ...options, ...more },
      { clock },
    )
    good(await graph.volume.lookup('/'))
    return graph
  }
  const job = async (kind: string, commitHash: number) => {
    const shares = [0, 1].map(subvolume => ({ subvolume, part: 0, parts: 1 }))
    const { volume } = await join()
    await rebalancerOf(volume.graph, { kind, force: true, commitHash, shares })!.run()
  }
  await job('rebalance', 1001)
  const ranges = () => [0, 1].map(index => bricks.xattr(index, '', LAYOUT)!)
  const hashedOf = (name: string) => {
    const hash = new NameHash({}).hash(name)
    return ranges().findIndex(each => hash >= each.readUInt32BE(8) && hash <= each.readUInt32BE(12))
  }
  const swapRanges = async () => {
    for (const [index, range] of ranges().toReversed().entries())
      good(await bricks.brick(index).setxattr('/', { [LAYOUT]: range }))
  }
  const advance = (ms: number) => void (skew += ms)
  return { bricks, client: await join(), join, job, hashedOf, swapRanges, advance }
}

it('a lookup creates a linkto file with the client’s time, which all replicas then share', async () => {
  const times: (OpTime | undefined)[] = []
  const spy = defineXlator({
    type: 'testing/spy',
    options: {},
    create: self => ({
      mknod(ctx, args) {
        times.push(ctx.time)
        return self.child.mknod(ctx, args)
      },
    }),
  })
  const { bricks, client, hashedOf } = await setUp([spy], { 'lookup-optimize': 'off' })
  await bricks.write('/f', 'text', [1 - hashedOf('f')])
  good(await client.volume.lookup('/f'))
  expect(times).toMatchObject([{ flags: MdataFlag.ATIME | MdataFlag.MTIME | MdataFlag.CTIME }])
})

it('a file that has replaced a cached one on another subvolume is found', async () => {
  const { bricks, client, hashedOf } = await setUp([], { 'lookup-optimize': 'off' })
  const { volume } = client
  await volume.write('/f', 'old')
  const loc = await volume.entry('/f')
  good(await bricks.brick(hashedOf('f')).unlink('/f'))
  const gfid = await bricks.write('/f', 'new', [1 - hashedOf('f')])
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(Errno.ESTALE)
  expect(good(await volume.lookup('/f')).stat.gfid).toBe(gfid)
})

it('an outdated commit hash does not let a create hide a misplaced file', async () => {
  const { bricks, client, job, hashedOf, advance } = await setUp()
  await job('fix-layout', 1002)
  await bricks.write('/f', 'text', [1 - hashedOf('f')])
  advance(2000)
  expect(errnoOf(await client.volume.mknod('/f'))).toBe(Errno.EEXIST)
})

it('a create hides no file that the root has from the time when the volume had one subvolume', async () => {
  const bricks = await BrickSet.start({ count: 2 })
  onTestFinished(() => bricks.stop())
  const names = 'abcdefgh'.split('')
  for (const name of names) await bricks.write(`/${name}`, name, [0])
  const { volume } = await bricks.join(distribute, { 'min-free-disk': '0%' })
  good(await volume.lookup('/'))
  const { inodes } = volume.graph
  for (const name of names) {
    // The caller's lookup has preceded the file's creation.
    const args = { loc: entryLoc(inodes.root, name, inodes.create()), target: 't', umask: 0 }
    const reply = await volume.top.symlink(volume.ctx, { ...args, xdata: volume.fresh() })
    expect(errnoOf(reply)).toBe(Errno.EEXIST)
  }
})

// A directory heal holds this lock; without it the heal would recreate the directory.
it.each(['rmdir', 'rename'])('%s locks the name where it hashes now', async fop => {
  const { client, hashedOf, swapRanges } = await setUp()
  const { volume } = client
  good(await volume.mkdir('/d'))
  const [loc, newloc] = [await volume.present('/d'), await volume.free('/e')]
  await swapRanges()
  const locked: unknown[] = []
  client.faultInjector(hashedOf('d')).interfere((seen, args) => {
    if (seen === 'entrylk') locked.push(args.name)
  })
  good(await volume.top[fop](volume.ctx, { loc, xflags: 0, oldloc: loc, newloc }))
  expect(locked).toContain('d')
})

it('a directory is healed only under the lock where its name hashes now', async () => {
  const { bricks, client, hashedOf, swapRanges } = await setUp()
  const { volume } = client
  good(await volume.mkdir('/d'))
  const loc = await volume.present('/d')
  await swapRanges()
  const hashed = hashedOf('d')
  good(await bricks.brick(hashed).rmdir('/d'))
  await volume.top.lookup(volume.ctx, { loc })
  expect(existsSync(`${bricks.roots[hashed]}/d`)).toBe(false)
})

it('a migration keeps the mode when each setattr runs twice, as replicate’s can', async () => {
  const repeater = defineXlator({
    type: 'testing/repeater',
    options: {},
    create: ({ child }) => ({
      setattr: (ctx, args) => child.setattr(ctx, args).then(() => child.setattr(ctx, args)),
      fsetattr: (ctx, args) => child.fsetattr(ctx, args).then(() => child.fsetattr(ctx, args)),
    }),
  })
  const { bricks, job, hashedOf } = await setUp([repeater])
  const hashed = hashedOf('f')
  await bricks.write('/f', 'text', [1 - hashed])
  await job('rebalance', 1002)
  expect(statSync(`${bricks.roots[hashed]}/f`)).toMatchObject({ mode: 0o100644, size: 4 })
})

it('a drain completes an abandoned migration into the drained subvolume', async () => {
  const { bricks, join } = await setUp()
  await bricks.write('/f', 'text')
  for (const index of [0, 1]) {
    const linkto = { [LINKTO_KEY]: Buffer.from(`${bricks.childName(1 - index)}\0`) }
    good(await bricks.brick(index).setxattr('/f', linkto))
  }
  // The source still has the marks of phase 1, and the destination already has the final mode.
  good(await bricks.brick(0).setattr('/f', SetAttr.MODE, { mode: 0o3644 }))
  const { volume } = await join({ 'decommissioned-bricks': bricks.childName(1) })
  const shares = [{ subvolume: 1, part: 0, parts: 1 }]
  await rebalancerOf(volume.graph, {
    kind: 'remove-brick',
    force: true,
    commitHash: 1002,
    shares,
  })!.run()
  expect(statSync(`${bricks.roots[0]}/f`).mode).toBe(0o100644)
  expect(await bricks.brick(0).read('/f')).toBe('text')
})

it.each([
  ['the source', 0],
  ['a third subvolume', 2],
])('a write fails if a newer graph’s name of the destination means %s', async (_, named) => {
  const bricks = await BrickSet.start({ count: 3 })
  onTestFinished(() => bricks.stop())
  const gfid = await bricks.write('/f', 'text', [0])
  const { volume } = await bricks.join(distribute, { 'lookup-optimize': 'off' })
  good(await volume.lookup('/'))
  const fd = await volume.open('/f')
  for (const index of [1, 2])
    await bricks
      .brick(index)
      .unlink('/f')
      .catch(() => {})
  await bricks.write('/f', 'text', [1], gfid)
  for (const [index, mode, target] of [
    [0, 0o3644, named],
    [1, 0o1000, 0],
  ]) {
    const linkto = { [LINKTO_KEY]: Buffer.from(`${bricks.childName(target)}\0`) }
    good(await bricks.brick(index).setxattr('/f', linkto))
    good(await bricks.brick(index).setattr('/f', SetAttr.MODE, { mode }))
  }
  const write = { fd, data: Buffer.from('new'), offset: 0, flags: 0 }
  expect(errnoOf(await volume.top.writev(volume.ctx, write))).toBe(Errno.ENOTCONN)
  fd.unref()
})

it('a file is found after remove-brick has renamed the subvolume that its linkto file names', async () => {
  const { bricks, join, hashedOf } = await setUp()
  for (const [name, target] of [
    ['itself', undefined],
    ['unknown', 7],
  ]) {
    const hashed = hashedOf(name)
    const gfid = await bricks.write(`/${name}`, 'text', [1 - hashed])
    const xdata = new Dict()
      .setGfid('gfid-req', gfid)
      .setString(LINKTO_KEY, bricks.childName(target ?? hashed))
    good(await bricks.brick(hashed).mknod(`/${name}`, 0o101000, xdata))
    expect(await (await join()).volume.read(`/${name}`)).toBe('text')
    expect(bricks.xattr(hashed, `/${name}`, LINKTO_KEY)?.toString()).toContain(
      bricks.childName(1 - hashed),
    )
  }
})

it('the last subvolume drops a linkto file that leads to a removed one', async () => {
  const bricks = await BrickSet.start({ count: 1 })
  onTestFinished(() => bricks.stop())
  const xdata = bricks.brick(0).fresh().setString(LINKTO_KEY, bricks.childName(1))
  good(await bricks.brick(0).mknod('/f', 0o101000, xdata))
  const { volume } = await bricks.join(distribute)
  expect(errnoOf(await volume.lookup('/f'))).toBe(Errno.ENOENT)
  await volume.write('/f', 'restored')
  expect(await volume.names('/')).toContain('f')
})

// Found by simulation (seed 4500802).
it('a client of one subvolume does not open the linkto file that another has just created', async () => {
  const bricks = await BrickSet.start({ count: 1 })
  onTestFinished(() => bricks.stop())
  const { volume } = await bricks.join(distribute)
  const loc = await volume.free('/f')
  const xdata = bricks.brick(0).fresh().setString(LINKTO_KEY, bricks.childName(1))
  good(await bricks.brick(0).mknod('/f', 0o101000, xdata))
  const { reply, fd } = await volume.create(loc)
  fd.unref()
  expect(errnoOf(reply)).toBe(Errno.ESTALE)
})

it('a rename fails before it changes anything if a full brick cannot store the linkto file', async () => {
  const { bricks, client, join, hashedOf } = await setUp()
  const names = Array.from({ length: 20 }, (_, n) => `f${n}`)
  const [one, two] = names.filter(name => hashedOf(name) === 0)
  const target = names.find(name => hashedOf(name) === 1)
  const { volume } = client
  await volume.write(`/${one}`, 'old')
  good(await volume.rename(`/${one}`, `/${target}`))
  await volume.write(`/${two}`, 'new')
  client.faultInjector(1).interfere(fop => (fop === 'mknod' ? failure(Errno.ENOSPC) : undefined))
  expect(errnoOf(await volume.rename(`/${two}`, `/${target}`))).toBe(Errno.ENOSPC)
  await bricks.leave(client)
  const other = (await join()).volume
  expect([await other.read(`/${two}`), await other.read(`/${target}`)]).toEqual(['new', 'old'])
})

it("leaves a lost write to the program's fsync when it completes an abandoned migration", async () => {
  const { bricks, client, hashedOf } = await setUp()
  const { volume } = client
  const source = hashedOf('f')
  const gfid = await bricks.write('/f', 'text', [source])
  const fd = await volume.open('/f')
  await bricks.write('/f', 'text', [1 - source], gfid)
  for (const index of [0, 1]) {
    const linkto = { [LINKTO_KEY]: Buffer.from(`${bricks.childName(1 - index)}\0`) }
    good(await bricks.brick(index).setxattr('/f', linkto))
  }
  good(await bricks.brick(source).setattr('/f', SetAttr.MODE, { mode: 0o3644 }))
  const { lostWrites } = volume.graph.info
  lostWrites.record(gfid)
  let syncs = 0
  client.faultInjector(1 - source).interfere((fop, args) => {
    if (fop !== 'fsync') return undefined
    syncs += 1
    return lostWrites.report(args.fd) ? WRITES_LOST : undefined
  })
  good(await volume.rename('/f', '/g'))
  fd.unref()
  expect(syncs).toBeGreaterThan(0)
  expect(lostWrites.isUnreported(gfid)).toBe(true)
})

it('a lookup finds its file although another call refreshes the layout meanwhile', async () => {
  let meanwhile: (() => Promise<unknown>) | undefined
  const slow = defineXlator({
    type: 'testing/slow',
    options: {},
    create: self => ({
      async lookup(ctx, args) {
        if (args.loc.name === 'f') await meanwhile?.()
        return self.child.lookup(ctx, args)
      },
    }),
  })
  const { bricks, client, hashedOf, swapRanges } = await setUp([slow])
  const { volume } = client
  const loc = await volume.free('/f')
  await swapRanges()
  await bricks.write('/f', 'text', [hashedOf('f')])
  meanwhile = () => volume.lookup('/')
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(0)
})

// Found by simulation (seed 4491372).
it('a late reply does not make an outdated commit hash pass for current', async () => {
  let meanwhile: (() => Promise<unknown>) | undefined
  let held: Promise<unknown> | undefined
  let replies = 0
  const slow = defineXlator({
    type: 'testing/slow',
    options: {},
    create: self => ({
      async lookup(ctx, args) {
        const reply = await self.child.lookup(ctx, args)
        if (meanwhile === undefined) return reply
        // Both bricks have read the old hash.
        held ??= until('the other brick', 5000, () => replies === 2).then(() => {
          const run = meanwhile
          meanwhile = undefined
          return run()
        })
        replies += 1
        await held
        return reply
      },
    }),
  })
  const { bricks, client, job, hashedOf, advance } = await setUp([slow])
  meanwhile = async () => {
    await job('fix-layout', 1002)
    await bricks.write('/f', 'text', [1 - hashedOf('f')])
    advance(2000)
  }
  const { top, ctx, graph } = client.volume
  good(await top.lookup(ctx, { loc: inodeLoc(graph.inodes.root) }))
  const loc = entryLoc(graph.inodes.root, 'f', graph.inodes.create())
  expect(errnoOf(await top.lookup(ctx, { loc }))).toBe(0)
})
