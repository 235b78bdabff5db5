/** Long heals go on while clients write: what the source misses meanwhile must not reach the others. */

import { readFileSync } from 'node:fs'
import { BrickSet } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { bare, bareSet } from './fixtures/bare-set.ts'
import { BLOCK_BYTES } from './data-copy.ts'
import { healInode } from './inode.ts'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

it('does not overwrite a write that the heal source missed during the heal', async () => {
  const client = await bricks.join(bare, { 'data-self-heal-window-size': '1' })
  const old = 'o'.repeat(BLOCK_BYTES * 3)
  const gfid = await bricks.write('/f', old)
  for (const index of [0, 1]) {
    await bricks.overwrite(index, '/f', 'good')
    await bricks.blame(index, '/f', 2, [1, 0, 0])
  }
  // A client that has lost the source, which the heal has not, writes to the last window.
  let written = false
  for (const source of [0, 1]) {
    client.faultInjector(source).interfere(async fop => {
      if (fop !== 'readv' || written) return undefined
      written = true
      for (const index of [1 - source, 2]) {
        await bricks.overwrite(index, '/f', 'newer', BLOCK_BYTES * 2)
        await bricks.blame(index, '/f', source, [1, 0, 0])
      }
      return undefined
    })
  }
  const before = await healInode(bareSet(), gfid)
  expect(written).toBe(true)
  expect(before.kind).toBe('failed')
  expect(await healInode(bareSet(), gfid)).toEqual({ kind: 'healed' })
  const right = `good${old.slice(4, BLOCK_BYTES * 2)}newer${old.slice(BLOCK_BYTES * 2 + 5)}`
  for (const root of bricks.roots) expect(readFileSync(`${root}/f`, 'utf8') === right).toBe(true)
})
