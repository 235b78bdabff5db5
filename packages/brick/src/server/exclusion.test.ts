import { Errno } from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import { FakeClock, good, scratchStorage, SocketBrick, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test } from 'vitest'

const WAIT_MS = 20_000
const EXCLUDED_MS = 60_000
let clock: FakeClock
let brick: SocketBrick

const exclude = (ms: number) => controlOf(brick.volume.graph, 'protocol/server').exclude({ ms })

beforeEach(async () => {
  clock = new FakeClock()
  brick = await SocketBrick.start({ layers: [scratchStorage], env: { clock } })
})
afterEach(() => brick.stop())

test.each([
  ['its time has passed', async () => clock.advance(EXCLUDED_MS)],
  ['it is ended', () => exclude(0)],
])('an exclusion admits only glfsheal until %s', async (_, end) => {
  const mount = await brick.mount()
  expect(await exclude(EXCLUDED_MS)).toEqual({ wasInForce: false })
  expect(await mount.mkdir('/d')).toMatchObject({ errno: Errno.ENOTCONN })
  const late = await brick.connect()
  await until('the rejection', WAIT_MS, () => late.events.some(({ kind }) => kind === 'child-down'))
  const checker = await brick.mount({ options: { 'process-name': 'glfsheal' } })
  expect(await exclude(EXCLUDED_MS)).toEqual({ wasInForce: true })
  good(await checker.lookup('/'))
  expect(brick.clients()).toHaveLength(1)

  await end()
  await until('the return', WAIT_MS, async () => (await mount.mkdir('/d')).ok)
  expect(await exclude(0)).toEqual({ wasInForce: false })
})
