import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import {
  Dict,
  entryLoc,
  Errno,
  extentsOf,
  failure,
  inodeLoc,
  KEEP_SIZE,
  OpenFlag,
  RangeSet,
  seekerOf,
  SetAttr,
  UpcallFlag,
  WRITES_LOST,
} from '@ashlar/core'
import { BrickSet, SeededRandom, errnoOf, good, until } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { fenceXdata, READ_FENCE_KEY, ReadFence } from '../shared/read-fence.ts'
import { stripe } from './index.ts'

const BLOCK = 16384
let bricks: BrickSet

beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

const join = (options = {}) => bricks.join(stripe, { 'block-size': String(BLOCK), ...options })
const onDisk = (index, path) => `${bricks.roots[index]}${path}`
const namesOn = index => readdirSync(bricks.roots[index]).filter(name => name !== '.glusterfs')
/** Four blocks and a part of a fifth, each of one letter. */
const TEXT = ['a', 'b', 'c', 'd'].map(letter => letter.repeat(BLOCK)).join('') + 'e'.repeat(100)

async function readAll({ top, ctx }, fd) {
  return good(await top.readv(ctx, { fd, offset: 0, size: 1 << 20, flags: 0 })).data
}

async function contentOf(volume, path) {
  const fd = await volume.open(path)
  const data = await readAll(volume, fd)
  fd.unref()
  return data.toString()
}

/** Makes `fop` fail on one child, as if the client had died before that step. */
function interrupt(graph, index, fop) {
  graph.faultInjector(index).interfere(seen => (seen === fop ? failure(Errno.ENOTCONN) : undefined))
}

it.each(['fsync', 'setxattr'])(
  "passes rebalance's read fence in a %s to every piece",
  async fop => {
    const graph = await join()
    const { volume } = graph
    await volume.write('/f', TEXT)
    const fenced = new Set()
    for (const index of [0, 1, 2])
      graph.faultInjector(index).interfere((_, { xdata }) => {
        if (xdata?.has(READ_FENCE_KEY)) fenced.add(index)
        return undefined
      })
    const [fd, loc] = [await volume.open('/f'), await volume.loc('/f')]
    const dict = new Dict().setString('user.a', 'b')
    const xdata = fenceXdata(ReadFence.OWN_READS)
    good(await volume.top[fop](volume.ctx, { fd, loc, dict, flags: 0, datasync: false, xdata }))
    fd.unref()
    expect(fenced).toEqual(new Set([0, 1, 2]))
  },
)

describe.each(['on', 'off'])('with coalesce %s', coalesce => {
  it('lists preallocated ranges at the offsets of the file', async () => {
    await bricks.stop()
    bricks = await BrickSet.start({ count: 3, onDisk: true })
    const { volume } = await join({ coalesce })
    const { top, ctx } = volume
    await volume.write('/f', '')
    const fd = await volume.open('/f')
    // The second range crosses the end of a reply, and the third has a reply of its own.
    const wanted = [
      [1.25, 5.5],
      [1023, 1028],
      [9002, 9003],
    ].map(range => range.map(n => n * BLOCK))
    for (const [offset, end] of wanted)
      good(await top.fallocate(ctx, { fd, flags: KEEP_SIZE, offset, length: end - offset }))
    const { stat } = good(await top.fstat(ctx, { fd }))
    const found = new RangeSet()
    for await (const each of extentsOf({ files: [seekerOf(top, ctx, fd)], stat, maxBytes: BLOCK }))
      if (each.kind === 'reserved') found.add(each.offset, each.offset + each.length)
    fd.unref()
    expect(found.take(0, Infinity)).toEqual(wanted)
  })

  it('stores blocks and xattrs as GlusterFS 3.12 does', async () => {
    const { volume } = await join({ coalesce })
    await volume.write('/f', TEXT)
    const gap = coalesce === 'on' ? '' : '\0'.repeat(BLOCK)
    const second = `${gap}${'b'.repeat(BLOCK)}${gap}${gap}${'e'.repeat(100)}`
    expect(readFileSync(onDisk(1, '/f'), 'latin1')).toBe(second)
    const values = ['size', 'count', 'index', 'coalesce'].map(name =>
      bricks.xattr(1, '/f', `trusted.gv0-replicate-0.stripe-${name}`)?.toString(),
    )
    expect(values).toEqual(['16384\0', '3\0', '1\0', coalesce === 'on' ? '1\0' : '0\0'])
  })

  it('behaves as one file under random changes', async () => {
    const { volume } = await join({ coalesce })
    const { top, ctx } = volume
    const { fd } = await volume.create('/f')
    const rng = new SeededRandom(1, coalesce)
    const memory = Buffer.alloc(16 * BLOCK)
    const spot = () => rng.integer(8) * BLOCK + (rng.chance(0.4) ? 0 : rng.integer(BLOCK))
    let size = 0
    for (let step = 0; step < 250; step++) {
      const [offset, length] = [spot(), Math.max(1, rng.chance(0.5) ? spot() : rng.integer(99))]
      const fop = rng.pick(['writev', 'writev', 'ftruncate', 'fallocate', 'discard', 'zerofill'])
      const data = Buffer.alloc(length, `${step};`)
      const reply = good(await top[fop](ctx, { fd, offset, length, data, flags: 0 }))
      if (fop === 'writev') data.copy(memory, offset)
      if (fop === 'discard' || fop === 'zerofill') memory.fill(0, offset, offset + length)
      if (fop === 'ftruncate') memory.fill(0, (size = offset))
      else if (fop !== 'discard') size = Math.max(size, offset + length)
      expect(reply.poststat.isEmpty ? size : reply.poststat.size).toBe(size)
      expect(good(await top.fstat(ctx, { fd })).stat.size).toBe(size)
      const range = { offset: spot(), size: spot() }
      const read = good(await top.readv(ctx, { fd, flags: 0, ...range }))
      const expected = memory.subarray(range.offset, Math.min(size, range.offset + range.size))
      expect(read.data.equals(expected), `step ${step}: ${fop}`).toBe(true)
    }
    fd.unref()
  })

  it('finds data and holes', async () => {
    const { volume } = await join({ coalesce })
    const { fd } = await volume.create('/f')
    good(await volume.writeFd(fd, 'x'.repeat(4 * BLOCK), BLOCK))
    good(await volume.writeFd(fd, 'y'.repeat(BLOCK), 9 * BLOCK))
    const seek = async (what, blocks) => {
      const reply = await volume.top.seek(volume.ctx, { fd, what, offset: blocks * BLOCK })
      return reply.ok ? reply.offset / BLOCK : -reply.errno
    }
    const from = [0, 1, 5, 9, 10]
    expect(await Promise.all(from.map(at => seek(0, at)))).toEqual([1, 1, 9, 9, -Errno.ENXIO])
    expect(await Promise.all(from.map(at => seek(1, at)))).toEqual([0, 5, 5, 10, -Errno.ENXIO])
    fd.unref()
  })
})

describe('data', () => {
  it('reads pieces of another volume name, order, count and layout', async () => {
    const gfid = bricks.brick(0).env.random.uuid()
    for (const [brick, index, content] of [
      [0, 1, '\0\0\0\0efgh'],
      [1, 0, 'abcd\0\0\0\0ij'],
    ]) {
      await bricks.write('/old', content, [brick], gfid)
      const values = Object.entries({ size: 4, count: 2, index }).map(([name, value]) => [
        `trusted.vol-stripe-3.stripe-${name}`,
        Buffer.from(`${value}\0`),
      ])
      good(await bricks.brick(brick).setxattr('/old', Object.fromEntries(values)))
    }
    expect(await contentOf((await join()).volume, '/old')).toBe('abcdefghij')
  })

  it('keeps every append of two clients', async () => {
    const volumes = [(await join()).volume, (await join()).volume]
    await volumes[0].write('/log', '')
    const record = (client, n) => `${client}:${n}:`.padEnd(4999, '.')
    const appendAll = async (volume, client) => {
      const fd = await volume.open('/log', OpenFlag.WRONLY | OpenFlag.APPEND)
      const writes = Array.from({ length: 20 }, (_, n) =>
        volume.writeFd(fd, `${record(client, n)}\n`),
      )
      for (const reply of await Promise.all(writes)) good(reply)
      fd.unref()
    }
    await Promise.all(volumes.map(appendAll))
    const lines = (await contentOf(volumes[0], '/log')).trimEnd().split('\n')
    for (const client of [0, 1]) {
      const expected = Array.from({ length: 20 }, (_, n) => record(client, n))
      expect(lines.filter(line => line.startsWith(`${client}:`))).toEqual(expected)
    }
    expect(lines).toHaveLength(40)
  })

  it('fails, and changes nothing, while a brick is down', async () => {
    const graph = await join()
    const { volume } = graph
    await volume.write('/f', TEXT)
    const fd = await volume.open('/f')
    await graph.cut(1)
    const { top, ctx } = volume
    const replies = [
      await top.readv(ctx, { fd, offset: BLOCK, size: 10, flags: 0 }),
      await top.fstat(ctx, { fd }),
      await top.ftruncate(ctx, { fd, offset: 0 }),
      await volume.lookup('/f'),
      await volume.unlink('/f'),
      await volume.mkdir('/d'),
    ]
    expect(replies.map(errnoOf)).toEqual(replies.map(() => Errno.ENOTCONN))
    expect(await volume.names('/')).toEqual(['f'])
    fd.unref()
    await graph.reconnect(1)
    expect(await contentOf(volume, '/f')).toBe(TEXT)
  })

  it('fails with EIO if a piece is missing, and lets the file be deleted', async () => {
    const { volume } = await join()
    await volume.write('/f', TEXT)
    good(await bricks.brick(2).unlink('/f'))
    await expect(volume.open('/f')).rejects.toThrow(`errno ${Errno.EIO}`)
    const fd = volume.graph.anonymousFd(await volume.inode('/f'), 0)
    const read = await volume.top.readv(volume.ctx, { fd, offset: 0, size: 1, flags: 0 })
    expect(errnoOf(read)).toBe(Errno.EIO)
    good(await volume.unlink('/f'))
    expect([0, 1, 2].flatMap(namesOn)).toEqual([])
  })

  it('never shows the content, size or xattrs of a piece', async () => {
    const { volume, top } = await join()
    await volume.write('/f', TEXT)
    const found = good(await volume.lookup('/f', new Dict().setUint('glusterfs.content', 1 << 20)))
    expect([found.stat.size, [...found.xdata.keys()]]).toEqual([TEXT.length, []])
    expect((await volume.list('/')).find(({ name }) => name === 'f').stat.isEmpty).toBe(true)
    expect([...good(await volume.getxattr('/f', '')).dict.keys()].join()).not.toContain('stripe-')
    const forged = { 'trusted.x.stripe-size': Buffer.from('1') }
    expect(errnoOf(await volume.setxattr('/f', forged))).toBe(Errno.EPERM)
    const stat = await bricks.brick(1).stat('/f')
    top.notify({ kind: 'cache-invalidation', change: { stat, flags: UpcallFlag.SIZE } }, undefined)
    expect(volume.events.at(-1).change.stat.isEmpty).toBe(true)
  })

  it.each([1000, 4_000_000_000])('shows a write to any piece after mtime was %i', async mtime => {
    const { volume } = await join()
    await volume.write('/f', TEXT)
    expect(good(await volume.setattr('/f', SetAttr.MTIME, { mtime })).poststat.mtime).toBe(mtime)
    const fd = await volume.open('/f')
    good(await volume.writeFd(fd, 'x', BLOCK))
    fd.unref()
    expect((await volume.stat('/f')).mtime).toBe((await bricks.brick(1).stat('/f')).mtime)
  })
})

describe('an interrupted operation', () => {
  it('create: leaves no file, and the name can be used again', async () => {
    const graph = await join()
    interrupt(graph, 0, 'create')
    expect(errnoOf((await graph.volume.create('/f')).reply)).toBe(Errno.ENOTCONN)
    const { volume } = await join()
    expect(errnoOf(await volume.lookup('/f'))).toBe(Errno.ENOENT)
    await volume.write('/f', TEXT)
    expect(await contentOf(volume, '/f')).toBe(TEXT)
    expect(await volume.names('/')).toEqual(['f'])
  })

  it.each(['/f', '/g'])('create: can be repeated with its gfid as %s', async path => {
    const graph = await join()
    const xdata = graph.volume.fresh()
    interrupt(graph, 0, 'mknod')
    expect(errnoOf(await graph.volume.mknod('/f', 0o100644, xdata))).toBe(Errno.ENOTCONN)
    const { volume } = await join()
    good(await volume.mknod(path, 0o100644, xdata))
    expect(errnoOf(await volume.mknod('/again', 0o100644, xdata))).toBe(Errno.EEXIST)
    expect([0, 1, 2].map(namesOn)).toEqual([0, 1, 2].map(() => [path.slice(1)]))
  })

  it('create: is rolled back if a brick rejects it', async () => {
    const graph = await join()
    graph.faultInjector(0).interfere(fop => (fop === 'create' ? failure(Errno.ENOSPC) : undefined))
    expect(errnoOf((await graph.volume.create('/f')).reply)).toBe(Errno.ENOSPC)
    expect([0, 1, 2].flatMap(namesOn)).toEqual([])
  })

  it('rename: keeps the file when its old name and directory are reused', async () => {
    const graph = await join()
    good(await graph.volume.mkdir('/d'))
    await graph.volume.write('/d/f', TEXT)
    await graph.volume.write('/d/g', TEXT)
    interrupt(graph, 1, 'rename')
    good(await graph.volume.rename('/d/f', '/f'))
    good(await graph.volume.rename('/d/g', '/g'))
    const { volume } = await join()
    await volume.write('/other', 'new')
    good(await volume.rename('/other', '/d/f'))
    good(await volume.unlink('/d/f'))
    good(await volume.rmdir('/d'))
    expect(existsSync(onDisk(1, '/d'))).toBe(false)
    expect([await contentOf(volume, '/f'), await contentOf(volume, '/g')]).toEqual([TEXT, TEXT])
  })

  it('chmod and mkdir: are completed by the next lookup', async () => {
    const graph = await join()
    good(await graph.volume.mkdir('/d'))
    interrupt(graph, 1, 'setattr')
    good(await graph.volume.setattr('/d', SetAttr.MODE, { mode: 0o711 }))
    good(await bricks.brick(2).rmdir('/d'))
    good(await (await join()).volume.lookup('/d'))
    expect([1, 2].map(index => statSync(onDisk(index, '/d')).mode & 0o777)).toEqual([0o711, 0o711])
  })
})

it('gives two clients that create one name the same file, and releases its locks', async () => {
  const volumes = [(await join()).volume, (await join()).volume]
  const [one, other] = await Promise.all(volumes.map(volume => volume.create('/f')))
  expect(good(one.reply).stat.gfid).toBe(good(other.reply).stat.gfid)
  good(await volumes[0].writeFd(one.fd, TEXT))
  expect((await readAll(volumes[1], other.fd)).toString()).toBe(TEXT)
  for (const { fd } of [one, other]) fd.unref()
  const locked = () => bricks.brick(0).graph.xlator('locks').dump()['locked-inodes']
  await until('no lock is held', 5000, () => locked() === 0)
})

it("leaves a lost write to the program's fsync when it passes a read fence", async () => {
  const graph = await join()
  const { volume } = graph
  await volume.write('/f', TEXT)
  const loc = await volume.loc('/f')
  const { lostWrites } = volume.graph.info
  lostWrites.record(loc.inode.gfid)
  graph
    .faultInjector(1)
    .interfere((fop, { fd }) =>
      fop === 'fsync' && lostWrites.report(fd) ? WRITES_LOST : undefined,
    )
  const dict = new Dict().setString('user.a', 'b')
  const xdata = fenceXdata(ReadFence.OWN_READS)
  good(await volume.top.setxattr(volume.ctx, { loc, dict, flags: 0, xdata }))
  expect(lostWrites.isUnreported(loc.inode.gfid)).toBe(true)
})

it('finds a name whose file a rename replaces during the lookup', async () => {
  const [graph, { volume: other }] = [await join(), await join()]
  const { top, ctx } = graph.volume
  for (const path of ['/f', '/new']) await other.write(path, path)
  const { inodes } = graph.volume.graph
  const loc = entryLoc(inodes.root, 'f', inodes.create())
  let renamed
  // The first child replies in order, so its lookup has ended when a later call has.
  const replace = () =>
    top.access(ctx, { loc: inodeLoc(inodes.root), mask: 0 }).then(() => other.rename('/new', '/f'))
  graph.faultInjector(1).interfere(async fop => {
    if (fop === 'lookup') good(await (renamed ??= Promise.resolve().then(replace)))
    return undefined
  })
  expect(good(await top.lookup(ctx, { loc })).stat.size).toBe('/new'.length)
})
