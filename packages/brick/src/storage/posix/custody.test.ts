import { closeSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { systemRandom } from '@ashlar/core'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Custody } from './custody.ts'
import { openBrick } from './setup.ts'

let root
beforeEach(() => {
  root = mkdtempSync(`${tmpdir()}/ashlar-custody-`)
})
afterEach(() => rmSync(root, { recursive: true }))

const setUp = () => closeSync(openBrick(root, undefined).rootFd)
function start() {
  setUp()
  return new Custody(root, systemRandom()).announcedLoss
}

it('a new brick announces one loss, even if its first process died after the set-up', () => {
  setUp()
  const loss = start()
  expect(loss).not.toBe('')
  expect(start()).toBe(loss)
})

it('a brick stays new until it can record that it is', () => {
  mkdirSync(`${root}/.glusterfs/origin`, { recursive: true })
  expect(start).toThrow('origin cannot be created')
  expect(existsSync(`${root}/.glusterfs/00`)).toBe(false)
})

it('a brick of an earlier release announces no loss', () => {
  mkdirSync(`${root}/.glusterfs/00`, { recursive: true })
  expect(start()).toBe('')
})
