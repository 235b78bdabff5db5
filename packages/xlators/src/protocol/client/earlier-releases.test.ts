import { CAPABILITIES_KEY, CAPABILITY_NAMES, Dict, NO_CAPABILITIES } from '@ashlar/core'
import { compoundProgram2 } from '@ashlar/wire'
import { expect, test } from 'vitest'
import { capabilitiesOf } from './earlier-releases.ts'

const lacking = (...args: Parameters<typeof capabilitiesOf>) =>
  CAPABILITY_NAMES.filter(name => !capabilitiesOf(...args)[name])

test('a brick has the capabilities that it lists, and unknown names are ignored', () => {
  const reply = new Dict().setString(CAPABILITIES_KEY, 'later,stableHandles,__proto__')
  expect(capabilitiesOf(reply, () => true)).toEqual({ ...NO_CAPABILITIES, stableHandles: true })
})

/** Newer than the list itself. */
const LISTED_ONLY = [
  'changeRecords',
  'checksLockOwners',
  'copiesWholeRanges',
  'countsOnlyWholeWrites',
  'reportsUnlockedTime',
  'countsUnindexed',
  'honoursPrivileges',
  'inodeStates',
  'checksOnlySubvolume',
]

test('a brick without the list has the capabilities of its release', () => {
  expect(lacking(undefined, () => false)).toEqual(CAPABILITY_NAMES)
  expect(lacking(undefined, program => program !== compoundProgram2)).toEqual([
    'stepsAfterWrite',
    'checksRmdirFirst',
    'reportsSetattrRule',
    ...LISTED_ONLY,
  ])
  expect(lacking(undefined, () => true)).toEqual(LISTED_ONLY)
})
