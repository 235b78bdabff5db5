import type { JobView } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { progressLine } from './wait.ts'

test.each([null, 5])('a rebalance with %s files left shows why it waits', left => {
  const reason = 'waiting: the rebalance process does not reply'
  const job = { kind: 'rebalance', files: 0, bytes: 0, filesLeft: left, bytesLeft: left, reason }
  expect(progressLine(job as JobView)).toBe(reason)
})
