/** The work of common operations stays within its budget. HACKING.md says how to record a new one. */

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const BUDGET = fileURLToPath(
  new URL('../../packages/testkit/dist/simulation/budget/main.js', import.meta.url),
)

// The program counts in a process of its own, because Vitest adds calls to the modules that it loads.
test('function calls, promises, messages and system calls match budget.json', async () => {
  const { promise, resolve } = Promise.withResolvers()
  execFile(process.execPath, ['--conditions=ashlar-simulation', BUDGET], (error, output, errors) =>
    resolve(error === null ? output.trim().split('\n').at(-1) : output + errors),
  )
  expect(await promise).toBe('All counts are within their budget.')
})
