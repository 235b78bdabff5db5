import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lastLogLines } from './log-tail.ts'

test('returns the end of a log, and of no other file', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'log-tail-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const at = (name: string) => join(directory, name)
  expect((await lastLogLines(at('brick.log'), 2)).lines).toEqual([])
  writeFileSync(at('brick.log'), `${'old\n'.repeat(50_000)}one\ntwo\n`)
  expect((await lastLogLines(at('brick.log'), 2)).lines).toEqual(['one', 'two'])
  writeFileSync(at('other'), 'text')
  symlinkSync(at('other'), at('link.log'))
  for (const name of ['other', 'link.log'])
    await expect(lastLogLines(at(name), 2)).rejects.toThrow('is not named *.log')
})
