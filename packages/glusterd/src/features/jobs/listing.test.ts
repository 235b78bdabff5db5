import type { PoolEvent, PoolJob } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { withKnownEnd } from './listing.ts'

test('a completed rebalance stays so when one of its servers is lost', () => {
  const event = {
    event: 'VOLUME_REBALANCE_COMPLETE',
    message: { job: 'j' },
  } as unknown as PoolEvent
  const listed = (id: string, kind: PoolJob['kind']) =>
    withKnownEnd({ id, kind, state: 'running', waiting: true } as PoolJob, [], {
      includes: matches => matches(event),
    })
  expect(listed('j', 'rebalance')).toEqual({ id: 'j', kind: 'rebalance', state: 'completed' })
  expect(listed('other', 'rebalance').waiting).toBe(true)
  expect(listed('j', 'remove-brick').waiting).toBe(true)
})

test.each([
  ['check', 'completed', 'VOLUME_CHECK_COMPLETE', 'b', 'completed'],
  ['check', 'completed', 'VOLUME_CHECK_FINDINGS', 'b', 'completed'],
  ['check', 'completed', 'VOLUME_CHECK_FAILED', 'b', 'failed'],
  ['check', 'completed', 'VOLUME_CHECK_COMPLETE', 'a', 'running'],
  ['check', 'running', 'VOLUME_CHECK_COMPLETE', 'b', 'running'],
  ['pool-restart', 'completed', 'POOL_RESTART_COMPLETE', 'b', 'completed'],
])(
  'without server b, a %s that is %s on a and has %s from %s is %s',
  (kind, state, event, nodeid, expected) => {
    const job = { id: 'j', kind, state: 'running', waiting: true, servers: [{ uuid: 'a', state }] }
    const listed = withKnownEnd(job as PoolJob, ['a', 'b'], {
      includes: matches =>
        matches({ event, nodeid, message: { job: 'j' } } as unknown as PoolEvent),
    })
    expect(listed.state).toBe(expected)
    expect(listed.waiting === true).toBe(expected === 'running')
  },
)
