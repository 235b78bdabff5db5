/** GlusterFS's client on replica 2, when the brick that is left has missed changes. */

import { poolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { obstacle } from './servers.ts'

test.skipIf(poolSkipReason() !== undefined || obstacle !== undefined)(
  'gets an error from a stale directory, and the names of a current one',
  { timeout: 300_000 },
  async () => {
    await using pool = await TestPool.create()
    const [one, two] = await pool.form(2)
    await one.sh(`gluster volume create gv0 replica 2 server{1,2}:/data/gv0 force
      gluster volume set gv0 cluster.self-heal-daemon off
      gluster volume start gv0`)
    const writer = await pool.client('gv0')
    await writer.sh('mkdir /mnt/{current,stale}; touch /mnt/{current,stale}/old; sync /mnt/*')
    await two.shutDown()
    await writer.sh('touch /mnt/stale/new; sync /mnt/stale; umount /mnt')
    await two.boot()
    await until('the first brick no longer serves alone', WAIT_MS, () =>
      one.sh('test ! -e /data/gv0/.glusterfs/solo && echo gone'),
    )
    await one.shutDown()

    await two.sh('/usr/sbin/glusterfs -s server2 --volfile-id gv0 -l /run/mount.log /mnt')
    expect(await two.sh('ls /mnt/current')).toBe('old\n')
    await expect(two.sh('ls /mnt/stale')).rejects.toThrow(/not connected/)
    await expect(two.sh('stat /mnt/stale/new')).rejects.toThrow(/not connected/)
  },
)
