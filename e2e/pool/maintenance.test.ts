/** `peer maintenance` and `pool restart` on two servers. */

import { longOnly, poolSkipReason, TestPool, type TestServer } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { damagedFiles, startWriter } from '../support/writer.ts'

describe.skipIf(poolSkipReason() !== undefined)('planned outages', () => {
  longOnly(test)('a writer notices neither a maintenance nor a restart of the pool', async () => {
    await using pool = await TestPool.create()
    const [one, two] = (await pool.form(2)) as [TestServer, TestServer]
    await one.sh(`gluster --mode=script volume create gv0 replica 2 server{1,2}:/data/gv0 force
      gluster volume start gv0; glusterfs -s server1 --volfile-id gv0 /mnt`)
    const writer = startWriter(one)
    await writer.progress()

    await one.gluster('--wait peer maintenance server2 on')
    expect(await one.online('gv0')).toEqual([true, false])
    await writer.progress()
    expect(await one.get('/inventory/pool')).toMatchObject({
      health: { state: 'warning', problems: [{ code: 'SERVER_MAINTENANCE' }] },
    })
    expect(await two.attempt('peer maintenance server1 on')).toMatchObject({
      status: 1,
      err: expect.stringContaining(
        'Volume gv0: the set of server1:/data/gv0 would lose its quorum',
      ),
    })
    await two.gluster('--wait peer maintenance server2 off')

    const pids = () =>
      Promise.all([one, two].map(each => each.sh('cat /run/gluster/vols/gv0/*.pid')))
    const before = await pids()
    expect(await one.gluster('--wait pool restart')).toMatch(
      /server2 +completed +0\nlocalhost +completed +0/,
    )
    expect(await one.gluster('--wait pool restart all')).toMatch(
      /server2 +completed +2\nlocalhost +completed +2/,
    )
    expect((await pids()).map((pid, n) => pid === before[n])).toEqual([false, false])

    const { names, errors } = await writer.stop()
    expect(errors).toEqual([])
    await one.healed('gv0')
    for (const server of [one, two]) expect(damagedFiles(server, 'data/gv0', names)).toEqual([])

    await one.gluster('volume replace-brick gv0 server2:/data/gv0 server2:/data/new start force')
    await expect(one.gluster('peer maintenance server2 on')).rejects.toThrow(
      'a replace-brick job is under way',
    )
  })
})
