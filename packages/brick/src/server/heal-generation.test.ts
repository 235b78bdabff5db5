import { parseVolfile, printVolfile } from '@ashlar/core'
import { scratchStorage, SocketBrick, type TestVolume, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test } from 'vitest'

const WAIT_MS = 8000
let brick: SocketBrick

beforeEach(async () => {
  brick = await SocketBrick.start({ layers: [scratchStorage], options: { 'heal-generation': '1' } })
})
afterEach(() => brick.stop())

function count({ events }: TestVolume, kind: string): number {
  return events.filter(each => each.kind === kind).length
}

function advance({ graph }: TestVolume): void {
  const text = printVolfile(graph.volfile).replace('heal-generation 1', 'heal-generation 2')
  graph.reconfigure(parseVolfile(text))
}

test('a brick disconnects an outdated healer, and admits it when it has caught up', async () => {
  const healer = await brick.mount({ options: { 'heal-generation': '1' } })
  const mount = await brick.mount()
  advance(brick.volume)
  await until('the disconnect', WAIT_MS, () => count(healer, 'child-down') > 0)
  advance(healer)
  await until('the brick', WAIT_MS, () => count(healer, 'child-up') === 2)
  expect(count(mount, 'child-down')).toBe(0)
})

test('a brick does not admit an outdated healer', async () => {
  const healer = await brick.connect({ options: { 'heal-generation': '0' } })
  await until('the rejection', WAIT_MS, () => count(healer, 'child-down') > 0)
  expect(brick.clients()).toEqual([])
})
