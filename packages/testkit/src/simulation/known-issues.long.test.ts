/**
 * Strict tests of the faults in docs/known-issues.md that the simulator finds or tolerates. The hooks build
 * the situation, so that only the assertion can be the expected failure. With the fix, drop `.fails`.
 */

import { beforeAll, describe, expect, test } from 'vitest'
import { good } from '../test-volume.ts'
import { SimulatedCluster } from './cluster.ts'
import { SECTOR_BYTES } from './disk.ts'
import { makePlan, type Plan } from './plan.ts'

/** Longer than a ping timeout, a reconnect and a sweep of the self-heal daemon. */
const SETTLE_MS = 90_000
const [OLD, NEW] = ['o'.repeat(8 * SECTOR_BYTES), 'n'.repeat(8 * SECTOR_BYTES)]
const BRICKS = [0, 1, 2]
const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 0,
  options: { 'heal-timeout': '60' },
}
const DISPERSED: Plan = {
  ...REPLICATED,
  shape: 'dispersed-crash',
  disperse: { redundancy: 1, fallible: [], undoLog: 'on', crashes: true },
  options: { ...REPLICATED.options, redundancy: '1' },
}

/** Starts a volume whose file `/f` is on all disks, and a client that has opened it. */
async function start(plan: Plan) {
  const cluster = new SimulatedCluster(plan, () => {})
  const { timeline } = cluster
  const settle = () => timeline.run(timeline.now + SETTLE_MS)
  async function finish<T>(call: Promise<T>) {
    let ended = false
    void Promise.allSettled([call]).then(() => (ended = true))
    expect(await timeline.run(timeline.now + SETTLE_MS, () => ended)).toBe(true)
    return call
  }
  await cluster.start()
  const client = await cluster.addClient()
  await settle()
  await finish(client.volume.write('/f', OLD))
  await settle()
  const fd = await finish(client.volume.open('/f'))
  for (const { disk } of cluster.bricks) disk.syncAll()
  return {
    cluster,
    client,
    finish,
    differences: () => cluster.model.differences(cluster),
    write: async (text: string, offset = 0) => {
      good(await finish(client.volume.writeFd(fd, text, offset)))
    },
    startBricks: async (indices: number[]) => {
      for (const index of indices) await cluster.startBrick(index)
      await settle()
    },
  }
}

describe('known issue:', () => {
  // A few seeds of `power-cut` in a hundred fail for this reason.
  describe('a blackout can leave replicas that differ in bytes whose sync had not returned', () => {
    /** The power fails `ms` after an overwrite, of which each disk keeps other sectors. */
    async function differencesAfterBlackout(ms: number) {
      const { cluster, client, write, startBricks, differences } = await start(REPLICATED)
      for (let offset = 0; offset < NEW.length; offset += SECTOR_BYTES)
        await write(NEW.slice(0, SECTOR_BYTES), offset)
      await cluster.timeline.run(cluster.timeline.now + ms)
      cluster.stopClient(client, false)
      for (const index of BRICKS) cluster.stopBrick(index, true)
      expect(differences().join()).toContain('/f differs')
      await startBricks(BRICKS)
      return differences()
    }
    let found: string[]
    beforeAll(async () => {
      found = await differencesAfterBlackout(0)
    })
    test.fails('an overwrite just before it is healed', () => expect(found).toEqual([]))
    test('an overwrite 100 ms before it is healed', async () =>
      expect(await differencesAfterBlackout(100)).toEqual([]))
  })

  // Rare seeds with both `kill` and `power` fail for this reason.
  describe('three overlapping faults can lose an unsynced write on replica 3', () => {
    let read: string
    beforeAll(async () => {
      const { cluster, client, finish, write, startBricks } = await start(REPLICATED)
      cluster.stopBrick(1, false)
      await write(NEW, OLD.length)
      cluster.stopBrick(2, true)
      cluster.stopBrick(0, false)
      await startBricks([1, 2])
      read = await finish(client.volume.read('/f').catch(() => 'failed'))
    })
    test.fails('a read returns the write or fails', () =>
      expect([OLD + NEW, 'failed']).toContain(read))
  })
})

test('self-heal completes a deletion on disperse that a crash interrupts while a brick is outdated', async () => {
  const { cluster, client, write, startBricks, differences } = await start(DISPERSED)
  cluster.stopBrick(2, false)
  await write(NEW)
  await cluster.timeline.run(cluster.timeline.now + SETTLE_MS)
  // All processes die when the unlink has reached one brick.
  const hasFile = (index: number) => cluster.brick(index).disk.store.root.entries.has('f')
  void client.volume.unlink('/f')
  await cluster.timeline.run(cluster.timeline.now + SETTLE_MS, () => !BRICKS.every(hasFile))
  cluster.stopClient(client, true)
  for (const index of BRICKS) cluster.stopBrick(index, false)
  expect(BRICKS.filter(hasFile)).toHaveLength(2)
  await startBricks(BRICKS)
  expect(differences()).toEqual([])
  expect(BRICKS.filter(hasFile)).toEqual([])
})
