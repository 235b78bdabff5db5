import { Errno, failure, type Gfid } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { AbandonedFiles } from './abandoned-files.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e'] as Gfid[]

function start(failing: Set<Gfid>) {
  const recovered: Gfid[] = []
  const recover = async (gfid: Gfid) =>
    failing.has(gfid) ? failure(Errno.ENOTCONN) : void recovered.push(gfid)
  const files = new AbandonedFiles(recover, error => expect.unreachable(String(error)), 3)
  for (const name of NAMES) files.add(name)
  return { files, recovered }
}

test('a sync fails until the oldest file is recovered, however many have followed', async () => {
  const failing = new Set(NAMES.slice(0, 1))
  const { files, recovered } = start(failing)
  expect(await files.recoverAll()).toEqual(failure(Errno.ENOTCONN))
  expect(await files.recoverAll()).toEqual(failure(Errno.ENOTCONN))
  failing.clear()
  expect(await files.recoverAll()).toBeUndefined()
  expect(new Set(recovered)).toEqual(new Set(NAMES))
})

test('the files are recovered without a sync when they reach the limit', async () => {
  const { recovered } = start(new Set())
  await vi.waitFor(() => expect(recovered).toEqual(NAMES.slice(0, 3)))
})
