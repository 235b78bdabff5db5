/** Compliance cases for POSIX locks, and for the fops that translators send to each other. */

import assert from 'node:assert/strict'
import {
  Dict,
  EntrylkCommand,
  EntrylkType,
  type Flock,
  IPC_UPCALL,
  LockCommand,
  LockType,
  NULL_GFID,
  Xattrop,
} from '@ashlar/core'
import { good } from '../test-volume.ts'
import { type Case, fails } from './subject.ts'

const { RDLCK, WRLCK, UNLCK } = LockType
const { GETLK, SETLK, SETLKW } = LockCommand
const domain = 'compliance'

function range(lkOwner: string, type: number, start = 0n, len = 10n): Flock {
  return { type, whence: 0, start, len, pid: 1, lkOwner }
}

/** A graph need not offer an internal fop at its top. Returns true if it has served this one. */
function isServed<R extends { readonly ok: boolean }>(reply: R): reply is R & { ok: true } {
  if (!reply.ok) fails(reply, 'ENOSYS', 'EOPNOTSUPP')
  return reply.ok
}

export const LOCK_CASES: readonly Case[] = [
  {
    fops: ['lk', 'flush'],
    title: 'exclude other owners, report the holder, wait, and unlock',
    async run(s) {
      const fds = { one: await s.file('f'), two: await s.open('f') }
      const lk = (owner: 'one' | 'two', command: number, type: number, start = 0n) =>
        s.send('lk', { fd: fds[owner], command, flock: range(owner, type, start) }, owner)
      good(await lk('one', SETLK, RDLCK))
      good(await lk('two', SETLK, RDLCK))
      fails(await lk('one', SETLK, WRLCK), 'EAGAIN')
      good(await lk('two', SETLK, UNLCK))
      good(await lk('one', SETLK, WRLCK))
      fails(await lk('two', SETLK, RDLCK, 9n), 'EAGAIN')
      good(await lk('two', SETLK, WRLCK, 10n))
      const { type, start, len } = good(await lk('two', GETLK, RDLCK)).flock
      assert.deepEqual([type, start, len], [WRLCK, 0n, 10n])
      const waiting = lk('two', SETLKW, WRLCK)
      await s.ok('flush', { fd: fds.one }, 'one')
      good(await waiting)
      fails(await lk('one', SETLK, RDLCK), 'EAGAIN')
    },
  },
  {
    fops: ['inodelk', 'finodelk'],
    title: 'exclude other owners until the unlock',
    async run(s) {
      const [fd, loc] = [await s.file('f'), await s.loc('f')]
      for (const fop of ['inodelk', 'finodelk'] as const) {
        const args = { domain, command: SETLK }
        const lock = (owner: string, type: number) =>
          fop === 'inodelk'
            ? s.send(fop, { ...args, loc, flock: range(owner, type) }, owner)
            : s.send(fop, { ...args, fd, flock: range(owner, type) }, owner)
        good(await lock('one', WRLCK))
        fails(await lock('two', WRLCK), 'EAGAIN')
        good(await lock('one', UNLCK))
        good(await lock('two', WRLCK))
        good(await lock('two', UNLCK))
      }
    },
  },
  {
    fops: ['entrylk', 'fentrylk'],
    title: 'exclude other owners from a name until the unlock',
    async run(s) {
      const [fd, loc] = [await s.opendir(), await s.loc()]
      const { LOCK_NB, UNLOCK } = EntrylkCommand
      for (const fop of ['entrylk', 'fentrylk'] as const) {
        const args = { domain, name: 'name', type: EntrylkType.WRLCK }
        const lock = (owner: string, command: number) =>
          fop === 'entrylk'
            ? s.send(fop, { ...args, loc, command }, owner)
            : s.send(fop, { ...args, fd, command }, owner)
        good(await lock('one', LOCK_NB))
        fails(await lock('two', LOCK_NB), 'EAGAIN')
        good(await lock('one', UNLOCK))
        good(await lock('two', LOCK_NB))
        good(await lock('two', UNLOCK))
      }
    },
  },
  {
    fops: ['xattrop', 'fxattrop'],
    title: 'add to a counter, or are declined',
    async run(s) {
      const [fd, loc] = [await s.file('f'), await s.loc('f')]
      const key = 'user.counter'
      const add = () => ({
        op: Xattrop.ADD_ARRAY,
        dict: new Dict().setBytes(key, Buffer.from([0, 0, 0, 1])),
      })
      const replies = [
        await s.send('xattrop', { loc, ...add() }),
        await s.send('fxattrop', { fd, ...add() }),
      ]
      for (const [i, reply] of replies.filter(isServed).entries())
        assert.equal(reply.dict.getBytes(key)?.readInt32BE(), i + 1)
    },
  },
  {
    fops: ['rchecksum'],
    title: 'depends on the data alone, or is declined',
    async run(s) {
      const sums: string[] = []
      for (const [name, text] of Object.entries({ a: 'same', b: 'same', c: 'else' })) {
        const fd = await s.file(name, text)
        const reply = await s.send('rchecksum', { fd, offset: 0, length: 4 })
        if (!isServed(reply)) return
        sums.push(reply.strong.toString('hex'))
      }
      assert.equal(sums[0], sums[1])
      assert.notEqual(sums[0], sums[2])
    },
  },
  {
    fops: ['ipc', 'lease', 'getactivelk', 'setactivelk'],
    title: 'succeed or are declined, and leave the file usable',
    async run(s) {
      const [fd, loc] = [await s.file('f', 'text'), await s.loc('f')]
      isServed(await s.send('ipc', { op: IPC_UPCALL, xdata: new Dict() }))
      isServed(await s.send('lease', { loc, lease: { cmd: 1, type: 0, id: NULL_GFID, flags: 0 } }))
      const active = await s.send('getactivelk', { loc })
      if (isServed(active)) assert.deepEqual(active.locks, [])
      isServed(await s.send('setactivelk', { loc, locks: [] }))
      await s.holds(fd, 'text')
    },
  },
]
