import { expect, test, vi } from 'vitest'
import { AssertionError } from '../base/assert.ts'
import { haltOnAssertion, onBug } from './bug.ts'
import { silentLog } from './log.ts'

const violation = new AssertionError('violated')

test('a violated assertion is logged and rethrown, and another exception is only logged', () => {
  const critical = vi.fn()
  const handler = onBug({ log: { ...silentLog, critical } }, 'a heal')
  handler(new TypeError('other'))
  expect(() => handler(violation)).toThrow(violation)
  expect(critical).toHaveBeenCalledTimes(2)
})

test('an environment that can halt is halted, by an assertion only', () => {
  const halt = vi.fn()
  haltOnAssertion({ log: silentLog, halt }, new Error('expected'))
  haltOnAssertion({ log: silentLog, halt }, violation)
  expect(halt.mock.calls).toEqual([[violation]])
})
