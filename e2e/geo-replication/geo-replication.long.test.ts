/** Geo-replication between two pools of real processes, which are killed while clients change the primary. */

import { createHash } from 'node:crypto'
import * as fs from 'node:fs/promises'
import {
  Cluster,
  DistantLink,
  GeoSessionFixture,
  type Mount,
  reservePortBlock,
  SeededRandom,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const NAMES = ['a', 'b', 'c', 'd']

/** A line for each object. The inode number stands for the gfid. */
async function treeOf(root: string, path = ''): Promise<string[]> {
  const stat = await fs.lstat(root + path, { bigint: true })
  const data = stat.isFile()
    ? createHash('sha256')
        .update(await fs.readFile(root + path))
        .digest('hex')
    : ''
  const lines = [
    [path, stat.ino, stat.mode, stat.uid, stat.mtimeNs, stat.isFile() && stat.nlink, data].join(
      ' ',
    ),
  ]
  for (const name of stat.isDirectory() ? (await fs.readdir(root + path)).sort() : [])
    lines.push(...(await treeOf(root, `${path}/${name}`)))
  return lines
}

describe.skipIf(obstacle !== undefined)('geo-replication', { timeout: 3 * WAIT_MS }, () => {
  const rng = new SeededRandom(Number(process.env['ASHLAR_SEED'] ?? 1), 'geo-replication')
  let [near, far] = [] as unknown as [Cluster, Cluster]
  let [from, to] = [] as unknown as [Mount, Mount]
  let link: DistantLink
  let session: GeoSessionFixture

  /** Most changes fail, because their paths are random. */
  async function change(): Promise<void> {
    const path = (depth = rng.integer(3)) =>
      [from.path, ...Array.from({ length: depth }, () => rng.pick(NAMES).toUpperCase())].join('/')
    const file = () => `${path()}/${rng.pick(NAMES)}`
    const overwrite = async () => {
      await using handle = await fs.open(file(), fs.constants.O_RDWR | fs.constants.O_CREAT)
      await handle.write(
        Buffer.alloc(1 + rng.integer(200_000), rng.bytes(7)),
        0,
        undefined,
        rng.integer(500_000),
      )
    }
    const changes = [
      ...[overwrite, overwrite, overwrite],
      () => fs.mkdir(path(2), { recursive: true }),
      () => fs.rename(file(), file()),
      () => fs.rename(path(1 + rng.integer(2)), path(1 + rng.integer(2))),
      () => fs.link(file(), file()),
      () => fs.unlink(file()),
      () => fs.truncate(file(), rng.integer(300_000)),
      () => fs.chmod(file(), 0o600 | rng.integer(0o100)),
      () => fs.rm(path(2), { recursive: true }),
    ]
    await rng
      .pick(changes)()
      .catch(() => {})
  }

  async function whileChanging(work: () => Promise<unknown>): Promise<void> {
    let done = false
    const changing = (async () => {
      for (let count = 0; !done || count < 50; count++) await change()
    })()
    await work().finally(() => (done = true))
    await changing
  }

  async function expectEqual(by = session): Promise<void> {
    await by.sync(WAIT_MS)
    // The mounts cache attributes for a second.
    await expect
      .poll(
        async () => {
          const [own, theirs] = await Promise.all([treeOf(from.path), treeOf(to.path)])
          return [
            ...own.filter(line => !theirs.includes(line)),
            '---',
            ...theirs.filter(line => !own.includes(line)),
          ]
        },
        { timeout: 15_000, interval: 1000 },
      )
      .toEqual(['---'])
  }

  /** Resolves in the midst of the traffic of a round. */
  async function duringRound(): Promise<void> {
    const { bytes } = link
    await until('a round', WAIT_MS, () => link.bytes > bytes + 50_000)
  }

  async function restore(cluster: Cluster, volume: string, snapshot: string): Promise<void> {
    await cluster.command('volume', 'stop', volume, 'force')
    await cluster.command('snapshot', 'restore', snapshot)
    await until('the start', WAIT_MS, () => cluster.command('volume', 'start', volume))
  }

  beforeAll(async () => {
    ;[near, far] = await Promise.all([Cluster.start(), Cluster.start()])
    const port = await reservePortBlock()
    await Promise.all([near.volume('gv0', 3, {}, ['replica', '3']), far.volume('gv1', 2)])
    await Promise.all([
      near.command('api', 'enable', 'port', String(port + 1)),
      far.command('api', 'enable', 'port', String(port)),
    ])
    ;[from, to] = await Promise.all([near.mount('gv0'), far.mount('gv1')])
    link = await DistantLink.open(port, 20)
    session = new GeoSessionFixture(
      { cluster: near, volume: 'gv0' },
      { cluster: far, volume: 'gv1' },
    )
    await session.pair(link)
    for (const words of ['create', 'config change-interval 1', 'start'])
      await session.run(...words.split(' '))
    await session.sync(WAIT_MS)
  }, 2 * WAIT_MS)
  afterAll(
    () => Promise.all([near, far, link].map(async each => each?.[Symbol.asyncDispose]())),
    WAIT_MS,
  )

  test.each(['worker', 'receiver'] as const)('survives a killed %s', async name => {
    await whileChanging(async () => {
      await duringRound()
      process.kill(session.pid(name) as number, 'SIGKILL')
      await duringRound()
    })
    await expectEqual()
  })

  test('survives a killed link, and names the cause', async () => {
    await whileChanging(async () => {
      await duringRound()
      link.setCut(true)
      await until('the fault', WAIT_MS, async () =>
        /^Cause: 127.0.0.1:\d+ cannot be reached/m.test(await session.run('status')),
      )
      await until('health', WAIT_MS, async () =>
        (await near.gluster('pool', 'health')).out.includes('gv1 is faulty'),
      )
      link.setCut(false)
    })
    await expectEqual()
    expect(await near.command('event', 'list')).toContain('gv1 is faulty')
  })

  test('survives a killed brick on each side', async () => {
    await whileChanging(async () => {
      await duringRound()
      process.kill(near.brickPid('gv0', 1) as number, 'SIGKILL')
      await duringRound()
      process.kill(far.brickPid('gv1', 2) as number, 'SIGKILL')
      await until('the fault', WAIT_MS, async () => (await session.view()).status === 'Faulty')
      await far.command('volume', 'start', 'gv1', 'force')
    })
    await expectEqual()
    await near.command('volume', 'start', 'gv0', 'force')
    await until(
      'the heal',
      WAIT_MS,
      async () =>
        (await near.command('volume', 'heal', 'gv0', 'info')).match(/entries: 0/g)?.length === 3,
    )
    await expectEqual()
  })

  test('compares the volumes after either is restored', async () => {
    await far.command('snapshot', 'create', 'theirs', 'gv1', 'no-timestamp')
    await near.command('snapshot', 'create', 'ours', 'gv0', 'no-timestamp')
    await whileChanging(duringRound)
    await session.sync(WAIT_MS)
    await restore(far, 'gv1', 'theirs')
    await expectEqual()
    await restore(near, 'gv0', 'ours')
    await expectEqual()
  })

  test('sends snapshots, and the secondary takes the same', async () => {
    await near.command('snapshot', 'create', 'older', 'gv0', 'no-timestamp')
    await session.run('config', 'snapshots', 'on')
    await whileChanging(() => near.command('snapshot', 'create', 'exact', 'gv0', 'no-timestamp'))
    await until("the secondary's snapshot", WAIT_MS, () =>
      far.command('snapshot', 'activate', 'gv1-exact'),
    )
    // It would have taken the secondary back in time.
    expect(await far.command('snapshot', 'list')).not.toContain('older')
    await session.run('config', '!snapshots')
    await near.command('snapshot', 'activate', 'exact')
    const [own, theirs] = await Promise.all([
      near.mount('/snaps/exact/gv0'),
      far.mount('/snaps/gv1-exact/gv1'),
    ])
    expect(await treeOf(theirs.path)).toEqual(await treeOf(own.path))
    await Promise.all([own.unmount(), theirs.unmount(), expectEqual()])
  })

  test('follows add-brick and rebalance', async () => {
    const bricks = [4, 5, 6].map(n => `${near.host}:${near.brickPath('gv0', n)}`)
    await whileChanging(async () => {
      await near.command('volume', 'add-brick', 'gv0', ...bricks, 'force')
      await near.command('volume', 'rebalance', 'gv0', 'start', '--wait')
    })
    await expectEqual()
  })

  test('fails back after a promotion, and a snapshot holds what was overwritten', async () => {
    await far.command('volume', 'geo-replication', 'gv1', 'promote')
    await fs.writeFile(`${from.path}/unsent`, 'only on the old primary')
    await until('gv1 is writable', WAIT_MS, () =>
      fs.writeFile(`${to.path}/later`, 'new').then(() => true),
    )
    const back = new GeoSessionFixture(session.secondary, session.primary)
    await back.pair()
    await expect(back.run('create', 'force')).rejects.toThrow(/Use failback/)
    await back.run('failback')
    await expectEqual(back)
    expect(await fs.readFile(`${from.path}/later`, 'utf8')).toBe('new')
    await expect(fs.writeFile(`${from.path}/new`, '')).rejects.toThrow(/EROFS/)
    await expect(session.run('start')).rejects.toThrow(/is now the secondary/)
    const snapshot =
      /gv0-before-failback\S+/.exec(await near.command('snapshot', 'list'))?.[0] ?? ''
    await near.command('snapshot', 'activate', snapshot)
    const before = await near.mount(`/snaps/${snapshot}/gv0`)
    expect(await fs.readFile(`${before.path}/unsent`, 'utf8')).toBe('only on the old primary')

    await near.command('volume', 'geo-replication', 'gv0', 'promote')
    await session.pair(link)
    await session.run('failback')
    await until('gv0 is writable', WAIT_MS, () =>
      fs.writeFile(`${from.path}/home`, '').then(() => true),
    )
    await expectEqual()
  })
})
