/** The simulator's shifted-appends.long.test.ts interrupts these heals. */

import { BrickSet } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { healerOf } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'

it('resolves a split-brain of dirty replicas that differ in length and content', async () => {
  const bricks = await BrickSet.start({ count: 3 })
  onTestFinished(() => bricks.stop())
  await bricks.write('/f', '-')
  for (const [index, text] of ['a', 'bb', 'ccc'].entries()) {
    await bricks.overwrite(index, '/f', text)
    await bricks.blame(index, '/f', 'dirty', [1, 0, 0])
    await bricks.blame(index, '/f', (index + 1) % 3, [1, 0, 0])
  }
  const client = await bricks.join(replicate, { 'quorum-type': 'none' })
  const policy = { policy: 'source-brick', brick: bricks.childName(0) }
  expect(await healerOf(client.top).resolve(policy, '/f')).toMatchObject([{ outcome: 'healed' }])
  expect(await bricks.contents('/f')).toEqual(['a', 'a', 'a'])
})
