/** Heals that use the bricks' records of changed ranges and names, and the doubts in which they must not. */

import { Dict, Iatt, inodeLoc, LIMITS, OpenFlag, SetAttr, SpecialPid, Xattrop } from '@ashlar/core'
import { encodeCounters, SIGNATURE_KEY } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { fopProgram } from '@ashlar/wire'
import { controlOf } from '@ashlar/host'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { PART_BY_RECORD } from '../../heal-counts.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

const KIB = 1024
const FILE_BYTES = 256 * KIB
const BLAME_OF_SECOND = 'trusted.afr.gv0-client-1'
const NO_RECORD = 'a brick has no record'
/** Of the procedure's number in a record. */
const PROCEDURE_AT = 24
const { READ, RCHECKSUM, WRITE } = fopProgram.procedures

type Type = 'replica-2' | 'replica-3' | 'arbiter' | 'dispersed'

async function start(shape: Type, busyLockMs = LIMITS.busyLockMs, features = {}) {
  const plan = makePlan(1, { shape })
  const rig = await DirectedVolume.start({
    ...plan,
    volumeOptions: { ...plan.volumeOptions, ...features },
    clients: 1,
    setSize: shape === 'replica-2' ? 2 : 3,
    fileSystem: 'xfs',
    disperse: shape === 'dispersed' ? { redundancy: 1, undoLog: 'sync' } : undefined,
    options: { 'heal-timeout': '60' },
    limits: {
      unrecordedFileBytes: 8 * KIB,
      changedRangeBytes: 4 * KIB,
      healWindowUnitBytes: shape === 'dispersed' ? 256 : 512,
      changedNames: 8,
      busyLockMs,
    },
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  const write = async (offset: number, text = 'new') =>
    void good(await rig.finish(volume.writeFd(fd, text, offset)))
  await write(0, 'o'.repeat(FILE_BYTES))
  await rig.pass(3000)
  /** The procedures of the healer's requests, and the replies that contain an entry named `untouched`. */
  const sent = { procedures: [] as number[], listings: 0 }
  cluster.network.filter = (from, to, bytes) => {
    if (from === 'healer' && bytes.length > PROCEDURE_AT + 4)
      sent.procedures.push(bytes.readUInt32BE(PROCEDURE_AT))
    if (to === 'healer' && bytes.includes('untouched')) sent.listings += 1
    return true
  }
  const stop = async (index: number, how: 'kill' | 'reboot' | 'power' = 'kill') => {
    if (how === 'reboot') await rig.finish(cluster.shutDown(cluster.brick(index)))
    else cluster.stopBrick(index, how === 'power')
    await rig.pass(how === 'kill' ? 100 : 8000)
  }
  /** Starts the bricks, and returns the kinds of data heal since the last call. */
  const heal = async (): Promise<string[]> => {
    await rig.pass(2000)
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await cluster.startHealer()
    for (let n = 0; n < 2 || (n < 30 && differences(cluster).length > 0); n++) await rig.pass(4000)
    expect([...differences(cluster), ...cluster.hosts.bugs]).toEqual([])
    const kinds = Object.keys(cluster.hosts.heals)
    for (const kind of kinds) delete cluster.hosts.heals[kind]
    return kinds
  }
  /** Changes the disk of a stopped brick, as another program would. */
  const offline = (index: number, action: (root: string) => void) => {
    const { disk } = cluster.brick(index)
    disk.startProcess()
    action(cluster.definition.bricks[index]?.path as string)
    disk.killProcess()
  }
  return { rig, cluster, volume, fd, sent, write, stop, heal, offline }
}

function damage(root: string): void {
  sys.writeFileSync(`${root}/f`, 'damage', { flag: 'r+' })
}

describe.each(['replica-3', 'arbiter', 'dispersed'] as const)('a large file on %s', shape => {
  it.each(['kill', 'reboot'] as const)(
    'is read only where it was written before or after a %s',
    async how => {
      const { write, stop, heal, sent } = await start(shape)
      for (const brick of [0, 1]) {
        await write(20 * KIB, `before ${brick}`)
        await stop(brick, how)
        await write(100 * KIB, `after ${brick}`)
        expect(await heal()).toEqual([PART_BY_RECORD])
        const reads = sent.procedures
          .splice(0)
          .filter(each => each === READ.num || each === RCHECKSUM.num)
        expect(reads.length).toBeGreaterThan(0)
        expect(reads.length).toBeLessThan(12)
      }
    },
  )

  it('loses a write that has reached only the killed brick', async () => {
    const { rig, cluster, volume, fd, stop, heal } = await start(shape)
    const { name } = rig.client(0)
    const stored = () => Buffer.from(rootOf(cluster.brick(1)).child('f').content.cached.bytes())
    const before = stored()
    cluster.network.filter = (from, to, bytes) =>
      from !== name || to === 'brick-1' || bytes.length < 2 * KIB
    void volume.writeFd(fd, 'x'.repeat(8 * KIB), 64 * KIB)
    await rig.pass(300)
    expect(stored().equals(before)).toBe(false)
    cluster.stopClient(rig.client(0), true)
    await stop(1)
    const next = await cluster.addClient()
    await rig.pass(15_000)
    good(await rig.finish(next.volume.writeFd(await rig.finish(next.volume.open('/f')), 'new', 0)))
    expect(await heal()).toContain(PART_BY_RECORD)
    expect(
      stored()
        .subarray(4 * KIB)
        .equals(before.subarray(4 * KIB)),
    ).toBe(true)
  })

  it('gets missed holes, truncations and appends', async () => {
    const { rig, cluster, volume, fd, write, stop, heal } = await start(shape)
    await stop(1)
    good(
      await rig.finish(volume.top.discard(volume.ctx, { fd, offset: 32 * KIB, length: 64 * KIB })),
    )
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: 200_000 })))
    await write(300 * KIB)
    expect(await heal()).toEqual([PART_BY_RECORD])
    const [source, sink] = cluster.definition.bricks.map(({ path }) => {
      const stat = new sys.Stat()
      sys.statat(sys.AT_FDCWD, `${path}/f`, stat)
      return stat.blocks
    })
    expect(sink).toBe(source)
  })

  it('gets a missed truncation by setattr', async () => {
    const { rig, volume, fd, write, stop, heal } = await start(shape)
    await stop(1)
    const stat = Object.assign(new Iatt(), { size: 64 * KIB })
    good(await rig.finish(volume.top.fsetattr(volume.ctx, { fd, stat, valid: SetAttr.SIZE })))
    await write(FILE_BYTES)
    expect(await heal()).toEqual([PART_BY_RECORD])
  })

  it('is healed whole, with that reason in the log, after it has been emptied', async () => {
    const { rig, volume, fd, write, stop, heal } = await start(shape)
    await stop(1)
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: 0 })))
    await write(100 * KIB)
    expect(await heal()).toEqual(['the file is new, or has been small or empty'])
  })

  it('keeps its records through an interrupted heal and a kill of all bricks', async () => {
    const { cluster, write, stop, heal, sent } = await start(shape)
    await stop(1)
    for (const at of [20, 100, 200]) await write(at * KIB)
    await cluster.startBrick(1)
    const { timeline } = cluster
    expect(
      await timeline.run(timeline.now + 30_000, () => sent.procedures.includes(WRITE.num)),
    ).toBe(true)
    for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
    expect(await heal()).toEqual([PART_BY_RECORD])
  })

  it.each([0, 1])(
    'is healed whole after a power failure of brick %d, but only once',
    async brick => {
      const { rig, cluster, write, stop, heal } = await start(shape)
      for (const { disk } of cluster.bricks) disk.files.syncAll()
      await stop(1)
      await write(100 * KIB)
      await rig.pass(3000)
      await stop(brick, 'power')
      const kinds = await heal()
      expect(kinds).toContain('a brick has lost power')
      expect(kinds).not.toContain(PART_BY_RECORD)
      await rig.pass(15_000)
      await stop(1)
      await write(20 * KIB)
      expect(await heal()).toEqual([PART_BY_RECORD])
    },
  )

  it.each([
    ['GlusterFS', 'unlink/.custody'],
    ['release 0.4.0', 'indices/torn/torn-seal'],
  ])(
    'is healed whole after %s has served the sink, even if a client writes first',
    async (_, deleted) => {
      const { rig, cluster, write, stop, heal, offline } = await start(shape)
      cluster.stopClient(cluster.healer, true)
      await stop(1)
      await write(100 * KIB)
      offline(1, root => sys.rmSync(`${root}/.glusterfs/${deleted}`))
      offline(1, damage)
      await cluster.startBrick(1)
      await rig.pass(5000)
      await write(200 * KIB)
      expect(await heal()).toEqual([NO_RECORD])
      expect(rootOf(cluster.brick(1)).child('.glusterfs').child('changed').entries.size).toBe(1)
    },
  )

  it('is healed whole when a check blames a brick for damage', async () => {
    const { rig, cluster, fd, write, heal } = await start(shape)
    damage(cluster.definition.bricks[1]?.path as string)
    const { redundancy } = cluster.healers[0]
    const ctx = { ...rig.client(0).volume.ctx, pid: SpecialPid.SELF_HEALD }
    await rig.finish(
      redundancy.set.withInode(fd.inode.gfid, fd.inode.type, inode =>
        redundancy.blame(ctx, inode, 'data', 0b010),
      ),
    )
    await write(100 * KIB)
    expect(await heal()).not.toContain(PART_BY_RECORD)
  })

  it('is healed whole if the disk has failed to store a range', async () => {
    const { cluster, write, heal } = await start(shape)
    const { troubles } = cluster.brick(1).disk
    await write(20 * KIB)
    troubles.errors = { accesses: ['write', 'change'], errno: 5, chance: 1 }
    await write(100 * KIB)
    troubles.errors = undefined
    expect(await heal()).toEqual([NO_RECORD])
  })

  it('shows the bytes that are left, before and during its heal', async () => {
    const { rig, cluster, write, stop, sent } = await start(shape)
    const bytesLeft = async () => {
      const [{ entries }] = await rig.finish(cluster.healers[0].info())
      return 'ok' in entries ? undefined : entries[0]?.bytesLeft
    }
    await stop(1)
    await write(0, 'n'.repeat(FILE_BYTES / 2))
    await rig.pass(3000)
    const missed = FILE_BYTES / (shape === 'dispersed' ? 4 : 2)
    expect(await bytesLeft()).toBe(missed)
    await cluster.startBrick(1)
    const { timeline } = cluster
    const writes = () => sent.procedures.filter(each => each === WRITE.num).length
    await timeline.run(timeline.now + 30_000, () => writes() > 0)
    // A healer reports once a second.
    cluster.healer.pausedUntil = timeline.now + 1100
    await timeline.run(timeline.now + 30_000, () => writes() > 2)
    expect(await bytesLeft()).toBeLessThan(missed)
  })

  it('forgets old ranges although its writer never pauses', async () => {
    const { rig, cluster, volume, fd, write, stop } = await start(shape, 30)
    await write(0, 'n'.repeat(FILE_BYTES))
    const end = cluster.timeline.now + 150
    const keepWriting = async (kib: number) => {
      while (cluster.timeline.now < end) good(await volume.writeFd(fd, 'new', kib * KIB))
    }
    await rig.finish(Promise.all([0, 1, 2].map(keepWriting)))
    await stop(1)
    await write(0)
    await rig.pass(3000)
    const [{ entries }] = await rig.finish(cluster.healers[0].info())
    expect(entries).toMatchObject([{ bytesLeft: 4 * KIB }])
  })

  it('takes its record with it when it is deleted', async () => {
    const { rig, cluster, volume, fd } = await start(shape)
    const [records] = rootOf(cluster.brick(0)).child('.glusterfs').child('changed').entries.keys()
    const stored = () =>
      sys.readdirSync(`${cluster.definition.bricks[0]?.path}/.glusterfs/changed/${records}`)
    expect(stored()).toHaveLength(1)
    fd.unref()
    await rig.finish(volume.unlink('/f'))
    await rig.pass(3000)
    expect(stored()).toEqual([])
  })
})

it('rebuilds all of a stale fragment that has failed its signature', async () => {
  const { cluster, write, stop, heal } = await start('dispersed')
  damage(cluster.definition.bricks[1]?.path as string)
  rootOf(cluster.brick(1)).child('f').xattrs.set('trusted.bit-rot.bad-file', Buffer.from('1'))
  await stop(1)
  await write(100 * KIB)
  expect(await heal()).toEqual([NO_RECORD])
})

it.each(['replica-3', 'dispersed'] as const)(
  'leaves no rot in a signed sink of %s',
  async shape => {
    const { rig, cluster, volume, fd, stop, heal } = await start(shape, undefined, {
      'features.bitrot': 'on',
    })
    fd.unref()
    await rig.pass(8000)
    expect(rootOf(cluster.brick(1)).child('f').xattrs.has(SIGNATURE_KEY)).toBe(true)
    damage(cluster.definition.bricks[1]?.path as string)
    await stop(1)
    good(await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'new', 100 * KIB)))
    expect(await heal()).toEqual(['a brick has signed the file'])
  },
)

it('keeps the records while two replicas are absent in turn', async () => {
  const { rig, cluster, write, stop, heal } = await start('replica-3')
  cluster.stopClient(cluster.healer, true)
  await stop(1)
  await write(20 * KIB)
  await cluster.startBrick(1)
  await rig.pass(5000)
  await write(60 * KIB)
  await stop(2)
  await write(100 * KIB)
  await cluster.startHealer()
  await rig.pass(20_000)
  expect(await heal()).toEqual(['a brick is down', PART_BY_RECORD])
})

it.each(['a GlusterFS client', 'an administrator'])(
  "overwrites the writes of a split-brain's loser, whose changelog %s has cleared",
  async resolver => {
    const { rig, cluster, write, stop, heal } = await start('replica-2')
    await stop(1)
    await write(20 * KIB)
    await rig.pass(3000)
    await stop(0)
    cluster.stopClient(rig.client(0), true)
    await cluster.startBrick(1)
    await rig.pass(1000)
    await rig.finish(controlOf(cluster.brick(1).process.graph, 'features/index')['serve-alone']())
    const { volume } = await cluster.addClient()
    await rig.pass(15_000)
    const fd = await rig.finish(volume.open('/f'))
    good(await rig.finish(volume.writeFd(fd, 'new', 100 * KIB)))
    await rig.pass(3000)
    await cluster.startBrick(0)
    await rig.pass(5000)
    if (resolver === 'an administrator')
      rootOf(cluster.brick(0)).child('f').xattrs.delete(BLAME_OF_SECOND)
    else {
      const { set } = cluster.healers[0].redundancy
      const dict = new Dict().setBytes(BLAME_OF_SECOND, encodeCounters([-1, 0, 0]))
      const cleared = set.withInode(fd.inode.gfid, fd.inode.type, inode =>
        set.child(0).xattrop(volume.ctx, { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict }),
      )
      good(await rig.finish(cleared))
    }
    cluster.stopClient(cluster.healer, true)
    good(await rig.finish(volume.writeFd(fd, 'new', 200 * KIB)))
    await rig.pass(3000)
    expect(await heal()).toEqual([PART_BY_RECORD])
  },
)

it('heals a busy file whole if an administrator has set its changelog on the bricks', async () => {
  const { rig, cluster, fd, write, heal } = await start('replica-3')
  damage(cluster.definition.bricks[1]?.path as string)
  for (const brick of [0, 2])
    rootOf(cluster.brick(brick))
      .child('f')
      .xattrs.set(BLAME_OF_SECOND, encodeCounters([1, 0, 0]))
  await write(100 * KIB)
  await rig.pass(3000)
  await rig.finish(cluster.healers[0].redundancy.heal(fd.inode.gfid))
  expect(await heal()).toEqual([NO_RECORD])
})

it.each([
  [0, PART_BY_RECORD],
  [SpecialPid.SELF_HEALD, NO_RECORD],
])("tells an untrusted client's new file from the sink of its heal: pid %d", async (pid, kind) => {
  const { rig, cluster, volume, stop, heal } = await start('replica-3')
  const outsider = await cluster.addOutsider()
  await rig.pass(1000)
  const ctx = { ...volume.ctx, pid }
  const loc = await rig.finish(outsider.volume.free('/g'))
  good(
    await rig.finish(
      outsider.volume.top.mknod(ctx, {
        loc,
        mode: 0o100644,
        rdev: 0,
        umask: 0,
        xdata: volume.fresh(),
      }),
    ),
  )
  const fd = await rig.finish(volume.open('/g', OpenFlag.RDWR))
  good(await rig.finish(volume.writeFd(fd, 'end', FILE_BYTES)))
  await rig.pass(3000)
  await stop(1)
  good(await rig.finish(volume.writeFd(fd, 'new', 0)))
  expect(await heal()).toEqual([kind])
})

describe('a dispersed directory', () => {
  it.each([
    { how: 'kill', isBusy: false, missed: 1, isListed: false },
    { how: 'reboot', isBusy: true, missed: 1, isListed: false },
    { how: 'kill', isBusy: true, missed: 1, isListed: true },
    { how: 'power', isBusy: false, missed: 1, isListed: true },
    { how: 'kill', isBusy: false, missed: 9, isListed: true },
  ] as const)('is listed only in doubt: %o', async ({ how, isBusy, missed, isListed }) => {
    const { rig, volume, stop, heal, sent } = await start('dispersed')
    for (const path of ['/d', '/e', '/d/moved']) good(await rig.finish(volume.mkdir(path)))
    for (const path of ['/d/untouched', '/e/untouched', '/d/deleted'])
      good(await rig.finish(volume.mknod(path)))
    await rig.pass(3000)
    if (isBusy) good(await rig.finish(volume.mknod('/d/last')))
    await stop(1, how)
    for (let n = 0; n < missed; n++) good(await rig.finish(volume.mknod(`/d/${n}`)))
    good(await rig.finish(volume.unlink('/d/deleted')))
    good(await rig.finish(volume.rename('/d/moved', '/e/moved')))
    await heal()
    expect(sent.listings > 0).toBe(isListed)
  })
})

it.each([
  [2000, PART_BY_RECORD],
  [20_000, 'a brick is down'],
])('a new daemon reaches its last brick after %i ms, and finds that %s', async (ms, kind) => {
  const { rig, cluster, write, stop, heal } = await start('replica-3')
  cluster.stopClient(cluster.healer, false)
  await stop(1)
  await write(100 * KIB)
  await rig.pass(3000)
  cluster.stopClient(rig.client(0), false)
  await cluster.startBrick(1)
  cluster.network.set('healer', 'brick-2', 'silent')
  await cluster.startHealer()
  await rig.pass(ms)
  cluster.network.set('healer', 'brick-2', 'good')
  expect((await heal())[0]).toBe(kind)
})
