/** Failover on the simulated clock, with the default timeouts. */

import { Errno, inodeLoc, LockCommand, LockType, OpenFlag, SpecialPid } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { SimulatedCluster } from '../../cluster.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences } from '../../stored.ts'

const REPLICA: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  timeouts: { 'ping-timeout': '42' },
  options: { 'heal-timeout': '60', 'absent-brick-timeout': '60' },
}
const ARBITER: Plan = {
  ...REPLICA,
  arbiter: true,
}
const DISPERSE: Plan = {
  ...REPLICA,
  shape: 'dispersed',
  disperse: { redundancy: 1, undoLog: 'on' },
}
const TYPES = Object.entries({ replica: REPLICA, arbiter: ARBITER, disperse: DISPERSE })
const BRICKS = [0, 1, 2]

async function start(plan: Plan) {
  const log: string[] = []
  const cluster = new SimulatedCluster(plan, line => log.push(line))
  const { timeline, network } = cluster
  const pass = (ms: number) => timeline.run(timeline.now + ms)
  const timed = <T>(call: Promise<T>) => {
    const began = timeline.now
    return call.then(result => ({ result, ms: timeline.now - began }))
  }
  async function finish<T>(call: Promise<T>) {
    let ended = false
    void Promise.allSettled([call]).then(() => (ended = true))
    expect(await timeline.run(timeline.now + 120_000, () => ended)).toBe(true)
    return call
  }
  await cluster.start()
  await pass(200)
  const clients = []
  for (const host of cluster.clients) {
    const { volume } = host
    for (const path of clients.length === 0 ? ['/f', '/g'] : [])
      await finish(volume.write(path, 'old'))
    const fds = { f: await finish(volume.open('/f')), g: await finish(volume.open('/g')) }
    const flock = {
      type: LockType.WRLCK,
      whence: 0,
      start: 0n,
      len: 0n,
      pid: 1,
      lkOwner: host.name,
    }
    clients.push({
      host,
      write: (text, file = 'f') => timed(volume.writeFd(fds[file], text).then(good)),
      sync: file =>
        timed(volume.top.fsync(volume.ctx, { fd: fds[file], datasync: false }).then(good)),
      read: (file = 'f') =>
        timed(
          volume.graph.top
            .readv(volume.ctx, { fd: fds[file], offset: 0, size: 3, flags: 0 })
            .then(reply => (reply.ok ? reply.data.toString() : reply.errno)),
        ),
      lock: () =>
        finish(volume.graph.top.lk(volume.ctx, { fd: fds.f, command: LockCommand.SETLK, flock })),
      link(state, bricks = BRICKS) {
        for (const index of bricks) network.set(host.name, `brick-${index}`, state)
      },
    })
  }
  await pass(5000)
  const count = (text: string) => log.filter(line => line.includes(text)).length
  return {
    cluster,
    timeline,
    one: clients[0],
    other: clients[1],
    pass,
    finish,
    drops: () => count('and is dropped'),
    fences: () => count('loses its internal locks'),
    heals: async () => {
      // Idle bricks cost time, so this looks at them every few seconds.
      for (let polls = 0; polls < 26; polls++) {
        await pass(5000)
        if (differences(cluster).length === 0) break
      }
      expect(differences(cluster)).toEqual([])
    },
  }
}

describe.each(TYPES)('%s', (_, plan) => {
  it('goes on without a brick whose disk hangs after a power failure, and takes it back', async () => {
    const { cluster, timeline, one, other, finish, pass, heals } = await start(plan)
    // The client notices the kill, so it does not drop the brick, or test its disk when it reconnects.
    cluster.stopBrick(1, false)
    cluster.brick(1).disk.losePower()
    await finish(one.write('new'))
    for (const host of [cluster.healer, other.host]) cluster.stopClient(host, true)
    await cluster.startBrick(1)
    await timeline.run(timeline.now + 10_000, () => cluster.reaches(one.host, 1))
    cluster.brick(1).disk.hangsUntil = timeline.now + 60_000
    await pass(1000)
    const began = timeline.now
    good(await one.lock())
    expect(timeline.now - began).toBeLessThan(6000)
    await cluster.startHealer()
    await pass(120_000)
    await heals()
    expect(cluster.reaches(one.host, 1)).toBe(true)
  })

  it('grants a lock without a brick whose disk hangs', async () => {
    const { cluster, timeline, one } = await start(plan)
    const began = timeline.now
    cluster.brick(1).disk.hangsUntil = began + 60_000
    good(await one.lock())
    expect(timeline.now - began).toBeLessThan(6000)
  })

  it.each(BRICKS)('goes on without brick %i, which is silent', async victim => {
    const { one, finish, heals, drops } = await start(plan)
    one.link('silent', [victim])
    const [written, read] = await finish(Promise.all([one.write('new'), one.read('g')]))
    expect(written.ms).toBeGreaterThan(2900)
    expect(written.ms).toBeLessThan(4000)
    expect(read.result).toBe('old')
    expect(read.ms).toBeLessThan(1000)
    expect(drops()).toBe(1)
    one.link('good')
    await heals()
  })

  it('drops a brick whose disk hangs, and does not take it back meanwhile', async () => {
    const { cluster, timeline, one, pass, finish, heals } = await start(plan)
    cluster.brick(0).disk.hangsUntil = timeline.now + 30_000
    expect((await finish(one.write('new'))).ms).toBeLessThan(4500)
    await pass(10_000)
    expect((await finish(one.write('two'))).ms).toBeLessThan(100)
    await heals()
  })

  it('keeps a brick that is busy', async () => {
    const { cluster, one, finish, drops } = await start(plan)
    cluster.brick(0).disk.troubles.slowMs = 30_000
    const synced = file => one.write('new', file).then(() => one.sync(file))
    const times = await finish(Promise.all(['f', 'g'].map(synced)))
    expect(times.some(({ ms }) => ms > 5000)).toBe(true)
    expect(drops()).toBe(0)
  })

  it.each(['cut off', 'paused'])('stays patient while the client is %s', async fault => {
    const { timeline, one, pass, finish, drops, fences } = await start(plan)
    await finish(one.write('one'))
    if (fault === 'paused') one.host.pausedUntil = timeline.now + 15_000
    else one.link('silent')
    const write = one.write('two')
    await pass(15_000)
    one.link('good')
    await finish(write)
    expect([drops(), fences()]).toEqual([0, 0])
  })

  it.each([1, 2])(
    "lets no returning server's own mount block the others (%i first)",
    async early => {
      const { one, other, pass, finish, heals } = await start(plan)
      await finish(one.write('one'))
      one.link('silent', [1, 2])
      other.link('silent', [0])
      const interrupted = one.write('bad')
      await finish(other.write('two'))
      await pass(10_000)
      // TCP has backed off, and retransmits on one connection much later than on the others.
      one.link('good', [early])
      other.link('good')
      await pass(1500)
      expect((await finish(other.write('new'))).ms).toBeLessThan(4000)
      one.link('good')
      await finish(interrupted)
      await heals()
    },
  )

  it("revokes a silent client's internal locks, but not its application's", async () => {
    const { one, other, pass, finish, heals } = await start(plan)
    good(await one.lock())
    await finish(one.write('one'))
    one.link('silent')
    expect((await finish(other.write('two'))).ms).toBeLessThan(4000)
    await pass(10_000)
    expect(await other.lock()).toMatchObject({ errno: Errno.EAGAIN })
    one.link('good')
    await pass(1000)
    expect((await finish(one.read())).result).toBe('two')
    expect(await other.lock()).toMatchObject({ errno: Errno.EAGAIN })
    await heals()
  })

  it.each(BRICKS)('fails no call when brick %i returns with its own client', async victim => {
    const { one, other, pass, finish } = await start({
      ...plan,
      options: { ...plan.options, 'self-heal-daemon': 'off' },
    })
    await finish(one.write('one'))
    one.link(
      'silent',
      BRICKS.filter(index => index !== victim),
    )
    other.link('silent', [victim])
    const cutOff = one.write('one').catch(() => {})
    await finish(other.write('two'))
    await finish(cutOff)
    for (const client of [one, other]) client.link('good')
    await pass(20_000)
    await finish(other.write('new'))
    expect((await finish(one.read())).result).toBe('new')
  })

  it('repeats the write that a fence has rejected', async () => {
    const { timeline, one, other, finish, heals } = await start(plan)
    await finish(one.write('one'))
    one.host.pausedUntil = timeline.now + 6000
    await finish(Promise.all([one.write('two'), other.write('two')]))
    await heals()
    expect((await finish(other.read())).result).toBe('two')
  })

  it('rejects the late write of a fenced client', async () => {
    const { cluster, one, other, finish, heals } = await start(plan)
    await finish(one.write('one'))
    one.link('silent')
    void one.write('bad')
    await finish(other.write('two'))
    cluster.stopClient(one.host, true)
    one.link('good')
    await heals()
    expect((await finish(other.read())).result).toBe('two')
  })

  it('shows no error to a client that was fenced during a pause', async () => {
    const { timeline, one, other, pass, finish, fences, heals } = await start(plan)
    await finish(one.host.volume.write('/first', 'x'))
    const loc = await finish(one.host.volume.free('/third'))
    one.host.pausedUntil = timeline.now + 6000
    await finish(other.host.volume.write('/second', 'x'))
    await pass(one.host.pausedUntil - timeline.now - 0.01)
    const { volume } = one.host
    good(
      await finish(
        volume.graph.top.mkdir(volume.ctx, { loc, mode: 0o755, umask: 0, xdata: volume.fresh() }),
      ),
    )
    expect(fences()).toBeGreaterThan(0)
    await heals()
  })
})

describe.each(TYPES.slice(1))('a file that needs the silent brick, on %s', (_, plan) => {
  async function startStale() {
    const rig = await start(plan)
    rig.cluster.stopClient(rig.cluster.healer, true)
    rig.one.link('cut', [1])
    await rig.finish(rig.one.write('new'))
    rig.one.link('good')
    await rig.pass(5000)
    rig.one.link('silent', [0])
    return rig
  }

  it('waits for it, while other files go on', async () => {
    const { one, pass, finish } = await startStale()
    const read = one.read()
    expect((await finish(one.write('two', 'g'))).ms).toBeLessThan(4000)
    const write = one.write('new')
    await pass(10_000)
    one.link('good')
    expect((await finish(read)).result).toBe('new')
    await finish(write)
  })

  it('keeps it from being dropped during a change', async () => {
    const { one, pass, finish, drops } = await startStale()
    const write = one.write('two')
    await pass(15_000)
    one.link('good')
    await finish(write)
    expect(drops()).toBe(0)
  })

  it('fails after absent-brick-timeout', async () => {
    const { one, finish } = await startStale()
    const { result, ms } = await finish(one.read())
    expect(result).toBe(Errno.EIO)
    expect(ms).toBeGreaterThan(60_000)
    expect(ms).toBeLessThan(70_000)
  })
})

it.each([
  ['replica 2 without quorum', { ...REPLICA, setSize: 2 }],
  ['failover-timeout 0', { ...REPLICA, timeouts: { 'failover-timeout': '0' } }],
])('drops no brick early with %s', async (_, plan) => {
  const { one, finish, drops } = await start(plan)
  one.link('silent', [1])
  expect((await finish(one.write('new'))).ms).toBeGreaterThan(15_000)
  expect(drops()).toBe(0)
})

it('gives up on a frozen brick after the ping timeout, also without failover', async () => {
  const { cluster, timeline, one, finish, heals } = await start({ ...REPLICA, setSize: 2 })
  cluster.brick(1).disk.hangsUntil = timeline.now + 100_000
  expect((await finish(one.write('new'))).ms).toBeLessThan(45_000)
  await heals()
})

it.each(['new', 'healing'])(
  'fences a silent client for a heal that a %s client waits for on another brick',
  async kind => {
    const { cluster, one, pass, finish, timeline } = await start(REPLICA)
    const lock = async ({ volume }, index, type, domain = 'gv0-replicate-0') => {
      const { inodes } = volume.graph
      const loc = inodeLoc(inodes.ref(inodes.link(inodes.create(), stat)))
      const pid = volume === one.host.volume ? 1 : SpecialPid.SELF_HEALD
      const flock = { type, whence: 0, start: 0n, len: 0n, pid, lkOwner: 'owner' }
      const request = { domain, loc, command: LockCommand.SETLKW, flock }
      const brick = volume.graph.xlator(cluster.childName(index))
      good(await brick.inodelk({ ...volume.ctx, pid, lkOwner: 'owner' }, request))
    }
    const stat = await finish(one.host.volume.stat('/f'))
    const { healer } = cluster
    const { volume } = await cluster.addClient()
    await finish(lock(one.host, 1, LockType.WRLCK))
    one.link('silent')
    await finish(lock(healer, 0, LockType.WRLCK))
    void lock(healer, 1, LockType.WRLCK).then(() =>
      Promise.all([0, 1].map(index => lock(healer, index, LockType.UNLCK))),
    )
    await pass(200)
    const began = timeline.now
    const fd = await finish(volume.open('/f', OpenFlag.RDWR | OpenFlag.APPEND))
    const writing = volume.writeFd(fd, 'new')
    await pass(100)
    if (kind === 'healing')
      await finish(lock({ volume }, 1, LockType.WRLCK, 'gv0-replicate-0:self-heal'))
    good(await finish(writing))
    expect(timeline.now - began).toBeLessThan(5000)
  },
)

it('lets no late write undo a heal', async () => {
  const { cluster, one, other, pass, finish } = await start(REPLICA)
  // The lookup fills the caches, so that the write is the first request that the silent link holds back.
  await finish(one.read())
  await pass(50)
  await finish(one.read())
  one.link('silent', [0])
  await finish(one.write('bad'))
  await finish(other.write('two'))
  await pass(3000)
  await finish(cluster.healers[0].healInode((await finish(other.host.volume.stat('/f'))).gfid))
  await pass(3000)
  expect(differences(cluster)).toEqual([])
  one.link('good')
  await pass(100)
  expect(differences(cluster)).toEqual([])
})

it('takes a brick back ever more slowly, reports it, and recalls it when the set needs it', async () => {
  const { cluster, timeline, one, pass, finish } = await start(REPLICA)
  const dropOut = async () => {
    cluster.brick(0).pausedUntil = timeline.now + 3600
    await finish(one.write('new'))
  }
  const absences = []
  for (let drop = 0; drop < 3; drop++) {
    await dropOut()
    const began = timeline.now
    await timeline.run(began + 60_000, () => cluster.reaches(one.host, 0))
    absences.push(Math.round((timeline.now - began) / 5000) * 5)
    await pass(70_000)
  }
  expect(absences).toEqual([0, 5, 10])
  expect(cluster.brick(1).process.graph.xlator('gv0-server').control.dropouts({})).toMatchObject([
    { brick: 'gv0-client-0', drops: 3 },
  ])
  await dropOut()
  await pass(2000)
  cluster.stopBrick(1, false)
  await pass(10)
  expect((await finish(one.write('new', 'g'))).ms).toBeLessThan(1000)
})
