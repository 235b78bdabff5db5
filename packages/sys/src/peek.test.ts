import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { peekPipe } from './peek.ts'

test('a peek neither waits for data nor takes it', () => {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-peek-`)
  execFileSync('mkfifo', [`${directory}/pipe`])
  const [pipe, other] = [openSync(`${directory}/pipe`, 'r+'), openSync('/dev/zero', 'r')]
  onTestFinished(() => {
    for (const fd of [pipe, other]) closeSync(fd)
    rmSync(directory, { recursive: true })
  })
  expect([peekPipe(pipe, 4).length, peekPipe(other, 4).length]).toEqual([0, 0])
  writeSync(pipe, 'no\nmore')
  expect(peekPipe(pipe, 4).toString()).toBe('no\nm')
  expect(readSync(pipe, Buffer.alloc(16))).toBe(7)
})
