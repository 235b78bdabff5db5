/** glusterd or a brick is killed during the commands for snapshots. Each must end up finished or undone. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { poolSkipReason, sized, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { atCrashPoints, boot, quiet } from '../support/crash-points.ts'

/** A replica 2 volume on two servers, mounted on the first. */
async function setUp(pool: TestPool) {
  const [first, second] = await boot(pool, 2)
  await first.gluster('peer probe server2')
  await first.gluster('volume create gv0 replica 2 server1:/data/b server2:/data/b')
  await first.gluster('volume start gv0')
  await first.sh('glusterfs -s server1 --volfile-id gv0 /mnt; mkdir /mnt/d; echo kept > /mnt/d/f')
  return [first, second] as const
}

/** Waits until only complete snapshots are left, in the records and on the disks. Returns their names. */
async function snapshotsAtRest(servers: readonly TestServer[]) {
  const entries = (path: string) => (existsSync(path) ? readdirSync(path) : [])
  const { names } = await until('the snapshots are at rest', WAIT_MS, async () => {
    await quiet(servers)
    type List = { snapshots: { id: string; name: string; state: string }[] }
    const { snapshots } = await (servers[0] as TestServer).get<List>('/snapshots')
    expect(snapshots.filter(({ state }) => state !== 'ready')).toEqual([])
    const ids = snapshots.map(({ id }) => id).toSorted()
    expect(entries(`${servers[0]?.disk}/data/b/.glusterfs/snapshots`)).toEqual(
      expect.arrayContaining(ids),
    )
    for (const { disk } of servers) {
      const records = readFileSync(`${disk}/state/pool/state.json`, 'utf8')
      expect(records.match(/sections\/(snapshot|restore)\./g) ?? []).toHaveLength(ids.length)
      const home = `${disk}/data/b/.glusterfs/snapshots`
      // A brick whose glusterd was down lacks the snapshot.
      expect(entries(home).filter(name => name !== 'deleted' && !ids.includes(name))).toEqual([])
      expect(entries(`${home}/deleted`)).toEqual([])
    }
    return { names: snapshots.map(({ name }) => name) }
  })
  return names
}

describe.skipIf(poolSkipReason() !== undefined)('snapshots', { timeout: 900_000 }, () => {
  // The other tests use replica 2, whose first brick is a quorum by itself.
  test('are taken on a quorum of replica 3, and not on its first brick alone', async () => {
    await using pool = await TestPool.create()
    const [server] = await pool.form(1)
    await server.gluster('volume create gv0 replica 3 server1:/data/b{1,2,3} force')
    await server.gluster('volume start gv0')
    const createWithout = async (n: number) => {
      await server.sh(`kill -9 $(cat /run/gluster/vols/gv0/*-b${n}.pid)`)
      await until('the brick is down', WAIT_MS, async () => !(await server.online('gv0'))[n - 1])
      return server.attempt(`snapshot create without${n} gv0 no-timestamp`)
    }
    expect(await createWithout(3)).toMatchObject({ status: 0 })
    const holders = 'ls /data/b?/.glusterfs/snapshots/*/.glusterfs/snapshot.json | cut -d/ -f3'
    expect(await server.sh(holders)).toBe('b1\nb2\n')
    expect(await createWithout(2)).toMatchObject({
      status: 1,
      err: expect.stringContaining('too few bricks took part'),
    })
  })

  test.each([1, 2])('survive a crash of glusterd on server%i during create', async victim => {
    await using pool = await TestPool.create()
    const servers = await setUp(pool)
    const [first] = servers
    // The open file makes each snapshot settle.
    await first.sh('(while echo more; do sleep 0.05; done >/mnt/log) >/dev/null 2>&1 &')
    await atCrashPoints(
      pool.server(victim),
      ['undone'],
      run => first.attempt(`snapshot create s${run} gv0 no-timestamp`),
      async run => {
        const finished = (await snapshotsAtRest(servers)).includes(`s${run}`)
        expect(await first.sh(`echo ${run} > /mnt/new; cat /mnt/d/f`)).toBe('kept\n')
        return finished ? 'finished' : 'undone'
      },
    )
  })

  test.each([1, 2])('survive a crash of glusterd on server%i during delete', async victim => {
    await using pool = await TestPool.create()
    const servers = await setUp(pool)
    const [first] = servers
    await first.gluster('snapshot config activate-on-create enable')
    await first.gluster('snapshot create s gv0 no-timestamp')
    await atCrashPoints(
      pool.server(victim),
      ['finished'],
      () => first.attempt('snapshot delete s'),
      async () => {
        if ((await snapshotsAtRest(servers)).length > 0) return 'undone'
        await first.gluster('snapshot create s gv0 no-timestamp')
        return 'finished'
      },
    )
  })

  test.each([1, 2])('survive a crash of glusterd on server%i during restore', async victim => {
    await using pool = await TestPool.create()
    const servers = await setUp(pool)
    const [first] = servers
    await first.gluster('snapshot create s gv0 no-timestamp')
    const change = async () => {
      await first.sh('rm -rf /mnt/d; echo later > /mnt/later; umount /mnt')
      await first.gluster('volume stop gv0')
    }
    await change()
    await atCrashPoints(
      pool.server(victim),
      ['finished'],
      () => first.attempt('snapshot restore s'),
      async () => {
        expect(await snapshotsAtRest(servers)).toEqual(['s'])
        const [here, there] = servers.map(({ disk }) => readdirSync(`${disk}/data/b`).toSorted())
        expect(here).toEqual(there)
        await first.gluster('volume start gv0')
        const files = await first.sh(
          'glusterfs -s server1 --volfile-id gv0 /mnt; find /mnt -type f | xargs cat',
        )
        expect(['kept\n', 'later\n']).toContain(files)
        await change()
        return files === 'kept\n' ? 'finished' : 'undone'
      },
    )
  })

  test.each([1, 2])('survive a crash of glusterd on server%i during clone', async victim => {
    await using pool = await TestPool.create()
    const servers = await setUp(pool)
    const [first] = servers
    await first.gluster('snapshot create s gv0 no-timestamp')
    await atCrashPoints(
      pool.server(victim),
      ['finished', 'undone'],
      run => first.attempt(`snapshot clone c${run} s`),
      async run => {
        await quiet(servers)
        const listed = (await first.gluster('volume list')).split('\n').includes(`c${run}`)
        for (const { disk } of servers) {
          expect(readdirSync(`${disk}/data`).some(name => name.includes(`c${run}`))).toBe(listed)
          expect(existsSync(`${disk}/data/b-c${run}/d/f`)).toBe(listed)
        }
        return listed ? 'finished' : 'undone'
      },
    )
  })

  test('survive the death of a brick at any time during create and delete', async () => {
    await using pool = await TestPool.create()
    const servers = await setUp(pool)
    const [first, second] = servers
    await first.sh('for n in $(seq 300); do echo $n > /mnt/d/$n; done')
    await first.sh('(while echo more; do sleep 0.05; done >/mnt/log) >/dev/null 2>&1 &')
    const began = performance.now()
    await first.gluster('snapshot create s gv0 no-timestamp')
    await first.gluster('snapshot delete s')
    const seconds = (performance.now() - began) / 1000
    for (let tenth = 1; tenth <= 10; tenth += sized(3, 1)) {
      // The delay chooses the moment of the fault.
      const kill = `sleep ${(seconds * tenth) / 10}; kill -9 $(cat /run/gluster/vols/gv0/*.pid)`
      await Promise.all([
        second.sh(kill),
        first
          .attempt('snapshot create s gv0 no-timestamp')
          .then(() => first.attempt('snapshot delete s')),
      ])
      await first.gluster('volume start gv0 force')
      expect(await snapshotsAtRest(servers)).toEqual([])
      await until('the brick is healed', WAIT_MS, async () =>
        (await first.online('gv0')).every(Boolean),
      )
      expect(await first.sh('cat /mnt/d/f')).toBe('kept\n')
    }
  })

  test('are rebuilt from another server of a secure volume', async () => {
    await using pool = await TestPool.create()
    const [first, second] = await setUp(pool)
    await first.sh('umount /mnt')
    await first.gluster('volume secure gv0 on force')
    await first.gluster('snapshot create s gv0 no-timestamp')
    await first.gluster('volume replace-brick gv0 server2:/data/b server2:/data/new commit force')
    await until('the job has ended', WAIT_MS, async () =>
      (await first.get<{ kind: string; state: string }[]>('/jobs')).some(
        ({ kind, state }) => kind === 'snapshot-heal' && state === 'completed',
      ),
    )
    await first.gluster('volume stop gv0')
    await first.gluster('snapshot restore s')
    expect(await second.sh('cat /data/new/d/f')).toBe('kept\n')
  })

  test('are taken and deleted while a server is down', async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(3)
    const [first, , third] = servers as [TestServer, TestServer, TestServer]
    await first.settled(3, 3)
    await first.gluster(
      'volume create gv0 replica 3 server1:/data/b server2:/data/b server3:/data/b',
    )
    await first.gluster('volume start gv0')
    await first.gluster('snapshot create old gv0 no-timestamp')
    await third.powerOff()
    await first.sh('glusterfs -s server1 --volfile-id gv0 /mnt; echo kept > /mnt/f; umount /mnt')
    await until('the snapshot is taken', WAIT_MS, () =>
      first.gluster('snapshot create new gv0 no-timestamp'),
    )
    await first.gluster('snapshot activate new')
    expect(
      await first.sh(
        'glusterfs -s server1 --volfile-id /snaps/new/gv0 /mnt; cat /mnt/f; umount /mnt',
      ),
    ).toBe('kept\n')
    expect((await first.attempt('snapshot delete all')).err).toContain(
      'server3 frees the space later',
    )
    await third.boot()
    expect(await snapshotsAtRest(servers)).toEqual([])
  })
})
