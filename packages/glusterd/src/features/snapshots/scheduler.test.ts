import { silentLog, systemClock } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { snapshotsOf, withSnapshot } from '../../model/definition/snapshot.ts'
import { withSchedule } from '../../model/definition/snapshot-schedule.ts'
import { volumeProcesses } from '../shared/status.ts'
import { Scheduler } from './scheduler.ts'

vi.mock('../shared/status.ts')

/** A volume with one manual and three hourly snapshots, and an overdue schedule. */
function setUp() {
  const volume = { id: 'id', name: 'gv0', status: 'started', options: new Map() }
  const counts = {
    subCount: 0,
    replicaCount: 1,
    arbiterCount: 0,
    disperseCount: 0,
    redundancyCount: 0,
  }
  const empty = { sections: new Map(), options: new Map(), operations: new Map(), format: 4 }
  const since = '2020-01-01T00:00:00.000Z'
  const definition = [0, 1, 2, 3]
    .map(serial => ({
      ...{
        id: crypto.randomUUID(),
        name: `s${serial}`,
        serial,
        description: '',
        volume: 'id',
        owner: '',
      },
      ...{ created: since, state: 'ready', active: false, methods: {} },
      layout: { kind: 'distribute', ...counts, options: [], bricks: [] },
      due: serial === 0 ? undefined : `2020-01-01T0${serial}:00:00.000Z`,
    }))
    .reduce(withSnapshot, withSchedule(empty as never, 'id', { keep: { hourly: 24 }, since }))
  const state = { definition, volumes: () => [volume] }
  const store = { update: async plan => (state.definition = plan(state.definition)) }
  const pool = {
    state,
    store,
    env: { clock: systemClock, log: silentLog },
    links: { settled() {} },
    leads: () => true,
  }
  const context = {
    pool,
    find: () => volume,
    change: run => run(),
    apply: () => ({ warnings: [] }),
  }
  const create = vi.fn(async () => {})
  return {
    state,
    create,
    scheduler: new Scheduler(context as never, { create } as never, () => {}),
  }
}

test('a change of a schedule names the snapshots that it deletes, and its preview changes nothing', async () => {
  const { state, scheduler } = setUp()
  const before = state.definition
  expect(scheduler.preview('gv0', { hourly: 3 }).deletes).toEqual([])
  expect(scheduler.preview('gv0', { hourly: 1 }).deletes).toEqual(['s1', 's2'])
  expect(state.definition).toBe(before)
  expect((await scheduler.set('gv0', { hourly: 2 })).deletes).toEqual(['s1'])
  scheduler.wake()
  await vi.waitFor(
    () => expect(snapshotsOf(state.definition).map(({ name }) => name)).toEqual(['s0', 's2', 's3']),
    10_000,
  )
  await scheduler.stop()
})

test.each([false, true])(
  'a snapshot that is due at boot starts if all bricks are online: %s',
  async online => {
    const { create, scheduler } = setUp()
    vi.mocked(volumeProcesses)
      .mockClear()
      .mockResolvedValue({ bricks: [{ online: true }, { online }] } as never)
    scheduler.wake()
    await vi.waitFor(() => expect(volumeProcesses).toHaveBeenCalled(), 10_000)
    await scheduler.stop()
    expect(create).toHaveBeenCalledTimes(Number(online))
  },
)
