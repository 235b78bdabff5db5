/** A sharded file that grows shows zeros where an interrupted write has left a block. */

import { OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const PLAN = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  options: {},
  volumeOptions: { 'features.shard': 'on', 'performance.write-behind': 'off' },
}

it.each([
  { fault: 'a crash', growth: 'truncate' },
  { fault: 'a crash', growth: 'write' },
  ...[1, 2, 3].map(seed => ({ fault: 'a blackout', growth: 'truncate', seed })),
])(
  'removes the block after $fault, before a $growth covers it',
  async ({ fault, growth, seed = 1 }) => {
    const rig = await DirectedVolume.start({ ...PLAN, seed, fileSystem: 'btrfs' })
    const { cluster } = rig
    const [writer, { volume }] = [rig.client(0), rig.client(1)]
    const offset = 640 * cluster.plan.blockBytes
    await rig.finish(writer.volume.write('/f', 'old'))
    await rig.pass(130_000)
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    const writtenBlocks = () =>
      cluster.bricks.flatMap(brick => {
        const shards = rootOf(brick).child('.shard')
        return [...(shards?.entries.keys() ?? [])]
          .map(name => shards.child(name))
          .filter(block => block.isRegular && block.content.cached.bytes().includes('n'))
      })
    const open = await rig.finish(writer.volume.open('/f', OpenFlag.RDWR | OpenFlag.DSYNC))
    void writer.volume.writeFd(open, 'n', offset)
    const isWritten = () => writtenBlocks().length === cluster.bricks.length
    expect(await cluster.timeline.run(cluster.timeline.now + 1000, isWritten)).toBe(true)
    cluster.stopClient(writer, true)
    if (fault === 'a blackout') {
      await rig.pass(50)
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
    }
    await rig.pass()
    expect((await rig.finish(volume.stat('/f'))).size).toBe(3)

    const { top, ctx } = volume
    const fd = await rig.finish(volume.open('/f'))
    if (growth === 'write') good(await rig.finish(volume.writeFd(fd, 'e', offset + 1)))
    else good(await rig.finish(top.ftruncate(ctx, { fd, offset: offset + 1 })))
    const reply = await rig.finish(top.readv(ctx, { fd, offset, size: 1, flags: 0 }))
    expect([...good(reply).data]).toEqual([0])
  },
)

const blockNames = ({ cluster }: DirectedVolume) =>
  [...(rootOf(cluster.brick(0)).child('.shard')?.entries.keys() ?? [])].filter(name =>
    /\.\d+$/.test(name),
  )

it('deletes the blocks of an interrupted fallocate with their file', async () => {
  const rig = await DirectedVolume.start(PLAN)
  const { cluster } = rig
  const writer = rig.client(0)
  const { fd } = await rig.finish(writer.volume.create('/f'))
  const length = 100 * cluster.plan.blockBytes
  void writer.volume.top.fallocate(writer.volume.ctx, { fd, flags: 0, offset: 0, length })
  const isHalfDone = () => blockNames(rig).length >= 20
  expect(await cluster.timeline.run(cluster.timeline.now + 5000, isHalfDone)).toBe(true)
  cluster.stopClient(writer, true)
  await rig.pass(20_000)

  const { volume } = rig.client(1)
  expect((await rig.finish(volume.stat('/f'))).size).toBe(0)
  good(await rig.finish(volume.unlink('/f')))
  // The bricks keep the file open for the writer until its absence has lasted too long.
  await rig.pass(700_000)
  expect(blockNames(rig)).toEqual([])
})

it('shows no bytes of an interrupted write within a size that another client has cut', async () => {
  const rig = await DirectedVolume.start(PLAN)
  const { cluster } = rig
  const [writer, other] = [rig.client(0), rig.client(1)]
  const offset = 640 * cluster.plan.blockBytes
  await rig.finish(writer.volume.write('/f', 'old'))
  const written = await rig.finish(writer.volume.open('/f'))
  const fd = await rig.finish(other.volume.open('/f'))
  const { top, ctx } = other.volume
  const grown = { fd: written, offset: offset + 1 }
  good(await rig.finish(writer.volume.top.ftruncate(writer.volume.ctx, grown)))
  good(await rig.finish(top.ftruncate(ctx, { fd, offset: 3 })))

  void writer.volume.writeFd(written, 'n', offset)
  const shards = () => rootOf(cluster.brick(0)).child('.shard')
  const isWritten = () =>
    blockNames(rig).some(name => shards().child(name).content.cached.bytes().includes('n'))
  expect(await cluster.timeline.run(cluster.timeline.now + 1000, isWritten)).toBe(true)
  cluster.stopClient(writer, true)
  await rig.pass()
  expect((await rig.finish(other.volume.stat('/f'))).size).toBe(3)

  good(await rig.finish(top.ftruncate(ctx, { fd, offset: offset + 1 })))
  const reply = await rig.finish(top.readv(ctx, { fd, offset, size: 1, flags: 0 }))
  expect([...good(reply).data]).toEqual([0])
})

it('does not cache a size whose reply was delayed for longer than a size may be cached', async () => {
  const rig = await DirectedVolume.start(patientPlan('distribute', PLAN.volumeOptions))
  const [reader, writer] = [rig.client(0), rig.client(1)]
  await rig.finish(writer.volume.write('/f', 'old'))
  const fd = await rig.finish(reader.volume.open('/f'))
  await rig.pass(2000)
  const { top, ctx } = reader.volume
  const brick = rig.cluster.bricks.find(each => rootOf(each).entries.has('f'))
  const { network } = rig.cluster
  network.filter = host => {
    if (host === brick.name) setLinks(rig, reader, 'silent')
    return true
  }
  const late = top.fstat(ctx, { fd })
  await rig.pass(10)
  network.filter = undefined
  await rig.finish(writer.volume.write('/f', 'longer'))
  await rig.pass(1500)
  setLinks(rig, reader, 'good')
  expect(good(await rig.finish(late)).stat.size).toBe(3)
  const read = await rig.finish(top.readv(ctx, { fd, offset: 0, size: 3, flags: 0 }))
  expect(good(read).stat.size).toBe(6)
})

describe.each([1, 20])('a client that has made %i overwrites misses a truncate', overwrites => {
  async function untilStored(rig, text) {
    const { timeline, bricks } = rig.cluster
    const hasText = brick =>
      rootOf(brick).child('.shard').child(blockNames(rig)[0]).content.cached.bytes().includes(text)
    expect(await timeline.run(timeline.now + 1000, () => bricks.every(hasText))).toBe(true)
  }

  async function afterTruncate() {
    const rig = await DirectedVolume.start(PLAN)
    const [stale, other] = [rig.client(0), rig.client(1)]
    const { blockBytes } = rig.cluster.plan
    await rig.finish(stale.volume.write('/f', 'o'.repeat(2 * blockBytes)))
    const fd = await rig.finish(stale.volume.open('/f'))
    await rig.pass(5000)
    for (let n = 0; n < overwrites; n++) good(await rig.finish(stale.volume.writeFd(fd, 'o')))
    const others = await rig.finish(other.volume.open('/f'))
    const { top, ctx } = other.volume
    good(await rig.finish(top.ftruncate(ctx, { fd: others, offset: blockBytes + 1 })))
    const enlarge = () => other.volume.writeFd(others, 'z', blockBytes + 5)
    const write = () => stale.volume.writeFd(fd, 'new', blockBytes + 1)
    const syncedTail = async () => {
      good(await rig.finish(stale.volume.top.fsync(stale.volume.ctx, { fd, datasync: false })))
      const { volume } = await rig.cluster.addClient()
      await rig.pass(5000)
      return (await rig.finish(volume.read('/f'))).slice(blockBytes)
    }
    return { rig, other, enlarge, write, syncedTail }
  }

  it('and keeps its write to a block that a crashed client has lengthened', async () => {
    const { rig, other, enlarge, write, syncedTail } = await afterTruncate()
    void enlarge()
    await untilStored(rig, 'z')
    rig.cluster.stopClient(other, true)
    good(await rig.finish(write()))
    expect(await syncedTail()).toBe('onew')
  })

  it('and keeps its write while another client enlarges the file', async () => {
    const { rig, enlarge, write, syncedTail } = await afterTruncate()
    const writing = write()
    await untilStored(rig, 'new')
    for (const reply of await rig.finish(Promise.all([writing, enlarge()]))) good(reply)
    expect(await syncedTail()).toBe('onew\0z')
  })
})
