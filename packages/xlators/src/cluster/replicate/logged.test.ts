/** What the log of a mount tells of bricks that go and come: an operator has nothing else to go by. */

import { type Log, silentLog } from '@ashlar/core'
import { BrickSet, until } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { replicate } from './index.ts'

const TOLD_MS = 10_000

let bricks: BrickSet
afterEach(() => bricks.stop())

function logInto(lines: string[], area = ''): Log {
  const say = (message: string): void => {
    lines.push(`${area}: ${message}`)
  }
  return { ...silentLog, info: say, warning: say, child: name => logInto(lines, name) }
}

it('logs disconnected and reconnected bricks, and the effect on quorum', async () => {
  bricks = await BrickSet.start({ count: 3 })
  const lines: string[] = []
  const client = await bricks.join(replicate, { 'quorum-type': 'auto' }, { log: logInto(lines) })
  const told = (): string[] => lines.splice(0).sort()
  expect(told()).toEqual([
    `${bricks.name}-replicate-0: quorum is met`,
    'wire-0: connected to the brick',
    'wire-1: connected to the brick',
    'wire-2: connected to the brick',
  ])
  await client.cut(0)
  await client.cut(2)
  expect(told()).toEqual([
    `${bricks.name}-replicate-0: quorum is not met`,
    'wire-0: disconnected from the brick',
    'wire-2: disconnected from the brick',
  ])
  await client.reconnect(2)
  await until('it is told', TOLD_MS, () => lines.length >= 2)
  expect(told()).toEqual([
    `${bricks.name}-replicate-0: quorum is met`,
    'wire-2: connected to the brick',
  ])
})
