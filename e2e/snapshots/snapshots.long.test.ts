/** Snapshots of every volume type, of a running database, and beside the other commands. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { chmod, link, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import {
  Cluster,
  isAlive,
  sampled,
  SeededRandom,
  signal,
  succeed,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const LARGE = Buffer.from(new SeededRandom(1, 'large').bytes(9 * 2 ** 20 + 123))
const SHARDED = { 'features.shard': 'on', 'features.shard-block-size': '4MB' }

/** Commits numbered rows for ever, and prints each number after its commit. */
const DATABASE_WRITER = `
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute('create table rows (n integer primary key, filler blob)')
db.execute('create index by_filler on rows (filler)')
n = 0
while True:
    n += 1
    db.execute('insert into rows values (?, randomblob(3000))', (n,))
    print(n, flush=True)`
const DATABASE_CHECK = `
import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
print(*db.execute('pragma integrity_check').fetchone(), *db.execute('select count(*), max(n) from rows').fetchone())`

async function start() {
  const cluster = await Cluster.start()
  const run = (words: string) => cluster.command(...words.split(' '))
  const json = async (words: string) => JSON.parse(await run(`${words} --json`))
  return {
    cluster,
    run,
    json,
    stderr: async (words: string) => (await cluster.gluster(...words.split(' '))).err,
    problems: async () => (await json('pool health')).pool.health.problems.map(({ code }) => code),
    brick: (n: number) => `${cluster.host}:${cluster.brickPath('gv0', n)}`,
    trees: (n: number) =>
      readdirSync(`${cluster.brickPath('gv0', n)}/.glusterfs/snapshots`, { recursive: true }),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  }
}

async function fill(root: string) {
  await mkdir(`${root}/d/e`, { recursive: true })
  for (let n = 0; n < 10; n++) await writeFile(`${root}/d/f${n}`, `file ${n}`)
  await writeFile(`${root}/d/e/large`, LARGE)
  await link(`${root}/d/f0`, `${root}/link`)
}

async function expectFilled(root: string) {
  expect((await readdir(root)).toSorted()).toEqual(['d', 'link'])
  for (let n = 0; n < 10; n++) expect(await readFile(`${root}/d/f${n}`, 'utf8')).toBe(`file ${n}`)
  expect((await readFile(`${root}/d/e/large`)).equals(LARGE)).toBe(true)
  expect((await stat(`${root}/link`)).ino).toBe((await stat(`${root}/d/f0`)).ino)
}

describe.skipIf(obstacle !== undefined)('snapshots', { timeout: 300_000 }, () => {
  test.each(
    sampled(
      ['distributed-disperse', 'striped-replicate', 'sharded'],
      [
        ['distribute', 2, '', {}],
        ['replicate', 3, 'replica 3 arbiter 1', {}],
        ['distributed-replicate', 4, 'replica 2', {}],
        ['disperse', 3, 'disperse 3 redundancy 1', {}],
        ['distributed-disperse', 6, 'disperse 3 redundancy 1', {}],
        ['stripe', 2, 'stripe 2', {}],
        ['distributed-stripe', 4, 'stripe 2', {}],
        ['striped-replicate', 4, 'stripe 2 replica 2', {}],
        ['distributed-striped-replicate', 8, 'stripe 2 replica 2', {}],
        ['sharded', 4, 'replica 2', SHARDED],
      ],
    ),
  )('of the type %s are read, cloned and restored', async (_, bricks, shape, options) => {
    await using site = await start()
    const { cluster, run } = site
    await cluster.volume('gv0', bricks, options, shape.split(' ').filter(Boolean))
    const live = await cluster.mount('gv0')
    await fill(live.path)
    await run('snapshot create s1 gv0 no-timestamp')
    await rm(`${live.path}/d`, { recursive: true })
    await writeFile(`${live.path}/later`, LARGE)
    await run('snapshot activate s1')
    await expectFilled((await cluster.mount('/snaps/s1/gv0')).path)
    await run('volume stop gv0')
    await run('snapshot clone copy s1')
    await run('snapshot restore s1')
    await run('snapshot delete s1')
    for (const name of ['gv0', 'copy']) {
      await run(`volume start ${name}`)
      const { path } = await cluster.mount(name)
      await expectFilled(path)
      await writeFile(`${path}/d/e/large`, name)
    }
  })

  test.each(
    sampled(
      ['replica 3'],
      [
        ['replica 3', 3],
        ['disperse 6 redundancy 2', 6],
      ],
    ),
  )('of a running database on %s have every committed transaction', async (shape, bricks) => {
    await using site = await start()
    const { cluster, run } = site
    await cluster.volume('gv0', bricks, {}, shape.split(' '))
    const { path } = await cluster.mount('gv0')
    const writer = spawn('python3', ['-c', DATABASE_WRITER, `${path}/db`])
    let committed = 0
    writer.stdout.on('data', chunk => (committed = Number(String(chunk).trim().split('\n').at(-1))))
    const before: number[] = []
    try {
      for (const n of [0, 1, 2]) {
        const goal = committed + 20
        await until('more commits', WAIT_MS, () => committed >= goal)
        before.push(committed)
        await run(`snapshot create s${n} gv0 no-timestamp`)
      }
      expect(writer.exitCode).toBeNull()
    } finally {
      if (writer.kill('SIGKILL')) await once(writer, 'close')
    }
    for (const [n, rows] of before.entries()) {
      await run(`snapshot clone copy${n} s${n}`)
      await run(`volume start copy${n}`)
      const clone = await cluster.mount(`copy${n}`)
      const result = await succeed('python3', ['-c', DATABASE_CHECK, `${clone.path}/db`])
      const [integrity, count, last] = result.trim().split(' ')
      expect([integrity, count]).toEqual(['ok', last])
      expect(Number(count)).toBeGreaterThanOrEqual(rows)
    }
  })

  test.each(['replica 3', 'disperse 3 redundancy 1'])(
    'that a brick of %s lacks are healed onto it in a clone and a restore',
    async shape => {
      await using site = await start()
      const { cluster, run, stderr } = site
      await cluster.volume('gv0', 3, {}, shape.split(' '))
      const live = await cluster.mount('gv0')
      await fill(live.path)
      const pid = cluster.brickPid('gv0', 1) as number
      signal(pid, 'SIGKILL')
      await until('the brick has exited', WAIT_MS, () => !isAlive(pid))
      expect(await stderr('snapshot create s1 gv0 no-timestamp')).toContain(
        'does not have the snapshot',
      )
      // The brick must not get the snapshot from its set.
      await run('volume heal gv0 disable')
      await run('volume start gv0 force')
      await writeFile(`${live.path}/later`, 'later')
      await run('volume stop gv0')
      await run('snapshot clone copy s1')
      await run('snapshot restore s1')
      for (const name of ['gv0', 'copy']) {
        await run(`volume start ${name}`)
        await run(`volume heal ${name} enable`)
        const first = cluster.brickPath('gv0', 1) + (name === 'copy' ? '-copy' : '')
        await until('the brick is healed', WAIT_MS, async () => {
          const pending = (await run(`volume heal ${name} info`)).match(/Number of entries: 0/g)
          return pending?.length === 3 && existsSync(`${first}/d/e/large`)
        })
        await expectFilled((await cluster.mount(name)).path)
        expect(existsSync(`${first}/later`)).toBe(false)
      }
    },
  )

  test('follow a schedule, and a failed one shows in health', async () => {
    await using site = await start()
    const { cluster, run, json, stderr, problems } = site
    await cluster.volume('gv0', 1, { 'features.uss': 'on' })
    await run('snapshot config gv0 snap-max-hard-limit 2')
    expect(await stderr('snapshot schedule gv0 hourly 1 daily 1')).toContain('room for 3')
    for (const name of ['a', 'b']) await run(`snapshot create ${name} gv0 no-timestamp`)
    await run('snapshot schedule gv0 monthly 1')
    await until('health reports it', WAIT_MS, async () =>
      (await problems()).includes('SNAPSHOT_MISSED'),
    )
    await run('snapshot delete a')
    await run('snapshot schedule gv0 monthly 1')
    await until(
      'it is taken',
      WAIT_MS,
      async () => (await json('snapshot schedule gv0')).schedules[0].last !== null,
    )
    expect((await json('snapshot list')).snapshots).toMatchObject([
      { name: 'b', scheduled: false },
      { name: expect.stringMatching(/^gv0-scheduled_GMT-/), scheduled: true, active: true },
    ])
    await until(
      'health is good',
      WAIT_MS,
      async () => !(await problems()).includes('SNAPSHOT_MISSED'),
    )
    await run('snapshot schedule gv0 off')
    await run('snapshot config gv0 snap-max-hard-limit 3')
    await run('snapshot config auto-delete enable')
    expect(await stderr('snapshot create c gv0')).toContain('deleted the oldest snapshot, b')
  })

  test('are not lost by other commands without force', async () => {
    await using site = await start()
    const { cluster, run, json, stderr, problems, brick, trees } = site
    await cluster.volume('gv0', 2)
    await fill((await cluster.mount('gv0')).path)
    await run('snapshot create s1 gv0 no-timestamp')
    expect(await stderr(`volume replace-brick gv0 ${brick(2)} ${brick(4)} start`)).toContain(
      'would lose files: s1',
    )
    await run(`volume add-brick gv0 ${brick(3)} force`)
    await run('volume stop gv0')
    expect(await stderr('snapshot restore s1')).toContain('added since s1 are empty')
    await run('volume rename gv0 renamed')
    await run('snapshot activate s1')
    await expectFilled((await cluster.mount('/snaps/s1/renamed')).path)
    await run('snapshot deactivate s1')
    await run('volume start renamed')
    await run(`volume remove-brick renamed ${brick(2)} start`)
    await until('the drain ends', WAIT_MS, async () =>
      (await stderr(`volume remove-brick renamed ${brick(2)} commit`)).includes(
        'would lose files: s1',
      ),
    )
    expect(await stderr(`volume remove-brick renamed ${brick(2)} force`)).toContain('lose files')
    expect((await json('snapshot list')).snapshots).toMatchObject([{ complete: false }])
    await until('health reports it', WAIT_MS, async () =>
      (await problems()).includes('SNAPSHOT_INCOMPLETE'),
    )
    expect(await stderr('snapshot activate s1')).toContain('Use force')
    expect(await stderr('snapshot clone copy s1')).toContain('is incomplete')
    await run('volume stop renamed')
    await run('volume delete renamed force')
    await until(
      'the space is free',
      WAIT_MS,
      () => [trees(1), trees(2)].join() === 'deleted,deleted',
    )
  })

  test('of an arbiter are not restored onto the data brick in its place', async () => {
    await using site = await start()
    const { cluster, run, stderr, brick } = site
    await cluster.volume('gv0', 3, {}, ['replica', '3', 'arbiter', '1'])
    await run('snapshot create s1 gv0 no-timestamp')
    await run(`volume remove-brick gv0 replica 2 ${brick(3)} force`)
    await run(`volume add-brick gv0 replica 3 ${brick(3)} force`)
    await run('volume stop gv0')
    expect(await stderr('snapshot restore s1')).toContain('Clone the snapshot instead')
  })

  test('are not moved away from their last replica after a disk was replaced', async () => {
    await using site = await start()
    const { cluster, run, stderr, brick } = site
    await cluster.volume('gv0', 2, {}, ['replica', '2'])
    await run('snapshot create s1 gv0 no-timestamp')
    await run('volume heal gv0 disable')
    await run(`volume reset-brick gv0 ${brick(1)} start`)
    await rm(cluster.brickPath('gv0', 1), { recursive: true })
    await run(`volume reset-brick gv0 ${brick(1)} ${brick(1)} commit force`)
    await until('the loss is recorded', WAIT_MS, () =>
      readFileSync(`${cluster.env['ASHLAR_WORKDIR']}/pool/state.json`, 'utf8').includes('missing'),
    )
    expect(await stderr(`volume replace-brick gv0 ${brick(2)} ${brick(3)} start`)).toContain(
      'would lose files: s1',
    )
  })

  test('of a schedule are named after the time at which they are taken, also if that is late', async () => {
    await using site = await start()
    const { cluster, run, json } = site
    await cluster.volume('gv0', 1)
    await run('volume stop gv0')
    await run('snapshot schedule gv0 monthly 1')
    const late = Date.now() + 2000
    await until('the snapshot is late', WAIT_MS, () => Date.now() > late)
    await run('volume start gv0')
    const name = await until(
      'it is taken',
      WAIT_MS,
      async () => (await json('snapshot list')).snapshots[0]?.name,
    )
    const time = name.replace(/.*GMT-(\d+)\.(\d+)\.(\d+)-(\d+)\.(\d+)\.(\d+)/, '$1-$2-$3T$4:$5:$6Z')
    expect(Date.parse(time)).toBeGreaterThan(late - 1000)
  })

  test('are deleted from one through another, and not if either is wrong', async () => {
    await using site = await start()
    const { cluster, run, json, stderr } = site
    await cluster.volume('gv0', 1)
    for (const name of ['a', 'b', 'c', 'd']) await run(`snapshot create ${name} gv0 no-timestamp`)
    expect(await stderr('snapshot delete c through b')).toContain('not a later snapshot')
    expect(await stderr('snapshot delete b through x')).toContain('(x) does not exist')
    await run('snapshot delete b through c')
    expect((await json('snapshot list')).snapshots).toMatchObject([{ name: 'a' }, { name: 'd' }])
  })

  test('of a schedule leave no spare tree when the operator deletes them', async () => {
    await using site = await start()
    const { cluster, run, json, trees } = site
    await cluster.volume('gv0', 1)
    await run('snapshot schedule gv0 monthly 1')
    await until(
      'it is taken',
      WAIT_MS,
      async () => (await json('snapshot schedule gv0')).schedules[0].last !== null,
    )
    await run('snapshot delete all')
    await until('the space is free', WAIT_MS, () => trees(1).join() === 'deleted')
  })

  test('are not restored over files that WORM retains', async () => {
    await using site = await start()
    const { cluster, run, stderr } = site
    await cluster.volume('gv0', 1, { 'features.worm-file-level': 'on' })
    await run('snapshot create s1 gv0 no-timestamp')
    const { path } = await cluster.mount('gv0')
    await writeFile(`${path}/record`, 'retained')
    await chmod(`${path}/record`, 0o444)
    await run('volume stop gv0')
    expect(await stderr('snapshot restore s1')).toMatch(/WORM still retains .*record/)
    expect(existsSync(`${cluster.brickPath('gv0', 1)}/record`)).toBe(true)
  })

  test('keep the current access rules and quota limits in a restore and a clone', async () => {
    await using site = await start()
    const { cluster, run, json } = site
    await cluster.volume('gv0', 1)
    const live = await cluster.mount('gv0')
    await fill(live.path)
    await run('snapshot create s1 gv0 no-timestamp')
    await run('volume quota gv0 enable')
    await run('volume quota gv0 limit-usage /d 50MB')
    await writeFile(`${live.path}/d/later`, LARGE)
    await run('volume set gv0 auth.reject 192.0.2.1')
    await run('volume secure gv0 on force')
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('snapshot clone copy s1')
    for (const name of ['gv0', 'copy']) {
      await run(`volume start ${name}`)
      const [volume] = (await json(`volume info ${name}`)).volumes
      expect(volume.secure).toBe(true)
      expect(volume.options).toContainEqual({ key: 'auth.reject', value: '192.0.2.1' })
      await until('the usage is that of the snapshot', WAIT_MS, async () =>
        /\/d +50.0MB +\S+ +9.\dMB/.test(await run(`volume quota ${name} list`)),
      )
    }
  })

  test('that GlusterFS has left are listed, and left alone', async () => {
    await using site = await start()
    const { cluster, run, stderr } = site
    await cluster.volume('gv0', 1)
    const record = `${cluster.env['ASHLAR_WORKDIR']}/snaps/old`
    mkdirSync(`${record}/0123`, { recursive: true })
    writeFileSync(`${record}/info`, 'snap-id=01-23\nstatus=2\ntime-stamp=1700000000\n')
    writeFileSync(`${record}/0123/info`, 'parent_volname=gv0\n')
    expect(await run('snapshot info volume gv0')).toMatch(/old\n[^]*2023-11-14[^]*Foreign/)
    expect(await stderr('snapshot delete old')).toContain('leaves it untouched')
    expect(await stderr('snapshot create old gv0 no-timestamp')).toContain('already exists')
    await run('snapshot delete all')
    expect(existsSync(`${record}/info`)).toBe(true)
  })
})
