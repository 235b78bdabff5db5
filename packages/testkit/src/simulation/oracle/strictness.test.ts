/** Histories with a fault that the oracle must neither excuse nor take for a known issue, each beside its twin that it may. */

import { Errno, LockType, OpenFlag } from '@ashlar/core'
import { beforeEach, expect, it } from 'vitest'
import { aftermathOf } from './aftermath.ts'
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

// Found by simulation (seed 4402089).
it('lets a read miss a write that an earlier read has seen, but only until that write returns', () => {
  write('old')
  const slow = history.begin({ client: 'one', observer: 'one', fop: 'writev', open })
  Object.assign(slow, {
    gfid: FILE,
    text: FILE,
    writes: new Map([[Register.cell(FILE, 0), 'new']]),
  })
  const readAtOnce = label => {
    now += 1
    const claims = [{ ...is('data', Register.cell(FILE, 0), label), fresh: true }]
    call('one', 'readv', { claims })
  }
  for (const label of ['new', 'old']) readAtOnce(label)
  history.end(slow, 0)
  expect(verdicts()).toEqual([])
  readAtOnce('old')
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

it.each(['fsync', 'readv'])('counts that second from the end of an earlier %s', fop => {
  const ahead = history.begin({ client: 'one', observer: 'one', fop, open })
  ahead.gfid = FILE
  now += 1
  write('new', { buffered: true })
  read('-')
  history.end(ahead, 0)
  expect(verdicts()).not.toContain('data')
  read('-')
  expect(verdicts()).toContain('data')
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
  ['writev', DISPERSED, 0, 'availability'],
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

const CELL = Register.cell(FILE, 0)
const reopen = (flags = 0) => ({ ...open, at: now, flags: open.flags | flags })
const unlink = (name, errno = 0, gfid = FILE) =>
  call('one', 'unlink', { gfid, writes: { [entry(name)]: '-' } }, errno)
const lockOf = (lkOwner, waits = false) => ({
  flock: { type: LockType.WRLCK, start: 0n, len: 9n, lkOwner },
  waits,
})
const lock = (client, through) => call(client, 'lk', { open: through, lock: lockOf(client) })
const withLostFiles = () => verdicts(REPLICATED, lostFiles(history, new Set()))

it.each([
  [500, []],
  [5000, ['data']],
])("judges a dead client's truncate that undoes a write %i ms later", (ms, expected) => {
  call('dead', 'ftruncate', { writes: { [CELL]: '-' } }, UNANSWERED)
  now += ms
  write('new')
  read('-')
  expect(verdicts()).toEqual(expected)
})

it('knows of no synced file that an undone unlink of its name hides', () => {
  create('a', OTHER)
  unlink('a', 0, OTHER)
  create('a')
  sync()
  losePower()
  see('entries', entry('a'), '-')
  expect(verdicts()).toEqual(['entries'])
})

it.each([
  [1000, []],
  [60_000, ['entries']],
])('judges a failed unlink that a power failure completes %i ms after a lookup', (ms, expected) => {
  create('a')
  sync()
  history.disturb('outage')(10)
  unlink('a', Errno.ENOTCONN)
  see('entries', entry('a'), FILE)
  now += ms
  losePower()
  see('entries', entry('a'), '-')
  expect(verdicts()).toEqual(expected)
})

it('lets the removal of one of two links excuse no lost file', () => {
  create('a')
  call('one', 'link', { writes: { [entry('b')]: FILE } })
  unlink('b')
  expect(withLostFiles()).toEqual(['lost-file'])
  unlink('a')
  expect(withLostFiles()).toEqual([])
})

it.each([
  [0, []],
  [OpenFlag.DSYNC, ['lost-file']],
])('judges the loss of a new file after a write with the flags %i', (flags, expected) => {
  create('a')
  write('new', { open: reopen(flags) })
  losePower()
  expect(withLostFiles()).toEqual(expected)
})

it('lets a refused link replace no entry', () => {
  create('a')
  const claims = [{ guarantee: 'errno', refute: () => undefined }]
  call('one', 'link', { gfid: OTHER, writes: { [entry('a')]: OTHER }, claims }, Errno.EEXIST)
  see('entries', entry('a'), OTHER)
  expect(verdicts()).toEqual(['entries'])
})

it.each([
  ['a partition', {}, []],
  ['an outage of another set', { spares: () => true }, ['one-holder']],
  ['a restart of the bricks', { hasOnlyStops: () => true }, ['one-holder']],
])('judges a second holder after %s', (_, extent, expected) => {
  lock('one', open)
  history.disturb('outage', undefined, extent)(3000)
  now += 60_000
  lock('two', reopen())
  expect(verdicts()).toEqual(expected)
})

it('finds a write that lands although its lock has gone to a rival', () => {
  lock('one', open)
  history.disturb('outage', 'one')(50_000)
  now += 60_000
  lock('two', reopen())
  write('stale', { buffered: true })
  call('one', 'fsync', { open }, Errno.EIO)
  read('stale')
  expect(verdicts()).toEqual(['data'])
})

it.each([
  ['until its client dies', {}, UNANSWERED, 'hang'],
  ['and then succeeds', {}, 0, 'availability'],
  ['for a free lock', { lock: lockOf('one', true) }, 0, 'free-lock'],
])('finds a call that waits long after an outage, %s', (_, fields, errno, expected) => {
  const stuck = history.begin({ client: 'one', observer: 'one', fop: 'lk', open, ...fields })
  history.disturb('outage')(30)
  now += 600_000
  if (errno === UNANSWERED) history.deaths.set('one', history.now())
  else history.end(stuck, errno)
  expect(verdicts()).toEqual([expected])
})

it('lets a sync vouch for the writes of an earlier graph, even if a handover follows', () => {
  write('new', { buffered: true })
  call('one', 'flush', { open })
  losePower()
  now += 9000
  sync({ open: reopen(), observer: 'one, second graph' })
  history.disturb('handover', 'one')(10)
  read('-')
  expect(verdicts()).toEqual(['data'])
})

it('lets only a listed split-brain of replica 2 without quorum fail with EIO', () => {
  for (const gfid of [FILE, OTHER]) call('one', 'stat', { gfid }, Errno.EIO)
  const failing = hasQuorum =>
    judge(history, { redundancy: 'replicas', hasQuorum, splitBrains: new Set([FILE]) }).map(
      each => each.call.gfid,
    )
  expect([failing(false), failing(true)]).toEqual([[OTHER], [FILE, OTHER]])
})

it.each([
  ['other', 500, []],
  ['other', 1500, ['links']],
  ['one', 500, ['links']],
])(
  'judges a link count that includes a name which %s has removed %i ms ago',
  (remover, ms, expected) => {
    create('a')
    call(remover, 'unlink', { writes: { [entry('a')]: '-' } })
    create('a', OTHER)
    now += ms
    const refute = view => (view.links(FILE).most === 1 ? undefined : 'it has no link')
    call('one', 'fstat', { claims: [{ guarantee: 'links', refute }] })
    expect(verdicts()).toEqual(expected)
  },
)
