import { Errno, parseVolfile, printVolfile } from '@ashlar/core'
import {
  FakeClock,
  good,
  scratchStorage,
  SocketBrick,
  type TestVolume,
  until,
} from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { GRACE_MS } from './fence.ts'

const WAIT_MS = 8000
const options = { 'brick-generation': '1' }
let clock: FakeClock
let brick: SocketBrick

beforeEach(async () => {
  clock = new FakeClock()
  brick = await SocketBrick.start({ layers: [scratchStorage], options, env: { clock } })
})
afterEach(() => brick.stop())

function count({ events }: TestVolume, kind: string): number {
  return events.filter(each => each.kind === kind).length
}

function edit({ graph }: TestVolume, from = 'brick-generation 1', to = 'brick-generation 2'): void {
  graph.reconfigure(parseVolfile(printVolfile(graph.volfile).replace(from, to)))
}

test('a client that follows in time keeps its connection; another is rejected until it does', async () => {
  const [prompt, late] = [await brick.mount({ options }), await brick.mount({ options })]
  const volfileOutdated = vi.fn<() => void>()
  Object.assign(late.graph.info.process, { volfileOutdated })
  edit(brick.volume)
  clock.advance(GRACE_MS / 2)
  good(await late.lookup('/'))
  expect(volfileOutdated).toHaveBeenCalledOnce()
  edit(prompt)
  good(await prompt.lookup('/'))
  clock.advance(GRACE_MS / 2)
  await until('the rejection', WAIT_MS, () => volfileOutdated.mock.calls.length > 1)
  expect(await late.lookup('/')).toMatchObject({ errno: Errno.ENOTCONN })
  edit(late)
  await until('the brick', WAIT_MS, () => count(late, 'child-up') === 2)
  expect(count(prompt, 'child-down')).toBe(0)
})

test('a self-heal daemon is kept out while an older client can write', async () => {
  const mount = await brick.mount({ options })
  const healer = await brick.connect({
    options: { 'brick-generation': '2', 'process-name': 'glustershd' },
  })
  await until('the rejection', WAIT_MS, () => count(healer, 'child-down') > 0)
  expect(brick.clients()).toHaveLength(1)
  edit(mount)
  await until('the brick', WAIT_MS, () => count(healer, 'child-up') > 0)
})

test('a client leaves a running brick that its volfile no longer names', async () => {
  const mount = await brick.mount({ options })
  edit(mount, 'remote-subvolume /b', 'remote-subvolume /new')
  expect(await mount.lookup('/')).toMatchObject({ errno: Errno.ENOTCONN })
})
