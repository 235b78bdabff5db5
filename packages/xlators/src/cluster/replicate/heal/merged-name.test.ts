/** What removals and renames leave that were cut off on all bricks, with no one blamed. */

import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { arbiter } from '@ashlar/brick'
import { Errno, failure, ROOT_CTX } from '@ashlar/core'
import { BrickSet, good, until } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { healerOf, type HealingXlator } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { mayDeleteEntries } from './merged-name.ts'

const HEAL_MS = 30_000
const DAEMON = {
  'granular-entry-heal': 'on',
  'quorum-type': 'auto',
  'iam-self-heal-daemon': 'on',
  'data-self-heal': 'on',
  'metadata-self-heal': 'on',
  'entry-self-heal': 'on',
}

let bricks: BrickSet
afterEach(() => bricks.stop())

/** Where the name is. */
const holders = (path: string): number[] =>
  [0, 1, 2].filter(index => existsSync(`${bricks.roots[index]}${path}`))

async function startHealer(options = {}) {
  // As the bricks are after everything has died at once.
  for (const index of [0, 1, 2]) await bricks.blame(index, '/', 'dirty', [0, 0, 1])
  const daemon = await bricks.join(replicate, { ...DAEMON, ...options })
  return healerOf(daemon.top as HealingXlator)
}

async function heal(options: Readonly<Record<string, string>> = {}): Promise<void> {
  const healer = await startHealer(options)
  await until('nothing is left to be healed', HEAL_MS, () => {
    const { dirty, xattrop } = bricks.indices(0)
    const idle = healer?.statistics().every(crawl => crawl.ended !== undefined) === true
    return idle && dirty.length === 0 && xattrop.length === 0
  })
}

it('creates no empty file from an entry that only the arbiter still has', async () => {
  bricks = await BrickSet.start({ count: 3, layers: index => (index === 2 ? [arbiter] : []) })
  await bricks.write('/removed', '', [2])
  await bricks.write('/made', 'content', [0, 2])
  await heal({ 'arbiter-count': '1' })
  expect(holders('/removed')).toEqual([])
  expect(holders('/made')).toEqual([0, 1, 2])
  expect(await bricks.brick(1).read('/made')).toBe('content')
})

it.each([
  ['where most bricks have it', [1, 2], '/new'],
  ['where it was', [1], '/old'],
])('leaves a directory that was being renamed in one place: %s', async (_, moved, place) => {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.mkdir('/old')
  await bricks.write('/old/f', 'content')
  for (const index of moved) good(await bricks.brick(index).rename('/old', '/new'))
  await heal()
  expect(holders('/old').length + holders('/new').length).toBe(3)
  expect(holders(`${place}/f`)).toEqual([0, 1, 2])
})

/** Brick 2 has its own `/d`. It is as unblamed as brick 0, which the blamed brick 1 agrees with. */
async function tie() {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.mkdir('/d', [0, 1])
  await bricks.write('/d/theirs', '', [0, 1])
  await bricks.mkdir('/d', [2])
  for (const index of [0, 2]) await bricks.blame(index, '/', 1, [0, 0, 1])
}

it('replaces an empty directory that loses a tie-break', async () => {
  await tie()
  await heal()
  expect(holders('/d/theirs')).toEqual([0, 1, 2])
})

it('keeps the only copy of a file in a directory that would lose a tie-break', async () => {
  await tie()
  await bricks.write('/d/only', 'content', [2])
  const healer = await startHealer()
  await until('each brick has been crawled', HEAL_MS, () => {
    const crawls = healer.statistics()
    return crawls.length >= 3 && crawls.every(crawl => crawl.ended !== undefined)
  })
  expect([holders('/d/theirs'), holders('/d/only')]).toEqual([[0, 1], [2]])
  expect(healer.statistics().some(crawl => crawl.splitBrain > 0)).toBe(true)
})

it.each([
  [Errno.ENOENT, false],
  [Errno.EIO, true],
])(
  'takes a loser for renamed only if it is known not to be parked: errno %i',
  async (errno, mayDelete) => {
    bricks = await BrickSet.start({ count: 3 })
    await bricks.mkdir('/d')
    await bricks.write('/d/only', '', [2])
    await bricks.join(bare, { 'use-anonymous-inode': 'yes', 'volume-id': randomUUID() })
    const set = bareSet()
    const winner = set.child(0)
    const lookup = winner.lookup.bind(winner)
    winner.lookup = async (ctx, args) => (args.loc.name ? failure(errno) : lookup(ctx, args))
    const replicas = [undefined, undefined, { stat: await bricks.brick(2).stat('/d') }]
    const planned = [{ kind: 'replace', on: 2, from: 0, isTieBreak: true }]
    expect(await mayDeleteEntries({ set, ctx: ROOT_CTX }, replicas, planned)).toBe(mayDelete)
  },
)
