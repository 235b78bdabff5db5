/** promtool runs the unit tests of the shipped alert rules. */

import { execFileSync } from 'node:child_process'
import { programObstacle, skipReason } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const cwd = new URL('../../integrations/prometheus', import.meta.url)
const skipped = skipReason('the alert rules', programObstacle('promtool'))

test.skipIf(skipped !== undefined)('the alert rules parse, and their unit tests pass', () => {
  const promtool = (...words: string[]) =>
    execFileSync('promtool', words, { cwd, encoding: 'utf8' })
  expect(promtool('check', 'rules', 'alerts.yml')).toContain('SUCCESS')
  expect(promtool('test', 'rules', 'alerts.test.yml')).toContain('SUCCESS')
})
