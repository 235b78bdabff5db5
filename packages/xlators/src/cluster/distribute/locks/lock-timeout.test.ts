import {
  ALL_CAPABILITIES,
  inodeLoc,
  InodeTable,
  NO_CAPABILITIES,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import { FakeClock } from '@ashlar/testkit'
import { expect, it } from 'vitest'
import { HeldLocks } from './held-locks.ts'
import { migrateLock } from './locks.ts'
import { LOCK_HOLD_MS_MAX, releaseWithTimeout } from './lock-timeout.ts'
import type { Distribution } from '../volume.ts'

// A volume whose other subvolume has not been up yet took all bricks for GlusterFS's.
it.each([
  ['a brick of GlusterFS', 1, 1],
  ['a brick of ours, whatever another one is', 0, 0],
])('locks on %s are released early: %i', (_, index, early) => {
  const clock = new FakeClock()
  let released = 0
  const unlock = async () => {
    released += 1
    return { ok: true }
  }
  const on = {
    index,
    capabilities: () => (index === 0 ? ALL_CAPABILITIES : NO_CAPABILITIES),
    inodelk: unlock,
    compound: unlock,
  } as unknown as Subvolume
  const volume = { self: { env: { clock } } } as unknown as Distribution
  const loc = inodeLoc(new InodeTable({ name: 'test', lruLimit: 0 }).root)
  const locks = new HeldLocks(volume.self.env, ROOT_CTX, [migrateLock(on, loc)])
  releaseWithTimeout(volume, ROOT_CTX, locks, [])
  clock.advance(LOCK_HOLD_MS_MAX)
  expect(released).toBe(early)
})
