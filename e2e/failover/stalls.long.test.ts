/** Servers and disks that stall without closing their connections. */

import {
  diskPoolSkipReason,
  sampled,
  SlowDisk,
  slowDiskSkipReason,
  STALLS,
  TestPool,
  until,
  WAIT_MS,
  workThroughStall,
} from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'

/** No other timeout ends a wait before the test does. */
const PATIENT = 'network.ping-timeout 1000 server.tcp-user-timeout 1000'

async function startVolume(pool: TestPool, type: string, servers = 3) {
  const bricks = (await pool.form(servers)).map(({ name }) => `${name}:/data/b`)
  await pool.server(1).gluster(`volume create gv0 ${type} ${bricks.join(' ')} force`)
  await pool.server(1).gluster(`volume set gv0 ${PATIENT}`)
  await pool.server(1).gluster('volume start gv0')
}

describe.skipIf(diskPoolSkipReason() !== undefined)('a stall', { timeout: 400_000 }, () => {
  it.each(
    sampled(
      ['disperse'],
      [
        ['replica', 'replica 3', 0],
        ['disperse', 'disperse 3 redundancy 1', 2],
      ],
    ),
  )('of one server fails no call on %s', async (_, type, first) => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    await startVolume(pool, type)
    for (const [n, stall] of STALLS.entries()) {
      const victim = pool.server(1 + ((first + n) % 3))
      const { errors } = await workThroughStall(stall, 'gv0', await pool.client('gv0'), victim)
      expect(errors, stall).toEqual([])
      await pool.server(1).healed('gv0')
    }
  })

  it('that repeats is named by health and events', async () => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    await startVolume(pool, 'replica 3')
    const client = await pool.client('gv0')
    for (let round = 0; round < 2; round++) {
      await workThroughStall('disk', 'gv0', client, pool.server(2))
      await pool.server(1).healed('gv0')
    }
    await until('health names the brick', WAIT_MS, async () =>
      /server2:\/data\/b of volume gv0 keeps dropping out.* \d+ ms, while its set replied in \d+ ms/.test(
        JSON.stringify(await pool.server(3).get('/inventory/pool')),
      ),
    )
    expect(JSON.stringify(await pool.server(1).get('/events'))).toContain('BRICK_DROPPED')
  })

  it('of a frozen disk holds changes, but no reads', async () => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    await startVolume(pool, '', 1)
    const [writer, reader] = [await pool.client('gv0'), await pool.client('gv0', { number: 2 })]
    await writer.sh('echo old > /mnt/old')
    const server = pool.server(1)
    await server.dataDisk.flush()
    await server.dataDisk.freeze()
    const made = writer.sh('mkdir /mnt/new')
    await until('the mkdir waits', WAIT_MS, async () =>
      /mkdir/.test(await server.gluster('volume status gv0 callpool')),
    )
    expect(await reader.sh('ls /mnt; cat /mnt/old')).toBe('old\nold\n')
    await server.dataDisk.thaw()
    await made
  })

  it.skipIf(slowDiskSkipReason() !== undefined)(
    'of cold inodes is kept off the event loop',
    async () => {
      await using pool = await TestPool.create()
      const [server] = await pool.form(1)
      const disk = await SlowDisk.create(server)
      await server.gluster('volume create gv0 server1:/data/slow/b force')
      await server.gluster('volume start gv0')
      await (await pool.client('gv0')).sh(
        'cd /mnt; mkdir {1..60}; touch {1..60}/{a,b}; cd /; umount /mnt',
      )
      await server.gluster('volume stop gv0')
      await disk.delayReads(8)
      await server.gluster('volume start gv0')
      const client = await pool.client('gv0')
      const bytesRead = async () =>
        (
          await server.sh(
            `p=$(pgrep -x glusterfsd); awk '/^read_bytes/ { print $2 }' /proc/$p/task/$p/io /proc/$p/io`,
          )
        )
          .split('\n')
          .map(Number)
      const before = await bytesRead()
      await client.sh('cd /mnt; stat {1..30}/a; ls -l {31..60}; chmod 600 {1..30}/b')
      const [onLoop, inAll] = (await bytesRead()).map((bytes, n) => bytes - before[n])
      await server.gluster('volume stop gv0')
      await disk.unmount()
      expect(onLoop).toBeLessThan(inAll / 5)
    },
  )
})
