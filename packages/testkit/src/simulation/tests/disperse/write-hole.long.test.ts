/** Blackouts under a writer on a dispersed volume with default options, judged byte by byte. */

import { Dict, Errno, type Fd, OpenFlag, SYNC_WHOLE_BRICK } from '@ashlar/core'
import { UNDO_KEY } from '@ashlar/formats'
import { fopProgram } from '@ashlar/wire'
import { describe, expect, it, vi } from 'vitest'
import { sized } from '../../../long-run.ts'
import { SeededRandom } from '../../../seeded-random.ts'
import { good, type TestVolume } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan, type Plan, UNFLUSHED } from '../../plan.ts'
import { differences } from '../../stored.ts'

const BYTES_MAX = 200_000
const READ = fopProgram.procedures.READ.num
const SEEDS = sized(2, 150)

/** A file, and the contents that it may have after a power failure. */
class Writer {
  /** The content at the last sync, and after each later change. */
  versions = [Buffer.alloc(0)]
  #value = 0

  constructor(
    readonly volume: TestVolume,
    readonly fd: Fd,
  ) {}

  get content(): Buffer {
    return this.versions.at(-1)!
  }

  async write(offset: number, length: number, flags = 0) {
    const { top, ctx } = this.volume
    const data = Buffer.alloc(length, 1 + (this.#value++ % 255))
    const next = Buffer.concat([this.content], Math.max(this.content.length, offset + length))
    data.copy(next, offset)
    this.versions.push(next)
    good(await top.writev(ctx, { fd: this.fd, data, offset, flags }))
    if (flags === 0) return
    this.versions = this.versions.map(old => {
      const kept = Buffer.concat([old], Math.max(old.length, offset + length))
      data.copy(kept, offset)
      return kept
    })
  }

  append(length: number, flags = 0) {
    return this.write(this.content.length, length, flags)
  }

  async truncate(offset: number) {
    this.versions.push(Buffer.concat([this.content], offset))
    good(await this.volume.top.ftruncate(this.volume.ctx, { fd: this.fd, offset }))
  }

  async sync(whole = false) {
    const { top, ctx, graph } = this.volume
    const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, 1)
    const fd = whole ? graph.anonymousFd(graph.inodes.root, OpenFlag.DIRECTORY) : this.fd
    good(
      await (whole
        ? top.fsyncdir(ctx, { fd, datasync: false, xdata })
        : top.fsync(ctx, { fd, datasync: true })),
    )
    this.versions = [this.content]
  }

  /** Describes the first byte that no version since the last sync has had. */
  fault(found: Buffer): string | undefined {
    const least = Math.min(...this.versions.map(({ length }) => length))
    if (found.length < least) return `the size is ${found.length}, below ${least}`
    const at = found.findIndex((byte, i) => !this.versions.some(each => (each[i] ?? 0) === byte))
    return at < 0 ? undefined : `byte ${at} of ${found.length} is ${found[at]}`
  }
}

async function start(plan: Plan) {
  const rig = await DirectedVolume.start({ ...plan, clients: 1 })
  const { volume } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  return { rig, writer: new Writer(volume, fd) }
}

function blackout({ cluster }: DirectedVolume) {
  for (const process of [...cluster.clients, ...cluster.daemons]) cluster.stopClient(process, false)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
}

/** Starts the bricks that are not `down`, and reads the file through a new client. */
async function reread(rig: DirectedVolume, down: readonly number[] = []) {
  const { cluster } = rig
  for (const index of cluster.bricks.keys())
    if (!down.includes(index)) await cluster.startBrick(index)
  const { volume } = await cluster.addClient()
  await rig.pass(4000)
  const found = await rig.finish(volume.lookup('/f'))
  if (!found.ok) return found
  const fd = await rig.finish(volume.open('/f'))
  return rig.finish(volume.top.readv(volume.ctx, { fd, offset: 0, size: 2 * BYTES_MAX, flags: 0 }))
}

it.each(Array.from({ length: SEEDS }, (_, index) => index + 1))(
  'a blackout keeps the synced bytes, and leaves none that no client wrote (seed %i)',
  async seed => {
    const plan = makePlan(seed, { shape: 'dispersed-power' })
    const rng = new SeededRandom(seed, 'write hole')
    const { rig, writer } = await start(plan)
    const { cluster } = rig
    // The file itself must survive, whatever becomes of its data.
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    const length = () => 1 + rng.integer(rng.pick([100, 3000]))
    const offset = () =>
      rng.integer(Math.min(writer.content.length + 1, rng.pick([1500, BYTES_MAX])))
    const steps = {
      append: () => writer.append(length()),
      overwrite: () => writer.write(offset(), length()),
      synchronous: () =>
        writer.write(rng.pick([offset(), writer.content.length]), length(), OpenFlag.DSYNC),
      truncate: () => writer.truncate(rng.pick([0, offset(), writer.content.length + length()])),
      fsync: () => writer.sync(),
      syncfs: () => writer.sync(true),
    }
    const weights = Object.fromEntries(Object.keys(steps).map(name => [name, rng.pick([0, 1, 2])]))
    weights[rng.pick(['append', 'append', 'overwrite'])] = 10
    const step = () => steps[rng.weighted(weights) as keyof typeof steps]()
    for (let count = rng.integer(40); count > 0; count--) {
      await rig.finish(step())
      if (rng.chance(0.03)) await rig.pass(rng.pick([1100, 2500]))
    }
    void step().catch(() => {})
    await rig.pass(rng.between(0, rng.pick([1, 4, 10])))
    blackout(rig)

    const down = rng
      .shuffled([...cluster.bricks.keys()])
      .slice(0, rng.integer(plan.disperse!.redundancy + 1))
    const early = await reread(rig, down)
    expect(writer.fault(good(early).data)).toBeUndefined()
    await cluster.startHealer()
    expect(writer.fault(good(await reread(rig)).data)).toBeUndefined()
    for (let polls = 0; polls < 60 && differences(cluster).length > 0; polls++) await rig.pass(2000)
    expect(differences(cluster)).toEqual([])
  },
)

const PLAN: Plan = {
  ...makePlan(1, { shape: 'dispersed-power' }),
  ...{ setSize: 3, disperse: { redundancy: 1, undoLog: 'sync' }, fileSystem: 'xfs' },
  options: { 'eager-lock-timeout': '60' },
}

it.each([false, true])('a synced append survives on k bricks (syncfs: %s)', async whole => {
  const { rig, writer } = await start(PLAN)
  for (const length of [5000, 300]) await rig.finish(writer.append(length))
  await rig.finish(writer.sync(whole))
  blackout(rig)
  expect(good(await reread(rig, [2])).data).toEqual(writer.content)
})

it.each([
  [[], 5300],
  [[2], 0],
])('unsynced appends are kept only if they can be verified (down: %j)', async (down, size) => {
  const { rig, writer } = await start(PLAN)
  for (const length of [5000, 300]) await rig.finish(writer.append(length))
  for (const { disk } of rig.cluster.bricks) disk.files.syncAll()
  blackout(rig)
  expect(good(await reread(rig, down)).data).toEqual(writer.content.subarray(0, size))
})

// Found by simulation (seed 4312638).
it.each([0, 100])(
  'mixes no fragments from before and after a truncate to %i bytes that the file outgrows',
  async size => {
    const { rig, writer } = await start({ ...PLAN, fileSystem: 'btrfs', options: {} })
    const { cluster } = rig
    for (let count = 0; count < 20; count++) await rig.finish(writer.append(250))
    await rig.finish(writer.sync())
    await rig.pass(70_000)
    for (const offset of [size, 3000]) await rig.finish(writer.truncate(offset))
    cluster.brick(1).disk.files.syncAll()
    for (const { disk } of cluster.bricks) chooseLosses(disk.files, LOSE_ALL)
    blackout(rig)
    expect(writer.fault(good(await reread(rig, [0])).data)).toBeUndefined()
    await cluster.startHealer()
    expect(writer.fault(good(await reread(rig)).data)).toBeUndefined()
    await rig.pass()
    expect(differences(cluster)).toEqual([])
  },
)

it('flushes the log only for synced stripes, and once between two syncs', async () => {
  const { rig, writer } = await start(PLAN)
  const sync = vi.spyOn(rig.cluster.brick(0).disk.files, 'sync')
  const flushes = async (count: number, change: () => Promise<void>) => {
    sync.mockClear()
    for (let i = 0; i < count; i++) await rig.finish(change())
    return sync.mock.calls.length
  }
  const overwrite = () => writer.write(10, 100)
  expect(await flushes(10, () => writer.append(1500))).toBe(0)
  expect(await flushes(3, overwrite)).toBe(0)

  await rig.finish(writer.sync())
  await flushes(1, overwrite)
  expect(await flushes(3, overwrite)).toBe(0)
  await rig.finish(writer.sync())
  expect(await flushes(4, overwrite)).toBe(1)

  await flushes(5, () => writer.append(1500))
  expect(await flushes(10, () => writer.append(1500))).toBe(0)
})

/** Sends the client's next messages only to the first `reached` bricks, and then cuts the power. */
async function blackoutAfter(
  rig: DirectedVolume,
  { skipped, reached }: { skipped: number; reached: number },
  call: () => Promise<unknown>,
) {
  const { cluster } = rig
  const sent = new Map<string, number>()
  let isCut = false
  cluster.network.filter = (from, to) => {
    if (from !== rig.client(0).name) return true
    sent.set(to, (sent.get(to) ?? 0) + 1)
    const index = cluster.bricks.findIndex(({ name }) => name === to)
    const passes = sent.get(to)! <= skipped + Number(index < reached)
    isCut ||= !passes
    return passes
  }
  void call().catch(() => {})
  await rig.pass(2900)
  blackout(rig)
  cluster.network.filter = () => true
  return isCut
}

describe('on 4+2, of which four bricks return, the synced bytes are readable after a blackout', () => {
  const append = async (writer: Writer, count: number) => {
    for (let index = 0; index < count; index++) await writer.append(3001)
  }
  /** What comes before, and the calls that the blackout interrupts. */
  const CASES: Record<
    string,
    [(writer: Writer) => Promise<void>, (writer: Writer) => Promise<void>]
  > = {
    'as appends begin': [writer => append(writer, 4), writer => append(writer, 1)],
    'as appends end': [writer => append(writer, 6), writer => writer.write(0, 100)],
    'during a sync of appends': [writer => append(writer, 6), writer => writer.sync()],
    'as the lock of an overwrite ends': [writer => writer.write(0, 100), async () => {}],
    'as the lock of appends ends': [writer => append(writer, 6), async () => {}],
  }
  it.each(Object.keys(CASES))('%s', async name => {
    const [before, interrupted] = CASES[name]
    const disperse = { redundancy: 2, undoLog: 'sync' } as const
    for (let skipped = 0, isCut = true; isCut; skipped++) {
      const { rig, writer } = await start({ ...PLAN, setSize: 6, disperse, options: {} })
      await rig.finish(append(writer, 3))
      await rig.finish(writer.sync())
      await rig.finish(before(writer))
      // The syncs of other files commit the sizes of the appends.
      for (const { disk } of rig.cluster.bricks) disk.files.syncAll()
      const { cluster } = rig
      // The bricks that the last message has reached keep its effect.
      for (const { disk } of cluster.bricks.slice(0, 2)) {
        const losePower = disk.files.losePower.bind(disk.files)
        disk.files.losePower = dice => {
          disk.files.syncAll()
          losePower(dice)
        }
      }
      isCut = await blackoutAfter(rig, { skipped, reached: 2 }, () => interrupted(writer))
      const read = await reread(rig, [4, 5])
      expect(read.ok ? writer.fault(read.data) : read, `after ${skipped} messages`).toBeUndefined()
      await cluster.startHealer()
      expect(writer.fault(good(await reread(rig)).data)).toBeUndefined()
    }
  })
})

it.each([2, 7])(
  'keeps the synced bytes if a second brick fails during the recovery (seed %i)',
  async seed => {
    const { rig, writer } = await start({ ...PLAN, seed, fileSystem: 'btrfs' })
    const { cluster } = rig
    await rig.finish(writer.append(768))
    await rig.finish(writer.sync())
    await rig.pass(70_000)
    await rig.finish(writer.write(0, 2048))
    await rig.finish(writer.write(768, 1024))
    cluster.stopClient(rig.client(0), false)
    cluster.stopBrick(0, true)
    cluster.network.filter = (_from, to, bytes) => {
      const readsLog = to === 'brick-2' && bytes.length > 28 && bytes.readUInt32BE(24) === READ
      if (readsLog && cluster.brick(2).up) cluster.stopBrick(2, true)
      return true
    }
    await cluster.startBrick(0)
    await rig.pass()
    expect(cluster.brick(2).up).toBe(false)
    cluster.network.filter = () => true
    expect(writer.fault(good(await reread(rig)).data)).toBeUndefined()
  },
)

it('tears no stripe if one brick is down and another cannot begin its log', async () => {
  const plan: Plan = {
    ...makePlan(1, { shape: 'dispersed' }),
    ...{ sets: 1, setSize: 3, clients: 1, options: {} },
    volumeOptions: { 'performance.write-behind': 'off' },
    disperse: { redundancy: 1, undoLog: 'sync' },
  }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const [before, after] = ['a', 'b'].map(start => start.padEnd(1024, 'a'))
  await rig.finish(volume.write('/f', before))
  await rig.pass(5000)
  cluster.stopBrick(2, false)
  const fd = await rig.finish(volume.open('/f'))
  const { troubles } = cluster.brick(1).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  const first = volume.writeFd(fd, before)
  await rig.pass(100)
  troubles.errors = { accesses: ['write'], errno: Errno.EIO, chance: 1 }
  const second = volume.writeFd(fd, 'b')
  await rig.pass(100)
  troubles.errors = undefined
  await cluster.startBrick(2)
  await rig.finish(Promise.all([first, second]))
  await rig.pass()
  expect([before, after]).toContain(await rig.finish(volume.read('/f')))
  expect(differences(cluster)).toEqual([])
})

describe('on 2+1 with default options', () => {
  const OLD = 'o'.repeat(3000)
  const NEW = 'n'.repeat(3000)

  /** The first client has written and synced the file, and holds its lock. No daemon heals. */
  async function withSyncedFile() {
    const rig = await DirectedVolume.start({
      ...PLAN,
      ...{
        clients: 3,
        options: {},
        volumeOptions: { ...UNFLUSHED, 'performance.write-behind': 'off' },
      },
    })
    rig.cluster.stopClient(rig.cluster.healer, true)
    const { volume } = rig.client(0)
    const { fd } = await rig.finish(volume.create('/f'))
    good(await rig.finish(volume.writeFd(fd, OLD)))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
    return { rig, cluster: rig.cluster, volume, fd }
  }

  /** The client dies during `call`, after `skipped` messages to each brick and one more to `brick`. */
  async function dieDuring(
    rig: DirectedVolume,
    { client, skipped, brick }: { client: number; skipped: number; brick: number },
    call: () => Promise<unknown>,
  ) {
    const { cluster } = rig
    const sent = new Map<string, number>()
    cluster.network.filter = (from, to) => {
      if (from !== rig.client(client).name) return true
      sent.set(to, (sent.get(to) ?? 0) + 1)
      return sent.get(to)! <= skipped + Number(to === `brick-${brick}`)
    }
    void call()
    await rig.pass(200)
    cluster.stopClient(rig.client(client), true)
    cluster.network.filter = () => true
    await rig.pass(4000)
  }

  it('a file is usable without a brick if its writer has died between two sessions', async () => {
    const { rig, cluster, volume, fd } = await withSyncedFile()
    await dieDuring(rig, { client: 0, skipped: 0, brick: 0 }, () => volume.writeFd(fd, NEW))
    cluster.stopBrick(1, false)
    const next = rig.client(1).volume
    expect(await rig.finish(next.read('/f'))).toBe(OLD)
    good(await rig.finish(next.writeFd(await rig.finish(next.open('/f')), NEW)))
    expect(await rig.finish(rig.client(2).volume.read('/f'))).toBe(NEW)
  })

  it.each([0, 1, 2, 3, 4])(
    'a session that a second writer replaces is not mistaken for ended (%i messages)',
    async skipped => {
      const { rig, cluster, volume, fd } = await withSyncedFile()
      await rig.pass(5000)
      const second = rig.client(1).volume
      const secondFd = await rig.finish(second.open('/f'))
      // The lock reaches every brick, and the write only the last.
      await dieDuring(rig, { client: 0, skipped: 1, brick: 2 }, () => volume.writeFd(fd, NEW))
      cluster.stopBrick(2, false)
      await rig.pass(4000)
      await dieDuring(rig, { client: 1, skipped, brick: 0 }, () => second.writeFd(secondFd, OLD))
      cluster.stopBrick(1, false)
      await cluster.startBrick(2)
      await rig.pass(10_000)
      const reading = rig
        .client(2)
        .volume.read('/f')
        .catch(() => OLD)
      await rig.pass(10_000)
      await cluster.startBrick(1)
      expect([OLD, NEW]).toContain(await rig.finish(reading))
    },
  )

  it('a full disk refuses an overwrite that it cannot log', async () => {
    const { rig, cluster, volume, fd } = await withSyncedFile()
    await rig.pass(5000)
    for (const { disk } of cluster.bricks)
      disk.troubles.errors = { accesses: ['sync'], errno: Errno.ENOSPC, chance: 1 }
    expect(await rig.finish(volume.writeFd(fd, NEW))).toMatchObject({ errno: Errno.ENOSPC })
    for (const { disk } of cluster.bricks) disk.troubles.errors = undefined
    expect(await rig.finish(volume.read('/f'))).toBe(OLD)
  })

  it("a write without a session, like a GlusterFS client's, is recovered after a blackout", async () => {
    for (let seed = 1; seed <= 4; seed++) {
      const { rig, writer } = await start({ ...PLAN, seed })
      await rig.finish(writer.append(8192))
      await rig.pass(130_000)
      for (const { disk } of rig.cluster.bricks) disk.files.syncAll()
      const setBytes = Reflect.get(Dict.prototype, 'setBytes')
      const spy = vi.spyOn(Dict.prototype, 'setBytes').mockImplementation(function (key, value) {
        return key === UNDO_KEY ? this : setBytes.call(this, key, value)
      })
      await rig.finish(writer.write(0, 8192)).finally(() => spy.mockRestore())
      blackout(rig)
      expect(writer.fault(good(await reread(rig)).data)).toBeUndefined()
    }
  })

  it('a sync of appends outdates a brick that has just lost power', async () => {
    const { rig, writer } = await start(PLAN)
    const { cluster } = rig
    cluster.stopClient(cluster.healer, true)
    await rig.finish(writer.append(5000))
    cluster.brick(2).disk.files.syncAll()
    cluster.stopBrick(2, true)
    await rig.pass(10)
    await rig.finish(writer.sync())
    cluster.stopClient(rig.client(0), false)
    for (const index of [0, 1]) {
      chooseLosses(cluster.brick(index).disk.files, LOSE_ALL)
      cluster.stopBrick(index, true)
    }
    for (const index of [1, 2]) await cluster.startBrick(index)
    const { volume } = await cluster.addClient()
    await rig.pass(4000)
    void volume.read('/f').catch(() => {})
    await rig.pass(10_000)
    expect(good(await reread(rig)).data).toEqual(writer.content)
  })
})
