/** Seeds of the torture test that have found faults. Directed tests guard the fixes. */

import { torture, tortureSkipReason } from '@ashlar/testkit'
import { expect, test } from 'vitest'

test.skipIf(tortureSkipReason() !== undefined)(
  'seed 2: a server of a dispersed volume on btrfs loses power',
  { timeout: 900_000 },
  async () => {
    const { schedule, failure } = await torture({ seed: 2, type: 'disperse-2+1', rounds: 2 })
    expect(failure, [...schedule, failure].join('\n')).toBeUndefined()
  },
)
