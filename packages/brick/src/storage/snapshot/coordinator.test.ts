import { setImmediate } from 'node:timers/promises'
import { FakeClock } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { takeSnapshot } from './coordinator.ts'
import type { SnapshotReport, SnapshotRequest } from './protocol.ts'

const PHASES = {
  prepare: 'ready',
  drain: 'draining',
  hold: 'held',
  cut: 'cut',
  abort: 'unknown',
} as const

type Script = (
  request: SnapshotRequest,
  count: number,
) => Partial<SnapshotReport> | Promise<never> | undefined

/** Six bricks, in sets of `width`. `scripts` changes the replies of some; `count` is that of the action. */
async function run(scripts: Record<number, Script>, drain = false, width = 3) {
  const clock = new FakeClock()
  const bricks = [0, 1, 2, 3, 4, 5].map(n => {
    const actions: string[] = []
    const call = async (request: SnapshotRequest) => {
      const count = actions.filter(action => action === request.action).length
      actions.push(request.action)
      const phase = PHASES[request.action] ?? (actions.includes('cut') ? 'done' : 'ready')
      const report = { phase, method: 'copy', files: 0, bytes: 0, error: null } as const
      return { ...report, ...(await scripts[n]?.(request, count)) }
    }
    return { id: `b${n}`, name: `b${n}`, set: Math.floor(n / width), call, actions }
  })
  const hasQuorum = (_: number, members: readonly unknown[]) => members.length >= width - 1
  let result: unknown
  takeSnapshot({ clock, id: 'id', volumeId: 'id', drain, bricks, hasQuorum }).then(
    ({ taken }) =>
      (result = [...taken.keys()]
        .map(({ name }) => name)
        .sort()
        .join()),
    (error: Error) => (result = error.message),
  )
  for (await setImmediate(); result === undefined; await setImmediate()) clock.advance(250)
  return { result, actions: bricks.map(({ actions }) => actions.join(' ')) }
}

const down: Script = () => Promise.reject(new Error('it is down'))
const hangs: Script = ({ action }) => (action === 'hold' ? new Promise(() => {}) : undefined)
const renamed =
  (entry: string): Script =>
  () => ({ renamed: { gfid: entry } })

test('drops bricks that fail or hang while each set has its quorum', async () => {
  const { result, actions } = await run({ 0: down, 4: hangs })
  expect(result).toBe('b1,b2,b3,b5')
  expect(actions[1]).toBe('prepare hold cut release')
  expect(actions[4]).toBe('prepare hold abort')
})

test('aborts on all bricks when a set loses its quorum, and names the causes', async () => {
  const full: Script = ({ action }) =>
    action === 'release' ? { phase: 'failed', error: 'full' } : undefined
  const { result, actions } = await run({ 0: down, 1: full })
  expect(result).toBe('too few bricks took part. b0: it is down; b1: full')
  expect(actions[5]).toBe('prepare hold cut release abort')
})

test('waits for a brick that is behind, and then leaves it out if the others have a quorum', async () => {
  const behind: Script = () => ({ behind: true })
  const catchesUp: Script = ({ action }, count) => ({ behind: action !== 'report' || count < 2 })
  const once = await run({ 0: catchesUp })
  expect(once.actions[0]).toBe('prepare report report report hold cut release')
  expect(once.result).toBe('b0,b1,b2,b3,b4,b5')
  expect((await run({ 0: behind, 3: behind, 4: behind })).result).toBe('b1,b2,b3,b4,b5')
})

test('fails rather than keep a brick that is behind beside one that it was not compared with', async () => {
  const behind =
    (...comparedWith: string[]): Script =>
    () => ({ behind: true, comparedWith })
  expect((await run({ 0: behind(), 1: behind() })).result).toBe(
    'too few bricks took part. b0: it has not caught up since its power failure',
  )
  const compared = await run({ 0: behind('b1'), 2: down })
  expect(compared.result).toBe('b0,b1,b3,b4,b5')
  expect(compared.actions[0]).toBe('prepare hold cut release')
})

test('keeps a brick of a pair that may be stale only beside its partner', async () => {
  const atHold: Script = ({ action }) => (action === 'hold' ? { needsPartner: true } : undefined)
  const late: Script = request => (request.action === 'release' ? down(request, 0) : undefined)
  expect((await run({ 0: atHold, 3: down }, false, 2)).result).toBe('b0,b1,b2,b4,b5')
  for (const partner of [down, late])
    expect((await run({ 0: atHold, 1: partner }, false, 2)).result).toBe(
      'too few bricks took part. b1: it is down; b0: it may be stale, and waits for its partner',
    )
})

test('drains again if a lock has become active before the hold', async () => {
  const active: Script = ({ action }, count) => ({ locked: action === 'hold' && count === 0 })
  expect((await run({ 2: active }, true)).actions[0]).toBe(
    'prepare drain hold drain hold cut release',
  )
})

test('gives up on a lock that is never released', async () => {
  const { result, actions } = await run({ 2: () => ({ locked: true }) }, true)
  expect(result).toContain('a client does not release its lock on b2')
  expect(actions[0]).not.toContain('cut')
})

test('does not cut while a directory is renamed on one set only', async () => {
  const late: Script = ({ directories }, count) =>
    count > 1 ? { renamed: { gfid: 'new' } } : { renamed: directories ? { gfid: 'old' } : {} }
  const [early, lagging] = [renamed('new'), renamed('old')]
  const once = await run({ 0: early, 1: early, 2: early, 3: late, 4: late, 5: late })
  expect(once.actions[0]).toBe('prepare hold hold release hold cut release')
  expect((await run({ 0: early, 1: early, 3: lagging, 4: lagging })).result).toContain(
    'is being renamed',
  )
  // A stale replica never agrees.
  expect((await run({ 0: early, 1: early, 3: lagging, 4: early })).result).toBe('b0,b1,b2,b3,b4,b5')
})
