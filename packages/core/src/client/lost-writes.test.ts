import { expect, test } from 'vitest'
import { Errno } from '../base/errno.ts'
import { Fd } from '../fops/fd.ts'
import { failure } from '../fops/fops.ts'
import { type Gfid, gfidFromRandom } from '../base/gfid.ts'
import { InodeTable } from '../fops/inode.ts'
import { LostWrites } from './lost-writes.ts'
import { systemRandom } from '../index.ts'
import { LIMITS } from '../env/limits.ts'

const random = systemRandom()
const newGfid = () => gfidFromRandom(random.bytes(16))
const inodes = new InodeTable({ name: 'test', lruLimit: 10 })
const open = (gfid: Gfid) => new Fd({ inode: inodes.obtain(gfid), flags: 0, pid: 1 }).bind()

test('no loss is forgotten when the table is full, and each is reported once', () => {
  const lost = new LostWrites()
  const gfids = Array.from({ length: LIMITS.unreportedErrors + 100 }, newGfid)
  for (const gfid of gfids) lost.record(gfid)
  const fds = [...gfids.slice(0, 100), ...gfids.slice(-100)].map(open)
  expect(fds.filter(fd => lost.report(fd))).toHaveLength(200)
  expect(fds.filter(fd => lost.report(fd))).toEqual([])
  expect(lost.report(open(newGfid()))).toBe(false)
})

test('an error beyond the table keeps its errno, and is not reported again after a handover', () => {
  const lost = new LostWrites({
    limits: { values: { ...LIMITS, unreportedErrors: 0 }, crossed() {} },
  })
  const fd = open(newGfid())
  lost.recordFailure(fd, failure(Errno.EDQUOT))
  expect(lost.reportFailure(fd, { ok: true }).errno).toBe(Errno.EDQUOT)
  const next = new LostWrites()
  next.restore(lost.save())
  expect(next.reportFailure(fd, { ok: true })).toBeUndefined()
})
