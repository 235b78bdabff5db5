import { setImmediate } from 'node:timers/promises'
import { Errno } from '@ashlar/core'
import { FakeClock } from '@ashlar/testkit'
import { beforeEach, expect, it, vi } from 'vitest'
import { BatchSync, type Flush, syncfsReportsErrors } from './batch-sync.ts'

let clock: FakeClock
let batch: BatchSync
const syncfs = vi.fn<Flush>()
const fsync = vi.fn<Flush>()

beforeEach(() => {
  clock = new FakeClock()
  syncfs.mockReset().mockResolvedValue(0)
  fsync.mockReset().mockResolvedValue(0)
  batch = new BatchSync(clock, syncfs, true)
})

async function flush(files: number, withinMs = 10): Promise<number[]> {
  await setImmediate()
  const results = Array.from({ length: files }, () => batch.file(fsync))
  clock.advance(withinMs)
  return Promise.all(results)
}

const calls = (): [whole: number, single: number] => [
  syncfs.mock.calls.length,
  fsync.mock.calls.length,
]

it('does not delay a single caller', async () => {
  for (let i = 0; i < 3; i++) expect(await flush(1, 0)).toEqual([0])
  expect(calls()).toEqual([0, 3])
})

it('serves many by one flush', async () => {
  expect(await flush(4)).toEqual([0, 0, 0, 0])
  expect(calls()).toEqual([1, 0])
})

it('syncs each file after an error, which the file system reports only once', async () => {
  syncfs.mockResolvedValueOnce(-Errno.EIO)
  expect(await batch.whole()).toBe(-Errno.EIO)
  expect(await batch.whole()).toBe(-Errno.EIO)
  fsync.mockResolvedValueOnce(-Errno.EIO)
  expect(await flush(4)).toEqual([-Errno.EIO, 0, 0, 0])
  clock.advance(60_000)
  expect(await batch.whole()).toBe(0)
})

it('does not repeatedly wait for the writes of other processes', async () => {
  syncfs.mockImplementationOnce(async () => {
    await Promise.resolve()
    clock.advance(1000)
    return 0
  })
  await flush(4)
  await flush(4)
  expect(calls()).toEqual([1, 4])
  clock.advance(10_000)
  await flush(4)
  expect(calls()).toEqual([2, 4])
})

it('flushes everything on a kernel whose syncfs reports no errors, and then syncs each file', async () => {
  const kernels = ['4.18.0-553.el8', '5.16.20', '5.17-rc1', '5.19.0-33-amd64', '6.1.0']
  expect(kernels.map(each => syncfsReportsErrors(each))).toEqual([false, false, true, true, true])
  batch = new BatchSync(clock, syncfs, false)
  expect(await batch.whole()).toBe(0)
  fsync.mockResolvedValueOnce(-Errno.EIO)
  expect(await flush(4)).toEqual([-Errno.EIO, 0, 0, 0])
  expect(calls()).toEqual([2, 4])
})
