/** CI's first fault tests: fixed steps, and two short seeds of the torture test. */

import { torture, tortureSkipReason } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

async function expectPromisesKept(options: Parameters<typeof torture>[0]) {
  const { schedule, failure } = await torture(options)
  expect(failure, [...schedule, failure].join('\n')).toBeUndefined()
}

describe.skipIf(tortureSkipReason() !== undefined)(
  'under all workloads',
  { timeout: 900_000 },
  () => {
    const plain = { seed: 1, type: 'replica-3', features: [] }

    test('XFS: a server loses power, a brick is replaced, and a snapshot is taken', () =>
      expectPromisesKept({
        ...plain,
        fileSystem: 'xfs',
        steps: ['power-one', 'replace', 'snapshot'],
      }))

    test('btrfs: a snapshot is taken and restored, and the clients survive a blackout', () =>
      expectPromisesKept({ ...plain, fileSystem: 'btrfs', steps: ['restore', 'power-servers'] }))

    test.each([
      [12, 'replica-3'],
      [104, 'disperse-2+1'],
    ])('seed %i on %s', (seed, type) => expectPromisesKept({ seed, type, rounds: 2 }))
  },
)
