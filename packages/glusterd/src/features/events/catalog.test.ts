import { expect, test } from 'vitest'
import { occurrence } from './catalog.ts'

test.each([
  ['Brick h:/b did not start: exit 1.', 'Brick h:/b did not start: exit 1.'],
  ['Brick h:/b has lost its directory.', 'Brick h:/b has lost its directory.'],
  ['No port is free.', 'Brick h:/b did not start: No port is free.'],
])('the summary of a failed start names the brick once: %s', (error, summary) => {
  const event = occurrence('BRICK_START_FAILED', 'v', { peer: 'h', brick: '/b', error })
  expect(event).toMatchObject({ summary, message: { error } })
})

test('the summary names the observing server, and the message keeps the keys of GlusterFS', () => {
  const { summary, message } = occurrence('SVC_DISCONNECTED', undefined, { svc_name: 'snapd' }, 'h')
  expect([summary, message]).toEqual(['The daemon snapd has exited on h.', { svc_name: 'snapd' }])
})

test('the summary shows a size for people, and the message keeps the bytes', () => {
  const values = { volume: 'v', path: '/a', limit: '1610612736' }
  expect(occurrence('QUOTA_SET_USAGE_LIMIT', 'v', values)).toMatchObject({
    summary: '/a of v was limited to 1.5 GiB.',
    message: values,
  })
})
