import { expect, test } from 'vitest'
import { type ChangeSubscriber, changesOf, MODIFYING_FOPS, subscribedFops } from './changes.ts'
import { Errno } from '../base/errno.ts'
import { type Fops, OpenFlag, ROOT_CTX } from './fops.ts'

const inode = {}
const write = { fd: { inode }, offset: 5, data: Buffer.alloc(3) } as never

test('an open changes data only with O_TRUNC, so it is not a modifying fop', () => {
  const open = (flags: number) => changesOf('open', { loc: { inode }, flags } as never)
  expect(open(OpenFlag.RDWR)).toBeUndefined()
  expect(open(OpenFlag.TRUNC)).toEqual({ kind: 'data', inode, offset: 0, length: Infinity })
  expect([MODIFYING_FOPS.has('open'), MODIFYING_FOPS.has('writev')]).toEqual([false, true])
})

test('a fallocate that shifts data changes the file to its end', () => {
  const allocate = (flags: number) =>
    changesOf('fallocate', { fd: { inode }, flags, offset: 4, length: 8 } as never)
  expect(allocate(0)).toMatchObject({ offset: 4, length: 8 })
  expect(allocate(0x08)).toMatchObject({ offset: 4, length: Infinity })
})

test('subscribers can delay a fop, and get its outcome in reverse order even if it throws', async () => {
  const events: unknown[] = []
  const writev = () => Promise.reject(new Error(`after ${events.join()}`))
  const slow: ChangeSubscriber = async () => {
    await Promise.resolve()
    events.push('slow')
    return () => events.push('slow ends')
  }
  const quick: ChangeSubscriber = () => {
    events.push('quick')
    return outcome => events.push(!outcome.ok && outcome.errno)
  }
  const fops = subscribedFops({ writev } as unknown as Fops, [slow, () => undefined, quick])
  await expect(fops.writev?.(ROOT_CTX, write)).rejects.toThrow('after slow,quick')
  expect(events).toEqual(['slow', 'quick', Errno.EIO, 'slow ends'])
  expect(fops.readv).toBeUndefined()
})
