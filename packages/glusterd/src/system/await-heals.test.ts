import type { Clock, Env, SoleSourcesReport } from '@ashlar/core'
import { expect, test } from 'vitest'
import { awaitHeals } from './await-heals.ts'

test('a shutdown waits while a count is incomplete, and lets the next one use the time that is left', async () => {
  let now = 0
  const clock = {
    monotonic: () => now,
    after: (ms, action) => ((now += ms), setImmediate(action), { cancel() {} }),
  } as Clock
  const unread = { volume: 'gv0', count: 0, isComplete: false, canHeal: true }
  const reports: SoleSourcesReport[] = [[unread], [{ ...unread, count: 2 }], []]
  const [said, limits] = [[] as string[], [] as number[]]
  const query = async (ms: number) => (limits.push(ms), (now += 9000), reports.shift())
  await awaitHeals(query, { env: { clock } as Env, limitMs: 300_000, say: line => said.push(line) })
  expect(limits).toEqual([5000, 290_000, 280_000])
  expect(said.map(line => line.replace(/^Waiting .*server: /, ''))).toEqual([
    'possibly some entries of gv0, whose heal index was not read in full.',
    'at least 2 entries of gv0.',
    'No heal needs this server any more.',
  ])
})
