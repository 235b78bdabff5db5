import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { Errno } from '@ashlar/core'
import { expect, onTestFinished, test } from 'vitest'
import { WRITE_EACH_MAX, writeEachAsync } from './write-each.ts'

test.each([1, 2, WRITE_EACH_MAX])('writes %i messages in order', async count => {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-write-each-`)
  execFileSync('mkfifo', [`${directory}/pipe`])
  const fd = openSync(`${directory}/pipe`, 'r+')
  onTestFinished(() => {
    closeSync(fd)
    rmSync(directory, { recursive: true })
  })
  const messages = Array.from({ length: count }, (_, i) => Buffer.from(`message ${i};`))
  expect(await writeEachAsync(fd, messages)).toEqual(messages.map(({ length }) => length))
  const received = Buffer.alloc(65_536)
  expect(received.subarray(0, readSync(fd, received))).toEqual(Buffer.concat(messages))
})

test('reports the error of each write', async () => {
  const messages = [Buffer.from('a'), Buffer.from('b')]
  const full = openSync('/dev/full', 'w')
  onTestFinished(() => closeSync(full))
  expect(await writeEachAsync(full, messages)).toEqual([-Errno.ENOSPC, -Errno.ENOSPC])
  expect(await writeEachAsync(-1, messages)).toEqual([-Errno.EBADF, -Errno.EBADF])
})
