/** Clients keep removing linkto files while a commit scans the bricks. */

import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test, vi } from 'vitest'
import { leftoverFiles } from './brick-contents.ts'

const removal = vi.hoisted(() => ({ isDue: false }))

vi.mock('node:fs/promises', async original => {
  const real = await original()
  const lstat = path => real.lstat(path).finally(() => removal.isDue && real.unlink(path))
  return { ...real, lstat }
})

test.each([
  [false, ['<gfid:abcd>']],
  [true, []],
])('a file with the linkto mode is removed after its stat: %s', async (isDue, files) => {
  const brick = fs.mkdtempSync(`${tmpdir()}/ashlar-contents-`)
  onTestFinished(() => fs.rmSync(brick, { recursive: true }))
  const handle = `${brick}/.glusterfs/ab/cd/abcd`
  fs.mkdirSync(`${brick}/.glusterfs/ab/cd`, { recursive: true })
  fs.writeFileSync(handle, '', { mode: 0o1000 })
  fs.linkSync(handle, `${brick}/.glusterfs/hidden`)
  removal.isDue = isDue
  expect((await leftoverFiles([brick])).files).toEqual(files)
})
