import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import type { Brick } from '../../model/volume/volume.ts'
import { mountDirectory } from '../../system/brick-directory.ts'
import { requireNewDisk } from './new-disk.ts'

test('a new disk is empty, and mounted where the old one was', () => {
  const disk = mkdtempSync(`${tmpdir()}/ashlar-disk-`)
  onTestFinished(() => rmSync(disk, { recursive: true }))
  const check =
    (below: string, root = '/proc') =>
    () =>
      requireNewDisk({ hostname: 'h', path: `${disk}/b`, mountDirectory: below } as Brick, root)
  const same = `${mountDirectory(disk)}/b`
  expect(check(same)).not.toThrow()
  expect(check('/b')).toThrow('No disk is mounted')
  expect(check(same, disk)).toThrow('root partition')
  mkdirSync(`${disk}/b/lost+found`, { recursive: true })
  expect(check(same)).not.toThrow()
  mkdirSync(`${disk}/b/data`)
  expect(check(same)).toThrow('not empty')
})
