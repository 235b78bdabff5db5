/** A snapshot of a dispersed volume begins while a client has its lock on only some bricks. */

import { randomUUID } from 'node:crypto'
import { takeSnapshot } from '@ashlar/brick'
import { LockCommand, LockType } from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'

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
  const bricks = cluster.bricks.map(({ name, process: { env, graph } }) => ({
    name,
    set: 0,
    call: request =>
      new Promise(resolve => {
        env.clock.after(1, () => resolve(controlOf(graph, 'storage/posix').snapshot(request)))
      }),
  }))
  await lock(0, LockType.WRLCK)
  const taking = takeSnapshot({
    clock: cluster.timeline.clock(() => true),
    id: randomUUID(),
    volumeId: randomUUID(),
    drain: true,
    bricks,
    hasQuorum: (_, members) => members.length === bricks.length,
  })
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
