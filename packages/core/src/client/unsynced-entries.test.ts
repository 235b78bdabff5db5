import { expect, it } from 'vitest'
import { ROOT_GFID } from '../base/gfid.ts'
import { UnsyncedEntries } from './unsynced-entries.ts'

it('knows a set that has lost its first brick', () => {
  const entries = new UnsyncedEntries({})
  const shrunk = { leaves: ['b', 'c'] }
  entries.changed(ROOT_GFID, { leaves: ['a', 'b', 'c'] }, 1)
  expect([shrunk, { leaves: ['d'] }].map(set => entries.has(ROOT_GFID, set, 2))).toEqual([
    true,
    false,
  ])
  entries.synced(ROOT_GFID, shrunk, 3)
  expect(entries.has(ROOT_GFID, shrunk, 4)).toBe(false)
})
