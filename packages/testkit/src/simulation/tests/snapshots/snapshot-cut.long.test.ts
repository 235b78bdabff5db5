/** A snapshot begins while the bricks of a set are in different states. */

import { randomUUID } from 'node:crypto'
import { takeSnapshot } from '@ashlar/brick'
import { LockCommand, LockType } from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import { existsSync } from '@ashlar/sys'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

function snapshotOf(cluster, drain: boolean, quorum: number) {
  const bricks = cluster.bricks.map(({ name, process: { env, graph } }) => ({
    name,
    set: 0,
    call: request =>
      new Promise(resolve => {
        env.clock.after(1, () => resolve(controlOf(graph, 'storage/posix').snapshot(request)))
      }),
  }))
  return takeSnapshot({
    clock: cluster.timeline.clock(() => true),
    id: randomUUID(),
    volumeId: randomUUID(),
    drain,
    bricks,
    hasQuorum: (_, members) => members.length >= quorum,
  })
}

/** On a dispersed volume, a client has its lock on only one brick. */
async function start() {
  const rig = await DirectedVolume.start(patientPlan('dispersed'))
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'content'))
  const loc = await rig.finish(volume.loc('/f'))
  await rig.pass()
  const lock = async (index, type) => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner: 'owner' }
    const args = { loc, domain: 'gv0-disperse-0', command: LockCommand.SETLKW, flock }
    const brick = volume.graph.xlator(cluster.childName(index))
    good(await rig.finish(brick.inodelk({ ...volume.ctx, lkOwner: 'owner' }, args)))
  }
  await lock(0, LockType.WRLCK)
  const taking = snapshotOf(cluster, true, cluster.bricks.length)
  return { rig, lock, taking }
}

// Found by simulation (seed 4234292).
it('does not hold the writers while that client waits for its other locks', async () => {
  const { rig, lock, taking } = await start()
  await rig.pass(500)
  await lock(1, LockType.WRLCK)
  for (const index of [0, 1]) await lock(index, LockType.UNLCK)
  expect((await rig.finish(taking)).pauseMs).toBeLessThan(100)
})

it('fails if that client never unlocks', async () => {
  const { rig, taking } = await start()
  await expect(rig.finish(taking)).rejects.toThrow('a client does not release its lock on brick-0')
})

// Found by simulation (seed 4404214).
it.each([
  ['has caught up', false, []],
  ['is left out, if no client compares it', true, ['brick-1']],
])('a brick that has lost power %s', async (_, isAlone, dropped) => {
  const rig = await DirectedVolume.start(patientPlan('replica-3'))
  const { cluster } = rig
  await rig.finish(rig.client(0).volume.write('/f', 'content'))
  chooseLosses(cluster.bricks[1].disk.files, LOSE_ALL)
  cluster.stopBrick(1, true)
  if (isAlone)
    for (const client of [...cluster.clients, cluster.healer]) cluster.stopClient(client, true)
  await cluster.startBrick(1)
  const outcome = await rig.finish(snapshotOf(cluster, false, 2))
  expect([...outcome.dropped.keys()].map(({ name }) => name)).toEqual(dropped)
  const { disk, path } = cluster.bricks[1]
  disk.enter()
  expect(existsSync(`${path}/.glusterfs/behind`)).toBe(isAlone)
})
