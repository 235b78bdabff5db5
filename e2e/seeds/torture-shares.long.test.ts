/** The torture test's step with an NFS and an SMB client. */

import { gatewaySkipReason, torture, tortureSkipReason } from '@ashlar/testkit'
import { expect, test } from 'vitest'

test.skipIf((tortureSkipReason() ?? gatewaySkipReason()) !== undefined)(
  'the clients of shares work while bricks are killed and the mounts are handed over',
  { timeout: 900_000 },
  async () => {
    const { schedule, failure } = await torture({
      seed: 1,
      type: 'replica-3',
      fileSystem: 'xfs',
      features: [],
      steps: ['shares'],
    })
    expect(failure, [...schedule, failure].join('\n')).toBeUndefined()
  },
)
