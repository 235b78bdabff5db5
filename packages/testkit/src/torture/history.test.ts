/** The torture test's model rejects lost, stale and torn data, and allows the rest. */

import { expect, test } from 'vitest'
import { stamped, stampOf, TORN, ZEROS } from './agent/stamps.ts'
import { optionFeatures } from './features.ts'
import { exactly, History, violations } from './history.ts'

test('a key has its last safe write or a later one', () => {
  const history = new History()
  history.reset(exactly({ key: 'base' }))
  history.begin('key', { value: 'synced', isSynced: true, acknowledgedMs: 10 })
  history.begin('key', { value: 'unsynced', isSynced: false, acknowledgedMs: 20 })
  expect(history.allowed('key')).toEqual(['unsynced'])
  expect(history.allowed('key', 5)).toEqual(['base', 'synced', 'unsynced'])
  history.isLossy = true
  history.begin('key', { value: 'interrupted', partial: TORN, isSynced: true })
  expect(history.allowed('key')).toEqual(['synced', 'unsynced', 'interrupted', TORN])
})

test('a missing, a surplus and a wrong fact are violations', () => {
  expect(violations(exactly({ a: '1', c: '1', d: '1' }), { b: '1', c: '2', d: '1' })).toEqual([
    '"a" is absent, expected 1',
    '"b" is 1, expected absent',
    '"c" is 2, expected 1',
  ])
})

test('only whole data has a stamp', () => {
  const data = Buffer.concat([Buffer.alloc(9), stamped({ stamp: 'w', bytes: 99, holeBytes: 9 })])
  expect(stampOf(data)).toBe('w')
  expect(stampOf(data.subarray(0, 9))).toBe(ZEROS)
  for (const damaged of [data.subarray(1), data.subarray(0, 90), Buffer.from(data).fill(0, 50, 51)])
    expect(stampOf(damaged)).toBe(TORN)
})

test("the features include the product's on/off options", () => {
  const keys = Object.keys(optionFeatures())
  expect(keys).toEqual(
    expect.arrayContaining(['features.shard', 'features.uss', 'storage.gfid2path']),
  )
  expect(keys).not.toContain('features.read-only')
})
