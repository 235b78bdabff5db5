import { expect, test } from 'vitest'
import { healInfoText } from './heal-text.ts'

test('the summary says that a refill has stalled', () => {
  const amounts = { files: 2, bytes: 0, filesLeft: 3, bytesLeft: 0 }
  const pace = { filesPerSecond: 0, bytesPerSecond: 0, seconds: 90, secondsLeft: null }
  const brick = { host: 'h', path: '/b', peer: '', status: 'Connected', connected: true }
  const summary = (stalled: boolean) =>
    healInfoText(
      [{ ...brick, entries: [], refill: { id: '', ...amounts, ...pace, stalled } }],
      'summary',
    )
  expect(summary(false)).toContain('Refill time left: unknown\n')
  expect(summary(true)).toContain('unknown (nothing has been copied for a minute)\n')
})
