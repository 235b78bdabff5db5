import type { PoolEvent, PoolJob } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { withKnownEnd } from './listing.ts'

test('a completed rebalance stays so when one of its servers is lost', () => {
  const event = {
    event: 'VOLUME_REBALANCE_COMPLETE',
    message: { job: 'j' },
  } as unknown as PoolEvent
  const listed = (id: string, kind: PoolJob['kind']) =>
    withKnownEnd({ id, kind, state: 'running', waiting: true } as PoolJob, {
      includes: matches => matches(event),
    })
  expect(listed('j', 'rebalance')).toEqual({ id: 'j', kind: 'rebalance', state: 'completed' })
  expect(listed('other', 'rebalance').waiting).toBe(true)
  expect(listed('j', 'remove-brick').waiting).toBe(true)
})
