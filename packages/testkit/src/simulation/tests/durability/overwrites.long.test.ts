/** A blackout during an overwrite leaves no replicas that differ unnoticed. */

import { describe, expect, it, vi } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan, type Plan, UNFLUSHED } from '../../plan.ts'
import { differences } from '../../stored.ts'

const BYTES = 8192
const SEEDS = [1, 2, 3, 4]

/** Replica 3 with an open file that is on all disks. */
async function start(changes: Partial<Plan>) {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    ...{
      clients: 1,
      options: {},
      volumeOptions: { ...UNFLUSHED, 'performance.write-behind': 'off' },
    },
    ...changes,
  })
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'o'.repeat(BYTES)))
  // The history of changes ages only while the bricks are in use.
  for (let count = 0; count < 30; count++) {
    await rig.finish(volume.write(`/other${count}`, ''))
    await rig.pass(10_000)
  }
  const fd = await rig.finish(volume.open('/f'))
  const write = async (offset: number) =>
    good(await rig.finish(volume.writeFd(fd, 'n'.repeat(BYTES), offset)))
  return { rig, volume, fd, write }
}

/** Returns true if the disks have kept different states. */
async function blackout(rig: DirectedVolume) {
  const { cluster } = rig
  cluster.stopClient(rig.client(0), false)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  const isTorn = differences(cluster).join().includes('/f differs')
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  return isTorn
}

describe.each(['ext4', 'xfs'] as const)('on %s', fileSystem => {
  it.each([1, 2])('an overwrite under lock number %i is healed', async locks => {
    const torn = []
    for (const seed of SEEDS) {
      const { rig, volume, fd, write } = await start({ fileSystem, seed })
      if (locks === 2) {
        good(await rig.finish(volume.writeFd(fd, 'first')))
        await rig.pass(5000)
      }
      await write(0)
      torn.push(await blackout(rig))
    }
    expect(torn).toContain(true)
  })
})

it('a busy file waits for one sync, and an append for none', async () => {
  const { rig, write } = await start({ fileSystem: 'xfs' })
  const sync = vi.spyOn(rig.cluster.brick(0).disk.files, 'sync')
  const syncsOf = async (offset: number) => {
    await rig.pass(5000)
    sync.mockClear()
    await write(offset)
    return sync.mock.calls.length
  }
  expect(await syncsOf(BYTES)).toBe(0)
  expect(await syncsOf(0)).toBe(1)
  for (let locks = 0; locks < 30; locks++) expect(await syncsOf(0)).toBe(0)
  await rig.pass(130_000)
  expect(await syncsOf(0)).toBe(1)
})

it('an append that only one brick has synced on btrfs is healed', async () => {
  const { rig, volume, fd, write } = await start({ fileSystem: 'btrfs' })
  const { cluster } = rig
  await write(BYTES)
  cluster.network.filter = (from, to) => from !== rig.client(0).name || to === 'brick-0'
  void volume.top.fsync(volume.ctx, { fd, datasync: false })
  await rig.pass(100)
  cluster.network.filter = () => true
  for (const { disk } of cluster.bricks) chooseLosses(disk.files, LOSE_ALL)
  expect(await blackout(rig)).toBe(true)
})
