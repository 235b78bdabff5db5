import { silentLog, systemClock } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { Inventory } from './inventory.ts'

vi.mock('../../pool/status.ts', () => ({ poolView: async () => ({}) }))
vi.mock('./snapshot.ts', () => ({ buildSnapshot: (_, survey) => ({ survey }) }))

test('a connected server may miss the survey of one scrape, but not of two', async () => {
  let now = 0
  const clock = { monotonic: () => now, after: (ms, run) => systemClock.after(ms, run) }
  const pool = {
    env: { clock, log: silentLog },
    state: { on() {}, volumes: () => [], definition: emptyDefinition(1) },
    links: { settled() {}, isConnected: () => true, get() {} },
    publicNameOf: id => id,
  }
  const callAll = async () => [{ server: 'busy', reply: now === 0 ? {} : undefined }]
  const inventory = new Inventory({ pool, servers: () => ['busy'], callAll } as never)
  const current = []
  for (now of [0, 15_000, 30_000])
    current.push((await inventory.snapshot({ keepFresh: false })).survey.get('busy').current)
  expect(current).toEqual([true, true, false])
})
