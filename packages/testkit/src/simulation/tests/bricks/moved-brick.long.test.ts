/** The commit of a brick move without redundancy, after which clients switch at different times. */

import {
  Dict,
  EntrylkCommand,
  Errno,
  IPC_WATCH,
  LOCK_CARRIED,
  LOCK_INFO,
  LockCommand,
  LockHandle,
  LockType,
  NAMES_LEASE,
  OpenFlag,
} from '@ashlar/core'
import { changed } from '@ashlar/glusterd/volumes'
import { controlOf } from '@ashlar/host'
import { describe, expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { moveRequest } from '../../move-brick.ts'
import { makePlan } from '../../plan.ts'
import { differences } from '../../stored.ts'

/** The client `early` switches at the commit, and `late` stays on the old brick. */
async function start(volumeOptions = {}) {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 2, volumeOptions }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const [early, late] = [rig.client(0), rig.client(1)]
  await rig.finish(early.volume.write('/f', 'old'))
  const lock = async ({ volume }, xdata?: Dict) => {
    const { top, ctx } = volume
    const { lkOwner } = ctx
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner }
    const fd = await volume.open('/f')
    const reply = await top.lk(ctx, { fd, command: LockCommand.SETLK, flock, xdata })
    return { fd, errno: errnoOf(reply) }
  }
  /** `whileSealing` runs when the source has copied everything, and waits for the destination. */
  const commit = async (whileSealing = () => {}) => {
    const successor = cluster.newBrick(cluster.childName(0))
    const next = changed(cluster.definition, { bricks: [successor] })
    const [source, destination] = [cluster.brick(0), cluster.brickOf(successor)]
    const request = ({ process }, action) =>
      controlOf(process.graph, 'storage/posix').move(moveRequest(cluster, destination, action))
    await cluster.startBrick(destination, next)
    await rig.finish(request(destination, 'receive'))
    await rig.finish(request(source, 'copy'))
    await rig.pass(2000)
    cluster.network.filter = (_from, _to, bytes) => {
      if (!bytes.includes('"name":"seal"')) return true
      destination.pausedUntil = cluster.timeline.now + 200
      whileSealing()
      return true
    }
    expect((await rig.finish(request(source, 'seal'))).state).toBe('sealed')
    cluster.stopBrick(destination, false)
    await cluster.startBrick(destination, next)
    source.isForwarding = true
    void request(source, 'forward')
    cluster.publish(next)
    await rig.finish(cluster.update(early))
    await rig.pass(200)
  }
  return { rig, early, late, lock, commit }
}

test('the old brick grants no lock after the commit', async () => {
  const { rig, early, late, lock, commit } = await start()
  await commit()
  expect((await rig.finish(lock(early))).errno).toBe(0)
  expect((await rig.finish(lock(late))).errno).toBe(Errno.EAGAIN)
})

test('a holder that stays on the old brick cannot write once the new one grants its lock', async () => {
  const { rig, early, late, lock, commit } = await start()
  const { fd } = await rig.finish(lock(late))
  const { top, ctx } = late.volume
  await commit()
  let rival: number | undefined
  void lock(early).then(({ errno }) => (rival = errno))
  const outcomes = []
  // Its writes keep the old brick forwarding.
  for (let isLast = false; !isLast; await rig.pass(500)) {
    isLast = rival !== undefined
    await rig.finish(late.volume.writeFd(fd, 'new'))
    outcomes.push((await rig.finish(top.fsync(ctx, { fd, datasync: false }))).ok)
  }
  expect([outcomes[0], rival, outcomes.at(-1)]).toEqual([true, 0, false])
  expect((await rig.finish(top.fgetxattr(ctx, { fd, name: LOCK_INFO }))).ok).toBe(false)
})

test('a holder that switches carries its lock past a rival that has asked first', async () => {
  const { rig, early, late, lock, commit } = await start()
  const { fd } = await rig.finish(lock(late))
  const { top, ctx } = late.volume
  await commit()
  const rival = lock(early)
  await rig.pass(500)
  good(await rig.finish(top.fgetxattr(ctx, { fd, name: LOCK_INFO })))
  await rig.finish(rig.cluster.update(late))
  const began = rig.cluster.timeline.now
  expect((await rig.finish(lock(late, new Dict().setInt(LOCK_CARRIED, 1)))).errno).toBe(0)
  expect(rig.cluster.timeline.now - began).toBeLessThan(1000)
  expect((await rig.finish(rival)).errno).toBe(Errno.EAGAIN)
})

test('a file whose signature has waited for its close is closed during the seal', async () => {
  const { rig, early, late, commit } = await start({ 'features.bitrot': 'on' })
  const fd = await rig.finish(late.volume.open('/f'))
  good(await rig.finish(late.volume.writeFd(fd, 'new')))
  await rig.pass(300_000)
  await commit(() => fd.unref())
  expect(await rig.finish(early.volume.read('/f'))).toBe('new')
})

test("the old brick grants no lease and no watch, because it does not see the new one's changes", async () => {
  const { rig, late, commit } = await start()
  const { graph, ctx } = late.volume
  const brick = graph.xlator('gv0-client-0')
  const grants = async () => {
    const loc = await late.volume.loc('/')
    const fd = graph.openFd(loc.inode, { flags: 0, pid: 1 })
    const opened = await brick.opendir(ctx, {
      loc,
      fd,
      xdata: new Dict().setString(NAMES_LEASE, ''),
    })
    const watched = await brick.ipc(ctx, { op: IPC_WATCH })
    return [good(opened).xdata?.has(NAMES_LEASE) === true, watched.ok]
  }
  expect(await rig.finish(grants())).toEqual([true, true])
  await commit()
  expect(await rig.finish(grants())).toEqual([false, false])
})

// Found by simulation (seed 4390459).
describe.each(['inodelk', 'entrylk'])('an %s', fop => {
  /** The calls bypass the client's translators. The lock is on the root, and does not block. */
  async function contender(rig, { volume }) {
    const brick = volume.graph.xlator('gv0-client-0')
    const loc = await rig.finish(volume.loc('/'))
    const handle = new LockHandle('brick', { ...volume.ctx, lkOwner: 'same' })
    const send = async (unlocks: boolean) => {
      const type = unlocks ? LockType.UNLCK : LockType.WRLCK
      const flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'same' }
      const args =
        fop === 'inodelk'
          ? { command: LockCommand.SETLK, flock }
          : {
              command: unlocks ? EntrylkCommand.UNLOCK : EntrylkCommand.LOCK_NB,
              name: 'n',
              type: 1,
            }
      return errnoOf(
        await rig.finish(brick[fop](handle.owner, { loc, domain: 'gv0-shard', ...args })),
      )
    }
    const dict = new Dict().setString('user.mark', 'set')
    const change = () => brick.setxattr(handle.guard(volume.ctx), { loc, dict, flags: 0 })
    return { handle, lock: () => send(false), unlock: () => send(true), change }
  }

  test('excludes the clients of the other brick', async () => {
    const { rig, early, late, commit } = await start()
    await commit()
    const [onNew, onOld] = [await contender(rig, early), await contender(rig, late)]
    expect([await onOld.lock(), await onNew.lock()]).toEqual([0, Errno.EAGAIN])
    good(await rig.finish(onOld.change()))
    expect(await onOld.unlock()).toBe(0)
    await rig.pass(100)
    expect([await onNew.lock(), await onOld.lock()]).toEqual([0, Errno.EAGAIN])
    expect([await onNew.unlock(), await onOld.lock()]).toEqual([0, 0])
    rig.cluster.stopClient(late, true)
    await rig.pass(500)
    expect(await onNew.lock()).toBe(0)
  })

  test.each(['during', 'after'])('that outlasts the seal guards no change %s it', async when => {
    const { rig, late, commit } = await start()
    const onOld = await contender(rig, late)
    expect(await onOld.lock()).toBe(0)
    let changing: Promise<unknown> | undefined
    await commit(() => void (when === 'during' && (changing ??= onOld.change())))
    expect(await rig.finish(changing ?? onOld.change())).toMatchObject({ errno: Errno.ENOTCONN })
    expect(onOld.handle.isIntact).toBe(false)
  })

  test("guards no forwarded change after the new brick's restart", async () => {
    const { rig, late, commit } = await start()
    await commit()
    const onOld = await contender(rig, late)
    expect(await onOld.lock()).toBe(0)
    rig.cluster.stopBrick(0, false)
    await rig.cluster.startBrick(0)
    await rig.pass(1500)
    expect(errnoOf(await rig.finish(onOld.change()))).toBe(Errno.ENOTCONN)
    expect(onOld.handle.isIntact).toBe(false)
  })
})

test('a sharded file keeps the appends of both clients, and none fails', async () => {
  const { rig, early, late, commit } = await start({ 'features.shard': 'on' })
  const counts = { a: 0, b: 0 }
  let isRunning = true
  const append = async (client, letter) => {
    const fd = await client.volume.open('/f', OpenFlag.WRONLY | OpenFlag.APPEND)
    const { top, ctx } = client.volume
    const args = { fd, data: Buffer.alloc(50, letter), offset: 0, flags: OpenFlag.APPEND }
    for (; isRunning; counts[letter] += 50) {
      good(await top.writev(ctx, args))
      good(await top.fsync(ctx, { fd, datasync: true }))
    }
  }
  const appending = [append(late, 'a')]
  await commit()
  appending.push(append(early, 'b'))
  await rig.pass(3000)
  isRunning = false
  await rig.finish(Promise.all(appending))
  await rig.pass(2000)
  const stored = await rig.finish(early.volume.read('/f'))
  expect(counts.b).toBeGreaterThan(0)
  expect({ a: stored.split('a').length - 1, b: stored.split('b').length - 1 }).toEqual(counts)
})

describe('the fsync of a closed file after the switch', () => {
  async function writeAndClose(rig, { volume }) {
    const fd = await rig.finish(volume.open('/f'))
    good(await rig.finish(volume.writeFd(fd, 'new')))
    good(await rig.finish(volume.top.flush(volume.ctx, { fd })))
    fd.unref()
    await rig.pass(100)
  }

  async function losePower({ cluster }, brick) {
    chooseLosses(brick.disk.files, LOSE_ALL)
    cluster.stopBrick(brick, true)
    await cluster.startBrick(brick)
  }

  async function switchAndSync(rig, client) {
    await rig.finish(rig.cluster.update(client))
    await rig.pass(20_000)
    const { volume } = client
    const fd = await rig.finish(volume.open('/f'))
    const reply = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true }))
    return [errnoOf(reply), await rig.finish(volume.read('/f'))]
  }

  test('fails if the old brick has lost the write, unnoticed by the client', async () => {
    const { rig, late, commit } = await start()
    await rig.pass()
    await writeAndClose(rig, late)
    const source = rig.cluster.brick(0)
    rig.cluster.network.set(late.name, source.name, 'silent')
    await losePower(rig, source)
    await commit()
    expect(await switchAndSync(rig, late)).toEqual([Errno.EIO, 'old'])
  })

  test.each([
    [true, [Errno.EIO, 'old']],
    [false, [0, 'new']],
  ])('answers for a forwarded write; the new brick loses power: %s', async (isLost, expected) => {
    const { rig, late, commit } = await start()
    await commit()
    await writeAndClose(rig, late)
    if (isLost) await losePower(rig, rig.cluster.brick(0))
    // The old brick notices the restart at its next request, and reconnects.
    await rig.finish(late.volume.lookup('/absent'))
    await rig.pass(1000)
    expect(await switchAndSync(rig, late)).toEqual(expected)
  })
})

// Found by simulation (seed 4451270).
test('the destination catches up if its source has lost power just before the commit', async () => {
  const plan = { ...makePlan(1, { shape: 'replica-3' }), sets: 1, clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const client = rig.client(0)
  await rig.finish(client.volume.write('/f', 'old'))
  await rig.pass()
  good(await rig.finish(client.volume.setxattr('/f', { 'user.mark': Buffer.from('new') })))
  await rig.pass(1500)
  for (const each of [client, cluster.healer]) cluster.stopClient(each, true)
  const source = cluster.brick(2)
  chooseLosses(source.disk.files, LOSE_ALL)
  cluster.stopBrick(source, true)
  await cluster.startBrick(source)

  const successor = cluster.newBrick(cluster.childName(2))
  const bricks = cluster.definition.bricks.with(2, successor)
  const next = changed(cluster.definition, { bricks })
  const destination = cluster.brickOf(successor)
  const request = ({ process }, action) =>
    controlOf(process.graph, 'storage/posix').move(moveRequest(cluster, destination, action))
  await cluster.startBrick(destination, next)
  await rig.finish(request(destination, 'receive'))
  await rig.finish(request(source, 'copy'))
  await rig.pass(2000)
  expect((await rig.finish(request(source, 'seal'))).state).toBe('sealed')
  for (const brick of [source, destination]) cluster.stopBrick(brick, false)
  await cluster.startBrick(destination, next)
  cluster.publish(next)
  await cluster.startHealer()
  await rig.pass(700_000)
  expect(differences(cluster)).toEqual([])
})
