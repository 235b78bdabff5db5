import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { Log } from '@ashlar/core'
import { scratchParent } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import * as z from 'zod/mini'
import { StateFile } from './state-file.ts'

const file = new StateFile('state.json', z.object({ counts: z.array(z.int()) }))
let root: string
beforeEach(() => void (root = mkdtempSync(`${scratchParent()}/ashlar-state-`)))
afterEach(() => rmSync(root, { recursive: true }))

test('a state is stored with its version, and one without a version is read', () => {
  expect(file.read(root)).toBeUndefined()
  file.write(root, { counts: [1] }, true)
  expect(file.read(root)).toEqual({ counts: [1] })
  expect(file.print({ counts: [] })).toBe('{"version":1,"counts":[]}\n')
  expect(file.parse('{"counts":[2]}')).toEqual({ counts: [2] })
})

test.each([
  ['', 'is damaged: it is empty'],
  ['{"counts":[', 'is damaged: it is not JSON'],
  ['null', 'is damaged: the content is invalid'],
  ['{"counts":[1,"2"]}', 'is damaged: counts.1 is invalid'],
  ['{"version":2,"counts":[]}', 'has version 2; this release reads 1'],
])('the file %j gets an error that names the cause', (text, cause) => {
  writeFileSync(file.path(root), text)
  expect(() => file.read(root)).toThrow(`state.json ${cause}`)
  const error = vi.fn()
  expect(file.readIfUsable(root, { error } as unknown as Log)).toBeUndefined()
  expect(error.mock.calls[0]![1]).toEqual({ path: file.path(root), reason: `state.json ${cause}` })
})

test('a file that cannot be read does not count as absent', () => {
  mkdirSync(file.path(root))
  expect(() => file.read(root)).toThrow('EISDIR')
})
