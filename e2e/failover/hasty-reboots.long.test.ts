/** Servers reboot in turn, and the operator waits only until each brick is online. */

import {
  diskPoolSkipReason,
  sampled,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

const TYPES = {
  replica: 'replica 3',
  arbiter: 'replica 3 arbiter 1',
  disperse: 'disperse 3 redundancy 1',
}
const PROGRAMS = `UV_THREADPOOL_SIZE=8 ${process.execPath} ${import.meta.dirname}/../support/careful-programs.mjs`

async function start(pool: TestPool, type: string) {
  const servers = (await pool.form(3)) as [TestServer, TestServer, TestServer]
  await servers[0].gluster(`volume create gv0 ${type} server{1,2,3}:/data/gv0`)
  await servers[0].gluster('volume start gv0')
  return { servers, client: await pool.client('gv0') }
}

async function bootUntilOnline(server: TestServer) {
  await server.boot()
  await until('the bricks are online', WAIT_MS, async () =>
    (await server.online('gv0')).every(Boolean),
  )
}

/** A wait of 2 s would otherwise be spent on the daemon's connections. */
async function daemonConnected(server: TestServer) {
  await until('the daemon reaches all bricks', WAIT_MS, async () => {
    const log = await server.sh('cat /var/log/glusterfs/glustershd.log')
    const running = log.split('[glusterfs] stopped').at(-1) ?? ''
    const count = (text: string) => running.split(text).length - 1
    return count('] connected to the brick') - count('] disconnected from the brick') === 3
  })
}

describe.skipIf(diskPoolSkipReason() !== undefined)('hasty reboots', { timeout: 600_000 }, () => {
  test.each(sampled(['replica', 'disperse'], Object.entries(TYPES)))(
    'fail no call on %s',
    async (_, type) => {
      await using pool = await TestPool.create({ fileSystem: 'xfs' })
      const { servers, client } = await start(pool, type)
      await client.sh(
        `(set +e; ${PROGRAMS} work /mnt /data/ledger; echo $? > /data/status) > /data/errors 2>&1 &`,
      )
      const steps = async () => Number(await client.sh('cat /data/ledger.image'))
      await until('the programs work', WAIT_MS, async () => (await steps()) > 0)
      for (const server of servers) {
        const before = await steps()
        await server.shutDown()
        // Later, the image can need the server that is down.
        if (server === servers[0])
          await until('the programs go on', WAIT_MS, async () => (await steps()) > before + 30)
        await bootUntilOnline(server)
      }
      await client.sh('touch /data/ledger.stop')
      await until('the programs end', WAIT_MS, () => client.sh('test -s /data/status'))
      expect(await client.sh('cat /data/errors /data/status')).toBe('0\n')

      await servers[0].healed('gv0')
      await (await pool.client('gv0')).sh(`${PROGRAMS} verify /mnt /data/ledger`)
      await servers[0].gluster('volume check gv0')
    },
  )

  test('a signal ends a wait, and a shutdown waits for the heals that need it', async () => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    const { servers, client } = await start(pool, TYPES.disperse)
    const [one, two] = servers
    const stopProcesses = async (server: TestServer, flags = '') => {
      await server.stopGlusterd()
      const said = await server.sh(`glusterd --stop-processes ${flags}`)
      await server.powerOff()
      return said
    }
    expect(await stopProcesses(one)).toBe('')
    await client.sh('dd if=/dev/urandom of=/mnt/f bs=1M count=8 conv=fsync status=none')
    // A full disk keeps the file from being healed.
    await one.powerOn()
    await one.sh(
      'mkdir /data/filler; for size in 256M 16M 1M; do while fallocate -l $size /data/filler/$((++n)); do :; done; done 2>/dev/null',
    )
    await one.startGlusterd()
    await daemonConnected(two)
    expect(await stopProcesses(two, '--heal-wait 2')).toMatch(
      /^Waiting up to \d s for the heals that need this server: . entr.* of gv0\.\nStopping, because the wait has timed out/,
    )

    const read = 'dd if=/mnt/f of=/dev/null iflag=direct bs=1M status=none'
    expect(await client.sh(`timeout 3 ${read} || echo $?`)).toBe('124\n')
    const reading = client.sh(read, { timeoutMs: WAIT_MS })
    await bootUntilOnline(two)
    await reading

    await one.sh('rm -r /data/filler; sync -f /data')
    await stopProcesses(two)
    await client.sh(`timeout 60 ${read}`)
  })
})
