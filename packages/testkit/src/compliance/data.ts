/** Compliance cases for the fops that read, write, resize and allocate a file's data. */

import assert from 'node:assert/strict'
import { KEEP_SIZE, OpenFlag, Seek } from '@ashlar/core'
import { type Case, fails, LARGE_BYTES, pattern } from './subject.ts'

export const DATA_CASES: readonly Case[] = [
  {
    fops: ['writev', 'readv', 'fstat', 'flush', 'fsync'],
    title: 'keep unaligned, overlapping and sparse writes',
    async run(s) {
      const fd = await s.file('f')
      await s.holds(fd, '')
      const expected = Buffer.alloc(LARGE_BYTES)
      const writes = [
        [0, 1],
        [511, 2],
        [130_000, 3000],
        [131_071, 2],
        [280_000, 20_001],
      ] as const
      for (const [offset, length] of writes) {
        await s.write(fd, pattern(length), offset)
        pattern(length).copy(expected, offset)
      }
      await s.holds(fd, expected)
      for (const datasync of [true, false]) await s.ok('fsync', { fd, datasync })
      await s.ok('flush', { fd })
      await s.holds(await s.open('f', OpenFlag.RDONLY), expected)
      const beyond = await s.ok('readv', { fd, offset: 2 * LARGE_BYTES, size: 10, flags: 0 })
      assert.equal(beyond.data.length, 0)
    },
  },
  {
    fops: ['open', 'writev'],
    title: 'obey O_APPEND and O_TRUNC',
    async run(s) {
      const fd = await s.file('f', 'one')
      const flags = OpenFlag.WRONLY | OpenFlag.APPEND
      const appender = await s.open('f', flags)
      await s.write(appender, 'two', 0, flags)
      await s.ok('flush', { fd: appender })
      await s.holds(fd, 'onetwo')
      await s.open('f', OpenFlag.WRONLY | OpenFlag.TRUNC)
      await s.holds(fd, '')
    },
  },
  {
    fops: ['truncate', 'ftruncate'],
    title: 'shrink, extend with zeros, and fail for a directory',
    async run(s) {
      const content = pattern(LARGE_BYTES)
      const fd = await s.file('f', content)
      const loc = await s.loc('f')
      await s.ok('truncate', { loc, offset: 140_001 })
      await s.holds(fd, content.subarray(0, 140_001))
      await s.ok('ftruncate', { fd, offset: 7 })
      await s.ok('truncate', { loc, offset: LARGE_BYTES })
      await s.holds(fd, content.fill(0, 7))
      fails(await s.send('truncate', { loc: await s.loc(), offset: 0 }), 'EISDIR')
    },
  },
  {
    fops: ['fallocate'],
    title: 'extends a file unless the size is kept, and changes no data',
    async run(s) {
      const fd = await s.file('f', 'text')
      await s.ok('fallocate', { fd, flags: KEEP_SIZE, offset: 0, length: 9000 })
      await s.holds(fd, 'text')
      await s.ok('fallocate', { fd, flags: 0, offset: 2, length: LARGE_BYTES - 2 })
      await s.holds(fd, Buffer.concat([Buffer.from('text')], LARGE_BYTES))
      fails(await s.send('fallocate', { fd, flags: 0, offset: 0, length: 0 }), 'EINVAL')
    },
  },
  {
    fops: ['discard', 'zerofill'],
    title: 'zero a range, and only zerofill extends the file',
    async run(s) {
      const content = pattern(LARGE_BYTES)
      const fd = await s.file('f', content)
      await s.ok('discard', { fd, offset: 100, length: 140_000 })
      await s.ok('discard', { fd, offset: LARGE_BYTES - 5, length: 1000 })
      await s.holds(fd, content.fill(0, 100, 140_100).fill(0, LARGE_BYTES - 5))
      await s.ok('zerofill', { fd, offset: 200_001, length: LARGE_BYTES })
      await s.holds(fd, Buffer.concat([content.subarray(0, 200_001)], 200_001 + LARGE_BYTES))
    },
  },
  {
    fops: ['seek'],
    title: 'skips no data, and fails at the end of the file',
    async run(s) {
      const fd = await s.file('f', 'start')
      await s.write(fd, 'end', LARGE_BYTES - 3)
      const seek = async (what: number, offset: number): Promise<number> =>
        (await s.ok('seek', { fd, what, offset })).offset
      assert.equal(await seek(Seek.DATA, 0), 0)
      const hole = await seek(Seek.HOLE, 0)
      assert(hole >= 5 && hole <= LARGE_BYTES, `a hole at ${hole}`)
      const data = await seek(Seek.DATA, 200_000)
      assert(data >= 200_000 && data <= LARGE_BYTES - 3, `data at ${data}`)
      assert.equal(await seek(Seek.HOLE, LARGE_BYTES - 1), LARGE_BYTES)
      for (const what of [Seek.DATA, Seek.HOLE])
        fails(await s.send('seek', { fd, what, offset: LARGE_BYTES }), 'ENXIO')
    },
  },
  {
    fops: ['copy_file_range'],
    title: 'copies, or changes nothing and lets the caller fall back',
    async run(s) {
      const [source, target] = [await s.file('a', '0123456789'), await s.file('b', 'abc')]
      const range = { sourceOffset: 2, targetOffset: 1, length: 4, flags: 0 }
      const reply = await s.send('copy_file_range', { source, target, ...range })
      if (reply.ok) assert.equal(reply.copied, 4)
      else fails(reply, 'EXDEV', 'EOPNOTSUPP', 'ENOSYS')
      await s.holds(target, reply.ok ? 'a2345' : 'abc')
    },
  },
  {
    fops: ['compound'],
    title: 'runs its steps in order, up to the first failure',
    async run(s) {
      const fd = await s.file('f', 'text')
      const { replies } = await s.ok('compound', {
        steps: [
          { fop: 'ftruncate', args: { fd, offset: 2 } },
          { fop: 'fgetxattr', args: { fd, name: 'user.missing' } },
          { fop: 'ftruncate', args: { fd, offset: 0 } },
        ],
      })
      assert.deepEqual(
        replies.map(reply => reply.ok),
        [true, false],
      )
      await s.holds(fd, 'te')
    },
  },
]
