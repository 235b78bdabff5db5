import { expect, test } from 'vitest'
import { deviations } from './verdict.ts'

const COUNTS = { functionCalls: 1000, promises: 100, messages: 3, systemCalls: 10 }
const after = change => deviations({ write: { ...COUNTS, ...change } }, { write: COUNTS })

test('a count may differ from its record by 3%', () => {
  expect(after({ functionCalls: 1030, promises: 97 })).toEqual([])
  expect(after({ functionCalls: 1031 })).toEqual([
    'write: functionCalls has risen from 1000 to 1031',
  ])
  expect(after({ messages: 2 })).toEqual(['write: messages has fallen from 3 to 2'])
})

test('a missing count is no success', () => {
  expect(deviations({}, { write: COUNTS })).toContain('write: promises has not been measured')
  expect(deviations({ write: COUNTS }, {})).toContain('write: promises has not been recorded')
  expect(after({ promises: Number.NaN })).toHaveLength(1)
})
