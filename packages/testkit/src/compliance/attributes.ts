/** Compliance cases for attributes, xattrs, permissions and file system totals. */

import assert from 'node:assert/strict'
import { Dict, Iatt, SetAttr, XattrFlag } from '@ashlar/core'
import { good } from '../test-volume.ts'
import { type Case, fails, type Subject } from './subject.ts'

const READ = 4
const EXECUTE = 1
const TIMES = { atime: 1_000_000, atimeNsec: 1, mtime: 2_000_000, mtimeNsec: 999_999_999 }

/** Runs the xattr fops on the entry `name`, through its fd if `byFd`. */
async function checkXattrs(s: Subject, name: string, byFd: boolean): Promise<void> {
  const on = { loc: await s.loc(name), fd: await (name === '' ? s.opendir() : s.open(name)) }
  const [set, get, remove] = byFd
    ? (['fsetxattr', 'fgetxattr', 'fremovexattr'] as const)
    : (['setxattr', 'getxattr', 'removexattr'] as const)
  const key = { ...on, name: 'user.key' }
  const store = (value: string, flags: number) =>
    s.send(set, { ...on, dict: new Dict().setBytes(key.name, Buffer.from(value)), flags })
  fails(await s.send(get, key), 'ENODATA')
  fails(await s.send(remove, key), 'ENODATA')
  fails(await store('early', XattrFlag.REPLACE), 'ENODATA')
  good(await store('first', XattrFlag.CREATE))
  fails(await store('again', XattrFlag.CREATE), 'EEXIST')
  assert.equal((await s.ok(get, key)).dict.getBytes(key.name)?.toString(), 'first')
  good(await store('a\0b', XattrFlag.REPLACE))
  const all = await s.ok(get, { ...on, name: '' })
  assert.equal(all.dict.getBytes(key.name)?.toString(), 'a\0b')
  await s.ok(remove, key)
  fails(await s.send(get, key), 'ENODATA')
}

export const ATTRIBUTE_CASES: readonly Case[] = [
  {
    fops: ['setattr', 'fsetattr'],
    title: 'change the mode and times, and nothing else',
    async run(s) {
      const fd = await s.file('f', 'text')
      good(await s.volume.mkdir(s.at('d')))
      for (const name of ['f', 'd']) {
        good(await s.volume.setattr(s.at(name), SetAttr.ATIME | SetAttr.MTIME, TIMES))
        good(await s.volume.setattr(s.at(name), SetAttr.MODE, { mode: 0o751 }))
        const { mode, atime, atimeNsec, mtime, mtimeNsec } = await s.volume.stat(s.at(name))
        assert.equal(mode & 0o7777, 0o751)
        assert.deepEqual({ atime, atimeNsec, mtime, mtimeNsec }, TIMES)
      }
      const stat = Object.assign(new Iatt(), { mode: 0o600 })
      await s.ok('fsetattr', { fd, stat, valid: SetAttr.MODE })
      assert.equal((await s.ok('fstat', { fd })).stat.mode & 0o7777, 0o600)
      await s.holds(fd, 'text')
    },
  },
  {
    fops: ['setattr', 'setxattr', 'truncate'],
    title: 'fail for a removed file',
    async run(s) {
      good(await s.volume.mknod(s.at('f')))
      const loc = await s.loc('f')
      good(await s.volume.unlink(s.at('f')))
      const dict = new Dict().setBytes('user.key', Buffer.from('x'))
      const args = { loc, stat: new Iatt(), valid: SetAttr.MODE, dict, flags: 0, offset: 1 }
      for (const fop of ['setattr', 'setxattr', 'truncate'] as const)
        fails(await s.send(fop, args), 'ENOENT', 'ESTALE')
    },
  },
  {
    fops: ['setxattr', 'getxattr', 'removexattr'],
    title: 'obey their flags on a file and a directory',
    async run(s) {
      await s.file('f')
      for (const name of ['f', '']) await checkXattrs(s, name, false)
    },
  },
  {
    fops: ['fsetxattr', 'fgetxattr', 'fremovexattr'],
    title: 'obey their flags on a file and a directory',
    async run(s) {
      await s.file('f')
      for (const name of ['f', '']) await checkXattrs(s, name, true)
    },
  },
  {
    fops: ['access'],
    title: 'follows the mode',
    async run(s) {
      await s.file('f')
      const loc = await s.loc('f')
      await s.ok('access', { loc, mask: READ })
      fails(await s.send('access', { loc, mask: EXECUTE }), 'EACCES')
      await s.ok('access', { loc: await s.loc(), mask: EXECUTE })
    },
  },
  {
    fops: ['statfs'],
    title: 'returns consistent totals',
    async run(s) {
      const { statfs } = await s.ok('statfs', { loc: await s.volume.loc('/') })
      assert(statfs.frsize > 0 && statfs.bavail > 0)
      assert(statfs.bavail <= statfs.bfree && statfs.bfree <= statfs.blocks)
      assert.equal(statfs.namemax, 255)
    },
  },
]
