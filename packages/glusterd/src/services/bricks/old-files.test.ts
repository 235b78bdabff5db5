import * as fs from 'node:fs'
import { join } from 'node:path'
import { silentLog } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { scratchParent, until } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { inspectDirectory, own, restoreDirectory } from '../../system/brick-directory.ts'
import { OfflineBricks } from './offline-bricks.ts'
import { hasOldFiles, oldFilesDirectory, putBack, setAside } from './old-files.ts'

const BLAME = own('trusted.afr.gv0-client-0')

let base: string
let brick: string
let aside: string

beforeEach(() => {
  base = fs.mkdtempSync(join(scratchParent(), 'old-files-'))
  brick = join(base, 'brick')
  aside = oldFilesDirectory(brick, new Date(0))
  fs.mkdirSync(join(brick, '.glusterfs/indices'), { recursive: true })
  fs.writeFileSync(join(brick, 'file'), 'old')
  fs.writeFileSync(Buffer.concat([Buffer.from(`${brick}/`), Buffer.from([0xff])]), '')
  sys.lsetxattr(brick, BLAME, Buffer.alloc(12, 1))
})
afterEach(() => fs.rmSync(base, { recursive: true }))

function stateOf(path: string): unknown {
  const names = ['', '.glusterfs'].map(each => fs.readdirSync(join(path, each), 'latin1').sort())
  return [names, sys.lgetxattr(path, BLAME)]
}

describe('old files', () => {
  it('are set aside with their handles, indices and the changelog of the root', async () => {
    const before = stateOf(brick)
    expect(hasOldFiles(brick)).toBe(true)
    await setAside(brick, aside)
    expect(hasOldFiles(brick)).toBe(false)
    expect(stateOf(aside)).toEqual(before)
  })

  it('do not include the snapshots', async () => {
    fs.mkdirSync(join(brick, '.glusterfs/snapshots/id'), { recursive: true })
    await setAside(brick, aside)
    expect(hasOldFiles(brick)).toBe(false)
    await putBack(brick, aside, false)
    expect(fs.readdirSync(join(brick, '.glusterfs/snapshots'))).toEqual(['id'])
    expect(fs.readFileSync(join(brick, 'file'), 'utf8')).toBe('old')
  })

  it('do not include an empty lost+found, but a changelog alone', () => {
    const empty = join(base, 'empty')
    fs.mkdirSync(join(empty, 'lost+found'), { recursive: true })
    expect(hasOldFiles(empty)).toBe(false)
    sys.lsetxattr(empty, BLAME, Buffer.alloc(12))
    expect(hasOldFiles(empty)).toBe(true)
  })

  it('return after an undone command, also if the brick had started', async () => {
    const before = stateOf(brick)
    await setAside(brick, aside)
    fs.mkdirSync(join(brick, '.glusterfs/indices/xattrop'), { recursive: true })
    await putBack(brick, aside, false)
    expect(stateOf(brick)).toEqual(before)
  })

  it('return after a crash in the middle of the move', async () => {
    const before = stateOf(brick)
    await setAside(brick, aside)
    fs.renameSync(join(aside, 'file'), join(brick, 'file'))
    fs.renameSync(aside, `${aside}.partial`)
    await putBack(brick, aside, true)
    expect(stateOf(brick)).toEqual(before)
  })

  it('stay aside once the brick has started for its volume', async () => {
    await setAside(brick, aside)
    fs.mkdirSync(join(brick, '.glusterfs/indices'))
    await putBack(brick, aside, true)
    expect(fs.readdirSync(brick)).toEqual(['.glusterfs'])
  })

  it('are not deleted with the handles of an unused directory', async () => {
    const before = { ...inspectDirectory(brick), hadHandles: false }
    await setAside(brick, aside)
    expect(() => restoreDirectory(brick, before)).toThrow(/ENOTEMPTY/)
    expect(fs.readFileSync(join(aside, 'file'), 'utf8')).toBe('old')
  })
})

describe('the directory of an offline brick', () => {
  const open = (): OfflineBricks => new OfflineBricks(join(base, 'offline.json'), silentLog)
  const isUnchanged = (offline: OfflineBricks) => offline.isUnchanged(brick, () => false)

  function stopped(): OfflineBricks {
    const offline = open()
    const fd = fs.openSync(brick, 'r')
    sys.flock(fd, sys.LOCK_EX)
    offline.follow([brick])
    fs.closeSync(fd)
    offline.follow([brick])
    return offline
  }

  it('is recognized, also after a restart, until the brick is online again', async () => {
    const offline = stopped()
    expect(await isUnchanged(open())).toBe(true)
    offline.follow([])
    expect(await isUnchanged(open())).toBe(false)
  })

  it('is not recognized if no process was serving it', async () => {
    const offline = open()
    offline.follow([brick])
    offline.follow([brick])
    expect(await isUnchanged(offline)).toBe(false)
  })

  it('is not recognized after a copy has taken its place', async () => {
    const offline = stopped()
    fs.renameSync(brick, join(base, 'original'))
    fs.mkdirSync(join(brick, '.glusterfs'), { recursive: true })
    expect(await isUnchanged(offline)).toBe(false)
  })

  it.each(['', 'directory/file'])('is not recognized after a restore of /%s', async name => {
    fs.mkdirSync(join(brick, 'directory'))
    fs.writeFileSync(join(brick, 'directory/file'), 'new')
    const offline = stopped()
    await until('the ctime has advanced', 1000, async () => {
      fs.utimesSync(join(brick, name), 0, 0)
      return !(await isUnchanged(offline))
    })
    expect(await isUnchanged(open())).toBe(false)
  })

  it('is not recognized if the time to check its tree is up', async () => {
    expect(await stopped().isUnchanged(brick, () => true)).toBe(false)
  })
})
