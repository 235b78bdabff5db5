/** Histories with a fault that the oracle must neither excuse nor take for a known issue, each beside its twin that it may. */

import { Errno } from '@ashlar/core'
import { beforeEach, expect, it } from 'vitest'
import { aftermathOf, causeOfDifference } from './aftermath.ts'
import { hasData, is, Register } from './claims.ts'
import { History, UNANSWERED } from './history.ts'
import { judge, lostFiles } from './index.ts'
import { KnownFault } from './known-faults.ts'

const [DIRECTORY, FILE, OTHER] = ['0000000d', '0000000f', '0000000e']
const REPLICATED = { sets: 2, setSize: 3 }
const DISPERSED = { ...REPLICATED, disperse: {} }
const open = { at: 0, flags: 2, listed: new Set() }

let now: number
let history: History
beforeEach(() => {
  now = 0
  history = new History(() => now)
})

function call(client, fop, { writes = {}, ...fields } = {}, errno = 0) {
  const added = history.begin({ client, observer: client, fop, open: undefined })
  Object.assign(added, {
    gfid: FILE,
    text: FILE,
    writes: new Map(Object.entries(writes)),
    ...fields,
  })
  now += 1
  if (errno === UNANSWERED) history.deaths.set(client, history.now())
  else history.end(added, errno)
}
const entry = name => Register.entry(DIRECTORY, name)
const create = (name, gfid = FILE) =>
  call('one', 'create', { gfid, writes: { [entry(name)]: gfid } })
const write = (label, fields = {}, errno = 0, cell = 0) =>
  call('one', 'writev', { writes: { [Register.cell(FILE, cell)]: label }, open, ...fields }, errno)
const sync = (fields = {}) => call('one', 'fsync', { open, ...fields })
const see = (guarantee, register, value) => {
  now += 5000
  call('other', 'lookup', { claims: [is(guarantee, register, value)] })
}
const read = label => see('data', Register.cell(FILE, 0), label)
const losePower = () => history.losePower(history.now())

/** The guarantee of each finding, or its known issue. */
function verdicts(plan = REPLICATED, more = []) {
  const redundancy = plan.disperse ? 'fragments' : 'replicas'
  return [...judge(history, { redundancy, hasQuorum: true }), ...more].map(
    each => each.known ?? aftermathOf(history, each, plan) ?? each.guarantee,
  )
}

it('knows of a hidden directory after a power failure, but of no lost file in it', () => {
  call('one', 'mkdir', { gfid: DIRECTORY, writes: { '00000001/p': DIRECTORY } })
  create('a')
  sync()
  losePower()
  see('entries', entry('a'), '-')
  see('entries', '00000001/p', OTHER)
  expect(verdicts(REPLICATED, lostFiles(history, new Set()))).toEqual([
    'entries',
    KnownFault.RETURNED_FILE,
    'lost-file',
  ])
})

it('lets a rename without a reply excuse the loss of its own file only', () => {
  create('a')
  create('b', OTHER)
  now += 5000
  call('dead', 'rename', { writes: { [entry('a')]: '-', [entry('c')]: '*' } }, UNANSWERED)
  call('one', 'unlink', { writes: { [entry('c')]: '-' } })
  expect(lostFiles(history, new Set()).map(({ call }) => call.gfid)).toEqual([OTHER])
})

it('knows of replicas that differ only in the unsynced bytes of the last second', () => {
  const cause = (...cells) =>
    causeOfDifference(history, `/a differs in data: (${FILE})`, REPLICATED, cells)
  write('first@0')
  write('first@1', {}, 0, 1)
  write('synced@0')
  sync()
  write('unsynced@0')
  history.disturb('migration')
  losePower()
  expect(cause(['synced@0', 'unsynced@0'])).toBe(KnownFault.BLACKOUT)
  expect(cause(['first@0', 'unsynced@0'])).toBeUndefined()
  expect(cause(['synced@0', 'unsynced@0'], ['first@1', '-'])).toBeUndefined()
})

it('lets the first read after a heal settle a failed write, until the next power failure', () => {
  write('old')
  sync()
  const end = history.disturb('outage')
  write('new', {}, Errno.ENOTCONN)
  for (const label of ['new', 'old']) read(label)
  end()
  read('new')
  expect(verdicts()).toEqual([])
  read('old')
  expect(verdicts()).toEqual(['data'])
  losePower()
  read('old')
  expect(verdicts()).toEqual(['data'])
})

it.each([
  ['fsyncdir', { gfid: DIRECTORY }, 'rename', entry('a'), ['entries']],
  ['fsyncdir', { gfid: OTHER }, 'rename', entry('a'), []],
  ['fsync', {}, 'setattr', Register.mode(FILE), ['entries']],
  ['fsync', { datasync: true }, 'setattr', Register.mode(FILE), []],
])('judges what %s %o makes durable of a %s', (syncFop, fields, fop, register, expected) => {
  call('one', fop, { writes: { [register]: 'new' } })
  call('one', syncFop, fields)
  losePower()
  see('entries', register, '-')
  expect(verdicts({ ...REPLICATED, sets: 1 })).toEqual(expected)
})

it('lets write-behind hold a write back for a second only', () => {
  write('new', { buffered: true })
  now += 1500
  call('other', 'readv', { claims: [hasData(FILE, 0, ['-'], false)] })
  expect(verdicts()).toEqual([])
  read('-')
  expect(verdicts()).toEqual(['data'])
})

it.each([
  ['flush', ['data']],
  ['fsync', []],
])('lets only a failed sync excuse a lost write: %s', (fop, expected) => {
  const end = history.disturb('outage')
  write('new', { buffered: true })
  call('one', fop, { open }, Errno.ENOTCONN)
  end()
  sync()
  read('-')
  expect(verdicts()).toEqual(expected)
})

it('lets an outage explain only its own errnos, and only on the files that it concerns', () => {
  history.disturb('outage', undefined, { errnos: [Errno.ENOSPC], spares: id => id === OTHER })
  for (const errno of [Errno.ENOTCONN, Errno.ENOSPC]) call('one', 'stat', {}, errno)
  expect(verdicts()).toEqual([])
  call('one', 'stat', {}, Errno.EPERM)
  create('b', OTHER)
  for (const fop of ['readv', 'create']) call('one', fop, { gfid: OTHER, open }, Errno.ENOTCONN)
  expect(verdicts()).toEqual(['availability', 'availability'])
})

it.each([
  ['writev', DISPERSED, 0, KnownFault.UNDECIDED_STRIPE],
  ['writev', DISPERSED, 100_000, 'availability'],
  ['rename', REPLICATED, 0, KnownFault.TORN_RENAME],
  ['rename', REPLICATED, 100_000, 'availability'],
  ['rename', DISPERSED, 0, 'availability'],
])('judges a failure after a client has died in a %s: %o, %i ms', (fop, plan, ms, verdict) => {
  call('dead', fop, {}, UNANSWERED)
  now += ms
  history.disturb('fault')
  call('other', 'readv', {}, Errno.EIO)
  expect(verdicts(plan)).toEqual([verdict])
})

it('finds appends in the wrong order', () => {
  history.logs.add(FILE)
  for (const label of ['a', 'b'])
    call('one', 'writev', { writes: { [Register.record(FILE, label)]: 'yes' } })
  call('one', 'readv', { claims: [hasData(FILE, 0, ['a', 'b'], true)] })
  call('one', 'readv', { claims: [hasData(FILE, 0, ['b', 'a'], true)] })
  expect(verdicts()).toEqual(['data'])
})

it.each([
  ['a cut of 43 s', 43_000, { cutOffMs: ms => ms }, []],
  ['a cut of 41 s', 41_000, { cutOffMs: ms => ms }, ['open-file']],
  ['a cut from another set', 43_000, { cutOffMs: ms => ms, spares: () => true }, ['open-file']],
  ['an outage of the bricks', 43_000, {}, ['open-file']],
])('judges the loss of a deleted open file after %s', (_, ms, extent, expected) => {
  history.disturb('outage', undefined, extent)(ms)
  now += 50_000
  call('one', 'readv', { open }, Errno.ESTALE)
  expect(verdicts()).toEqual(expected)
})

it.each([
  [50, []],
  [500, ['open-file']],
])('judges the loss of a file that is deleted %i ms after a read-only open', (ms, expected) => {
  create('a')
  now = 5000 + ms
  call('other', 'unlink', { writes: { [entry('a')]: '-' } })
  call('one', 'readv', { open: { ...open, at: 5000, flags: 0 } }, Errno.ESTALE)
  expect(verdicts()).toEqual(expected)
})
