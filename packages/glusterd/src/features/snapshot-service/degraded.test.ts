/** Snapshots that some bricks lack, and snapshots of bricks that were incomplete or damaged. */

import { mkdirSync, writeFileSync } from 'node:fs'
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
import { healerOf } from '@ashlar/xlators'
import { snapshotPath, takeSnapshot } from '@ashlar/brick'
import { describe, expect, it, onTestFinished } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile, healVolfile } from '../../model/volgen/client.ts'
import { snapshotBrickVolfile, snapshotClientVolfile } from '../../model/volgen/snapshot.ts'
import type { Brick } from '../../model/volume/volume.ts'
import { blameOf } from '../snapshots/blame.ts'
import { newVolume } from '../volumes/shape.ts'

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
        await runSnapshotTask(env, {
          kind: 'restore',
          brickPath: brick.path,
          id: lacking.includes(brick.id) ? null : id,
          blame: blameOf(volume, brick, lacking),
        })
      }
    },
  }
}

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
      await expect(client.write('/new', 'new')).rejects.toThrow(`errno ${Errno.EIO}`)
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
