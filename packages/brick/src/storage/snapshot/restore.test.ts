// The functions on stopped bricks. A "kill" makes a system call and all later ones throw.
import * as fs from 'node:fs'
import {
  type Env,
  gfidText,
  ROOT_GFID,
  SetAttr,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import { brickContents, good, scratchParent, sized, SocketBrick } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { worm } from '../../features/worm/index.ts'
import { brickStorage } from '../index.ts'
import { Journal } from '../journal/journal.ts'
import type { Brick } from '../posix/brick.ts'
import { Custody } from '../posix/custody.ts'
import { readCheckpoint, writeCheckpoint } from '../quota/checkpoint.ts'
import { noUsage } from '../quota/protocol.ts'
import { entryFates } from '../state-table.ts'
import { takeSnapshot } from './coordinator.ts'
import { markForEmptyBricks } from './empty-bricks.ts'
import { listSnapshots } from './layout.ts'
import { cloneSnapshot, emptyBrick, restoreSnapshot } from './restore.ts'
import { findRetainedFile } from './retention.ts'

const life = vi.hoisted(() => ({ calls: Number.POSITIVE_INFINITY }))
vi.mock('@ashlar/sys', async original => {
  const sys = await original<Record<string, (...args: unknown[]) => unknown>>()
  const changing =
    'renameat2 unlinkat linkat symlinkat mknodat ftruncate truncate lsetxattr setxattrat copyFileRangeAsync syncfsAsync'
  const mortal = changing.split(' ').map(name => [
    name,
    (...args: unknown[]) => {
      if (life.calls-- <= 0) throw new Error('killed')
      return sys[name]!(...args)
    },
  ])
  return { ...sys, ...Object.fromEntries(mortal) }
})

const env = { clock: systemClock, random: systemRandom(), log: silentLog } as Env
const id = crypto.randomUUID()
let home: string
let brickPath: string

const serve = (directory = brickPath, ...layers) =>
  SocketBrick.start({ layers: [[brickStorage, { directory }], ...layers] })

/** A stopped brick that differs from its snapshot in every way. Returns the snapshot's contents. */
async function changedBrick(): Promise<unknown> {
  const brick = await serve()
  const { volume } = brick
  for (const path of ['/a', '/a/b', '/a/b/c', '/gone']) good(await volume.mkdir(path))
  for (const path of ['/a/b/c/deep', '/gone/file', '/changed']) await volume.write(path, path)
  good(await volume.link('/changed', '/a/link'))
  good(await volume.symlink('/symlink', 'target'))
  const call = request => controlOf(volume.graph, 'storage/posix')!.snapshot(request)
  const bricks = [{ name: 'brick', set: 0, call }]
  await takeSnapshot({
    clock: systemClock,
    id,
    volumeId: id,
    drain: false,
    bricks,
    hasQuorum: () => true,
  })
  const contents = brickContents(brickPath)
  good(await volume.rename('/a/b', '/b'))
  good(await volume.rename('/a', '/b/c/a'))
  good(await volume.rmdir('/gone', 1))
  good(await volume.unlink('/symlink'))
  good(await volume.mkdir('/symlink'))
  await volume.write('/symlink/new', 'new')
  good(await volume.rename('/b', '/symlink/b'))
  const fd = await volume.open('/changed')
  good(await volume.writeFd(fd, 'other data, and more of it'))
  fd.unref()
  await brick.stop()
  return contents
}

/** Returns false if `work` was killed. */
async function survives(calls: number, work: () => Promise<unknown>): Promise<boolean> {
  life.calls = calls
  const error = await work().then(() => undefined, String)
  life.calls = Number.POSITIVE_INFINITY
  if (error !== undefined) expect(error).toContain('killed')
  return error === undefined
}

beforeEach(() => {
  home = fs.mkdtempSync(`${scratchParent()}/ashlar-restore-`)
  brickPath = `${home}/brick`
  fs.mkdirSync(brickPath)
})
afterEach(() => fs.rmSync(home, { recursive: true }))

test('a restore that is killed at any step keeps the brick from starting, and resumes', async () => {
  let kills = 0
  for (let calls = 0, done = false; !done; calls += sized(11, 1)) {
    brickPath = `${home}/${calls}`
    fs.mkdirSync(brickPath)
    const contents = await changedBrick()
    const restore = () => restoreSnapshot({ env, brickPath, id })
    done = await survives(calls, restore)
    if (listSnapshots(brickPath).isRestoring) {
      kills += 1
      await expect(serve()).rejects.toThrow('restore or clone has not finished')
      await restore()
    }
    expect(brickContents(brickPath), `killed after ${calls} calls`).toEqual(contents)
    expect(fs.readdirSync(`${brickPath}/.glusterfs`).join()).not.toMatch(/incoming|restoring/)
    expect(fs.readdirSync(`${brickPath}/.glusterfs/landfill`)).toEqual([])
    expect(listSnapshots(brickPath).snapshots).toEqual([id])
  }
  expect(kills).toBeGreaterThan(4)
}, 600_000)

test('a clone that is killed at any step resumes, and is never overwritten afterwards', async () => {
  const contents = await changedBrick()
  const job = { env, brickPath, id, volumeId: crypto.randomUUID(), target: '' }
  for (let calls = 0, done = false; !done; calls += sized(23, 1)) {
    job.target = `${home}/clones/${calls}`
    done = await survives(calls, () => cloneSnapshot(job))
    await cloneSnapshot(job)
    expect(brickContents(job.target), `killed after ${calls} calls`).toEqual(contents)
  }
  fs.writeFileSync(`${job.target}/changed`, 'in use')
  await cloneSnapshot(job)
  await expect(cloneSnapshot({ ...job, volumeId: crypto.randomUUID() })).rejects.toThrow(
    'not empty',
  )
  expect(fs.readFileSync(`${job.target}/changed`, 'utf8')).toBe('in use')
}, 600_000)

test('a restore invalidates the journal cursors and the quota counts, but not the limits', async () => {
  await changedBrick()
  const tree = { root: brickPath, custody: new Custody(brickPath, env.random) } as Brick
  const journal = new Journal(env, brickPath, tree.custody)
  journal.subscribe('consumer')
  journal.close()
  const gfid = gfidText(ROOT_GFID)
  const limits = [
    { gfid, kind: 'bytes', serial: 1, limit: { hard: 9, softPercent: null } } as const,
  ]
  const account = { gfid, limits, usage: noUsage(), elsewhere: noUsage(), exact: true }
  writeCheckpoint(tree, { settings: { version: 1, sets: 1, scale: 1 }, accounts: [account] }, true)
  await restoreSnapshot({ env, brickPath, id })
  const custody = new Custody(brickPath, env.random)
  expect(custody.id).not.toBe(tree.custody.id)
  expect(new Journal(env, brickPath, custody).cursor('consumer')).toBeUndefined()
  expect(readCheckpoint({ root: brickPath, custody, self: { env } } as Brick)).toMatchObject({
    foreign: false,
    accounts: [{ ...account, exact: false }],
  })
})

test('a restore of a missing snapshot changes nothing', async () => {
  await expect(restoreSnapshot({ env, brickPath, id })).rejects.toThrow(
    'does not have the snapshot',
  )
  expect(fs.readdirSync(brickPath)).toEqual([])
})

test('an emptied brick keeps only its snapshots, and the others blame it', async () => {
  await changedBrick()
  const empty = { kind: 'replicate', children: ['gv0-client-2'] } as const
  await markForEmptyBricks(env, brickPath, empty)
  await markForEmptyBricks(env, brickPath, empty)
  expect(JSON.stringify(brickContents(brickPath)[''])).toContain(
    `gv0-client-2","${'00000001'.repeat(3)}`,
  )
  expect(fs.readdirSync(`${brickPath}/.glusterfs/indices/xattrop`)).toContain(gfidText(ROOT_GFID))
  await emptyBrick(env, brickPath)
  expect(fs.readdirSync(brickPath)).toEqual(['.glusterfs'])
  expect(fs.readdirSync(`${brickPath}/.glusterfs`)).toEqual(['snapshots'])
  expect(JSON.stringify(brickContents(brickPath))).not.toContain('afr')
  await (await serve()).stop()
})

test('finds the files that WORM retains, or would commit at their next use', async () => {
  const brick = await serve(brickPath, [worm, { 'worm-file-level': 'on' }])
  const at = (seconds: number): Env => ({
    ...env,
    clock: { ...systemClock, wall: () => ({ sec: systemClock.wall().sec + seconds, nsec: 0 }) },
  })
  await brick.volume.write('/file', 'data')
  const onProgress = vi.fn()
  expect(await findRetainedFile(env, brickPath, 180, onProgress)).toBeUndefined()
  expect(onProgress).toHaveBeenCalled()
  expect(await findRetainedFile(at(200), brickPath, 180)).toBe('/file')
  good(await brick.volume.setattr('/file', SetAttr.MODE, { mode: 0o444 }))
  await brick.stop()
  expect(await findRetainedFile(env, brickPath)).toBe('/file')
  expect(await findRetainedFile(at(200), brickPath, 180)).toBeUndefined()
})

test('a restore keeps the entries that the table of state keeps, and no others', async () => {
  await changedBrick()
  const state = `${brickPath}/.glusterfs`
  expect(fs.readdirSync(state).filter(name => entryFates(name) === undefined)).toEqual([])
  const names = ['bitrot', 'history', 'indices', 'journal', 'old-files', 'set-aside', 'unknown']
  for (const name of names) fs.mkdirSync(`${state}/${name}/trace`, { recursive: true })
  const left = () => names.filter(name => fs.existsSync(`${state}/${name}/trace`))
  await restoreSnapshot({ env, brickPath, id })
  expect(left()).toEqual(['bitrot', 'old-files', 'set-aside'])
  await emptyBrick(env, brickPath)
  expect(left()).toEqual(['old-files', 'set-aside'])
})

// A power failure can bring back the handle of a deleted file, and a btrfs snapshot keeps it.
test('a restore leaves no emptied file behind a handle that has no entry', async () => {
  const contents = await changedBrick()
  const handles = '.glusterfs/ab/cd'
  const orphan = `${handles}/abcd${crypto.randomUUID().slice(4)}`
  for (const root of [brickPath, `${brickPath}/.glusterfs/snapshots/${id}`]) {
    fs.mkdirSync(`${root}/${handles}`, { recursive: true })
    fs.writeFileSync(`${root}/${orphan}`, 'deleted')
  }
  await restoreSnapshot({ env, brickPath, id })
  expect(fs.existsSync(`${brickPath}/${orphan}`)).toBe(false)
  expect(brickContents(brickPath)).toEqual(contents)
})
