/** What a client believes of copies while all heal indices are empty. */

import { type Clock, Dict, systemClock } from '@ashlar/core'
import { ChangeKind, countersOf, encodeCounters } from '@ashlar/formats'
import { BrickSet, good, until } from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { replicate } from './index.ts'

let bricks: BrickSet

afterEach(() => bricks.stop())

// Seed 1313710.
test.each([0, 1])(
  'a file that was unlinked between polls is not read from brick %i, which has missed a write',
  async behind => {
    let now = 0
    const clock: Clock = { ...systemClock, monotonic: () => now }
    bricks = await BrickSet.start({ count: 2 })
    await bricks.write('/f', 'old')
    await bricks.write('/other', 'text')
    const client = await bricks.join(replicate, {}, { clock })
    const { volume } = client
    const agreed = (): Promise<boolean> =>
      until('one brick answers for both', 8000, async () => {
        const requests = (): number =>
          client.faultInjector(0).requests + client.faultInjector(1).requests
        const before = requests()
        good(await volume.lookup('/other'))
        return requests() === before + 1
      })
    await agreed()
    const fd = await volume.open('/f')
    const read = async (): Promise<string> =>
      good(
        await volume.top.readv(volume.ctx, { fd, size: 16, offset: 0, flags: 0 }),
      ).data.toString()
    expect(await read()).toBe('old')

    await bricks.overwrite(1 - behind, '/f', 'new')
    // Blame without an entry in the index: a healer crosses off what has no name.
    const ahead = bricks.brick(1 - behind)
    const blame = encodeCounters(countersOf(ChangeKind.DATA, 1))
    const dict = new Dict().setBytes(`trusted.afr.${bricks.childName(behind)}`, blame)
    good(await ahead.top.setxattr(ahead.ctx, { loc: await ahead.loc('/f'), dict, flags: 0 }))
    for (const brick of bricks.bricks) good(await brick.unlink('/f'))
    now += 20_000
    await agreed()
    expect(await read()).toBe('new')
    fd.unref()
  },
)

// The file's writer may not have noticed the outage yet, and so has not blamed the brick.
test('after a brick has returned, lookups query all bricks while a file is dirty', async () => {
  let now = 0
  bricks = await BrickSet.start({ count: 2 })
  for (const path of ['/f', '/other']) await bricks.write(path, 'text')
  await bricks.blame(0, '/f', 'dirty', [1, 0, 0])
  const client = await bricks.join(
    replicate,
    {},
    { clock: { ...systemClock, monotonic: () => now } },
  )
  await client.cut(1)
  await client.reconnect(1)
  const lookups = [0, 0]
  for (const index of [0, 1]) {
    client.faultInjector(index).interfere((fop, args) => {
      if (fop === 'lookup' && args.loc.name === 'other') lookups[index] += 1
    })
  }
  for (; now < 2000; now += 100) good(await client.volume.lookup('/other'))
  expect(lookups).toEqual([20, 20])
})
