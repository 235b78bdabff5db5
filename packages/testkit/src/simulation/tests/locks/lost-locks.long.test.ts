/** A brick accepts no change from a client that has lost the internal lock which the change needs. */

import {
  Dict,
  Errno,
  inodeLoc,
  LockCommand,
  LockHandle,
  LockType,
  OpenFlag,
  ROOT_CTX,
} from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf } from '../../stored.ts'

const CLEAR = 'glusterfs.clrlk.tinode.kall'

async function start(shape) {
  const rig = await DirectedVolume.start(patientPlan(shape))
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass(3000)
  const { inode } = await rig.finish(volume.open('/f'))
  /** As `volume clear-locks` does: the holder stays connected, and is not told. */
  const clear = async (index: number) => {
    const brick = rig.client(1).process.graph.xlator(rig.cluster.childName(index))
    good(await rig.finish(brick.getxattr(ROOT_CTX, { loc: inodeLoc(inode), name: CLEAR })))
  }
  const stored = () => rig.cluster.bricks.map(brick => rootOf(brick).child('f'))
  return { rig, volume, inode, clear, stored }
}

describe.each(['replica-3', 'dispersed'] as const)('a lock above %s', shape => {
  async function locked() {
    const started = await start(shape)
    const { rig, volume, inode, stored } = started
    const lock = new LockHandle('volume', { ...ROOT_CTX, lkOwner: 'above' })
    const loc = inodeLoc(inode)
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner: 'above' }
    const args = { loc, domain: 'gv0-shard', command: LockCommand.SETLK, flock }
    const take = async () => good(await rig.finish(volume.top.inodelk(lock.owner, args)))
    const dict = new Dict().setString('user.guarded', '1')
    const change = () =>
      rig.finish(volume.top.setxattr(lock.guard(ROOT_CTX), { loc, dict, flags: 0 }))
    const changed = () => stored().map(file => file.xattrs.has('user.guarded'))
    const restart = async (index: number) => {
      rig.cluster.stopBrick(index, false)
      await rig.cluster.startBrick(index)
      await rig.pass(20_000)
    }
    return { ...started, lock, take, change, changed, restart }
  }

  it('holds while a quorum of its bricks has it', async () => {
    const { rig, lock, take, change, changed, restart } = await locked()
    await take()
    await restart(0)
    expect([lock.isIntact, lock.isHeld, await rig.finish(lock.confirm())]).toEqual([
      false,
      true,
      true,
    ])
    good(await change())
    // The change has extended the lock to the brick that has returned.
    expect([lock.isIntact, changed()[0]]).toEqual([true, true])
  })

  it('is not extended to a brick that has returned if the others have released it', async () => {
    const { rig, take, change, changed, restart, clear } = await locked()
    await take()
    await restart(0)
    for (const index of rig.cluster.bricks.keys()) if (index > 0) await clear(index)
    expect((await change()).ok).toBe(false)
    expect(changed()).not.toContain(true)
  })

  it('guards no change once its bricks have restarted in turn', async () => {
    const { rig, lock, take, change, changed, restart } = await locked()
    await take()
    for (const index of rig.cluster.bricks.keys()) await restart(index)
    expect(lock.isHeld).toBe(false)
    expect((await change()).ok).toBe(false)
    expect(changed()).not.toContain(true)
  })

  it('is checked by the bricks', async () => {
    const { rig, lock, take, change, changed, clear } = await locked()
    await take()
    for (const index of rig.cluster.bricks.keys()) await clear(index)
    expect(lock.isHeld).toBe(true)
    expect((await change()).ok).toBe(false)
    expect(changed()).not.toContain(true)
    expect(lock.isHeld).toBe(false)
  })

  it('is not confirmed by bricks that have released it', async () => {
    const { rig, lock, take, clear } = await locked()
    await take()
    for (const index of rig.cluster.bricks.keys()) await clear(index)
    expect(await rig.finish(lock.confirm())).toBe(false)
  })
})

it.each(['replica-3', 'dispersed'] as const)(
  'a brick of %s that has released the eager lock refuses the write, and is healed',
  async shape => {
    const { rig, volume, clear, stored } = await start(shape)
    const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
    good(await rig.finish(volume.writeFd(fd, 'one')))
    await clear(0)
    const before = Buffer.from(stored()[0].content.cached.bytes())
    good(await rig.finish(volume.writeFd(fd, 'two')))
    expect(stored()[0].content.cached.bytes()).toEqual(before)
    await rig.pass()
    expect(differences(rig.cluster)).toEqual([])
    expect(await rig.finish(rig.client(1).volume.read('/f'))).toBe('two')
  },
)

it('fails a write for which too few replicas have the lock, and locks again for the next', async () => {
  const { rig, volume, clear } = await start('replica-3')
  const fd = await rig.finish(volume.open('/f', OpenFlag.RDWR))
  good(await rig.finish(volume.writeFd(fd, 'one')))
  for (const index of [0, 1, 2]) await clear(index)
  expect(errnoOf(await rig.finish(volume.writeFd(fd, 'two')))).toBe(Errno.ENOTCONN)
  good(await rig.finish(volume.writeFd(fd, 'six')))
  await rig.pass()
  expect(await rig.finish(rig.client(1).volume.read('/f'))).toBe('six')
})
