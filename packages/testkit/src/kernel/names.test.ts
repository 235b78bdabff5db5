import { Errno, Iatt, S_IFDIR, systemClock } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { InodeCache } from './cache.ts'
import { KernelInode } from './inode.ts'
import { Names } from './names.ts'
import { fail, Process, SystemCall } from './process.ts'

// Found by simulation (seed 5000073 of the shape renames). The other order deadlocks with an rmdir.
test('a rename locks the parent first, also of a directory whose dentry is removed', async () => {
  const cache = new InodeCache({ post() {} }, systemClock)
  const { root } = cache
  const call = new SystemCall(new Process(1), systemClock)
  const inode = call.pin(new KernelInode(2, Object.assign(new Iatt(), { mode: S_IFDIR })))
  const dentry = { directory: root, name: 'd', inode, validUntil: 0 }
  cache.move(dentry, dentry)
  cache.unlink(dentry)

  const names = new Names(cache)
  vi.spyOn(names, 'parentOf')
    .mockResolvedValueOnce({ directory: inode, name: 'f' })
    .mockResolvedValueOnce({ directory: root, name: 'f' })
  vi.spyOn(names, 'lookUp').mockImplementation(() => fail(Errno.ENOENT))
  const lock = vi.spyOn(call, 'lock')
  await expect(names.rename(call, '/d/f', '/f')).rejects.toThrow()
  expect(lock.mock.calls.map(([{ nodeid }]) => nodeid)).toEqual([root.nodeid, inode.nodeid])
})
