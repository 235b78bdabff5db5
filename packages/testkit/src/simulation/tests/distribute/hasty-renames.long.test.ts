/** A rename between two sets keeps its locks while the servers reboot in turn, without heals (torture seeds 682108, 335662). */

import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'

/** Long enough for the client to reach its longest pause between two attempts to connect. */
const REBOOT_MS = 4000

/** The second server stops at the rename's `nth` message. Undefined if the rename needs fewer. */
async function renameDuringReboots(shape, from, to, nth) {
  const rig = await DirectedVolume.start({ ...patientPlan(shape), sets: 2, clients: 1, limits: {} })
  const { cluster } = rig
  const { volume, name } = rig.client(0)
  const reboot = async (server, meanwhile = () => rig.pass(REBOOT_MS)) => {
    const bricks = [server, server + 3]
    await rig.finish(Promise.all(bricks.map(at => cluster.shutDown(cluster.brick(at)))))
    await meanwhile()
    for (const at of bricks) await cluster.startBrick(at)
  }
  cluster.stopClient(cluster.healer, true)
  await reboot(0, async () => {
    await rig.finish(volume.write('/x', 'old'))
    good(await rig.finish(volume.rename('/x', to)))
    await rig.finish(volume.write(from, 'new'))
  })
  await rig.pass(REBOOT_MS)
  let sent = 0
  let hasEnded = false
  cluster.network.filter = host => {
    sent += Number(host === name)
    return true
  }
  const renaming = volume.rename(from, to).finally(() => (hasEnded = true))
  await cluster.timeline.run(cluster.timeline.now + 1000, () => sent >= nth || hasEnded)
  if (hasEnded) return undefined
  await reboot(1)
  await reboot(2)
  const errno = errnoOf(await rig.finish(renaming))
  return { nth, errno, content: await rig.finish(volume.read(to)) }
}

it.each([
  ['distributed-dispersed', '/a', '/b'],
  ['distributed-dispersed', '/c', '/d'],
  ['replica-3', '/a', '/b'],
])('%s renames %s to %s whenever the reboots begin', async (shape, from, to) => {
  let nth = 1
  for (; ; nth += 5) {
    const result = await renameDuringReboots(shape, from, to, nth)
    if (result === undefined) break
    expect(result).toEqual({ nth, errno: 0, content: 'new' })
  }
  expect(nth).toBeGreaterThan(20)
})

/**
 * The second server stops at the rename's `nth` message, and its bricks return one by one. The extension of the locks for
 * the first of them waits for set 0, so it is still running when the next connects. Undefined if the rename needs fewer messages.
 */
async function renameDuringSlowReturn(nth) {
  const plan = patientPlan('distributed-dispersed')
  const rig = await DirectedVolume.start({ ...plan, sets: 3, clients: 1, limits: {} })
  const { cluster } = rig
  const client = rig.client(0)
  const { volume } = client
  const stop = bricks =>
    rig.finish(Promise.all(bricks.map(at => cluster.shutDown(cluster.brick(at)))))
  cluster.stopClient(cluster.healer, true)
  await stop([0, 3, 6])
  // These names hash to sets 0, 1 and 2, so the rename changes two sets in parallel.
  const [first, from, to] = ['/d', '/a', '/b']
  await rig.finish(volume.write(first, 'old'))
  good(await rig.finish(volume.rename(first, to)))
  await rig.finish(volume.write(from, 'new'))
  for (const at of [0, 3, 6]) await cluster.startBrick(at)
  await rig.pass(REBOOT_MS)
  let sent = 0
  let hasEnded = false
  cluster.network.filter = host => {
    sent += Number(host === client.name)
    return true
  }
  const renaming = volume.rename(from, to).finally(() => (hasEnded = true))
  await cluster.timeline.run(cluster.timeline.now + 1000, () => sent >= nth || hasEnded)
  if (hasEnded) return undefined
  await stop([1, 4, 7])
  await rig.pass(500)
  const slow = [cluster.brick(0), cluster.brick(2)]
  setLinks(rig, client, 'silent', slow)
  for (const at of [7, 4]) {
    await cluster.startBrick(at)
    await rig.pass(REBOOT_MS)
  }
  setLinks(rig, client, 'good', slow)
  await cluster.startBrick(1)
  const errno = errnoOf(await rig.finish(renaming))
  return { nth, errno, content: await rig.finish(volume.read(to)) }
}

it('extends the locks to a brick that connects during their extension', async () => {
  let nth = 2
  for (; ; nth += 4) {
    const result = await renameDuringSlowReturn(nth)
    if (result === undefined) break
    expect(result).toEqual({ nth, errno: 0, content: 'new' })
  }
  expect(nth).toBeGreaterThan(40)
})
