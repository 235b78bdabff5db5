/** Snapshots, restores and clones as jobs: their checks, their deadline, and the files that they omit. */

import * as fs from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import {
  programObstacle,
  sampled,
  SeededRandom,
  signal,
  skipReason,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { MiB, startSite } from '../support/snapshot-site.ts'

const unfit = obstacle ?? skipReason('loop disks', programObstacle('mkfs.xfs', 'mkfs.btrfs'))
const LARGE = Buffer.from(new SeededRandom(1, 'large').bytes(3 * MiB + 123))
const oddName = (directory: string) =>
  Buffer.concat([Buffer.from(`${directory}/`), Buffer.of(0xff, 0xe9)])
const failure = (pattern: RegExp) => ({ status: 1, err: expect.stringMatching(pattern) })

function flood(path: string) {
  for (let n = 0; n < 280; n++) sys.lsetxattr(path, `user.${n}`.padEnd(250, 'x'), Buffer.from('x'))
}

describe.skipIf(unfit !== undefined)('snapshot jobs', { timeout: 400_000 }, () => {
  test('refuse a restore that lacks space, before they discard anything', async () => {
    await using site = await startSite('ext4', 200 * MiB)
    const { cluster, run, attempt, path, home } = site
    await cluster.volume('gv0', 2, {}, ['replica', '2'])
    const mount = await cluster.mount('gv0')
    for (let n = 0; n < 4; n++) await fs.writeFile(`${mount.path}/${n}`, LARGE)
    await site.take('s1')
    for (let n = 0; n < 4; n++) await fs.truncate(`${mount.path}/${n}`)
    await fs.writeFile(`${mount.path}/later`, 'later')
    await run('volume stop gv0')
    // Enough for either brick, but not for both.
    const { bavail, bsize } = await fs.statfs(home)
    await fs.writeFile(`${home}/filler`, Buffer.alloc(bavail * bsize - 18 * MiB, 1))
    expect(await attempt('snapshot restore s1')).toMatchObject(failure(/Not enough space/))
    expect(await fs.readFile(`${path(1)}/later`, 'utf8')).toBe('later')
    expect(await site.jobs()).toMatchObject([
      { kind: 'snapshot' },
      { kind: 'restore', state: 'failed' },
    ])
    await fs.rm(`${home}/filler`)
    await run('snapshot restore s1')
    await run('snapshot clone copy s1 deadline 300')
    const done = {
      state: 'completed',
      snapshot: 's1',
      volume: 'gv0',
      files: 8,
      bytes: 8 * LARGE.length,
    }
    expect(await site.jobs()).toMatchObject(
      ['snapshot', 'restore', 'clone'].map(kind => ({ kind, ...done })),
    )
  })

  test('show their progress, and are undone at their deadline', async () => {
    await using site = await startSite()
    const { cluster, run, attempt } = site
    await cluster.volume('gv0', 1)
    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGSTOP')
    const creation = attempt('snapshot create s1 gv0 no-timestamp deadline 1')
    try {
      await until(
        'the deadline has passed',
        WAIT_MS,
        async () => (await site.jobs())[0]?.seconds > 1.5,
      )
      expect(await run('snapshot status s1')).toContain('Job : snapshot, 0 files')
    } finally {
      signal(pid, 'SIGCONT')
    }
    expect(await creation).toMatchObject(failure(/deadline of 1 s has passed/))
    expect(await run('snapshot list')).toContain('No snapshots')
  })

  test.each(
    sampled(
      ['replica 3 arbiter 1', 'disperse 3'],
      [
        ['replica 3 arbiter 1', 3],
        ['disperse 3', 3],
      ],
    ),
  )('need force on %s when a source of pending heals is down', async (shape, bricks) => {
    await using site = await startSite()
    const { cluster, run, attempt } = site
    await cluster.volume('gv0', bricks, {}, shape.split(' '))
    await run('volume heal gv0 disable')
    const mount = await cluster.mount('gv0')
    await fs.writeFile(`${mount.path}/f`, 'old')
    await site.kill(1)
    await fs.writeFile(`${mount.path}/f`, 'newer', { flush: true })
    await mount.unmount()
    await site.take('whole')
    await run('volume start gv0 force')
    await site.kill(2)
    expect(await attempt('snapshot create s1 gv0 no-timestamp')).toMatchObject(
      failure(/heals are pending. \/f?: it was not healed/),
    )
    expect(await run('snapshot create s1 gv0 no-timestamp force')).toContain('create: incomplete')
  })

  test.each(
    sampled(
      ['replicas', 'a disperse set'],
      [
        ['a brick', '', 1, '', 1],
        ['replicas', '', 1, 'replica 2 ', 1],
        ['a replica set', 'replica 2', 2, '', 2],
        ['a disperse set', 'disperse 3', 3, '', 3],
      ],
    ),
  )('restore a volume that has grown by %s', async (_, shape, bricks, count, added) => {
    await using site = await startSite()
    const { cluster, run, brick, path } = site
    await cluster.volume(
      'gv0',
      bricks,
      { 'cluster.min-free-disk': '1%' },
      shape.split(' ').filter(Boolean),
    )
    const names = Array.from({ length: 20 }, (_name, n) => `f${n}`).toSorted()
    const live = await cluster.mount('gv0')
    // Some of them hash to each subvolume.
    const directories = ['a', 'b', 'c', 'd', 'e', 'g', 'h']
    for (const name of directories) await fs.mkdir(`${live.path}/${name}`)
    await fs.chmod(live.path, 0o751)
    for (const name of names) await fs.writeFile(`${live.path}/d/${name}`, name)
    await site.take('s1')
    await run(
      `volume add-brick gv0 ${count}${Array.from({ length: added }, (_brick, n) => brick(bricks + n + 1)).join(' ')} force`,
    )
    if (count === '') await run('--wait volume rebalance gv0 start force')
    for (const name of names)
      for (const place of ['', '/d']) await fs.writeFile(`${live.path}${place}/${name}`, 'later')
    await fs.chmod(live.path, 0o777)
    await live.unmount()
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('volume start gv0')
    const root = (await cluster.mount('gv0')).path
    const expectRestored = async () => {
      expect((await fs.readdir(root)).toSorted()).toEqual(directories)
      expect((await fs.stat(root)).mode & 0o777).toBe(0o751)
      expect((await fs.readdir(`${root}/d`)).toSorted()).toEqual(names)
      for (const name of names) expect(await fs.readFile(`${root}/d/${name}`, 'utf8')).toBe(name)
    }
    await expectRestored()
    if (count === '') await run('--wait volume rebalance gv0 start force')
    await until(
      'the new brick has files',
      WAIT_MS,
      async () => (await fs.readdir(`${path(bricks + 1)}/d`)).length > 0,
    )
    await expectRestored()
  })

  test('report odd files, and copy the others', async () => {
    await using site = await startSite('xfs')
    const { cluster, run, attempt, path } = site
    await cluster.volume('gv0', 3, {}, ['disperse', '3'])
    const mount = await cluster.mount('gv0')
    for (const file of [`${mount.path}/flooded`, `${mount.path}/limited`, oddName(mount.path)])
      await fs.writeFile(file, 'data')
    flood(`${mount.path}/limited`)
    await mount.unmount()
    await site.take('whole')
    for (const n of [1, 2, 3]) flood(`${path(n)}/flooded`)
    await run('--wait volume check gv0')
    await fs.writeFile(`${path(1)}/stray`, 'data')
    expect(await attempt('snapshot create s1 gv0 no-timestamp')).toMatchObject(
      failure(/was created, but is incomplete/),
    )
    expect((await site.json('snapshot info s1')).snapshots).toMatchObject([
      { complete: false, omitted: { count: 4 } },
    ])
    expect(await run('snapshot status s1')).toContain('/stray: it has no gfid')
    await site.reports(/SNAPSHOT_INCOMPLETE Snapshot s1/)
    await run('volume stop gv0')
    expect(await attempt('snapshot restore s1')).toMatchObject(failure(/is incomplete.*Use force/))
    await run('snapshot restore whole')
    expect(sys.llistxattr(`${path(1)}/flooded`)).toContain('trusted.ec.size')
    await run('snapshot restore s1 force')
    await run('volume start gv0')
    const root = (await cluster.mount('gv0')).path
    for (const file of [`${root}/flooded`, `${root}/limited`, oddName(root)])
      expect(await fs.readFile(file, 'utf8')).toBe('data')
  })

  test('on btrfs name the subvolumes that they create, and the odd files of a restore', async () => {
    await using site = await startSite('btrfs')
    const { run, attempt, brick, path } = site
    await fs.mkdir(path(2))
    expect((await attempt(`volume create gv0 ${brick(1)} ${brick(2)} force`)).err).toContain(
      `btrfs subvolumes: ${brick(1)}. `,
    )
    await run('volume start gv0')
    await fs.writeFile(`${path(1)}/stray`, 'data')
    await site.take('s1')
    await run('volume stop gv0')
    expect((await attempt('snapshot restore s1')).err).toContain(
      'incomplete: /stray: it has no gfid',
    )
  })

  test('keep quota limits that were raised, lowered, removed or added', async () => {
    await using site = await startSite()
    const { cluster, run } = site
    await cluster.volume('gv0', 1)
    const { path } = await cluster.mount('gv0')
    for (const name of ['raised', 'lowered', 'removed', 'added']) await fs.mkdir(`${path}/${name}`)
    await run('volume quota gv0 enable')
    for (const limit of ['/raised 1MB', '/lowered 1GB', '/removed 1MB'])
      await run(`volume quota gv0 limit-usage ${limit}`)
    await site.take('s1')
    for (const limit of ['/raised 1GB', '/lowered 1MB', '/added 1MB'])
      await run(`volume quota gv0 limit-usage ${limit}`)
    await run('volume quota gv0 remove /removed')
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('snapshot clone copy s1')
    for (const name of ['gv0', 'copy']) {
      await run(`volume start ${name}`)
      await until('the limits are the current ones', WAIT_MS, async () => {
        const rows = (await run(`volume quota ${name} list`))
          .replaceAll(/ +/g, ' ')
          .match(/^\/\w+ \S+/gm)
        expect(rows?.toSorted()).toEqual(['/added 1.0MB', '/lowered 1.0MB', '/raised 1.0GB'])
        return true
      })
      const root = (await cluster.mount(name)).path
      for (const directory of ['raised', 'removed'])
        await fs.writeFile(`${root}/${directory}/f`, LARGE, { flush: true })
    }
  })

  test('of a schedule show the spare tree, and drop it with the volume', async () => {
    await using site = await startSite()
    const { cluster, run, path } = site
    await cluster.volume('gv0', 1)
    await run('snapshot schedule gv0 monthly 1')
    await until(
      'it is taken',
      WAIT_MS,
      async () => (await site.json('snapshot schedule gv0')).schedules[0].last !== null,
    )
    const home = `${path(1)}/.glusterfs/snapshots`
    await fs.mkdir(`${home}/spare`)
    expect(await run('snapshot status')).toContain('Spare Tree')
    await run('snapshot delete all')
    await run('volume stop gv0')
    await run('volume delete gv0')
    await until(
      'the spare is deleted',
      WAIT_MS,
      async () => !(await fs.readdir(home)).includes('spare'),
    )
  })
})
