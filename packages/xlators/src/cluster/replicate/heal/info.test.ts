/** What people are told of a file that is to be healed. */

import { LockCommand, LockType } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { HealMemory } from '../../shared/heal/memory.ts'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { healInfo } from './info.ts'

let bricks: BrickSet
afterEach(() => bricks.stop())

type Blame = readonly [by: number, accused: number, counters: readonly [number, number, number]]

const DATA = [1, 0, 0] as const
const ATTRIBUTES = [0, 1, 0] as const

const CASES: readonly (readonly [string, readonly Blame[], string])[] = [
  [
    'who lacks something itself is not among those that have it',
    [
      [0, 1, DATA],
      [0, 2, DATA],
      [1, 2, DATA],
    ],
    'gv0-client-1, gv0-client-2 missed changes that gv0-client-0 has',
  ],
  [
    'one has the data, the other the attributes',
    [
      [0, 1, DATA],
      [1, 0, ATTRIBUTES],
    ],
    'gv0-client-0, gv0-client-1 missed changes of each other',
  ],
]

it.each(CASES)('%s', async (_what, blames, reason) => {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.join(bare)
  await bricks.write('/f', 'content')
  for (const [by, accused, counters] of blames) await bricks.blame(by, '/f', accused, counters)
  const [first] = await healInfo(bareSet(), new HealMemory(), {})
  expect(first?.entries).toMatchObject([{ path: '/f', state: 'pending', reason }])
})

it.each([
  ['a data transaction hides its own dirty counter', DATA, [''], 0],
  ['a data transaction does not hide an interrupted change of metadata', ATTRIBUTES, [''], 1],
  ['a running heal does not hide a dirty file', DATA, ['', ':self-heal'], 1],
])('%s', async (_title, dirty, suffixes, count) => {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.join(bare)
  await bricks.write('/f', 'content')
  await bricks.blame(0, '/f', 'dirty', dirty)
  const brick = bricks.brick(0)
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'a' }
  for (const suffix of suffixes) {
    const lock = { domain: `gv0-replicate-0${suffix}`, command: LockCommand.SETLK, flock }
    const loc = await brick.loc('/f')
    good(await brick.top.inodelk({ ...brick.ctx, lkOwner: 'a' }, { loc, ...lock }))
  }
  const [first] = await healInfo(bareSet(), new HealMemory(), {})
  expect(first?.entries).toHaveLength(count)
})
