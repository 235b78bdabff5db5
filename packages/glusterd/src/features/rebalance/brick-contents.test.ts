import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { execFileSync } from 'node:child_process'
import { decodeName } from '@ashlar/core'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { leftoverFiles } from './brick-contents.ts'

let brick: string
beforeEach(() => {
  brick = fs.mkdtempSync(`${tmpdir()}/ashlar-contents-`)
  fs.mkdirSync(`${brick}/.glusterfs/ab/cd`, { recursive: true })
})
// Node cannot remove a tree whose paths exceed PATH_MAX.
afterEach(() => void execFileSync('rm', ['-r', brick]))

test('finds a file whose path is longer than PATH_MAX', async () => {
  const name = 'd'.repeat(250)
  fs.writeFileSync(`${brick}/${name}`, '')
  for (let depth = 0; depth < 20; depth++) {
    fs.mkdirSync(`${brick}/next`)
    fs.renameSync(`${brick}/${name}`, `${brick}/next/${name}`)
    fs.renameSync(`${brick}/next`, `${brick}/${name}`)
  }
  expect(await leftoverFiles([brick])).toEqual({ files: [`/${name}`.repeat(21)], more: false })
})

test.each([
  [20, false],
  [21, true],
])('lists 20 of %i files', async (count, more) => {
  for (let n = 0; n < count; n++) fs.writeFileSync(`${brick}/${n}`, '')
  expect(await leftoverFiles([brick])).toMatchObject({ files: { length: 20 }, more })
})

test('finds a file by its handle if it has no visible name', async () => {
  fs.writeFileSync(`${brick}/.glusterfs/ab/cd/abcd`, '')
  expect(await leftoverFiles([brick])).toEqual({ files: [], more: false })
  fs.linkSync(`${brick}/.glusterfs/ab/cd/abcd`, `${brick}/.glusterfs/hidden`)
  expect(await leftoverFiles([brick])).toEqual({ files: ['<gfid:abcd>'], more: false })
})

test('finds a file below names that are not UTF-8', async () => {
  const bytes = (path: string) => Buffer.from(path, 'latin1')
  fs.mkdirSync(bytes(`${brick}/caf\xe9`))
  fs.writeFileSync(bytes(`${brick}/caf\xe9/\xff`), '')
  expect((await leftoverFiles([brick])).files).toEqual([decodeName(bytes('/caf\xe9/\xff'))])
})

test('finds a deleted open file on request', async () => {
  const gfid = '5e4b2964-3832-4243-b0a4-aa8b0372371d'
  fs.mkdirSync(`${brick}/.glusterfs/unlink`)
  for (const name of [gfid, '.custody']) fs.writeFileSync(`${brick}/.glusterfs/unlink/${name}`, 'x')
  expect((await leftoverFiles([brick])).files).toEqual([])
  expect((await leftoverFiles([brick], true)).files).toEqual([`<gfid:${gfid}> (deleted, but open)`])
})
