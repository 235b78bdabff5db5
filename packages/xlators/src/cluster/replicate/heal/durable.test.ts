/** A heal takes blame back once what all copies have is on their disks, the good ones' too. */

import { Errno, failure } from '@ashlar/core'
import { BrickSet, type SetGraph } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInode } from './inode.ts'

let bricks: BrickSet
let healer: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  healer = await bricks.join(bare)
})
afterEach(() => bricks.stop())

async function blamedFile() {
  const gfid = await bricks.write('/f', 'old')
  for (const index of [0, 1]) {
    await bricks.overwrite(index, '/f', 'new')
    await bricks.blame(index, '/f', 2, [1, 0, 0])
  }
  return gfid
}

async function newFile() {
  const gfid = await bricks.write('/f', 'new', [0, 1])
  await bricks.write('/f', '', [2], gfid)
  for (const index of [0, 1]) await bricks.blame(index, '/f', 2, [1, 1, 0])
  return gfid
}

it.each([
  ['a changed file', blamedFile],
  ['a new one', newFile],
])('syncs every replica of %s before the blame is cleared', async (_, make) => {
  const gfid = await make()
  const synced = new Set<number>()
  const before: number[] = []
  for (const index of [0, 1, 2]) {
    healer.faultInjector(index).interfere(fop => {
      if (fop === 'fsync') synced.add(index)
      if (fop === 'xattrop') before.push(synced.size)
      return undefined
    })
  }
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(before.length).toBeGreaterThan(0)
  expect(new Set(before)).toEqual(new Set([3]))
})

it('needs another heal when the source cannot be synced', async () => {
  const gfid = await blamedFile()
  for (const index of [0, 1])
    healer.faultInjector(index).interfere(fop => (fop === 'fsync' ? failure(Errno.EIO) : undefined))
  expect((await healInode(bareSet(), gfid)).kind).toBe('failed')
  for (const index of [0, 1]) healer.faultInjector(index).interfere(undefined)
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
})

it('blames a good replica that cannot be synced', async () => {
  const gfid = await blamedFile()
  const against = (accused: number): unknown[] =>
    [0, 1, 2].map(index => {
      const counters = bricks.xattr(index, '/f', `trusted.afr.${bricks.childName(accused)}`)
      return counters !== undefined && counters.readInt32BE(0) > 0
    })
  let source = -1
  for (const index of [0, 1])
    healer.faultInjector(index).interfere(fop => {
      if (fop === 'readv') source = index
      return fop === 'fsync' && index !== source ? failure(Errno.EIO) : undefined
    })
  expect(await healInode(bareSet(), gfid)).toMatchObject({ kind: 'failed', errno: Errno.EIO })
  expect(against(1 - source)).toEqual([true, true, true])
  expect(against(2)).toEqual([false, false, false])
  for (const index of [0, 1]) healer.faultInjector(index).interfere(undefined)
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(against(1 - source)).toEqual([false, false, false])
})

it('trusts no copy from a source that cannot be synced, while another good replica can', async () => {
  const gfid = await blamedFile()
  // The kernel has evicted the pages that this brick could not write back.
  await bricks.overwrite(0, '/f', 'old')
  healer.faultInjector(0).interfere(fop => (fop === 'fsync' ? failure(Errno.EIO) : undefined))
  healer
    .faultInjector(1)
    .interfere(fop => (/readv|rchecksum/.test(fop) ? failure(Errno.EIO) : undefined))
  expect((await healInode(bareSet(), gfid)).kind).toBe('failed')
  for (const index of [0, 1]) healer.faultInjector(index).interfere(undefined)
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  expect(await bricks.contents('/f')).toEqual(['new', 'new', 'new'])
})
