/** How long calls wait for a brick that has died or is silent, and how soon it is healed. */

import { Errno } from '@ashlar/core'
import { expect, it } from 'vitest'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences } from '../../stored.ts'

/** A few round trips, and no timer. */
const PROMPT_MS = 100
const REPLICA: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 1,
  timeouts: {},
  options: {},
}
const DISTRIBUTED: Plan = { ...REPLICA, sets: 2, setSize: 1 }

async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const fds = []
  for (let n = 0; n < 12; n++) {
    await rig.finish(volume.write(`/${n}`, 'old'))
    fds.push(await rig.finish(volume.open(`/${n}`)))
  }
  await rig.pass(5000)
  const write = async fd => {
    const began = cluster.timeline.now
    const reply = await volume.writeFd(fd, 'new')
    return { errno: reply.ok ? 0 : reply.errno, ms: cluster.timeline.now - began }
  }
  /** Writes to all files concurrently, and returns the longest time for each errno. */
  async function writeAll(meanwhile?: () => unknown) {
    const writing = Promise.all(fds.map(write))
    meanwhile?.()
    const results = await rig.finish(writing)
    return new Map(results.toSorted((a, b) => a.ms - b.ms).map(({ errno, ms }) => [errno, ms]))
  }
  return { rig, cluster, volume, writeAll }
}

it.each([0, 1, 2])('no write waits for replica %i, which is killed', async victim => {
  const { cluster, writeAll } = await start(REPLICA)
  for (const times of [await writeAll(() => cluster.stopBrick(victim, false)), await writeAll()]) {
    expect([...times.keys()]).toEqual([0])
    expect(times.get(0)).toBeLessThan(PROMPT_MS)
  }
})

it('a replica is healed within 20 s of its return', async () => {
  const { rig, cluster, volume } = await start(REPLICA)
  cluster.stopBrick(1, false)
  for (let n = 0; n < 60; n++) await rig.finish(volume.write(`/new-${n}`, 'new'))
  await rig.pass(5000)
  await cluster.startBrick(1)
  expect(differences(cluster)).not.toEqual([])
  await rig.pass(20_000)
  expect(differences(cluster)).toEqual([])
})

it('the files of a killed brick fail immediately, and the others do not wait', async () => {
  const { cluster, writeAll } = await start(DISTRIBUTED)
  const times = await writeAll(() => cluster.stopBrick(0, false))
  expect(times.get(0)).toBeLessThan(PROMPT_MS)
  expect(times.get(Errno.ENOTCONN)).toBeLessThan(PROMPT_MS)
})

it.each([2, 10])(
  'the files of a silent brick fail after a new ping-timeout of %i s',
  async seconds => {
    const { rig, cluster, writeAll } = await start(DISTRIBUTED)
    cluster.publish(withOptions(cluster.definition, { 'network.ping-timeout': `${seconds}` }))
    await rig.finish(cluster.update(rig.client(0)))
    cluster.network.set(rig.client(0).name, 'brick-0', 'silent')
    const times = await writeAll()
    expect(times.get(0)).toBeLessThan(PROMPT_MS)
    expect(times.get(Errno.ENOTCONN)).toBeGreaterThan(seconds * 500)
    expect(times.get(Errno.ENOTCONN)).toBeLessThan(seconds * 1500)
  },
)
