/** Snapshots that some bricks lack, and snapshots of bricks that were incomplete or damaged. */

import { fstatSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import {
  type Env,
  Errno,
  gfidText,
  SpecialPid,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { controlOf, runSnapshotTask } from '@ashlar/host'
import { lsetxattr } from '@ashlar/sys'
import { good, type TestVolume, until, VolumeGraphs } from '@ashlar/testkit'
import { HEAL_CTX, healerOf } from '@ashlar/xlators'
import { markStaleCopies, snapshotPath, takeSnapshot, unhealedObjects } from '@ashlar/brick'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { layoutOf } from '../../model/definition/snapshot.ts'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile, healVolfile } from '../../model/volgen/client.ts'
import { snapshotBrickVolfile, snapshotClientVolfile } from '../../model/volgen/snapshot.ts'
import type { Brick } from '../../model/volume/volume.ts'
import { blameOf } from '../snapshots/blame.ts'
import { SNAPSHOT_UNHEALED } from '../snapshots/procedures.ts'
import { judgeFiles, UnservedFiles } from '../snapshots/unhealed.ts'
import { newVolume } from '../volumes/shape.ts'

/** The inode numbers of the files whose data the disk cannot read. */
const unreadable = vi.hoisted(() => new Set<number>())
vi.mock('@ashlar/sys', async original => {
  const sys = await original<typeof import('@ashlar/sys')>()
  const fails = (fd: number) => unreadable.size > 0 && unreadable.has(fstatSync(fd).ino)
  return {
    ...sys,
    preadFully: async (fd, ...rest) => (fails(fd) ? -Errno.EIO : sys.preadFully(fd, ...rest)),
    preadAsync: async (fd, ...rest) => (fails(fd) ? -Errno.EIO : sys.preadAsync(fd, ...rest)),
    copyFileRangeAsync: async range =>
      fails(range.source) ? -Errno.EIO : sys.copyFileRangeAsync(range),
  }
})

const env = { clock: systemClock, random: systemRandom(), log: silentLog } as Env
const id = crypto.randomUUID()

function setUp(count: number, counts: object, options: Record<string, string> = {}) {
  const graphs = new VolumeGraphs(count)
  onTestFinished(() => graphs.stop())
  const created = newVolume({ name: 'gv0', ...counts }, graphs.bricks, env)
  const volume = { ...created, options: new Map([...created.options, ...Object.entries(options)]) }
  return {
    graphs,
    volume,
    async mountLive(): Promise<TestVolume> {
      await graphs.stopGraphs()
      await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
      return graphs.connect(clientVolfile(volume, 'trusted'))
    },
    async take(): Promise<void> {
      const bricks = graphs.brickGraphs.map(({ graph }, set) => ({
        name: `${set}`,
        set,
        call: request => controlOf(graph, 'storage/posix')!.snapshot(request),
      }))
      const plan = { clock: systemClock, id, volumeId: volume.id, drain: false, bricks }
      await takeSnapshot({ ...plan, hasQuorum: () => true })
    },
    async mountSnapshot(): Promise<TestVolume> {
      await graphs.stopGraphs()
      await graphs.serve(volume.id, index => {
        const { path } = volume.bricks[index] as Brick
        return snapshotBrickVolfile(volume, index, 'active').replaceAll(
          new RegExp(`option (directory|snapshot-directory) ${path}\n`, 'g'),
          `option $1 ${snapshotPath(path, id)}\n`,
        )
      })
      return graphs.connect(snapshotClientVolfile(volume, 'plain', false))
    },
    async restore(lacking: readonly string[] = []): Promise<void> {
      await graphs.stopGraphs()
      for (const brick of volume.bricks) {
        await runSnapshotTask(
          env,
          {
            kind: 'restore',
            brickPath: brick.path,
            id: lacking.includes(brick.id) ? null : id,
            blame: blameOf(volume, brick, lacking),
            member: { brick: brick.id, isDispersed: volume.kind === 'disperse' },
          },
          () => {},
        )
      }
    },
  }
}

const NO_HEALS = {
  'cluster.absent-brick-timeout': '0',
  'cluster.data-self-heal': 'off',
  'cluster.metadata-self-heal': 'off',
  'cluster.entry-self-heal': 'off',
}

it('a stale replica serves exactly its current files, however many pages of heals are pending', async () => {
  const site = setUp(3, { replica: 3 }, NO_HEALS)
  const { graphs, volume } = site
  const writer = await site.mountLive()
  const changed = Array.from({ length: 12 }, (_, n) => `/${n}`)
  for (const path of ['/dir', '/gone']) good(await writer.mkdir(path))
  for (const path of [...changed, '/same', '/dir/replaced', '/dir/same', '/gone/f'])
    await writer.write(path, 'old')
  await graphs.whileDown(2, async () => {
    for (const path of [...changed, '/next']) await writer.write(path, 'new')
    good(await writer.rename('/next', '/dir/replaced'))
    good(await writer.rename('/gone', '/moved'))
  })
  await site.take()
  const { graph } = await graphs.connect(healVolfile(volume)!, SpecialPid.SELF_HEALD)
  const ids = volume.bricks.map(brick => brick.id)
  const holders = new Map(ids.map(each => [each, graph.xlator(each)]))
  const serve = async (procedure, request) => {
    const brickPath = volume.bricks[ids.indexOf(request.brick)]!.path
    if (procedure === SNAPSHOT_UNHEALED)
      return unhealedObjects(snapshotPath(brickPath, id), request, 5)
    const access = { env, ctx: HEAL_CTX, brickPath, id, holders, onProgress() {}, ...request }
    return { done: true, isStale: await markStaleCopies(access, request.copies) }
  }
  const context = {
    pool: { env, state: {} },
    callAll: async (_, procedure, request) => [{ reply: await serve(procedure, request()) }],
  }
  const methods = Object.fromEntries(ids.map(each => [each, 'copy']))
  const found = { origin: volume, snapshot: { id, layout: layoutOf(volume), methods } }
  const unserved = new UnservedFiles()
  const { signal } = new AbortController()
  expect(await judgeFiles(context, found, ids, unserved, signal)).toEqual([ids[2]])
  expect(unserved.count).toBe(0)
  const reader = await site.mountSnapshot()
  for (const path of [...changed, '/dir/replaced']) expect(await reader.read(path)).toBe('new')
  await graphs.whileDown(0, () =>
    graphs.whileDown(1, async () => {
      for (const path of ['/same', '/dir/same']) expect(await reader.read(path)).toBe('old')
      for (const path of [...changed, '/dir/replaced', '/gone/f'])
        await expect(reader.read(path), path).rejects.toThrow(/errno (5|107)\b/)
    }),
  )
})

it.each([{ replica: 3 }, { disperse: 3 }])(
  'a restore of %j leaves only the unreadable files of each brick to self-heal',
  async counts => {
    const site = setUp(3, counts)
    const { graphs, volume } = site
    const writer = await site.mountLive()
    const paths = ['/a', '/b', '/c']
    for (const path of paths) await writer.write(path, `data of ${path}`)
    await site.mountLive()
    await site.take()
    onTestFinished(() => unreadable.clear())
    for (const [n, path] of paths.entries())
      unreadable.add(statSync(snapshotPath(volume.bricks[n]!.path, id) + path).ino)
    await site.restore()
    const sizes = () => paths.map((path, n) => statSync(volume.bricks[n]!.path + path).size)
    expect(sizes()).toEqual([0, 0, 0])
    const reader = await site.mountLive()
    for (const path of paths) expect(await reader.read(path)).toBe(`data of ${path}`)
    const { graph } = await graphs.connect(healVolfile(volume)!, SpecialPid.SELF_HEALD)
    const healer = healerOf(graph.xlator(`gv0-${volume.kind}-0`)!)!
    await until('the heal', 8000, () => (healer.healIndex(), sizes().every(size => size > 0)))
  },
)

describe('an active snapshot', () => {
  it.each([
    [3, {}],
    [2, { 'cluster.quorum-type': 'auto' }],
  ])('of replica %i with %j is read from its last replica', async (replica, options) => {
    const site = setUp(replica, { replica }, options)
    await (await site.mountLive()).write('/file', 'data')
    await site.take()
    const reader = await site.mountSnapshot()
    const read = async () => expect(await reader.read('/file')).toBe('data')
    await site.graphs.whileDown(0, replica === 2 ? read : () => site.graphs.whileDown(1, read))
  })

  it('shows directories that a new brick does not have yet', async () => {
    const site = setUp(2, {})
    const { graphs, volume } = site
    await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
    const oneBrick = clientVolfile(volume, 'trusted').replace(
      'subvolumes gv0-client-0 gv0-client-1',
      'subvolumes gv0-client-0',
    )
    const writer = await graphs.connect(oneBrick)
    const names = ['a', 'b', 'c', 'd']
    for (const name of names) {
      good(await writer.mkdir(`/${name}`))
      good(await writer.mkdir(`/${name}/sub`))
      await writer.write(`/${name}/sub/${name}`, name)
    }
    await site.mountLive()
    await site.take()
    const reader = await site.mountSnapshot()
    expect(await reader.names('/')).toEqual(expect.arrayContaining(names))
    for (const name of names) {
      expect(await reader.names(`/${name}`)).toContain('sub')
      expect(await reader.read(`/${name}/sub/${name}`)).toBe(name)
    }
  })
})

it('a replica that is marked as damaged is read neither in a snapshot nor after a restore', async () => {
  const site = setUp(2, { replica: 2 }, { 'features.bitrot': 'on' })
  const { graphs } = site
  const writer = await site.mountLive()
  const paths = ['/a', '/b', '/c', '/d', '/e', '/f']
  for (const path of paths) await writer.write(path, 'good')
  const gfids = await Promise.all(paths.map(async path => (await writer.stat(path)).gfid))
  await graphs.stopGraphs()
  for (const [n, path] of paths.entries()) {
    const root = graphs.bricks[n % 2]!.path
    writeFileSync(root + path, 'evil')
    lsetxattr(root + path, `${graphs.xattrPrefix}trusted.bit-rot.bad-file`, Buffer.from('1\0'))
    mkdirSync(`${root}/.glusterfs/quarantine`, { recursive: true })
    writeFileSync(`${root}/.glusterfs/quarantine/${gfidText(gfids[n]!)}`, '')
  }
  const readAll = (client: TestVolume) => Promise.all(paths.map(path => client.read(path)))
  const intact = paths.map(() => 'good')
  expect(await readAll(await site.mountLive())).toEqual(intact)
  await site.take()
  expect(await readAll(await site.mountSnapshot())).toEqual(intact)
  await site.restore()
  expect(await readAll(await site.mountLive())).toEqual(intact)
})

it.each([2, 3])(
  'bricks of replica %i that a restore has emptied serve nothing until they are healed',
  async replica => {
    const site = setUp(replica, { replica })
    const { graphs, volume } = site
    await (await site.mountLive()).write('/file', 'data')
    await site.take()
    await site.restore(volume.bricks.slice(1).map(brick => brick.id))
    await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
    const options = new Map(volume.options).set('cluster.absent-brick-timeout', '1')
    for (const kind of ['data', 'metadata', 'entry'])
      options.set(`cluster.${kind}-self-heal`, 'off')
    const client = await graphs.connect(clientVolfile({ ...volume, options }, 'trusted'))
    await graphs.whileDown(0, async () => {
      expect(await client.lookup('/file')).toMatchObject({ errno: Errno.EIO })
      await expect(client.names('/')).rejects.toThrow(`errno ${Errno.EIO}`)
      // A stale brick of a pair refuses the blame of its partner.
      const refusal = replica === 2 ? Errno.ENOTCONN : Errno.EIO
      await expect(client.write('/new', 'new')).rejects.toThrow(`errno ${refusal}`)
    })
    const { graph } = await graphs.connect(healVolfile(volume)!, SpecialPid.SELF_HEALD)
    const healer = healerOf(graph.xlator('gv0-replicate-0')!)!
    await until('the heal', 8000, async () => {
      await healer.healPending!()
      return (await healer.info({ paths: false })).every(({ entries }) => entries.length === 0)
    })
    await graphs.whileDown(0, async () => {
      expect(await client.read('/file')).toBe('data')
      await client.write('/new', 'new')
    })
  },
)
