/** A directory that is removed while others are at work in it. */

import {
  EntrylkCommand,
  EntrylkType,
  Errno,
  type Gfid,
  gfidText,
  inodeLoc,
  ROOT_GFID,
} from '@ashlar/core'
import { BrickSet, errnoOf, good, type SetGraph, until, within } from '@ashlar/testkit'
import { afterEach, describe, expect, test } from 'vitest'
import { replicate } from '../index.ts'

const DOMAIN = 'gv0-replicate-0'
const DONE_MS = 8000

let bricks: BrickSet
let client: SetGraph
let directory: Gfid

afterEach(() => bricks.stop())

async function start(count: number, options: Record<string, string> = {}): Promise<void> {
  bricks = await BrickSet.start({ count })
  client = await bricks.join(replicate, options)
  directory = await bricks.mkdir('/d')
  await agreed()
}

/** The client takes it that all copies are good: it asks one brick for a name. */
async function agreed(): Promise<void> {
  await until('all copies are taken to be good', DONE_MS, async () => {
    let asked = 0
    each(index =>
      client.faultInjector(index).interfere(fop => {
        if (fop === 'lookup') asked += 1
        return undefined
      }),
    )
    good(await client.volume.lookup('/d'))
    return asked === 1
  })
  each(index => client.faultInjector(index).interfere(undefined))
}

function each(call: (index: number) => void): void {
  for (const index of bricks.bricks.keys()) call(index)
}

/** Somebody else locks or unlocks what is in the directory, on one brick. */
async function other(index: number, command: number): Promise<void> {
  const { top, ctx, graph } = bricks.brick(index)
  const loc = inodeLoc(graph.inodes.obtain(directory))
  const args = { loc, domain: DOMAIN, name: undefined, command, type: EntrylkType.WRLCK }
  good(await top.entrylk({ ...ctx, client: 'other', lkOwner: 'other' }, args))
}

/** Somebody waits for a lock on some brick. */
function isWaitedFor(): boolean {
  return bricks.bricks.some(({ graph }) =>
    JSON.stringify(graph.xlator('locks')?.dump?.()).includes('BLOCKED'),
  )
}

/** The names in the root of each brick. */
const names = (): Promise<string[][]> =>
  Promise.all([...bricks.bricks.keys()].map(index => bricks.brick(index).names('/')))

const dirty = (index: number): boolean => bricks.indices(index).dirty.includes(gfidText(ROOT_GFID))

describe.each([2, 3])('with %i replicas', count => {
  test('the directory is removed from all bricks, and nothing is pending', async () => {
    await start(count)
    good(await client.volume.rmdir('/d'))
    expect(await names()).toEqual(bricks.roots.map(() => []))
    each(index => expect(dirty(index)).toBe(false))
  })

  // Once it went from each brick by itself, in one round trip: files that were made on the others meanwhile were lost.
  test('the directory is removed from no brick while another client holds a lock in it on one', async () => {
    await start(count)
    await other(1, EntrylkCommand.LOCK)
    const removing = client.volume.rmdir('/d')
    await until('it waits for the lock', DONE_MS, isWaitedFor)
    expect(await names()).toEqual(bricks.roots.map(() => ['d']))
    await other(1, EntrylkCommand.UNLOCK)
    good(await within('it is removed', DONE_MS, removing))
    expect(await names()).toEqual(bricks.roots.map(() => []))
  })
})

test('its entries stay, and are unlocked', async () => {
  await start(3)
  await bricks.write('/d/file', 'content')
  expect(errnoOf(await client.volume.rmdir('/d'))).toBe(Errno.ENOTEMPTY)
  for (const index of [0, 1, 2]) {
    await until('nobody has it locked', DONE_MS, async () => {
      const { top, ctx, graph } = bricks.brick(index)
      const loc = inodeLoc(graph.inodes.obtain(directory))
      const args = { loc, domain: DOMAIN, name: undefined, type: EntrylkType.WRLCK }
      const probe = { ...ctx, client: 'probe', lkOwner: 'probe' }
      return (await top.entrylk(probe, { ...args, command: EntrylkCommand.LOCK_NB })).ok
    })
    expect(dirty(index)).toBe(false)
  }
})

// Seed 1314702.
test('it stays on the only good replica while one brick is down and another has missed a removal in it', async () => {
  await start(3)
  await bricks.write('/d/removed', 'content', [1])
  await bricks.blame(2, '/d', 1, [0, 0, 1], ['removed'])
  await client.cut(0)
  expect(errnoOf(await client.volume.rmdir('/d'))).toBe(Errno.ENOTCONN)
  expect(await names()).toEqual([['d'], ['d'], ['d']])
})

// Two mounts that remove and make a directory again and again, and a third that writes into it, lost its files.
test.each([2, 3])('with %i replicas the directory that has the name now is locked', async count => {
  await start(count)
  const loc = await client.volume.entry('/d')
  for (const brick of bricks.bricks) good(await brick.rmdir('/d'))
  directory = await bricks.mkdir('/d')
  for (const index of bricks.bricks.keys()) await other(index, EntrylkCommand.LOCK)
  const { top, ctx } = client.volume
  const removing = top.rmdir(ctx, { loc, xflags: 0 })
  await until('it waits for the lock', DONE_MS, isWaitedFor)
  expect(await names()).toEqual(bricks.roots.map(() => ['d']))
  for (const index of bricks.bricks.keys()) await other(index, EntrylkCommand.UNLOCK)
  good(await within('it is removed', DONE_MS, removing))
  expect(await names()).toEqual(bricks.roots.map(() => []))
})

describe('with two replicas and no quorum, where one brick is enough for a file', () => {
  const blames = (index: number): boolean => bricks.indices(index).xattrop.length > 0

  test('it is not empty when one brick has a file in it, and the other brick is left for self-heal', async () => {
    await start(2)
    await bricks.write('/d/file', 'content', [1])
    expect(errnoOf(await client.volume.rmdir('/d'))).toBe(Errno.ENOTEMPTY)
    expect([dirty(0), blames(0)]).toEqual([true, false])
  })

  test('it stays when one brick has another directory under its name', async () => {
    await start(2)
    const loc = await client.volume.entry('/d')
    good(await bricks.brick(1).rmdir('/d'))
    await bricks.mkdir('/d', [1])
    await bricks.write('/d/file', 'content', [1])
    const { top, ctx } = client.volume
    expect((await top.rmdir(ctx, { loc, xflags: 0 })).ok).toBe(false)
    expect(bricks.xattr(0, '', `trusted.afr.${bricks.childName(1)}`)?.readInt32BE(8) ?? 0).toBe(0)
  })

  test('nothing is created in it on the brick that missed its removal', async () => {
    await start(2)
    const loc = await client.volume.free('/d/file')
    good(await bricks.brick(0).rmdir('/d'))
    await bricks.blame(0, '/', 1, [0, 0, 1], ['d'])
    expect(errnoOf((await client.volume.create(loc)).reply)).toBe(Errno.ESTALE)
    expect(await bricks.brick(1).names('/d')).toEqual([])
  })

  test('files are created in it while the other brick has only missed its mkdir', async () => {
    await start(2)
    const loc = await client.volume.free('/d/file')
    good(await bricks.brick(0).rmdir('/d'))
    await bricks.blame(1, '/', 0, [0, 0, 1], ['d'])
    good((await client.volume.create(loc)).reply)
  })

  test('it is not recreated while one brick still has it', async () => {
    await start(2)
    await bricks.write('/d/file', 'content', [1])
    good(await bricks.brick(0).rmdir('/d'))
    expect(errnoOf(await client.volume.mkdir('/d'))).toBe(Errno.EEXIST)
    expect(await names()).toEqual([[], ['d']])
    expect(blames(0)).toBe(false)
  })
})
