/** The quota feature of twelve servers on a simulated clock: its calls, and the age of the totals that bricks get. */

import { delay, silentLog, systemRandom } from '@ashlar/core'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { newVolume } from '../../volumes.ts'
import { UnreachableError } from '../../pool/transport/client.ts'
import { CommandContext } from '../shared/command-context.ts'
import { quotaFeature } from './index.ts'
import { applyChanges, changesBetween, countChanges } from './report-changes.ts'

vi.mock('../../system/brick-call.ts', () => ({
  callBrick: async (_env, serve, request) => ({ ok: true, result: await serve(request) }),
}))
beforeEach(() => void vi.useFakeTimers({ now: 0 }))
afterEach(() => void vi.useRealTimers())

const SERVERS = Array.from({ length: 12 }, (_, n) => `s${n}`)
const pass = ms => vi.advanceTimersByTimeAsync(ms)
const after = (ms: number, run: () => void) => {
  const timer = setTimeout(run, ms)
  return { cancel: () => clearTimeout(timer) }
}
const simulatedDelay = ms => delay({ after }, ms)
const report = (gfid, bytes) => ({
  ...{ gfid, path: `/${gfid}`, parents: [], counting: false, limits: [] },
  usage: { bytes, files: 0, directories: 1 },
})

/** Each server has one brick with a byte in `/still`. On s11, `/clock` has a byte for each millisecond so far. */
async function start() {
  const bricks = SERVERS.map(peer => ({ peer, id: peer, path: '/b', hostname: peer, extra: [] }))
  const random = systemRandom()
  const volume = {
    ...newVolume({ name: 'gv0', bricks: [] }, bricks, { random }),
    ...{ status: 'started', options: new Map([['features.quota', 'on']]) },
  }
  const world = {
    calls: [],
    feeds: [],
    leaders: ['s0'],
    waiting: undefined,
    reaches: () => true,
    intercept: () => {},
  }
  const features = new Map()
  for (const [n, self] of SERVERS.entries()) {
    const clock = { monotonic: () => Date.now() + n * 1e6, after }
    const serve = async ({ kind, totals, waitMs }) => {
      if (kind === 'quota-report')
        return [report('still', 1), report('clock', self === 's11' ? Date.now() : 0)]
      const [still, summedAt] = totals.map(({ usage }) => usage.bytes)
      world.feeds.push({ server: self, at: Date.now(), still, summedAt })
      await simulatedDelay(waitMs)
      return { ticket: '', waiting: world.waiting === self, measure: [] }
    }
    const call = async (server, { name, request: schema }, request) => {
      if (server !== self) {
        if (!world.reaches(self, server) || !features.has(server)) throw new UnreachableError()
        world.calls.push({ name, request })
        await simulatedDelay(10 + (world.intercept(server, name) ?? 0))
      }
      const { run } = features.get(server).procedures.find(each => each.procedure.name === name)
      return run(schema.parse(request))
    }
    const pool = {
      call,
      env: { clock, random, log: silentLog },
      state: {
        serverId: self,
        volumes: () => [volume],
        volume: () => volume,
        localBricks: () => [bricks[n]],
      },
      links: { get: server => ({ responsive: world.reaches(self, server) }) },
      leads: () => world.leaders.includes(self),
    }
    features.set(
      self,
      quotaFeature(new CommandContext({ pool, bricks: { spec: () => serve } }), () => {}),
    )
    features.get(self).start()
    await pass(170)
  }
  await pass(12_000)
  return Object.assign(world, { calls: [], feeds: [] })
}

it('takes two calls for each server in 2 s, and shares only the reports that have changed', async () => {
  const { calls } = await start()
  await pass(10_000)
  expect(calls).toHaveLength(5 * 2 * 11)
  const shares = calls.filter(({ name }) => name === 'quotaShare')
  expect(shares.map(({ request }) => countChanges(request.bricks))).toEqual(Array(55).fill(1))
})

it('takes no more calls when every call takes 0.4 s', async () => {
  const world = Object.assign(await start(), { intercept: () => 390 })
  await pass(20_000)
  world.calls = []
  await pass(10_000)
  expect(world.calls).toHaveLength(5 * 2 * 11)
})

const withoutLeader = (from, to) => from !== 's0' && to !== 's0'

it.each(
  Object.entries({
    'the leader works': {},
    'the leader dies unnoticed': { reaches: withoutLeader },
    'another server takes over': { reaches: withoutLeader, leaders: ['s1'] },
    'two servers lead': { leaders: ['s0', 's1'] },
    'the leader alone cannot reach a server': {
      reaches: (from, to) => from !== 's0' || to !== 's11',
    },
    'its sums arrive late': { intercept: (_, name) => (name === 'quotaShare' ? 1400 : 0) },
    'its requests arrive late': {
      intercept: (to, name) => (name === 'quotaCollect' && to !== 's11' ? 1400 : 0),
    },
  }),
)('feeds each brick every 2 s with a new sum of all bricks when %s', async (_, fault) => {
  const world = await start()
  await pass(3000)
  Object.assign(world, fault)
  await pass(15_000)
  for (const server of SERVERS.slice(1)) {
    const feeds = world.feeds.filter(feed => feed.server === server)
    expect(feeds.length).toBeGreaterThanOrEqual(8)
    for (const [before, { at, summedAt, still }] of feeds.slice(1).entries()) {
      expect(still).toBe(12)
      expect(at - summedAt).toBeLessThan(1500)
      expect(summedAt).toBeGreaterThan(feeds[before].at)
      expect(at - feeds[before].at).toBeLessThanOrEqual(2010)
    }
  }
})

it("never gives the leader's sum to a brick with waiting fops", async () => {
  const { feeds } = Object.assign(await start(), { waiting: 's5' })
  await pass(6000)
  const ages = feeds
    .filter(({ server }) => server === 's5')
    .map(({ at, summedAt }) => at - summedAt)
  expect(ages).toEqual([0, 0, 0])
})

it('carries added, changed and removed reports, and bricks that come and go', () => {
  const [kept, removed] = [report('kept', 1), report('removed', 1)]
  const before = new Map(Object.entries({ a: [kept, report('grown', 1), removed], down: [kept] }))
  const now = new Map(Object.entries({ a: [kept, report('grown', 2), report('new', 0)], up: [] }))
  expect(applyChanges(before, changesBetween(before, now))).toEqual(now)
})
