import { systemClock } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { Failbacks } from './failbacks.ts'

test('a snapshot that outlasts the deadline is cancelled', async () => {
  const clock = { after: (_ms: number, expire: () => void) => systemClock.after(0, expire) }
  const failbacks = new Failbacks({ pool: { env: { clock } } } as never, undefined as never)
  expect(await failbacks.withinDeadline(async () => 'taken')).toBe('taken')
  const take = vi.fn((_signal: AbortSignal) => new Promise(() => {}))
  await expect(failbacks.withinDeadline(take)).rejects.toThrow(/25 minutes/)
  expect(take.mock.calls[0][0].reason).toMatchObject({ code: 'SNAPSHOT_FAILED' })
})
