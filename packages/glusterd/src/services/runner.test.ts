// One service's processes on a simulated clock.

import { type Env, silentLog } from '@ashlar/core'
import { Timeline } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import type { Launcher, ProcessSpec } from '../system/launcher.ts'
import { ServiceRunner } from './runner.ts'
import type { Instance, Service } from './service.ts'

const RESTART = { healthyMs: 10_000, pauseMsMin: 1_000, pauseMsMax: 8_000 }

function supervised(row: Partial<Service>) {
  const timeline = new Timeline()
  const env = { clock: timeline.clock(() => true), log: silentLog } as Env
  const instance: Instance = {
    id: 'one',
    volumes: ['gv0'],
    spec: { logFile: '/log' } as ProcessSpec,
  }
  const world = {
    wanted: [instance],
    alive: false,
    crashes: false,
    obeys: 'SIGTERM',
    /** The command line of the process with the pid, after the pid file has gone. */
    remains: undefined as string[] | undefined,
    starts: [] as number[],
    signals: [] as string[],
  }
  const launcher = {
    running: () => (world.alive ? 7 : undefined),
    commandLine: () => (world.alive ? ['worker'] : world.remains),
    signal: (_pid: number, signal: string) => {
      world.signals.push(signal)
      world.alive &&= signal !== world.obeys
      return true
    },
  } as unknown as Launcher
  const start = async () => {
    world.starts.push(timeline.now / 1000)
    world.alive = !world.crashes
  }
  const service = { title: 'worker', wanted: () => world.wanted, found: () => [], start, ...row }
  const runner = new ServiceRunner(service, env, launcher)
  const follow = async (ms: number, retry?: string) => {
    void runner.follow(retry)
    await timeline.run(timeline.now + ms)
  }
  return { world, runner, instance, follow }
}

test('a process without a restart policy stays down until its volume is retried', async () => {
  const { world, follow } = supervised({})
  await follow(1_000)
  world.alive = false
  await follow(60_000)
  await follow(1_000, 'other')
  expect(world.starts).toHaveLength(1)
  await follow(1_000, 'gv0')
  expect(world.starts).toHaveLength(2)
})

test('a process that keeps exiting is restarted later and later, and then abandoned', async () => {
  const { world, runner, follow } = supervised({ restart: { ...RESTART, failuresMax: 6 } })
  world.crashes = true
  await follow(120_000)
  await follow(120_000)
  expect(world.starts).toEqual([0, 1, 3, 7, 15, 23])
  expect(runner.failures.get('one')).toMatchObject({
    step: 'abandoned',
    message: 'the worker keeps exiting; see /log',
  })
})

test('an unwanted process gets SIGTERM, then SIGKILL, and is retried if it survives', async () => {
  const { world, runner, follow } = supervised({})
  await follow(1_000)
  Object.assign(world, { wanted: [], obeys: 'nothing' })
  await follow(11_000)
  expect(world.signals).toEqual(['SIGTERM', 'SIGKILL'])
  expect(runner.failures.get('one')?.step).toBe('stop')
  world.obeys = 'SIGTERM'
  await follow(1_000)
  expect([world.alive, runner.failures.size]).toEqual([false, 0])
})

test('a process that has removed its pid file counts as stopped only when it has exited', async () => {
  let cleaned = false
  const { world, follow } = supervised({ cleanUp: () => void (cleaned = true) })
  await follow(1_000)
  Object.assign(world, { wanted: [], remains: ['worker'] })
  await follow(6_000)
  expect([cleaned, world.signals]).toEqual([false, ['SIGTERM', 'SIGKILL']])
  world.remains = undefined
  await follow(100)
  expect(cleaned).toBe(true)
})

test('another program that has got the pid of a stopped process gets no signal', async () => {
  const { world, runner, follow } = supervised({})
  await follow(1_000)
  Object.assign(world, { wanted: [], remains: ['other'] })
  await follow(11_000)
  expect([world.signals, runner.failures.size]).toEqual([['SIGTERM'], 0])
})

test("an earlier glusterd's process is stopped unless it is wanted", async () => {
  for (const wanted of [true, false]) {
    const { world, instance, follow } = supervised({ restart: RESTART, found: () => [instance] })
    Object.assign(world, { alive: true, wanted: wanted ? [instance] : [] })
    await follow(5_000)
    expect([world.alive, world.starts]).toEqual([wanted, []])
  }
})

test('a process that cannot be configured is replaced', async () => {
  const { world, follow } = supervised({
    restart: RESTART,
    configure: async (_instance, changed) => !changed,
  })
  await follow(5_000)
  await follow(5_000)
  expect(world).toMatchObject({ starts: [0, 5], signals: ['SIGTERM'] })
})
