/** What heals take out of the tree of a brick that may let removals wait. */

import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { Dict, EntrylkCommand, type FopArgs, gfidText } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { anonymousDirectoryOf } from './anonymous-inode.ts'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInode } from './inode.ts'

const VOLUME_ID = '0b0e1a2c-1111-4222-8333-444444444444'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

// Found by outages of GlusterFS's bricks: a client had locked the file and waited for the heal's lock of the
// directory, and the heal for the brick to remove the name. Users of both waited for ever.
it('unlinks nothing on a GlusterFS brick while a directory is locked', async () => {
  const client = await bricks.join(bare, { 'volume-id': VOLUME_ID, 'use-anonymous-inode': 'on' })
  const directory = await bricks.mkdir('/d')
  await bricks.write('/d/file', 'content')
  await bricks.write('/d/linked', 'content')
  for (const index of [0, 1, 2]) good(await bricks.brick(index).link('/d/linked', '/d/other'))
  for (const index of [0, 1]) {
    for (const name of ['file', 'linked', 'other'])
      good(await bricks.brick(index).unlink(`/d/${name}`))
    await bricks.blame(index, '/d', 2, [0, 0, 1], ['file', 'linked', 'other'])
  }
  let locked = 0
  const deletions: number[] = []
  client.faultInjector(2).interfere((fop, args) => {
    if (fop === 'entrylk')
      locked += (args as FopArgs['entrylk']).command === EntrylkCommand.UNLOCK ? -1 : 1
    if (fop === 'unlink') deletions.push(locked)
    return undefined
  })
  expect(await healInode(bareSet(), directory)).toEqual({ kind: 'healed' })
  expect(readdirSync(`${bricks.roots[2]}/d`)).toEqual([])
  expect(deletions).toEqual([0, 0, 0])
  const aside = `${bricks.roots[2]}/.glusterfs-anonymous-inode-${VOLUME_ID}`
  expect(existsSync(aside)).toBe(true)
  expect(readdirSync(aside)).toEqual([])
})

it.each([[[1]], [[0, 1, 2]]])(
  'clears the changelog of the anonymous directory of bricks %j, and copies nothing',
  async holders => {
    await bricks.join(bare, { 'volume-id': VOLUME_ID, 'use-anonymous-inode': 'on' })
    const { name, gfid } = anonymousDirectoryOf(bareSet())!
    for (const index of holders)
      good(await bricks.brick(index).mkdir(`/${name}`, 0o755, new Dict().setGfid('gfid-req', gfid)))
    await bricks.write(`/${name}/parked`, 'content', [1])
    for (const accused of ['dirty', 0] as const)
      await bricks.blame(1, `/${name}`, accused, [0, 1, 1])
    expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
    expect(bricks.indices(1)).toMatchObject({ xattrop: [], dirty: [] })
    expect(bricks.roots.map(root => existsSync(`${root}/${name}/parked`))).toEqual([
      false,
      true,
      false,
    ])
  },
)

it.each(['on', 'off'])(
  'fills a renamed directory whose handle a brick has lost, with use-anonymous-inode %s',
  async use => {
    const [from, to] = [await bricks.mkdir('/from'), await bricks.mkdir('/to')]
    const moved = await bricks.mkdir('/from/d')
    const inner = await bricks.mkdir('/from/d/inner')
    await bricks.write('/from/d/file', 'content')
    await bricks.write('/from/d/inner/deep', 'deep content')
    for (const index of [0, 1]) {
      good(await bricks.brick(index).rename('/from/d', '/to/d'))
      for (const parent of ['/from', '/to']) await bricks.blame(index, parent, 2, [0, 0, 1], ['d'])
    }
    const handle = gfidText(moved).replace(/(..)(..).*/, '$1/$2/$&')
    await bricks.restart(2, () => rmSync(`${bricks.roots[2]}/.glusterfs/${handle}`))
    await bricks.join(bare, { 'volume-id': VOLUME_ID, 'use-anonymous-inode': use })
    for (const gfid of [to, moved]) {
      await healInode(bareSet(), gfid)
      expect(await healInode(bareSet(), from)).toMatchObject({ kind: 'failed' })
    }
    for (const gfid of [inner, from]) await healInode(bareSet(), gfid)
    expect(readdirSync(`${bricks.roots[2]}/to/d`)).toEqual(['file', 'inner'])
    expect(readFileSync(`${bricks.roots[2]}/to/d/inner/deep`, 'utf8')).toBe('deep content')
    expect(readdirSync(`${bricks.roots[2]}/from`)).toEqual([])
    expect(bricks.indices(0)).toMatchObject({ xattrop: [], dirty: [] })
  },
)

it('merges the name of a directory that a brick has only in its anonymous directory', async () => {
  await bricks.join(bare, { 'volume-id': VOLUME_ID, 'use-anonymous-inode': 'on' })
  const { name, gfid } = anonymousDirectoryOf(bareSet())!
  const parent = await bricks.mkdir('/d')
  const moved = await bricks.mkdir('/d/moved', [0, 1])
  good(await bricks.brick(0).mkdir(`/${name}`, 0o755, new Dict().setGfid('gfid-req', gfid)))
  good(await bricks.brick(0).rename('/d/moved', `/${name}/${gfidText(moved)}`))
  for (const index of [0, 1]) await bricks.blame(index, '/d', 'dirty', [0, 0, 1])
  expect(await healInode(bareSet(), parent)).toEqual({ kind: 'healed' })
  expect(bricks.roots.map(root => readdirSync(`${root}/d`))).toEqual([
    ['moved'],
    ['moved'],
    ['moved'],
  ])
})
