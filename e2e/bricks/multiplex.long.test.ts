/** `cluster.brick-multiplex`: bricks share a process for each file system, and still come and go alone. */

import { poolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startChurn } from '../support/churn.ts'

describe.skipIf(poolSkipReason() !== undefined)('multiplexed bricks', () => {
  let pool: TestPool
  let server: TestServer

  async function pids(volume: string): Promise<(number | null)[]> {
    const { volumes } = JSON.parse(await server.gluster(`--json volume status ${volume}`))
    return volumes[0].bricks.map((brick: { pid: number | null }) => brick.pid)
  }

  async function start(name: string, words: string): Promise<void> {
    await server.gluster(`volume create ${name} ${words} force`)
    await server.gluster(`volume start ${name}`)
    await server.sh(`mkdir -p /mnt/${name}; glusterfs -s server1 --volfile-id ${name} /mnt/${name}`)
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
    await server.gluster('volume set all cluster.brick-multiplex on')
    await start('a', 'server1:/data/a0 server1:/data/a1')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('a volume stops alone, and leaves no descriptor behind', async () => {
    const [pid] = await pids('a')
    await start('b', 'disperse 3 server1:/data/b0 server1:/data/b1 server1:/data/b2')
    expect([...(await pids('a')), ...(await pids('b'))]).toEqual(Array(5).fill(pid))
    await server.sh('gluster volume quota b enable; gluster volume bitrot b enable')
    const churn = startChurn(server, '/mnt/a', 'work')
    await churn.progress()
    await server.sh(`mkdir -p /mnt/b/d/e; exec 3> /mnt/b/d/e/open; echo data >&3; sync /mnt/b/d/e/open
      gluster --mode=script volume stop b; exec 3>&- || true`)
    expect(await server.sh(`ls -l /proc/${pid}/fd`)).not.toMatch(/data.b[0-2]/)
    await churn.progress()
    expect(await churn.stop()).toEqual([])
    await server.gluster('volume start b')
    await until(
      'b serves',
      WAIT_MS,
      async () => (await server.sh('cat /mnt/b/d/e/open || true')) === 'data\n',
    )
  })

  test('each brick has its own log, statedump and profile', async () => {
    await server.sh(
      'gluster volume statedump a; gluster volume log a rotate; gluster volume profile a start',
    )
    expect(await server.sh('ls /run/gluster')).toMatch(/data-a0\.\d+\.dump[^]*data-a1\.\d+\.dump/)
    expect(await server.sh('ls /var/log/glusterfs/bricks')).toMatch(/data-a0\.log\.\d+\n/)
    expect(await server.sh('cat /var/log/glusterfs/bricks/data-b0.log')).not.toContain('a-server')
    expect(await server.sh('mkdir /mnt/a/counted; gluster volume profile a info')).toMatch(
      /a0[^]*MKDIR[^]*a1[^]*MKDIR/,
    )
  })

  test('a new glusterd adopts them, and one that cannot start affects no other', async () => {
    const before = await pids('a')
    await server.stopGlusterd('KILL')
    await server.startGlusterd()
    await server.sh(
      'gluster volume create c server1:/data/c0 force; mv /data/c0/.glusterfs /data/c0/x; touch /data/c0/.glusterfs',
    )
    expect((await server.attempt('volume start c')).err).toContain('.glusterfs')
    expect(await pids('a')).toEqual(before)
  })

  test('replace-brick and reset-brick stop one brick under a writer', async () => {
    const [pid] = await pids('a')
    const churn = startChurn(server, '/mnt/a', 'moved')
    const move = 'volume replace-brick a server1:/data/a1 server1:/data/a2'
    await server.gluster(`--wait ${move} start force`)
    await server.gluster(`${move} commit`)
    await server.gluster('volume reset-brick b server1:/data/b0 start')
    await churn.progress()
    expect(await churn.stop()).toEqual([])
    expect([...(await pids('a')), ...(await pids('b'))]).toEqual([pid, pid, null, pid, pid])
    expect(await server.sh(`ls -l /proc/${pid}/fd`)).not.toMatch(/data.(a1|b0)/)
  })

  test('another file system has its own processes, of a limited size', async () => {
    const [stalled] = await pids('a')
    await server.gluster('volume set all cluster.max-bricks-per-process 2')
    await server.sh(`mkdir /data/other; mount -t tmpfs tmpfs /data/other; kill -STOP ${stalled}`)
    try {
      await start('d', 'server1:/data/other/0 server1:/data/other/1 server1:/data/other/2')
      expect(new Set([stalled, ...(await pids('d'))]).size).toBe(3)
      await server.sh('mkdir /mnt/d/served')
    } finally {
      await server.sh(`kill -CONT ${stalled}`)
    }
  })

  test('the processes exit after their last brick', async () => {
    await server.sh(
      'umount -l /mnt/a /mnt/b /mnt/d; for v in a b d; do gluster --mode=script volume stop $v; done',
    )
    await until(
      'no shared process is left',
      WAIT_MS,
      async () => (await server.sh("find /run/gluster/shared -name '*.pid'")) === '',
    )
  })
})
