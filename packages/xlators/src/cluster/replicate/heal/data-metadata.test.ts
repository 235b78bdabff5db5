/** Heals of data and attributes over real bricks, set up as an outage leaves them. */

import {
  closeSync,
  openSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { arbiter } from '@ashlar/brick'
import { Errno, failure, type Gfid, gfidText, KEEP_SIZE, SetAttr } from '@ashlar/core'
import { BrickSet, faultInjector, faultInjectorOf, good, type SetGraph } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInode } from './inode.ts'
import { PREFETCH_BATCH, LookupPrefetcher } from './lookup-prefetcher.ts'
import { resolveSplitBrain } from './resolve.ts'
import { Refusal } from './split-brain.ts'

let bricks: BrickSet
let client: SetGraph
afterEach(() => bricks.stop())

async function start(count: number, options: Record<string, string> = {}): Promise<void> {
  bricks = await BrickSet.start({ count })
  client = await bricks.join(bare, options)
}

it('heals the data and attributes of one file', async () => {
  await start(3)
  const gfid = await bricks.write('/f', 'old content')
  for (const index of [0, 1]) {
    await bricks.overwrite(index, '/f', 'NEW')
    await bricks.blame(index, '/f', 2, [1, 2, 0])
    const brick = bricks.brick(index)
    good(await brick.setattr('/f', SetAttr.MODE | SetAttr.UID, { mode: 0o600, uid: 7 }))
    good(await brick.setxattr('/f', { 'user.k': Buffer.from('v2') }))
  }
  const old = { 'user.k': Buffer.from('v1'), 'user.gone': Buffer.from('x') }
  good(await bricks.brick(2).setxattr('/f', old))
  expect(bricks.indices(0).xattrop).toEqual([gfidText(gfid)])
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(await bricks.contents('/f')).toEqual(['NEW content', 'NEW content', 'NEW content'])
  const stats = await Promise.all(bricks.bricks.map(brick => brick.stat('/f')))
  expect(stats[2]).toMatchObject({ uid: 7, mode: 0o100600, size: 11 })
  expect(bricks.xattr(2, '/f', 'user.k')?.toString()).toBe('v2')
  expect(bricks.xattrNames(2, '/f')).not.toContain('user.gone')
  for (const index of [0, 1]) {
    expect(bricks.xattr(index, '/f', 'trusted.afr.gv0-client-2')).toEqual(Buffer.alloc(12))
    expect(bricks.indices(index)).toEqual({ xattrop: [], dirty: [], entryChanges: {} })
  }
  expect(bricks.xattrNames(2, '/f').filter(name => name.startsWith('trusted.afr'))).toEqual([])
  const times = stats.map(stat => [stat.mtime, stat.mtimeNsec, stat.ctime, stat.ctimeNsec])
  expect([times[0], times[1]]).toContainEqual(times[2])
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'clean' })
})

it.each([
  ['a small new file', 1000, ''],
  ['a sparse file', 3_000_000, 'old data in what is a hole now'],
])('gives %s the holes and the preallocation of the source', async (_, size, old) => {
  bricks = await BrickSet.start({ count: 2, onDisk: true })
  await bricks.join(bare)
  const gfid = await bricks.write('/f', '')
  if (old !== '') await bricks.overwrite(1, '/f', old, 50_000)
  for (let at = 0; at < size; at += 100_000) await bricks.overwrite(0, '/f', 'data', at)
  const source = bricks.brick(0)
  const fd = await source.open('/f')
  const range = { offset: Math.floor(size / 2), length: 4_000_000 }
  good(await source.top.fallocate(source.ctx, { fd, flags: KEEP_SIZE, ...range }))
  fd.unref()
  await bricks.blame(0, '/f', 1, [1, 1, 0])
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  const [from, to] = bricks.roots.map(root => `${root}/f`)
  expect(Math.abs(statSync(to).blocks - statSync(from).blocks)).toBeLessThanOrEqual(32)
  expect(readFileSync(to).equals(readFileSync(from))).toBe(true)
})

const MiB = 1024 * 1024

/** Heals 4 MiB of written zeros to a sink that `prepare` has filled. Returns the offsets of the heal's writes. */
async function healZeros(prepare: (path: string) => void, seekFails = false): Promise<number[]> {
  bricks = await BrickSet.start({ count: 2, onDisk: true, layers: () => [faultInjector] })
  await bricks.join(bare)
  const gfid = await bricks.write('/f', '')
  const [source, sink] = bricks.roots.map(root => `${root}/f`)
  writeFileSync(source, Buffer.alloc(4 * MiB))
  prepare(sink)
  await bricks.blame(0, '/f', 1, [1, 0, 0])
  const written: number[] = []
  faultInjectorOf(bricks.brick(1).graph.xlator('testing-fault-injector'))!.interfere(
    (fop, args) => {
      if (fop === 'writev') written.push(args.offset)
      return seekFails && fop === 'seek' ? failure(Errno.EOPNOTSUPP) : undefined
    },
  )
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(readFileSync(sink).equals(readFileSync(source))).toBe(true)
  expect(statSync(sink).blocks * 512).toBeGreaterThanOrEqual(4 * MiB)
  return written
}

it('does not rewrite zeros that the sink has, whose blocks a snapshot may share', async () => {
  expect(await healZeros(sink => writeFileSync(sink, Buffer.alloc(4 * MiB)))).toEqual([])
})

it('writes zeros only to the windows in which the sink has a hole', async () => {
  const written = await healZeros(sink => {
    const fd = openSync(sink, 'r+')
    writeSync(fd, Buffer.alloc(1.5 * MiB), { position: 0 })
    writeSync(fd, Buffer.alloc(1.5 * MiB), { position: 2 * MiB })
    closeSync(fd)
  })
  expect(written).toEqual([MiB, 3 * MiB])
})

it('writes all zeros to a sink that cannot report its holes', async () => {
  const written = await healZeros(sink => truncateSync(sink, 4 * MiB), true)
  expect(written).toEqual([0, MiB, 2 * MiB, 3 * MiB])
})

const MODES = [0o600, 0o640]

/** Two copies with modes of their own, written at one time; each holds `blame` against the other. */
async function split(
  contents: readonly string[],
  blame: readonly [data: number, metadata: number, entry: number][],
): Promise<Gfid> {
  const gfid = await bricks.write('/f', '')
  for (const index of [0, 1]) {
    await bricks.overwrite(index, '/f', contents[index] as string)
    const stat = { mode: MODES[index] as number, mtime: 5, mtimeNsec: 0 }
    good(await bricks.brick(index).setattr('/f', SetAttr.MODE | SetAttr.MTIME, stat))
    await bricks.blame(index, '/f', 1 - index, blame[index] as [number, number, number])
  }
  return gfid
}

async function modes(): Promise<number[]> {
  const stats = await Promise.all(bricks.bricks.map(brick => brick.stat('/f')))
  return stats.map(({ mode }) => mode & 0o777)
}

it('takes the metadata of the first brick when favorite-child-policy ties', async () => {
  await start(2, { 'favorite-child-policy': 'mtime' })
  const gfid = await split(
    ['same', 'same'],
    [
      [0, 1, 0],
      [0, 1, 0],
    ],
  )
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(await modes()).toEqual([0o600, 0o600])
})

it('heals metadata that has a source along with a resolved data split-brain', async () => {
  await start(2)
  const gfid = await split(
    ['short', 'longer'],
    [
      [1, 1, 0],
      [1, 0, 0],
    ],
  )
  const resolved = await resolveSplitBrain(
    bareSet(),
    { policy: 'bigger-file' },
    `gfid:${gfidText(gfid)}`,
  )
  expect(resolved).toMatchObject([{ outcome: 'healed' }])
  expect(await bricks.contents('/f')).toEqual(['longer', 'longer'])
  expect(await modes()).toEqual([0o600, 0o600])
})

it('reports the metadata error when neither metadata nor data can be resolved', async () => {
  await start(2)
  const gfid = await split(
    ['one', 'two'],
    [
      [1, 1, 0],
      [1, 1, 0],
    ],
  )
  const resolved = await resolveSplitBrain(
    bareSet(),
    { policy: 'bigger-file' },
    `gfid:${gfidText(gfid)}`,
  )
  expect(resolved).toMatchObject([{ outcome: 'failed', reason: Refusal.NEEDS_SOURCE }])
})

it('lets an operator name the source of a file whose arbiter blames both replicas', async () => {
  bricks = await BrickSet.start({ count: 3, layers: index => (index === 2 ? [arbiter] : []) })
  await bricks.join(bare, { 'arbiter-count': '1' })
  const gfid = await bricks.write('/f', '')
  await bricks.overwrite(1, '/f', 'last copy')
  for (const index of [0, 1]) await bricks.blame(2, '/f', index, [1, 0, 0])
  const resolve = (brick, file) =>
    resolveSplitBrain(bareSet(), { policy: 'source-brick', brick }, file)
  expect(await healInode(bareSet(), gfid)).toMatchObject({ kind: 'failed' })
  // A new brick blames itself, so its index has the file.
  await bricks.blame(0, '/f', 0, [1, 0, 0])
  expect(await resolve('gv0-client-0', undefined)).toMatchObject([{ reason: Refusal.NOT_SPLIT }])
  expect(await resolve('gv0-client-2', '/f')).toMatchObject([{ outcome: 'failed' }])
  expect(await resolve('gv0-client-1', '/f')).toMatchObject([{ outcome: 'healed' }])
  for (const index of [0, 1]) expect(await bricks.brick(index).read('/f')).toBe('last copy')
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'clean' })
})

it('sets the times on an arbiter that has missed a write', async () => {
  bricks = await BrickSet.start({ count: 3, layers: index => (index === 2 ? [arbiter] : []) })
  await bricks.join(bare, { 'arbiter-count': '1' })
  const gfid = await bricks.write('/f', 'content')
  const missed = { mtime: 1_000_000_000, mtimeNsec: 5 }
  for (const index of [0, 1]) {
    good(await bricks.brick(index).setattr('/f', SetAttr.MTIME, missed))
    await bricks.blame(index, '/f', 2, [1, 0, 0])
  }
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(await bricks.brick(2).stat('/f')).toMatchObject(missed)
})

it('preserves the mtime of a write that the metadata source has missed', async () => {
  await start(3)
  const gfid = await bricks.write('/f', 'content')
  const written = { mtime: 2_000_000_000, mtimeNsec: 5 }
  for (const index of [0, 2]) {
    await bricks.overwrite(index, '/f', 'NEW')
    good(await bricks.brick(index).setattr('/f', SetAttr.MTIME, written))
    await bricks.blame(index, '/f', 1, [1, 0, 0])
  }
  for (const index of [1, 2]) {
    good(await bricks.brick(index).setattr('/f', SetAttr.MODE, { mode: 0o600 }))
    await bricks.blame(index, '/f', 0, [0, 1, 0])
  }
  client.faultInjector(1).interfere(fop => (fop === 'writev' ? failure(Errno.ENOSPC) : undefined))
  expect(await healInode(bareSet(), gfid)).toMatchObject({ kind: 'failed' })
  expect(await bricks.brick(0).stat('/f')).toMatchObject({ ...written, mode: 0o100600 })
})

it('preserves the mtime of a write during a metadata heal', async () => {
  bricks = await BrickSet.start({ count: 3 })
  const client = await bricks.join(bare)
  const gfid = await bricks.write('/f', 'old content')
  for (const brick of bricks.bricks)
    good(await brick.setattr('/f', SetAttr.ATIME | SetAttr.MTIME, { atime: 5, mtime: 5 }))
  for (const index of [0, 1]) {
    good(await bricks.brick(index).setattr('/f', SetAttr.MODE, { mode: 0o600 }))
    await bricks.blame(index, '/f', 2, [0, 1, 0])
  }
  let written = false
  client.faultInjector(2).interfere(async fop => {
    if (fop !== 'setattr' || written) return undefined
    written = true
    for (const index of [0, 1, 2]) await bricks.overwrite(index, '/f', 'NEW')
    return undefined
  })
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(written).toBe(true)
  const healed = await bricks.brick(2).stat('/f')
  expect(healed.mode).toBe(0o100600)
  expect(healed.mtime).toBeGreaterThan(5)
})

// Found by simulation (seed 201153): a client had died while it set one, and a brick did not get it.
it('finds differing xattrs without blame in a thorough heal', async () => {
  await start(3)
  const gfid = await bricks.write('/f', 'content')
  for (const index of [0, 1])
    good(await bricks.brick(index).setxattr('/f', { 'user.k': Buffer.from('v') }))
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'clean' })
  expect(await healInode(bareSet(), gfid, { thorough: true })).toEqual({ kind: 'healed' })
  expect(bricks.xattr(2, '/f', 'user.k')?.toString()).toBe('v')
})

it('does not trust a prefetched lookup that found the file on no brick', async () => {
  await start(3)
  const gfid = await bricks.write('/f', 'old content')
  for (const index of [0, 1]) {
    await bricks.overwrite(index, '/f', 'NEW')
    await bricks.blame(index, '/f', 2, [1, 0, 0])
  }
  const looked = [0, 1, 2].map(() => failure(Errno.ENOENT))
  expect(await healInode(bareSet(), gfid, { looked })).toEqual({ kind: 'healed' })
  expect(await bricks.contents('/f')).toEqual(['NEW content', 'NEW content', 'NEW content'])
})

it('prefetches lookups in batches, and repeats them after a brick went up or down', async () => {
  await start(2)
  const count = PREFETCH_BATCH + 1
  const gfids = []
  for (let n = 0; n < count; n++) gfids.push(await bricks.write(`/f${n}`, 'x'.repeat(n)))
  const looks = new LookupPrefetcher(bareSet(), gfids)
  for (let n = 0; n < count; n++) {
    const { replicas } = await looks.at(n)
    expect(replicas).toMatchObject([{ stat: { size: n } }, { stat: { size: n } }])
  }
  const look = await new LookupPrefetcher(bareSet(), gfids.slice(0, 1)).at(0)
  expect(look.isFresh()).toBe(true)
  bareSet().generation += 1
  expect(look.isFresh()).toBe(false)
})
