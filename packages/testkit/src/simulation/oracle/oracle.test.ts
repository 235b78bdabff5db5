/** The oracle on histories whose verdict is known. The mutants test it on real ones. */

import { Errno, LockType } from '@ashlar/core'
import { beforeEach, expect, it } from 'vitest'
import { is } from './claims.ts'
import { History } from './history.ts'
import { judge } from './index.ts'

let now: number
let history: History
beforeEach(() => {
  now = 0
  history = new History(() => now)
})

function call(client, fop, fields = {}, errno = 0) {
  const added = history.begin({ client, observer: client, fop, open: undefined })
  Object.assign(added, { gfid: 'file', ...fields })
  now += 1
  history.end(added, errno)
}
const write = (client, value, errno = 0) =>
  call(client, 'writev', { writes: new Map([['cell', value]]) }, errno)
const read = (client, value) => call(client, 'readv', { claims: [is('data', 'cell', value)] })
const lock = (client, type, errno = 0) => {
  const flock = { type: LockType[type], start: 0n, len: 1n, lkOwner: client }
  const claims = [{ guarantee: 'free-lock', refute: () => undefined }]
  call(client, 'lk', { lock: { flock, waits: false }, claims }, errno)
}
const broken = () =>
  judge(history, { redundancy: 'replicas', hasQuorum: true }).map(({ guarantee }) => guarantee)

it("allows another client's read to be a second old, but no older", () => {
  write('one', 'old')
  write('one', 'new')
  read('other', 'old')
  expect(broken()).toEqual([])
  now += 1000
  read('other', 'old')
  expect(broken()).toEqual(['data'])
})

it('allows no old read to the writer, or under a lock', () => {
  write('one', 'old')
  write('one', 'new')
  read('one', 'old')
  lock('other', 'RDLCK')
  read('other', 'old')
  expect(broken()).toEqual(['data', 'data'])
})

it('lets a power failure undo a write only if it was not synced', () => {
  write('one', 'synced')
  call('one', 'fsync')
  write('one', 'unsynced')
  history.powerFailures.push(history.now())
  now += 5000
  for (const value of ['synced', 'unsynced']) read('other', value)
  expect(broken()).toEqual([])
  read('other', '-')
  expect(broken()).toEqual(['data'])
})

it.each([
  [0, ['data']],
  [Errno.EIO, []],
])('lets a write be lost only if the next fsync fails: errno %i', (errno, findings) => {
  write('one', 'unsynced')
  history.powerFailures.push(history.now())
  call('one', 'fsync', {}, errno)
  now += 5000
  read('other', '-')
  expect(broken()).toEqual(findings)
})

it('lets no fsync fail for a write that was synced before the power failure', () => {
  write('one', 'synced')
  call('one', 'fsync')
  history.powerFailures.push(history.now())
  call('one', 'fsync', {}, Errno.EIO)
  expect(broken()).toEqual(['availability'])
})

it('lets a call fail only during an outage', () => {
  const end = history.disturb('outage')
  write('one', 'a', Errno.EIO)
  end()
  expect(broken()).toEqual([])
  now += 5000
  history.disturb('fault')
  write('one', 'b', Errno.EIO)
  expect(broken()).toEqual(['availability'])
})

it('allows a second holder after an outage, unless the first can still sync', () => {
  const open = { at: 0, flags: 2, listed: new Set() }
  lock('one', 'WRLCK')
  history.calls[0].open = open
  history.disturb('outage', 'one')(1)
  lock('other', 'WRLCK')
  now += 5000
  call('one', 'fsync', { open }, Errno.EIO)
  expect(broken()).toEqual([])
  call('one', 'fsync', { open })
  expect(broken()).toEqual(['one-holder'])
})

it('lets no lock go to another owner when only the bricks restart', () => {
  lock('one', 'WRLCK')
  history.disturb('outage', undefined, { keepsLocks: true })(1)
  lock('other', 'WRLCK')
  expect(broken()).toEqual(['one-holder'])
})

it.each([
  [true, ['one-holder']],
  [false, []],
])('judges a query beside a shared lock; free: %s', (isFree, findings) => {
  lock('one', 'RDLCK')
  const flock = { type: LockType.WRLCK, start: 0n, len: 1n, lkOwner: 'other' }
  call('other', 'lk', { query: { flock, isFree } })
  expect(broken()).toEqual(findings)
})

it('finds a second holder, and a refusal of a free lock', () => {
  lock('early', 'WRLCK', Errno.EAGAIN)
  lock('one', 'RDLCK')
  lock('other', 'WRLCK')
  expect(broken()).toEqual(['free-lock', 'one-holder'])
})

it("lets a sync repeat another client's failed one only for that file, and until it has succeeded", () => {
  const end = history.disturb('outage', undefined, { errnos: [Errno.EIO] })
  call('other', 'fsync', {}, Errno.EIO)
  end()
  now += 5000
  call('one', 'fsync', {}, Errno.EIO)
  expect(broken()).toEqual([])
  call('one', 'fsync', { gfid: 'another file' }, Errno.EIO)
  call('one', 'fsync')
  now += 1
  call('one', 'fsync', {}, Errno.EIO)
  expect(broken()).toEqual(['availability', 'availability'])
})

it.each([
  [0, 0, true],
  [0, Errno.EIO, false],
  [100_000, Errno.EIO, true],
])(
  'judges the loss of a write %i ms before a disk fault, after a late fsync with errno %i',
  (ms, errno, isFinding) => {
    write('one', 'new')
    now += ms
    history.disturb('outage', undefined, { errnos: [Errno.EIO] })(1000)
    now += 100_000
    history.powerFailures.push(history.now())
    call('one', 'fsync', {}, errno)
    read('other', '-')
    expect(broken().includes('data')).toBe(isFinding)
  },
)

it.each([
  ['one', 0, ['data']],
  ['other', 0, ['data']],
  ['one', Errno.EIO, []],
])(
  'judges a write that a failed truncate by %s has dropped, after an fsync with errno %i',
  (truncater, errno, expected) => {
    write('one', 'new')
    const end = history.disturb('outage', undefined, { errnos: [Errno.EIO] })
    call(truncater, 'ftruncate', {}, Errno.EIO)
    end()
    now += 5000
    const open = { at: now, flags: 0 }
    for (const each of [errno, 0]) call('one', 'fsync', { open }, each)
    history.powerFailures.push(history.now())
    now += 5000
    read('other', '-')
    expect(broken()).toEqual(expected)
  },
)

it("lets a descriptor report another client's failed sync twice, and no more", () => {
  const end = history.disturb('outage', undefined, { errnos: [Errno.EIO] })
  call('other', 'fsync', {}, Errno.EIO)
  end()
  const counts = [1, 2, 3].map(() => {
    now += 60_000
    call('one', 'fsync', {}, Errno.EIO)
    return broken().length
  })
  expect(counts).toEqual([0, 0, 1])
})
