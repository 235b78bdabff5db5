import { type Gfid, LIMITS, systemClock } from '@ashlar/core'
import { expect, test } from 'vitest'
import { AWAY_MAX, ClientRecords } from './client-records.ts'

const FILE = 'file' as Gfid
const LOCK = { start: 0n, end: 9n, write: true }

/** The records of a brick that has found these clients on its disk. */
function restarted(clients) {
  const stored = new Map(clients)
  const records = new ClientRecords(systemClock)
  records.open({
    found: new Map(clients),
    hasLostPower: false,
    set: (token, state) => (state === undefined ? stored.delete(token) : stored.set(token, state)),
    sync: () => undefined,
    close: () => {},
  })
  const vouchesFor = token => {
    records.admitted(`connection of ${token}`, token)
    return records.isUnbroken(`connection of ${token}`, FILE, LOCK)
  }
  return { records, stored, vouchesFor }
}

const crowd = (count, state) => Array.from({ length: count }, (_, n) => [`${state}${n}`, state])

test('a holder is remembered after a restart, beside any number of idle clients', () => {
  const { stored, vouchesFor } = restarted([['holder', 'holder'], ...crowd(40_000, 'idle')])
  expect(vouchesFor('holder')).toBe(true)
  expect([stored.get('holder'), stored.size]).toEqual(['holder', LIMITS.absentIdleClients + 1])
})

test('a holder is remembered while any number of idle clients disconnect', () => {
  const { records, vouchesFor } = restarted([])
  records.admitted('first', 'holder')
  records.recovered('holder')
  void records.granted('first', FILE, LOCK)
  records.left('holder', { forGood: false })
  for (const [token] of crowd(40_000, 'idle')) {
    records.recovered(token)
    records.left(token, { forGood: false })
  }
  expect(vouchesFor('holder')).toBe(true)
})

test('a holder that has been forgotten is not vouched for', () => {
  const { vouchesFor } = restarted(crowd(AWAY_MAX + 1, 'holder'))
  expect([vouchesFor('holder0'), vouchesFor('holder1')]).toEqual([false, true])
})

test('neither is a holder whose absence the history no longer covers', () => {
  const { records, vouchesFor } = restarted([['holder', 'holder']])
  for (let n = 0; n < LIMITS.grantHistoryFiles; n++)
    void records.granted('rival', `${n}` as Gfid, LOCK)
  expect(vouchesFor('holder')).toBe(true)
  void records.granted('rival', 'last' as Gfid, LOCK)
  expect(vouchesFor('holder')).toBe(false)
})
