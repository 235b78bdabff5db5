import { Errno, failure, type FopArgs, NO_CAPABILITIES } from '@ashlar/core'
import { BrickSet, good, type SetGraph, until, within } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Peer } from '../../../protocol/client/peer.ts'
import { replicate } from '../index.ts'

const DONE_MS = 8000

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, { 'quorum-type': 'auto' })
})
afterEach(() => bricks.stop())
afterEach(() => vi.restoreAllMocks())

// Found by simulation: the client kept the lock of the directory on the others, did not use it, and
// waited for the lock of the name.
it('does not keep a lock during which a brick disconnected', async () => {
  let asked = false
  let answer: (value: ReturnType<typeof failure>) => void = () => {}
  client.faultInjector(0).interfere(fop => {
    if (fop !== 'entrylk' || asked) return undefined
    asked = true
    return new Promise(resolve => {
      answer = resolve
    })
  })
  const making = client.volume.mkdir('/directory')
  await until('the lock is asked for', DONE_MS, () => asked)
  await client.cut(0)
  answer(failure(Errno.ENOTCONN))
  good(await within('it is made', DONE_MS, making))
  expect(await bricks.brick(1).names('/')).toEqual(['directory'])
})

// A client of GlusterFS waited for two to five seconds whenever ours had worked in the directory.
it('is not taken on GlusterFS bricks, which do not report contention', async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  const plain = await bricks.join(replicate)
  const locked: unknown[] = []
  plain.faultInjector(0).interfere((fop, args) => {
    if (fop === 'entrylk') locked.push((args as FopArgs['entrylk']).name)
    return undefined
  })
  good(await plain.volume.mkdir('/directory'))
  expect(new Set(locked)).toEqual(new Set(['directory']))
})
