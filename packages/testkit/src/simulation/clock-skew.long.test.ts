/** Overwrites by a client whose clock is behind, which the bricks store without a change of times. */

import { Errno, LockCommand, LockType, MdataFlag, OpenFlag } from '@ashlar/core'
import { describe, expect, test } from 'vitest'
import { errnoOf } from '../kernel/process.ts'
import { Task } from '../kernel/task.ts'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'

const { CREAT, RDWR } = OpenFlag
const SHARDED = { 'features.shard': 'on' }
const AHEAD_SECONDS = 40
const FAR = 100_000
const VOLUMES = [
  { shape: 'distribute', offset: 0 },
  { shape: 'replica-3', offset: 0 },
  { shape: 'dispersed', offset: 0 },
  { shape: 'replica-3', volumeOptions: SHARDED, offset: FAR },
]

/** A mount without notifications has cached `offset` of a file whose ctime is ahead of the writer's clock. */
async function start({ shape, volumeOptions = {}, offset }) {
  const plan = { ...makePlan(1, { shape }), clients: 0, volumeOptions, timeouts: {} }
  const rig = await DirectedVolume.start(plan)
  const mounts = [await rig.mount({ attributeTimeout: 1, entryTimeout: 1 }), await rig.mount()]
  const [reader, writer] = mounts.map(({ mount }) => new Task(mount.kernel))
  const fd = await rig.finish(writer.open('/f', RDWR | CREAT))
  const readLater = async () => {
    await rig.pass(5000)
    const opened = await rig.finish(reader.open('/f', RDWR))
    return String(await rig.finish(reader.read(opened, 3, offset)))
  }

  const { volume: ahead } = await rig.mount()
  const file = await rig.finish(ahead.open('/f'))
  const sec = (await rig.finish(ahead.stat('/f'))).ctime + AHEAD_SECONDS
  const ctx = { ...ahead.ctx, time: { flags: MdataFlag.CTIME | MdataFlag.MTIME, sec, nsec: 0 } }
  good(await rig.finish(ahead.writeFd(file, 'old', offset)))
  good(await rig.finish(ahead.top.fsync(ahead.ctx, { fd: file, datasync: false })))
  good(
    await rig.finish(
      ahead.top.writev(ctx, { fd: file, data: Buffer.from('x'), offset: 10, flags: 0 }),
    ),
  )
  good(await rig.finish(ahead.top.fsync(ahead.ctx, { fd: file, datasync: false })))
  expect([await readLater(), await readLater()]).toEqual(['old', 'old'])
  return { rig, reader, writer, fd, readLater }
}

async function readAfterOverwrite(volume, end) {
  const { rig, writer, fd, readLater } = await start(volume)
  const { offset } = volume
  await rig.finish(writer.write(fd, Buffer.from('new'), offset).then(() => writer[end](fd)))
  return readLater()
}

describe.each(['fsync', 'close'])('%s reveals an overwrite that has changed no time', end => {
  test.each(VOLUMES)('on $shape at $offset', async volume => {
    expect(await readAfterOverwrite(volume, end)).toBe('new')
  })

  // docs/known-issues.md lists this fault.
  test.fails('on a striped volume', async () => {
    expect(await readAfterOverwrite({ shape: 'stripe', offset: FAR }, end)).toBe('new')
  })
})

test.each([0, 1])("a write to a shard that is %i s behind moves its file's ctime", async behind => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), clients: 0, volumeOptions: SHARDED }
  const rig = await DirectedVolume.start(plan)
  const [{ volume }, observer] = [await rig.mount(), await rig.mount()]
  const { ctime } = await rig.finish(volume.write('/f', 'data'))
  const fd = await rig.finish(volume.open('/f'))
  const statAfterWriteAt = async sec => {
    const time = { flags: MdataFlag.CTIME | MdataFlag.MTIME, sec, nsec: 0 }
    const write = { fd, data: Buffer.from('x'), offset: FAR, flags: 0 }
    good(await rig.finish(volume.top.writev({ ...volume.ctx, time }, write)))
    await rig.pass(5000)
    return rig.finish(observer.volume.stat('/f'))
  }
  const before = await statAfterWriteAt(ctime + 2)
  expect((await statAfterWriteAt(ctime + 2 - behind)).hasVersionOf(before)).toBe(false)
})

test.each(VOLUMES)('a close does not end a later lock, on $shape at $offset', async volume => {
  const { rig, reader, writer, fd } = await start(volume)
  const lock = (task, on) =>
    task.fcntl(on, LockCommand.SETLK, { type: LockType.WRLCK, start: 0n, len: 0n })
  const second = await rig.finish(writer.open('/f', RDWR))
  await rig.finish(writer.fsync(second))
  await rig.finish(writer.write(fd, Buffer.from('new'), volume.offset))
  await rig.pass(50)
  await rig.finish(writer.close(fd).then(() => lock(writer, second)))
  await rig.pass(3000)
  const rival = await rig.finish(reader.open('/f', RDWR))
  expect(await rig.finish(lock(reader, rival).catch(errnoOf))).toBe(Errno.EAGAIN)
})
