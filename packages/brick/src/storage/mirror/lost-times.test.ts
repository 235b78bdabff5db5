// A power failure has kept an overwrite, but not its times. The brick's clock runs ahead, so that the
// kernel's ctime of the test's own overwrite is as old as the one that a power failure leaves.
import * as fs from 'node:fs'
import { MdataFlag, systemClock } from '@ashlar/core'
import { TIMES_LOST_KEY } from '@ashlar/formats'
import { controlOf } from '@ashlar/host'
import * as sys from '@ashlar/sys'
import { good, scratchParent, SocketBrick, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { INCOMING_MARKER } from '../brick-move/protocol.ts'
import { brickStorage } from '../index.ts'
import { Custody } from '../posix/custody.ts'
import { takeSnapshot } from '../snapshot/coordinator.ts'
import { deleteSnapshot } from '../snapshot/layout.ts'
import { snapshotPath } from '../snapshot/protocol.ts'
import { cloneSnapshot, restoreSnapshot } from '../snapshot/restore.ts'
import { rebuildSnapshot } from '../snapshot-heal/rebuild.ts'

const WAIT_MS = 20_000
const AHEAD_S = 1000
const clock = {
  ...systemClock,
  wall: () => ({ sec: systemClock.wall().sec + AHEAD_S, nsec: 0 }),
}
let home: string
let root: string
let source: SocketBrick
const bricks: SocketBrick[] = []

const serve = (directory: string, options = {}) =>
  SocketBrick.start({ layers: [[brickStorage, { directory, ...options }]], env: { clock } })
const control = (brick: SocketBrick) => controlOf(brick.volume.graph, 'storage/posix')!
const lostAt = async ({ volume }: SocketBrick) =>
  Number(good(await volume.getxattr('/', TIMES_LOST_KEY)).dict.getString(TIMES_LOST_KEY))

beforeEach(async () => {
  home = fs.mkdtempSync(`${scratchParent()}/ashlar-lost-times-`)
  root = `${home}/source`
  fs.mkdirSync(root)
  source = await serve(root)
  await source.volume.write('/db', 'old')
})
afterEach(async () => {
  for (const brick of [source, ...bricks.splice(0)]) await brick.stop()
  fs.rmSync(home, { recursive: true })
})

/** Leaves other data under the file's old times. */
function loseCache(brick: string, data: string): void {
  const stat = new sys.Stat()
  sys.statat(sys.AT_FDCWD, `${brick}/db`, stat)
  fs.writeFileSync(`${brick}/db`, data, { flag: 'r+' })
  sys.utimensat(sys.AT_FDCWD, `${brick}/db`, stat)
  fs.writeFileSync(`${brick}/.glusterfs/running`, 'an earlier boot')
}

async function overwriteAndLosePower(): Promise<void> {
  await source.stop()
  loseCache(root, 'new')
  fs.rmSync(`${root}/.glusterfs/journal`, { recursive: true, force: true })
  await (await serve(root)).stop()
  // The kernel's clock has dated the loss. It also outlasts a clean restart.
  fs.utimesSync(`${root}/.glusterfs/last-loss`, 0, clock.wall().sec)
  source = await serve(root)
}

async function take() {
  const id = crypto.randomUUID()
  const bricks = [{ name: 'brick', set: 0, call: request => control(source).snapshot(request) }]
  const plan = { clock: systemClock, id, volumeId: id, drain: false, bricks, recycle: true }
  await takeSnapshot({ ...plan, hasQuorum: () => true })
  return id
}

test('a recycled snapshot has the data, and knows of the loss', async () => {
  const first = await take()
  // The record must be newer than the files, also on a file system with coarse times.
  const changedAt = (name: string) =>
    fs.statSync(`${snapshotPath(root, first)}/${name}`, { bigint: true }).ctimeNs
  await until('the next tick', WAIT_MS, () => {
    fs.chmodSync(`${snapshotPath(root, first)}/.glusterfs/snapshot.json`, 0o600)
    return changedAt('.glusterfs/snapshot.json') > changedAt('db')
  })
  deleteSnapshot(root, first, { keepAsSpare: true })
  expect(await lostAt(source)).toBe(0)
  await overwriteAndLosePower()
  const path = snapshotPath(root, await take())
  expect(fs.readFileSync(`${path}/db`, 'utf8')).toBe('new')
  bricks.push(await serve(path, { 'read-only': 'on' }))
  expect(await lostAt(bricks[0]!)).toBe(await lostAt(source))
})

test('the files of a clone and of a restored brick are no newer than the loss', async () => {
  await overwriteAndLosePower()
  await source.stop()
  fs.utimesSync(`${root}/.glusterfs/last-loss`, 0, systemClock.wall().sec - AHEAD_S)
  source = await serve(root)
  const job = { env: source.volume.env, brickPath: root, id: await take() }
  await source.stop()
  await cloneSnapshot({ ...job, target: `${home}/clone`, volumeId: crypto.randomUUID() })
  await restoreSnapshot(job)
  source = await serve(root)
  for (const path of [root, `${home}/clone`]) {
    const custody = new Custody(path, job.env.random, true)
    const birth = Math.floor(fs.statSync(`${path}/db`).birthtimeMs / 1000)
    expect(custody.isNewerThanLoss(birth)).toBe(false)
    expect(custody.isNewerThanLoss(birth + AHEAD_S)).toBe(true)
  }
})

test('a rebuilt snapshot has the data, although its neighbour has the same times', async () => {
  const brickPath = `${home}/new`
  fs.mkdirSync(brickPath)
  bricks.push(await serve(brickPath))
  const { top, ctx } = source.volume
  const fd = await source.volume.open('/db')
  const time = { flags: MdataFlag.MTIME | MdataFlag.CTIME, ...systemClock.wall() }
  good(await top.writev({ ...ctx, time }, { fd, data: Buffer.from('old'), offset: 0, flags: 0 }))
  fd.unref()
  const rebuild = async () => {
    const { env, top: holder } = source.volume
    const heal = {
      env,
      ctx,
      brickPath,
      id: await take(),
      brick: 'new',
      set: { bricks: ['source', 'new'] },
    }
    const holders = new Map([['source', holder]])
    await rebuildSnapshot({ ...heal, holders, onProgress() {} }, clock.wall().sec)
    return fs.readFileSync(`${snapshotPath(brickPath, heal.id)}/db`, 'utf8')
  }
  expect(await rebuild()).toBe('old')
  await overwriteAndLosePower()
  expect(await rebuild()).toBe('new')
})

let generation = 0
const request = (brick: SocketBrick, action, destination?) =>
  control(brick).move({ action, secret: 'secret', position: [0, ++generation], destination })

async function startTarget() {
  if (fs.mkdirSync(`${home}/target/.glusterfs`, { recursive: true }) !== undefined)
    fs.writeFileSync(`${home}/target/${INCOMING_MARKER}`, '{}')
  const target = await serve(`${home}/target`)
  bricks.push(target)
  await request(target, 'receive')
  return target
}

async function copyTo(target: SocketBrick) {
  await request(source, 'copy', {
    'remote-host': '127.0.0.1',
    'remote-port': `${target.address.port}`,
    'remote-subvolume': '/b',
  })
  const isComplete = async () => (await request(source, 'report')).state === 'complete'
  await until('the copy', WAIT_MS, isComplete)
}

test('a resumed move has the data, and knows of the loss', async () => {
  const target = await startTarget()
  await copyTo(target)
  await overwriteAndLosePower()
  await copyTo(target)
  const expected = await lostAt(source)
  await request(source, 'seal')
  expect(fs.readFileSync(`${home}/target/db`, 'utf8')).toBe('new')
  expect(await lostAt(target)).toBe(expected)
})

test('a resumed move repairs a destination that has lost its cache without a reboot', async () => {
  await copyTo(await startTarget())
  await source.stop()
  await bricks.pop()!.stop()
  loseCache(`${home}/target`, '\0\0\0')
  fs.rmSync(`${root}/.glusterfs/journal`, { recursive: true })
  source = await serve(root)
  await copyTo(await startTarget())
  await request(source, 'seal')
  expect(fs.readFileSync(`${home}/target/db`, 'utf8')).toBe('old')
})
