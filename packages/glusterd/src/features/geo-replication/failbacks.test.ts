import { systemClock } from '@ashlar/core'
import { expect, test } from 'vitest'
import { Failbacks } from './failbacks.ts'

test('a snapshot that outlasts the deadline fails the failback', async () => {
  const clock = { after: (_ms: number, expire: () => void) => systemClock.after(0, expire) }
  const failbacks = new Failbacks({ pool: { env: { clock } } } as never, undefined as never)
  expect(await failbacks.withinDeadline(Promise.resolve('taken'))).toBe('taken')
  await expect(failbacks.withinDeadline(new Promise(() => {}))).rejects.toThrow(/25 minutes/)
})
