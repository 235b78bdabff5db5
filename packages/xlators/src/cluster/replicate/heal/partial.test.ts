/** Heals among a quorum, while brick 2 is down unless a test says otherwise. */

import { existsSync, statSync } from 'node:fs'
import { Errno, gfidText, ROOT_GFID, SetAttr } from '@ashlar/core'
import { type Counters, decodeCounters } from '@ashlar/formats'
import { BrickSet, errnoOf, good, type SetGraph } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { HealMemory } from '../../shared/heal/memory.ts'
import { replicate } from '../index.ts'
import { crawl } from './crawl.ts'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInode } from './inode.ts'
import { sweepIndex } from './sweep.ts'

const GRANULAR = { 'granular-entry-heal': 'on' }
const ARBITER = { 'arbiter-count': '1' }
const HEALED = { kind: 'healed' }
const WAITING = { kind: 'failed', waiting: true }

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

async function healerWithout(absent: number, options = {}): Promise<SetGraph> {
  const healer = await bricks.join(bare, { ...GRANULAR, ...options })
  await healer.cut(absent)
  return healer
}

async function run(pass: typeof crawl, brick: number): Promise<number> {
  const tally = { healed: 0, splitBrain: 0, failed: 0 }
  const pace = { parallel: 4, newParallel: 4, stopped: () => false }
  await pass({ set: bareSet(), memory: new HealMemory(), ...pace }, brick, tally)
  return tally.failed + tally.splitBrain
}

function blameOf(index: number, path: string, accused: number): Counters {
  return decodeCounters(bricks.xattr(index, path, `trusted.afr.${bricks.childName(accused)}`))
}

it('heals data, metadata and entries that a brick has missed', async () => {
  const client = await bricks.join(replicate, GRANULAR)
  const { volume } = client
  for (const path of ['/changed', '/deleted']) await volume.write(path, 'old')
  await client.cut(1)
  await volume.write('/changed', 'new')
  const loc = await volume.loc('/changed')
  const { stat } = good(await volume.lookup('/changed'))
  stat.mode = 0o100600
  good(await volume.top.setattr(volume.ctx, { loc, stat, valid: SetAttr.MODE }))
  good(await volume.unlink('/deleted'))
  good(await volume.mkdir('/directory'))
  await volume.write('/directory/file', 'new')
  await bricks.leave(client)
  await healerWithout(2)
  expect(await run(sweepIndex, 0)).toBe(0)
  expect(await bricks.brick(1).read('/changed')).toBe('new')
  expect(await bricks.brick(1).read('/directory/file')).toBe('new')
  expect(statSync(`${bricks.roots[1]}/changed`).mode).toBe(0o100600)
  expect(existsSync(`${bricks.roots[1]}/deleted`)).toBe(false)
  expect([bricks.indices(0).xattrop, bricks.indices(1).xattrop]).toEqual([[], []])
})

it("gives the sink the source's blame of the absent brick", async () => {
  const gfid = await bricks.write('/f', 'old')
  await bricks.overwrite(0, '/f', 'new')
  for (const accused of [1, 2]) await bricks.blame(0, '/f', accused, [3, 1, 0])
  const healer = await healerWithout(2)
  expect(await healInode(bareSet(), gfid)).toEqual(HEALED)
  expect([blameOf(0, '/f', 2), blameOf(1, '/f', 2)]).toEqual([
    [3, 1, 0],
    [1, 1, 0],
  ])
  expect(await healInode(bareSet(), gfid)).toMatchObject(WAITING)
  await healer.reconnect(2)
  await healer.cut(0)
  expect(await healInode(bareSet(), gfid)).toEqual(HEALED)
  expect(await bricks.contents('/f')).toEqual(['new', 'new', 'new'])
})

it('keeps the granular entries of the absent brick, and has the sink request a full heal', async () => {
  await bricks.write('/f', 'new', [0])
  for (const accused of [1, 2]) await bricks.blame(0, '', accused, [0, 0, 1], ['f'])
  await healerWithout(2)
  expect(await healInode(bareSet(), ROOT_GFID)).toEqual(HEALED)
  expect(bricks.indices(0).entryChanges).toEqual({ [gfidText(ROOT_GFID)]: ['f'] })
  expect(blameOf(1, '', 2)).toEqual([1, 0, 1])
})

it('serves no empty replica if the source goes down before the data is healed', async () => {
  const gfid = await bricks.mkdir('/d', [0, 2])
  await bricks.write('/d/f', 'data', [0, 2])
  for (const index of [0, 2]) await bricks.blame(index, '', 1, [1, 1, 1])
  const healer = await healerWithout(2)
  expect(await healInode(bareSet(), ROOT_GFID)).toEqual(HEALED)
  const client = await bricks.join(replicate, { ...GRANULAR, 'read-subvolume-index': '1' })
  await client.cut(0)
  expect((await client.volume.list('/d')).map(({ name }) => name)).toContain('f')
  expect(bricks.indices(1).xattrop).toContain(gfidText(gfid))
  await healer.reconnect(2)
  await healer.cut(0)
  await run(sweepIndex, 1)
  expect(await bricks.brick(1).read('/d/f')).toBe('data')
})

it('heals a replica again that it has filled from a source which the absent brick blames', async () => {
  const gfid = await bricks.write('/f', 'old', [0, 2])
  await bricks.overwrite(2, '/f', 'new')
  await bricks.blame(2, '/f', 0, [1, 0, 0])
  await bricks.blame(0, '', 1, [1, 1, 1])
  const healer = await healerWithout(2)
  await run(sweepIndex, 0)
  await healer.reconnect(2)
  expect(await healInode(bareSet(), gfid)).toEqual(HEALED)
  expect(await bricks.contents('/f')).toEqual(['new', 'new', 'new'])
})

it('blames the absent brick when it settles an interrupted write', async () => {
  const gfid = await bricks.write('/f', 'old')
  await bricks.overwrite(0, '/f', 'longer')
  await bricks.blame(0, '/f', 'dirty', [1, 0, 0])
  await healerWithout(2)
  expect(await healInode(bareSet(), gfid)).toEqual(HEALED)
  expect(await bricks.brick(1).read('/f')).toBe('longer')
  expect([blameOf(0, '/f', 2), blameOf(1, '/f', 2)]).toEqual([
    [1, 0, 0],
    [1, 0, 0],
  ])
})

it('finds a lost file by a full crawl', async () => {
  await bricks.write('/f', 'data', [0, 2])
  await healerWithout(2)
  expect(await run(crawl, 0)).toBe(0)
  expect(await bricks.brick(1).read('/f')).toBe('data')
})

it('lets no policy decide between replicas that blame each other', async () => {
  const gfid = await bricks.write('/f', 'old')
  await bricks.overwrite(0, '/f', 'longer')
  for (const index of [0, 1]) await bricks.blame(index, '/f', 1 - index, [1, 1, 0])
  await healerWithout(2, { 'favorite-child-policy': 'size' })
  expect(await healInode(bareSet(), gfid)).toMatchObject(WAITING)
  expect(await bricks.contents('/f')).toEqual(['longer', 'old', 'old'])
  const client = await bricks.join(replicate)
  await client.cut(2)
  expect(errnoOf(await client.volume.lookup('/f'))).toBe(Errno.EIO)
})

it('heals nothing without a quorum', async () => {
  const gfid = await bricks.write('/f', 'old')
  await bricks.blame(0, '/f', 1, [1, 0, 0])
  await healerWithout(2, { 'quorum-type': 'fixed', 'quorum-count': '3' })
  expect(await healInode(bareSet(), gfid)).toMatchObject(WAITING)
})

it('heals an arbiter from the remaining data brick', async () => {
  await bricks.write('/f', 'data', [0, 1])
  await bricks.blame(0, '', 2, [0, 0, 1], ['f'])
  await healerWithout(1, ARBITER)
  expect(await run(sweepIndex, 0)).toBe(0)
  expect(await bricks.brick(2).read('/f')).toBe('')
  expect(bricks.indices(0).xattrop).toEqual([])
})

it('takes neither data nor entries from an arbiter', async () => {
  const gfid = await bricks.write('/empty', '')
  await bricks.write('/f', 'last replica', [0])
  await bricks.blame(2, '/empty', 0, [1, 0, 0])
  await bricks.blame(2, '', 0, [0, 0, 1], ['f'])
  await healerWithout(1, ARBITER)
  expect(await healInode(bareSet(), gfid)).toMatchObject(WAITING)
  expect(await healInode(bareSet(), ROOT_GFID)).toMatchObject(WAITING)
  expect(await bricks.brick(0).read('/f')).toBe('last replica')
})

it('serves no stale replica beside an unfilled one that has taken a write', async () => {
  // Brick 0 has missed a write that the source, brick 1, and the unfilled brick 2 have acknowledged.
  await bricks.write('/f', 'old')
  for (const index of [1, 2]) {
    await bricks.overwrite(index, '/f', 'new')
    await bricks.blame(index, '/f', 0, [1, 0, 0])
  }
  for (const index of [0, 1, 2]) await bricks.blame(index, '/f', 2, [1, 0, 0])
  const client = await bricks.join(replicate, { 'data-self-heal': 'off' })
  await client.cut(1)
  await expect(client.volume.read('/f')).rejects.toThrow(`errno ${Errno.EIO}`)
  await client.reconnect(1)
  expect(await client.volume.read('/f')).toBe('new')
})
