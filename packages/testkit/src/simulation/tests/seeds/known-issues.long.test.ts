/**
 * Strict tests of the faults in docs/known-issues.md that the simulator finds or tolerates. The hooks build
 * the situation, so that only the assertion can be the expected failure. With the fix, drop `.fails`.
 */

import { Errno, SetAttr } from '@ashlar/core'
import { SECTOR_BYTES } from '@ashlar/sys/model'
import { beforeAll, describe, expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { SimulatedCluster } from '../../cluster.ts'
import { DirectedVolume } from '../../directed.ts'
import { KnownFault } from '../../oracle/known-faults.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences, pendingHeals, rootOf } from '../../stored.ts'

/** Longer than a ping timeout, a reconnect and a sweep of the self-heal daemon. */
const SETTLE_MS = 90_000
const [OLD, NEW] = ['o'.repeat(8 * SECTOR_BYTES), 'n'.repeat(8 * SECTOR_BYTES)]
/** GFS3_OP_RENAME. */
const RENAME = 8
const BRICKS = [0, 1, 2]
const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 0,
  fileSystem: 'ext4',
  options: { 'heal-timeout': '60' },
}
const DISPERSED: Plan = {
  ...REPLICATED,
  shape: 'dispersed-crash',
  disperse: { redundancy: 1, undoLog: 'on' },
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
  await timeline.run(timeline.now + 200)
  await finish(client.volume.write('/f', OLD))
  await settle()
  const fd = await finish(client.volume.open('/f'))
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  return {
    cluster,
    client,
    finish,
    differences: () => differences(cluster),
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

/** `observe` builds the situation, and its result must equal `expected`. */
function knownFault(name: string, expected: unknown, observe: () => Promise<unknown>) {
  describe(`known issue: ${name}`, () => {
    let observed: unknown
    beforeAll(async () => void (observed = await observe()))
    test.fails('does not happen', () => expect(observed).toEqual(expected))
  })
}

/** Two clients that have both opened `/f`. */
async function twoClients(plan = REPLICATED) {
  const rig = await DirectedVolume.start({ ...plan, clients: 2 })
  const clients = [rig.client(0), rig.client(1)]
  await rig.finish(clients[0].volume.write('/f', OLD))
  const fds = await rig.finish(Promise.all(clients.map(({ volume }) => volume.open('/f'))))
  return { rig, clients, fds }
}

const DISTRIBUTED: Plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, fileSystem: 'xfs' }

test('a power failure brings back no file whose linkto file an unlink has removed', async () => {
  const { rig, clients } = await twoClients(DISTRIBUTED)
  const { cluster } = rig
  const { volume } = clients[0]
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
  for (const name of names) {
    await rig.finish(volume.write('/new', OLD))
    good(await rig.finish(volume.rename('/new', `/${name}`)))
  }
  const holder = cluster.bricks.find(each => names.every(name => rootOf(each).entries.has(name)))
  holder.disk.files.syncAll()
  for (const name of names) good(await rig.finish(volume.unlink(`/${name}`)))
  cluster.stopBrick(holder, true)
  await cluster.startBrick(holder)
  await rig.pass()
  const lost = []
  for (const name of names.filter(each => rootOf(holder).entries.has(each)))
    if (!(await rig.finish(clients[1].volume.lookup(`/${name}`))).ok) lost.push(name)
  expect(lost).toEqual([])
})

knownFault(KnownFault.RETURNED_FILE, [], async () => {
  const { rig, clients } = await twoClients(DISTRIBUTED)
  const { cluster } = rig
  const names = ['a', 'b', 'c', 'd', 'e', 'g', 'h']
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  for (const name of names) good(await rig.finish(clients[0].volume.mkdir(`/${name}`)))
  cluster.stopBrick(1, true)
  await cluster.startBrick(1)
  await rig.pass()
  const hidden = []
  for (const name of names.filter(each => rootOf(cluster.brick(0)).entries.has(each)))
    if (!(await rig.finish(clients[1].volume.lookup(`/${name}`))).ok) hidden.push(name)
  return hidden
})

knownFault(KnownFault.REPLACED_DIRECTORY, [], async () => {
  const lost = []
  for (const target of ['a', 'b', 'c', 'd']) {
    const { rig, clients } = await twoClients(DISTRIBUTED)
    const { timeline, bricks } = rig.cluster
    const { volume } = clients[0]
    for (const name of ['old', target]) good(await rig.finish(volume.mkdir(`/${name}`)))
    const renaming = volume.rename('/old', `/${target}`)
    const unrenamed = () => bricks.filter(brick => rootOf(brick).entries.has('old'))
    await timeline.run(timeline.now + SETTLE_MS, () => unrenamed().length === 1)
    const [last] = unrenamed()
    await timeline.run(timeline.now + SETTLE_MS, () => unrenamed().length === 0)
    rig.cluster.stopBrick(last, false)
    await rig.finish(renaming)
    await rig.cluster.startBrick(last)
    await rig.pass()
    await rig.finish(clients[1].volume.lookup('/old'))
    if (!(await rig.finish(clients[1].volume.lookup(`/${target}`))).ok) lost.push(target)
  }
  return lost
})

knownFault(KnownFault.TORN_RENAME, 0, async () => {
  const volumeOptions = { ...REPLICATED.volumeOptions, 'cluster.absent-brick-timeout': '5' }
  const { rig, clients } = await twoClients({ ...REPLICATED, volumeOptions })
  const { cluster } = rig
  const [dying, other] = clients
  await rig.finish(dying.volume.write('/g', NEW))
  cluster.stopBrick(2, false)
  await rig.pass(5000)
  const isRenamed = brick => !rootOf(brick).entries.has('g')
  void dying.volume.rename('/g', '/f')
  // The rename reaches one brick only.
  cluster.network.filter = (from, to, bytes) =>
    to !== 'brick-1' || from !== dying.name || bytes.readUInt32BE(24) !== RENAME
  await cluster.timeline.run(cluster.timeline.now + SETTLE_MS, () => cluster.bricks.some(isRenamed))
  cluster.stopClient(dying, true)
  expect(cluster.bricks.filter(isRenamed)).toHaveLength(1)
  await rig.pass()
  return errnoOf(await rig.finish(other.volume.lookup('/f')))
})

for (const [type, plan] of Object.entries({
  'replica 2': { ...REPLICATED, setSize: 2 },
  arbiter: { ...REPLICATED, arbiter: true },
  disperse: DISPERSED,
}))
  knownFault(
    `a brick that cannot exclude clients leaves with a write on ${type}`,
    NEW,
    async () => {
      const { rig, clients, fds } = await twoClients(plan)
      const { cluster } = rig
      const [{ volume, name }, reader] = clients
      await rig.pass()
      const check = cluster.healers[0].soleSourcesAmong([cluster.childName(1)], 5000)
      expect(await rig.finish(check)).toMatchObject({ count: 0, isComplete: true })
      cluster.network.set(name, 'brick-0', 'cut')
      await rig.pass(10)
      good(await rig.finish(volume.writeFd(fds[0], NEW)))
      good(await rig.finish(volume.top.fsync(volume.ctx, { fd: fds[0], datasync: false })))
      await rig.finish(cluster.replaceBrick(1))
      cluster.network.set(name, 'brick-0', 'good')
      await rig.pass()
      return rig.finish(reader.volume.read('/f').catch(() => 'failed'))
    },
  )

test('self-heal completes a deletion on disperse that a crash interrupts while a brick is outdated', async () => {
  const { cluster, client, write, startBricks, differences } = await start(DISPERSED)
  cluster.stopBrick(2, false)
  await write(NEW)
  await cluster.timeline.run(cluster.timeline.now + SETTLE_MS)
  // All processes die when the unlink has reached one brick.
  const hasFile = (index: number) => rootOf(cluster.brick(index)).entries.has('f')
  void client.volume.unlink('/f')
  await cluster.timeline.run(cluster.timeline.now + SETTLE_MS, () => !BRICKS.every(hasFile))
  cluster.stopClient(client, true)
  for (const index of BRICKS) cluster.stopBrick(index, false)
  expect(BRICKS.filter(hasFile)).toHaveLength(2)
  await startBricks(BRICKS)
  expect(differences()).toEqual([])
  expect(BRICKS.filter(hasFile)).toEqual([])
})

knownFault(KnownFault.LONE_ARBITER, [], async () => {
  const pending = []
  for (let seed = 1; seed <= 8 && pending.length === 0; seed++) {
    const rig = await DirectedVolume.start({ ...REPLICATED, arbiter: true, clients: 2, seed })
    const { cluster } = rig
    const { volume } = rig.client(0)
    await rig.pass(10_000)
    const { fd } = await rig.finish(volume.create('/f'))
    good(await rig.finish(volume.writeFd(fd, OLD)))
    await rig.pass(300)
    // Only the brick that fails first keeps the file.
    cluster.brick(1).disk.files.syncAll()
    cluster.stopClient(rig.client(0), true)
    cluster.stopBrick(1, false)
    await rig.pass(100)
    const next = rig.client(1).volume
    good(await rig.finish(next.writeFd(await rig.finish(next.open('/f')), NEW, OLD.length)))
    cluster.stopBrick(0, true)
    for (const index of [1, 0]) await cluster.startBrick(index)
    await rig.pass(SETTLE_MS)
    pending.push(...cluster.bricks.flatMap(pendingHeals))
  }
  return pending
})

test('an open fails if most replicas have just deleted the file', async () => {
  const rig = await DirectedVolume.start({ ...REPLICATED, clients: 1 })
  const { volume } = rig.client(0)
  const { ctx, graph } = volume
  const set = graph.xlator('gv0-replicate-0')
  await rig.finish(volume.write('/f', OLD))
  await rig.pass()
  const loc = await rig.finish(volume.present('/f'))
  // The first lookup has the client find the replicas in sync, and the second caches that for the file.
  await rig.pass(50)
  good(await rig.finish(set.lookup(ctx, { loc })))
  const unlinkOn = index =>
    rig.finish(graph.xlator(rig.cluster.childName(index)).unlink(ctx, { loc, xflags: 0 }))
  for (const index of [0, 1]) good(await unlinkOn(index))
  const fd = graph.openFd(loc.inode, { flags: 0, pid: 1 })
  expect(errnoOf(await rig.finish(set.open(ctx, { loc, fd, flags: 0 })))).toBe(Errno.ESTALE)
})

knownFault("an open during the file's deletion returns an unusable descriptor", 0, async () => {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'arbiter' }), clients: 1 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { ctx, graph } = volume
  const set = graph.xlator('gv0-replicate-0')
  await rig.finish(volume.write('/f', OLD))
  await rig.pass()
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await rig.finish(volume.write('/f', NEW))
  await cluster.startBrick(0)
  await rig.pass()
  const loc = await rig.finish(volume.present('/f'))
  const unlinkOn = index =>
    rig.finish(graph.xlator(cluster.childName(index)).unlink(ctx, { loc, xflags: 0 }))
  // The only current replica is deleted first.
  good(await unlinkOn(1))
  const fd = graph.openFd(loc.inode, { flags: 0, pid: 1 })
  if (!(await rig.finish(set.open(ctx, { loc, fd, flags: 0 }))).ok) return 0
  for (const index of [0, 2]) good(await unlinkOn(index))
  await rig.pass(5000)
  return errnoOf(await rig.finish(set.readv(ctx, { fd: fd.bind(), offset: 0, size: 1, flags: 0 })))
})

knownFault("the root shows a new brick's mode", false, async () => {
  const { rig, clients } = await twoClients({ ...DISTRIBUTED, sets: 1 })
  good(await rig.finish(clients[0].volume.setattr('/', SetAttr.MODE, { mode: 0o700 })))
  await rig.addSubvolume([])
  rig.cluster.stopBrick(0, false)
  const { volume } = await rig.cluster.addClient()
  await rig.pass()
  const reply = await rig.finish(volume.lookup('/'))
  return reply.ok && (reply.stat.mode & 0o777) !== 0o700
})

test("a replaced name is healed after its directory's only current replica has lost power", async () => {
  const rig = await DirectedVolume.start({ ...REPLICATED, clients: 1 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  for (const name of ['/f', '/next']) await rig.finish(volume.write(name, name))
  await rig.pass(SETTLE_MS)
  cluster.stopClient(cluster.healer, true)
  const missed = [() => volume.rename('/next', '/f'), () => volume.mkdir('/d')]
  for (const [index, change] of missed.entries()) {
    cluster.stopBrick(index, false)
    good(await rig.finish(change()))
    await cluster.startBrick(index)
    await rig.pass(SETTLE_MS)
  }
  cluster.stopBrick(2, true)
  await cluster.startBrick(2)
  await rig.finish(cluster.startHealer())
  await rig.pass(SETTLE_MS)
  expect(await rig.finish(volume.read('/f'))).toBe('/next')
})

knownFault('a paused client blocks the growth of a sharded file', true, async () => {
  const volumeOptions = { 'features.shard': 'on', 'performance.write-behind': 'off' }
  const { rig, clients, fds } = await twoClients({ ...REPLICATED, volumeOptions })
  const [paused, { volume }] = clients
  good(await rig.finish(paused.volume.writeFd(fds[0], NEW, OLD.length)))
  paused.pausedUntil = rig.cluster.timeline.now + 2 * SETTLE_MS
  const writing = volume.writeFd(fds[1], NEW, 2 * OLD.length)
  const hasEnded = await rig.endsWithin(SETTLE_MS, writing)
  await rig.pass(SETTLE_MS)
  good(await rig.finish(writing))
  return hasEnded
})
