// tmpfs reports no preallocation, so these bricks are on loop devices.
import * as fs from 'node:fs'
import { KEEP_SIZE, systemClock } from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import {
  brickContents,
  good,
  longCases,
  type LoopDisk,
  loopDisk,
  programObstacle,
  rootSkipReason,
  skipReason,
  SocketBrick,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { brickStorage } from '../index.ts'
import { rebuildSnapshot } from '../snapshot-heal/rebuild.ts'
import { takeSnapshot } from './coordinator.ts'
import { createBrickDirectory, deleteSnapshot } from './layout.ts'
import { snapshotPath } from './protocol.ts'
import { cloneSnapshot, restoreSnapshot } from './restore.ts'
import { checkRestore } from './restore-check.ts'

const MiB = 1024 * 1024
const reason =
  rootSkipReason('loop devices') ??
  skipReason('loop devices', programObstacle('mkfs.xfs', 'mkfs.btrfs', 'mkfs.ext4'))
let disk: LoopDisk
let home: string
let brickPath: string
let brick: SocketBrick

function serve(directory: string, clock = systemClock) {
  createBrickDirectory(directory)
  return SocketBrick.start({ layers: [[brickStorage, { directory }]], env: { clock } })
}

const mebibytesOf = (root: string) => Math.round((fs.statSync(`${root}/image`).blocks * 512) / MiB)

async function reserve(start: number, end: number, flags = 0) {
  const { volume } = brick
  const fd = await volume.open('/image')
  good(
    await volume.top.fallocate(volume.ctx, {
      fd,
      flags,
      offset: start * MiB,
      length: (end - start) * MiB,
    }),
  )
  fd.unref()
}

async function take(beforeHold = async () => {}) {
  const id = crypto.randomUUID()
  const call = async request => {
    if (request.action === 'hold') await beforeHold()
    return controlOf(brick.volume.graph, 'storage/posix')!.snapshot(request)
  }
  const bricks = [{ name: 'brick', set: 0, call }]
  const plan = { clock: systemClock, id, volumeId: id, drain: false, bricks, recycle: true }
  await takeSnapshot({ ...plan, hasQuorum: () => true })
  return {
    env: brick.volume.env,
    brickPath,
    id,
    target: `${home}/clone`,
    volumeId: crypto.randomUUID(),
  }
}

describe.skipIf(reason !== undefined).each(['xfs', ...longCases('ext4', 'btrfs')] as const)(
  'preallocated space on %s',
  type => {
    beforeAll(() => {
      disk = loopDisk(type, 1024 * MiB)
    })
    afterAll(() => disk.remove())
    // The image has 1 MiB of data within 8 MiB of reserved space, a hole, and 4 MiB more.
    beforeEach(async () => {
      home = fs.mkdtempSync(`${disk.path}/test-`)
      brickPath = `${home}/brick`
      brick = await serve(brickPath)
      await brick.volume.write('/image', '')
      await reserve(0, 8)
      await reserve(16, 20)
      const fd = await brick.volume.open('/image')
      good(await brick.volume.writeFd(fd, 'x'.repeat(MiB), 2 * MiB))
      fd.unref()
    })
    afterEach(async () => {
      await brick.stop()
      fs.rmSync(home, { recursive: true })
    })

    test('returns with a restore and a clone, also if it was reserved just before the cut', async () => {
      const job = await take(() => reserve(24, 26, KEEP_SIZE))
      expect(mebibytesOf(snapshotPath(brickPath, job.id))).toBe(type === 'btrfs' ? 14 : 1)
      good(await brick.volume.unlink('/image'))
      await brick.stop()
      expect((await checkRestore(brickPath, job.id, () => {})).bytes).toBeGreaterThan(13 * MiB)
      await cloneSnapshot(job)
      await restoreSnapshot(job)
      for (const root of [brickPath, job.target]) {
        expect(mebibytesOf(root)).toBe(14)
        expect(brickContents(root)).toEqual(brickContents(snapshotPath(brickPath, job.id)))
      }
    })

    test('does not return from a recycled tree once it was freed', async () => {
      deleteSnapshot(brickPath, (await take()).id, { keepAsSpare: true })
      const { volume } = brick
      const fd = await volume.open('/image')
      good(await volume.top.discard(volume.ctx, { fd, offset: 0, length: 20 * MiB }))
      fd.unref()
      const job = await take()
      await cloneSnapshot(job)
      expect(mebibytesOf(job.target)).toBe(0)
    })

    if (type !== 'btrfs')
      test('is read again for an unchanged file only if the recycled tree has no records', async () => {
        await brick.stop()
        // By this clock, the file's last change is long before the first snapshot.
        brick = await serve(brickPath, {
          ...systemClock,
          wall: () => ({ sec: systemClock.wall().sec + 1000, nsec: 0 }),
        })
        let job = await take()
        const state = () => `${snapshotPath(brickPath, job.id)}/.glusterfs`
        const changedAt = (path: string) =>
          fs.statSync(`${state()}/${path}`, { bigint: true }).ctimeNs
        const records = () =>
          fs.readdirSync(`${state()}/reserved`).map(name => changedAt(`reserved/${name}`))
        const recycle = async () => {
          await until('the tree is newer than its file', WAIT_MS, () => {
            fs.chmodSync(`${state()}/snapshot.json`, 0o600)
            return changedAt('snapshot.json') > changedAt('../image')
          })
          deleteSnapshot(brickPath, job.id, { keepAsSpare: true })
          job = await take()
        }
        fs.rmSync(`${state()}/reserved`, { recursive: true })
        await recycle()
        const before = records()
        expect(before).toHaveLength(1)
        await recycle()
        expect(records()).toEqual(before)
        good(await brick.volume.unlink('/image'))
        await recycle()
        expect(records()).toEqual([])
      })

    test('returns from a rebuilt snapshot', async () => {
      const job = { ...(await take()), brickPath: `${home}/new` }
      await (await serve(job.brickPath)).stop()
      const { ctx, top } = brick.volume
      const heal = {
        ...job,
        ctx,
        brick: 'new',
        set: { bricks: ['source', 'new'] },
        onProgress() {},
      }
      await rebuildSnapshot({ ...heal, holders: new Map([['source', top]]) }, 0)
      await restoreSnapshot(job)
      expect(mebibytesOf(job.brickPath)).toBe(12)
    })

    // On ext4 the snapshot itself is refused, and a clone on btrfs shares the space.
    if (type === 'xfs')
      test('is left out of a clone, with a warning, if it does not fit', async () => {
        await reserve(20, 600)
        const job = await take()
        const log = { ...job.env.log, warning: vi.fn() }
        await cloneSnapshot({ ...job, env: { ...job.env, log } })
        expect(mebibytesOf(job.target)).toBe(1)
        expect(log.warning.mock.calls).toEqual([
          [expect.stringContaining('stay sparse'), expect.anything()],
        ])
      })
  },
)
