/** Counters of bricks that the set of a heal daemon does not have: new ones, and removed ones. */

import { gfidText } from '@ashlar/core'
import { BrickSet, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { healerOf, type HealingXlator } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'

const HEAL_MS = 30_000
const OTHER = 3
const KEY = `trusted.afr.gv0-client-${OTHER}`

let bricks: BrickSet
let name: string
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  name = gfidText(await bricks.write('/f', 'content'))
  await blame()
})
afterEach(() => bricks.stop())

async function blame(): Promise<void> {
  for (const index of [0, 1, 2]) await bricks.blame(index, '/f', OTHER, [1, 1, 0])
}

function volfileWith(members: readonly number[]): string {
  const ids = members.map(n => `gv0-client-${n}`)
  const clients = ids.map(id => `volume ${id}\n  type protocol/client\nend-volume\n`)
  return `${clients.join('')}volume gv0-replicate-0
  type cluster/replicate
  option afr-pending-xattr ${ids.join(',')}
  subvolumes ${ids.join(' ')}
end-volume`
}

/** Each brick's index is swept by a daemon that knows three bricks. */
async function sweep(newestVolfile?: () => Promise<string | undefined>): Promise<number> {
  const options = { 'iam-self-heal-daemon': 'on' }
  const daemon = await bricks.join(replicate, options, { newestVolfile })
  const healer = healerOf(daemon.top as HealingXlator)
  await until('each brick was swept', HEAL_MS, () => {
    const crawls = healer?.statistics() ?? []
    return crawls.length >= 3 && crawls.every(crawl => crawl.ended !== undefined)
  })
  return healer?.statistics().reduce((sum, { failed }) => sum + failed, 0) ?? 0
}

const counted = (): (number | undefined)[] =>
  [0, 1, 2].map(index => bricks.xattr(index, '/f', KEY)?.readInt32BE(0))
const listed = (): (readonly string[])[] => [0, 1, 2].map(index => bricks.indices(index).xattrop)

// The new copy stayed empty, and nothing told of it.
it.each([
  ['that is new in the volume', () => Promise.resolve(volfileWith([0, 1, 2, 3]))],
  ['of which nobody can tell', () => Promise.resolve(undefined)],
])('pending heals for a brick %s stay in the index', async (_, newest) => {
  expect(await sweep(newest)).toBeGreaterThan(0)
  expect(listed()).toEqual([[name], [name], [name]])
  expect(counted()).toEqual([1, 1, 1])
})

it('pending heals for a removed brick are dropped', async () => {
  expect(await sweep(() => Promise.resolve(volfileWith([0, 1, 2])))).toBe(0)
  expect(listed()).toEqual([[], [], []])
  expect(counted()).toEqual([0, 0, 0])
})

it('pending heals are kept for a brick that reuses the number of a removed one', async () => {
  let asked = false
  await sweep(async () => {
    if (asked) return volfileWith([0, 1, 2, 3])
    asked = true
    // The answer is under way when the brick comes.
    await blame()
    return volfileWith([0, 1, 2])
  })
  expect(listed()).toEqual([[name], [name], [name]])
  expect(counted()).toEqual([1, 1, 1])
})
