/** The protocol level in SETVOLUME. e2e/upgrades has the real programs of earlier releases. */

import { Dict, Level } from '@ashlar/core'
import { good, scratchStorage, SocketBrick, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'

const WAIT_MS = 8000
const [LEVEL, NAMES] = ['ashlar-level', 'ashlar-capabilities']
let brick: SocketBrick

beforeEach(async () => {
  brick = await SocketBrick.start({ layers: [scratchStorage] })
})
afterEach(async () => {
  vi.restoreAllMocks()
  await brick.stop()
})

/** Changes what one side announces. The list of names is the last key of an announcement. */
function pretend(side: 'client' | 'brick', change: (dict: Dict) => void): void {
  const setString = Reflect.get(Dict.prototype, 'setString')
  vi.spyOn(Dict.prototype, 'setString').mockImplementation(function (this: Dict, key, value) {
    setString.call(this, key, value)
    if (key === NAMES && this.has('child_up') === (side === 'brick')) change(this)
    return this
  })
}

test.each([
  ['this release', Level.CURRENT, () => {}],
  ['0.5.0', Level.RELEASE_0_5, (dict: Dict) => dict.delete(LEVEL)],
  ['a later release', Level.CURRENT, (dict: Dict) => dict.setUint(LEVEL, 9).delete(NAMES)],
])('a client shares with a brick of %s the level %i', async (_, level, change) => {
  pretend('brick', change)
  const client = await brick.mount()
  expect(client.top.capabilities()).toMatchObject({ level, isAshlar: true, compounds: true })
})

test('a brick admits a client of 0.5.0', async () => {
  pretend('client', dict => dict.delete(LEVEL))
  good(await (await brick.mount()).lookup('/'))
})

test.each([
  ['client', /client runs Ashlar 0\.4 or earlier.*Upgrade the client to 0\.5\.0/],
  ['brick', /brick 127\.0\.0\.1:\/b runs Ashlar 0\.4 or earlier.*Upgrade its server to 0\.5\.0/],
] as const)('a %s of 0.4.0 is refused', async (side, reason) => {
  pretend(side, dict => {
    dict.delete(LEVEL)
    // A client of 0.4.0 sends no names, and a brick a shorter list.
    if (side === 'client') dict.delete(NAMES)
    else dict.set(NAMES, { kind: 'str', value: 'compounds,stepsAfterWrite,inspection' })
  })
  const { events } = await brick.connect()
  await until('the refusal', WAIT_MS, () => events.some(({ kind }) => kind === 'auth-failed'))
  expect(events).toContainEqual({ kind: 'auth-failed', reason: expect.stringMatching(reason) })
  expect(events).not.toContainEqual({ kind: 'child-up' })
  // A mount would otherwise race with the set, which comes up without the brick.
  if (side === 'brick') expect(events[0]?.kind).toBe('auth-failed')
})
