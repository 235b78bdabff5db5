/**
 * Names in a directory that a brick of GlusterFS is just moving: it goes by paths, and says that they are not
 * there. Found by outages of its bricks: a removed file stayed on one of them, with nothing noted of it.
 */

import { existsSync } from 'node:fs'
import { Errno, failure, type FopArgs, NO_CAPABILITIES } from '@ashlar/core'
import { BrickSet, good, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Peer } from '../../../protocol/client/peer.ts'
import { healerOf, type HealingXlator } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'

const HEAL_MS = 30_000
const DAEMON = {
  'granular-entry-heal': 'on',
  'iam-self-heal-daemon': 'on',
  'entry-self-heal': 'on',
}

let bricks: BrickSet
beforeEach(async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(async () => {
  await bricks.stop()
  vi.restoreAllMocks()
})

/** The file has been removed from the first two bricks; these find nothing at their first `fop` of it. */
async function healed(fop: 'lookup' | 'unlink', moving: readonly number[]): Promise<void> {
  const daemon = await bricks.join(replicate, DAEMON)
  for (const index of moving) {
    let found = true
    daemon.faultInjector(index).interfere((called, args) => {
      if (!found || called !== fop || (args as FopArgs['unlink']).loc.name !== 'file')
        return undefined
      found = false
      return failure(Errno.ENOENT)
    })
  }
  for (const index of [0, 1]) await bricks.blame(index, '/directory', 2, [0, 0, 1], ['file'])
  const healer = healerOf(daemon.top as HealingXlator)
  healer?.healIndex()
  await until('nothing is pending', HEAL_MS, async () =>
    (await healer?.counts())?.every(count => count === 0),
  )
}

it.each(['lookup', 'unlink'] as const)('a removed entry is deleted after a wrong %s', async fop => {
  await bricks.mkdir('/directory')
  await bricks.write('/directory/file', 'content')
  for (const index of [0, 1]) good(await bricks.brick(index).unlink('/directory/file'))
  await healed(fop, [2])
  expect(existsSync(`${bricks.roots[2]}/directory/file`)).toBe(false)
})

it('an entry stays that the good bricks did not find at first', async () => {
  await bricks.mkdir('/directory')
  await bricks.write('/directory/file', 'content')
  await healed('lookup', [0, 1])
  for (const root of bricks.roots) expect(existsSync(`${root}/directory/file`)).toBe(true)
})
