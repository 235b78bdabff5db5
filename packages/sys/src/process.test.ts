import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { openFilesMax, raiseOpenFilesMax, umask } from './index.ts'

test('the number of descriptors is raised as far as it may be', () => {
  const before = openFilesMax()
  expect(raiseOpenFilesMax(1)).toBe(before)
  expect(raiseOpenFilesMax(before)).toBe(before)
  const raised = raiseOpenFilesMax(before + 1)
  expect(raised).toBeGreaterThanOrEqual(before)
  const [, soft] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
  expect(raised).toBe(Number(soft))
})

test('umask', () => {
  const mask = umask(0o027)
  expect(umask(mask)).toBe(0o027)
})
