import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { silentLog, offlineNetwork, systemRandom } from '@ashlar/core'
import { FakeClock, until } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { claimBrickDirectory } from './brick-claim.ts'

it('only one process at a time serves a brick', async () => {
  const brick = await mkdtemp(`${tmpdir()}/ashlar-claim-`)
  onTestFinished(() => rm(brick, { recursive: true }))
  const clock = new FakeClock()
  const env = { clock, random: systemRandom(), log: silentLog, network: offlineNetwork }
  const giveBack = await claimBrickDirectory(env, brick)
  const refused = claimBrickDirectory(env, brick).catch(String)
  clock.advance(10_000)
  expect(await refused).toContain('is served by another process')
  // Who waits gets it when the first one ends.
  let claimed = false
  const next = claimBrickDirectory(env, brick).then(done => {
    claimed = true
    return done
  })
  giveBack()
  await until('the brick is free', 5000, () => {
    clock.advance(50)
    return claimed
  })
  ;(await next)()
})
