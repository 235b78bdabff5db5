/** A pool whose servers change under it: a new address, and an etcd that rejects its own data. */

import { poolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

describe.skipIf(poolSkipReason() !== undefined)('a pool', { timeout: 400_000 }, () => {
  test('starts a volume as soon as a server is connected from a new address', async () => {
    await using pool = await TestPool.create()
    const [first, second] = (await pool.form(2)) as [TestServer, TestServer]
    await first.gluster('volume create gv0 server2:/data/a force')
    // The address goes first, so that no connection is reset.
    await second.sh('ip addr flush dev eth0')
    await second.stopGlusterd('KILL')
    await second.sh('ip addr add 10.99.0.102/24 dev eth0')
    for (const server of [first, second])
      await server.sh(
        `hosts=$(sed 's/^10.99.0.2 /10.99.0.102 /' /etc/hosts); echo "$hosts" > /etc/hosts`,
      )
    await second.startGlusterd()
    for (const server of [second, first])
      await until('the peer is connected', WAIT_MS, async () =>
        (await server.gluster('peer status')).includes('(Connected)'),
      )
    expect(await first.attempt('volume start gv0')).toMatchObject({ status: 0, err: '' })
  })

  test('starts a new etcd if the upgraded one finds too many learners', async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(3)
    const first = pool.server(1)
    await first.settled(3, 3)
    await first.gluster('volume create gv0 server1:/data/a force')
    await Promise.all(servers.map(server => server.powerOff()))
    await Promise.all(
      servers.map(async server => {
        await server.powerOn()
        // It stands in for 3.6, and fails on the existing data with that version's message.
        await server.sh(`printf '%s\\n' '#!/bin/sh' \
          "case \\"\\$*\\" in *$(echo /var/lib/glusterd/pool/etcd-*)*)" \
          'echo membership: too many learner members in cluster; exit 1; esac' \
          "exec $(command -v etcd) \\"\\$@\\"" > /data/etcd; chmod +x /data/etcd`)
        await server.startGlusterd('--etcd-program /data/etcd')
      }),
    )
    await until('a new epoch', WAIT_MS, async () => (await first.status()).epoch === 2)
    await first.settled(3, 3)
    await pool.server(3).gluster('volume set gv0 user.note upgraded')
    expect(await first.gluster('volume info gv0')).toContain('upgraded')
  })
})
