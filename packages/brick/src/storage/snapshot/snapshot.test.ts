// One brick on a real directory. The long run adds XFS and btrfs on loop devices.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import {
  Dict,
  type Env,
  ROOT_CTX,
  silentLog,
  systemClock,
  systemRandom,
  Xattrop,
} from '@ashlar/core'
import { decodePage, encodeDelta, PAGE_BYTES, UNDO_KEY } from '@ashlar/formats'
import { controlOf } from '@ashlar/host'
import * as sys from '@ashlar/sys'
import {
  brickContents,
  FakeClock,
  good,
  longCases,
  loopDisk,
  programObstacle,
  randomChange,
  rootSkipReason,
  scratchParent,
  SeededRandom,
  sized,
  skipReason,
  SocketBrick,
  until,
} from '@ashlar/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { index } from '../../features/index/index.ts'
import { brickStorage } from '../index.ts'
import { openTree, VOLUME_ID_KEY } from '../posix/setup.ts'
import { takeSnapshot } from './coordinator.ts'
import { measureHeldSpace } from './held-space.ts'
import { createBrickDirectory, deleteSnapshot, listSnapshots, purgeSnapshots } from './layout.ts'
import { HOLD_MS_MAX, snapshotPath } from './protocol.ts'
import { cloneSnapshot, restoreSnapshot } from './restore.ts'
import { estimateSnapshot, measureSnapshot } from './space.ts'

const WAIT_MS = 20_000
const MiB = 1024 * 1024
const env = { clock: systemClock, random: systemRandom(), log: silentLog } as Env
const VOLUME_ID = crypto.randomUUID()
const METHODS = { xfs: 'reflink', btrfs: 'btrfs' } as const

let parent: string
let home: string
let root: string
let brick: SocketBrick
let id: string

async function serve(options = {}, clock = systemClock): Promise<void> {
  const watched = {
    'index-base': `${root}/.glusterfs/indices`,
    'xattrop-pending-watchlist': 'trusted.afr.gv0-',
  }
  brick = await SocketBrick.start({
    layers: [
      [brickStorage, { directory: root, ...options }],
      [index, watched],
    ],
    env: { clock },
  })
}

const call = request => controlOf(brick.volume.graph, 'storage/posix')!.snapshot(request)
const send = (action, more = {}) => call({ action, id, volumeId: VOLUME_ID, ...more })
const reaches = (phase: string) =>
  until(phase, WAIT_MS, async () => {
    const report = await send('report')
    if (report.phase === phase) return report
    throw new Error(JSON.stringify(report))
  })

/** Returns what the brick held at the cut. */
async function take(more = {}): Promise<unknown> {
  let atCut: unknown
  id = crypto.randomUUID()
  const watched = async request => {
    const report = await call(request)
    if (request.action === 'cut') atCut = brickContents(root)
    return report
  }
  const bricks = [{ name: 'brick', set: 0, call: watched }]
  const plan = { clock: systemClock, id, volumeId: VOLUME_ID, drain: false, bricks, ...more }
  await takeSnapshot({ ...plan, hasQuorum: () => true })
  return atCut
}

async function write(path: string, text: string, offset = 0): Promise<void> {
  const fd = await brick.volume.open(path)
  good(await brick.volume.writeFd(fd, text, offset))
  fd.unref()
}

function volumeIdOf(path: string): string {
  const tree = openTree(path)
  const value = tree.xattrs.get(path, VOLUME_ID_KEY)
  tree.close()
  return typeof value === 'number' ? 'none' : value.toString('hex')
}

const expectNothingLeft = () =>
  until('the purge', WAIT_MS, () => {
    expect(listSnapshots(root)).toMatchObject({ snapshots: [], incomplete: [], hasDeleted: false })
    return !fs.existsSync(`${root}/.glusterfs/journal`)
  })

function withBrick(): void {
  beforeEach(async () => {
    home = fs.mkdtempSync(`${parent}/ashlar-snapshot-`)
    root = `${home}/brick`
    id = crypto.randomUUID()
    createBrickDirectory(root)
    await serve()
  })
  afterEach(async () => {
    await brick.stop()
    fs.rmSync(home, { recursive: true })
  })
}

const lacksDisks = (): boolean =>
  (rootSkipReason('loop devices') ??
    skipReason('loop devices', programObstacle('mkfs.xfs', 'mkfs.btrfs'))) !== undefined

describe.each(['scratch', ...longCases('xfs', 'btrfs').filter(() => !lacksDisks())])(
  'a snapshot on %s',
  type => {
    let disk: ReturnType<typeof loopDisk> | undefined
    beforeAll(() => {
      disk = type === 'scratch' ? undefined : loopDisk(type as 'xfs', 1024 * MiB)
      parent = disk?.path ?? scratchParent()
    })
    afterAll(() => disk?.remove())
    withBrick()

    test.each(Array.from({ length: sized(1, 6) }, (_, n) => n + 1))(
      'equals the brick at the cut, and can be cloned and restored (seed %i)',
      async seed => {
        let writing = true
        let changes = 0
        const writers = [0, 1, 2].map(async n => {
          for (const rng = new SeededRandom(seed, `writer ${n}`); writing; changes++) {
            await randomChange(brick.volume, rng)
            await setImmediate()
          }
        })
        let atCut: unknown
        for (const recycle of [false, true, true]) {
          const before = changes
          await until('changes', WAIT_MS, () => changes > before + 400)
          deleteSnapshot(root, id, { keepAsSpare: true })
          atCut = await take({ recycle })
          expect(brickContents(snapshotPath(root, id))).toEqual(atCut)
        }
        const before = changes
        await until('changes', WAIT_MS, () => changes > before + 400)
        writing = false
        await Promise.all(writers)
        expect(listSnapshots(root)).toMatchObject({ snapshots: [id], hasSpare: false })
        expect(volumeIdOf(snapshotPath(root, id))).toBe(VOLUME_ID.replaceAll('-', ''))
        const inside = fs.readdirSync(`${snapshotPath(root, id)}/.glusterfs`)
        expect(inside.join()).not.toMatch(/journal|snapshots|incoming|running/)

        const clone = { env, brickPath: root, id, target: `${home}/clone`, volumeId: id }
        await cloneSnapshot(clone)
        expect(brickContents(clone.target)).toEqual(atCut)
        expect(volumeIdOf(clone.target)).toBe(id.replaceAll('-', ''))
        await brick.stop()
        expect(brickContents(root)).not.toEqual(atCut)
        await restoreSnapshot({ env, brickPath: root, id })
        expect(brickContents(root)).toEqual(atCut)
        expect(volumeIdOf(root)).toBe('none')
        deleteSnapshot(root, id)
        await purgeSnapshots(root)
        await expectNothingLeft()
        expect(brickContents(root)).toEqual(atCut)
        expect(brickContents(clone.target)).toEqual(atCut)
      },
    )

    test('keeps the deferred data of files that are changed right after the release', async () => {
      const { volume } = brick
      const names = ['written', 'truncated', 'removed', 'replaced', 'small', 'tree/file']
      await send('prepare')
      await reaches('ready')
      good(await volume.mkdir('/tree'))
      for (const name of names)
        await volume.write(`/${name}`, name.repeat(name === 'small' ? 9 : 200_000))
      const [fd, written] = [await volume.open('/truncated'), await volume.open('/written')]
      await send('hold')
      await send('cut')
      const atCut = brickContents(root)
      const held = [
        volume.writeFd(written, 'new', 700_000),
        volume.top.ftruncate(ROOT_CTX, { fd, offset: 5 }),
        volume.unlink('/removed'),
        volume.rename('/small', '/replaced'),
        volume.rmdir('/tree', 1),
      ]
      expect(await volume.read('/small')).toBe('small'.repeat(9))
      await setImmediate()
      expect(brickContents(root)).toEqual(atCut)
      await send('release')
      for (const reply of await Promise.all(held)) good(reply)
      for (const each of [fd, written]) each.unref()
      await reaches('done')
      expect(brickContents(snapshotPath(root, id))).toEqual(atCut)
    })

    test('reports its method and the space that it holds', async () => {
      await brick.volume.write('/file', 'x'.repeat(8 * MiB))
      const estimate = await estimateSnapshot(root)
      await take()
      const { method } = await send('report')
      expect(method).toBe(METHODS[type] ?? estimate.method)
      const held = async () => Math.round((await measureSnapshot(root, id))!.bytes / MiB)
      expect(Math.round(estimate.bytes / MiB)).toBe(method === 'copy' ? 8 : 0)
      expect(await held()).toBe(method === 'copy' ? 8 : 0)
      await write('/file', 'y'.repeat(8 * MiB))
      execFileSync('sync', ['-f', home])
      expect(await held()).toBe(8)
      expect(await measureSnapshot(root, VOLUME_ID)).toBeUndefined()
    })

    test('holds deleted and overwritten data together with the other snapshots that have it', async () => {
      const ids: string[] = []
      const snapshot = async () => {
        await take()
        ids.push(id)
      }
      await brick.volume.write('/kept', 'k'.repeat(2 * MiB))
      await snapshot()
      await brick.volume.write('/export', 'x'.repeat(8 * MiB))
      await snapshot()
      await snapshot()
      const { method } = await send('report')
      good(await brick.volume.unlink('/export'))
      await write('/kept', 'y'.repeat(2 * MiB))
      execFileSync('sync', ['-f', home])
      const held = await measureHeldSpace(systemClock, { brickPath: root, ids, budgetMs: WAIT_MS })
      const spans = held.spans
        .map(({ first, last, bytes }) => `${first}-${last}: ${Math.round(bytes / MiB)}`)
        .filter(text => !text.endsWith(' 0'))
      expect([held.exact, ...spans.sort()]).toEqual(
        method === 'copy' ? [true, '0-0: 2', '1-1: 10', '2-2: 10'] : [true, '0-2: 2', '1-2: 8'],
      )
      const hurried = await measureHeldSpace(systemClock, { brickPath: root, ids, budgetMs: 0 })
      expect(hurried.exact).toBe(false)
    })

    test('has the heal indices of the cut', async () => {
      const { volume } = brick
      const blame = async (path: string, count: number) => {
        const counters = Buffer.alloc(12)
        counters.writeInt32BE(count)
        const dict = new Dict().setBytes('trusted.afr.gv0-client-1', counters)
        good(
          await volume.top.xattrop(ROOT_CTX, {
            loc: await volume.loc(path),
            op: Xattrop.ADD_ARRAY,
            dict,
          }),
        )
      }
      const listed = (path: string) =>
        fs
          .readdirSync(`${path}/.glusterfs/indices/xattrop`)
          .filter(name => name.length === 36)
          .sort()
      for (const name of ['early', 'healed', 'late', 'after']) await volume.write(`/${name}`, '')
      await blame('/early', 1)
      await blame('/healed', 1)
      await send('prepare')
      await reaches('ready')
      await blame('/healed', -1)
      await blame('/late', 1)
      const atCut = listed(root)
      for (const action of ['hold', 'cut', 'release']) await send(action)
      await blame('/after', 1)
      await reaches('done')
      expect(atCut).toHaveLength(2)
      expect(listed(snapshotPath(root, id))).toEqual(atCut)
    })

    test('has the undo log of an interrupted write, and so has its clone', async () => {
      const { volume } = brick
      const { fd } = await volume.create('/f')
      good(await volume.writeFd(fd, 'a'.repeat(512)))
      const dict = encodeDelta({ dirty: [1, 1] })
      good(await volume.top.fxattrop(volume.ctx, { fd, op: Xattrop.ADD_ARRAY64, dict }))
      good(await volume.writeFd(fd, 'b'.repeat(512)))
      fd.unref()
      await take()
      await cloneSnapshot({ env, brickPath: root, id, target: `${home}/clone`, volumeId: id })
      await brick.stop()
      root = `${home}/clone`
      await serve()
      const args = { fd: await brick.volume.open('/f'), offset: 0, size: PAGE_BYTES, flags: 0 }
      const xdata = new Dict().setInt(UNDO_KEY, 1)
      const { data } = good(await brick.volume.top.readv(volume.ctx, { ...args, xdata }))
      expect(decodePage(data)?.records).toMatchObject([{ previous: Buffer.alloc(512, 'a') }])
    })

    test('fails instead of taking the brick below its reserve', async () => {
      await brick.stop()
      await serve({ reserve: '1000TB' })
      await expect(take()).rejects.toThrow(/brick: not enough space .* storage.reserve/)
      await expectNothingLeft()
    })
  },
)

describe('a brick', () => {
  beforeAll(() => void (parent = scratchParent()))
  withBrick()

  test('copies only the files of a spare tree that have changed on either side', async () => {
    await brick.stop()
    // A file that is younger than the clock's margin would always be copied again.
    const later = () => ({ ...systemClock.wall(), sec: systemClock.wall().sec + 3 })
    await serve({}, { ...systemClock, wall: later })
    for (const name of ['same', 'changed', 'healed']) await brick.volume.write(`/${name}`, name)
    await take()
    const old = snapshotPath(root, id)
    // The record must be newer than the files, also on a file system with coarse times.
    const changedAt = (path: string) => fs.statSync(path, { bigint: true }).ctimeNs
    await until('the next tick', WAIT_MS, () => {
      fs.chmodSync(`${old}/.glusterfs/snapshot.json`, 0o600)
      return changedAt(`${old}/.glusterfs/snapshot.json`) > changedAt(`${old}/same`)
    })
    const same = changedAt(`${old}/same`)
    const stat = new sys.Stat()
    sys.statat(sys.AT_FDCWD, `${old}/healed`, stat)
    fs.writeFileSync(`${old}/healed`, 'HEALED')
    sys.utimensat(sys.AT_FDCWD, `${old}/healed`, stat)
    await write('/changed', 'CHANGED!')
    deleteSnapshot(root, id, { keepAsSpare: true })
    const atCut = await take({ recycle: true })
    expect(brickContents(snapshotPath(root, id))).toEqual(atCut)
    expect(changedAt(`${snapshotPath(root, id)}/same`)).toBe(same)
  })

  test('a recycled tree loses its surplus entries from every page of a large directory', async () => {
    for (let n = 0; n < 20; n++) await brick.volume.write(`/kept${n}`, 'kept')
    await take()
    const old = snapshotPath(root, id)
    for (let n = 0; n < 5000; n++) fs.linkSync(`${old}/kept0`, `${old}/surplus${n}`)
    deleteSnapshot(root, id, { keepAsSpare: true })
    const atCut = await take({ recycle: true })
    expect(brickContents(snapshotPath(root, id))).toEqual(atCut)
  })

  test.each([
    ['holds its writers for too long', ['hold', 'cut'], HOLD_MS_MAX, 'held its writers'],
    ['is not polled', [], 60_000, 'not polled'],
  ])('discards the snapshot when it %s', async (_, actions, ms, cause) => {
    await brick.stop()
    const clock = new FakeClock()
    await serve({}, clock)
    await send('prepare')
    await reaches('ready')
    for (const action of actions) await send(action)
    const writing = brick.volume.write('/file', 'data')
    clock.advance(ms)
    await writing
    expect(await send('report')).toMatchObject({
      phase: 'failed',
      error: expect.stringContaining(cause),
    })
    await expect(send('cut')).rejects.toThrow(cause)
    await expectNothingLeft()
  })

  test('discards an incomplete tree when it starts', async () => {
    await send('prepare')
    await reaches('ready')
    fs.cpSync(`${root}/.glusterfs/snapshots`, `${home}/left`, {
      recursive: true,
      verbatimSymlinks: true,
    })
    await brick.stop()
    fs.rmSync(`${root}/.glusterfs/snapshots`, { recursive: true })
    fs.renameSync(`${home}/left`, `${root}/.glusterfs/snapshots`)
    expect(listSnapshots(root).incomplete).toEqual([id])
    await serve()
    expect((await send('report')).phase).toBe('unknown')
    await expect(send('hold')).rejects.toThrow('restarted')
    await purgeSnapshots(root)
    await expectNothingLeft()
  })

  test('deletes a complete snapshot on abort, and rejects an id that is a path', async () => {
    await take()
    expect((await send('abort')).phase).toBe('unknown')
    await expectNothingLeft()
    await expect(send('abort', { id: '../..' })).rejects.toThrow('not a UUID')
    await expect(send('prepare', { volumeId: undefined })).rejects.toThrow('not a UUID')
    expect(() => deleteSnapshot(root, '..')).toThrow('not a UUID')
  })
})
