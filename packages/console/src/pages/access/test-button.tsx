/** Has every server send a test to a webhook or to a destination of alerts. */

import type { DeliveryTest } from '@ashlar/contract'
import { ChangeButton } from '../../ui/change-button.tsx'

export function TestButton({ test }: { test: () => Promise<DeliveryTest> }) {
  // The routes reply 200 also if deliveries have failed.
  const run = async (): Promise<{ warnings: string[] }> => {
    const { servers, notice } = await test()
    const failed = servers.filter(({ failure }) => failure !== null)
    if (failed.length > 0)
      throw new Error(failed.map(({ server, failure }) => `${server}: ${failure}`).join('; '))
    return { warnings: notice === undefined ? [] : [notice] }
  }
  return (
    <ChangeButton size="xs" variant="default" run={run} done="The test has passed.">
      Test
    </ChangeButton>
  )
}
