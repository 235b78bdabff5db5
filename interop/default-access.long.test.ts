/** GlusterFS's client on a volume with Ashlar's default access rules. */

import { defaultAccess, poolSkipReason, TestPool } from '@ashlar/testkit'
import { beforeAll, expect, test } from 'vitest'
import { obstacle } from './servers.ts'

beforeAll(defaultAccess)

test.skipIf(poolSkipReason() !== undefined || obstacle !== undefined)(
  'mounts on a server, on an admitted host, and with credentials',
  async () => {
    await using pool = await TestPool.create()
    const [server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.sh('gluster volume create gv0 server1:/data/gv0; gluster volume start gv0')
    const mount = '/usr/sbin/glusterfs -s server1 --volfile-id gv0 -l /run/mount.log /mnt'
    await server.sh(`${mount}; echo text > /mnt/file; umount /mnt`)
    const read = `${mount}; cat /mnt/file; umount /mnt`

    await expect(client.sh(read)).rejects.toThrow()
    const command = `gluster volume allow gv0 ${client.address}`
    expect(await client.sh('umount /mnt || true; cat /run/mount.log')).toContain(command)
    await server.sh(command)
    expect(await client.sh(read)).toBe('text\n')

    await server.gluster('volume reset gv0 auth.allow')
    const pem = await server.gluster('client create app gv0')
    await client.sh(`printf %s '${pem}' > /run/app.pem
      mount -t tmpfs tmpfs /usr/lib/ssl
      for suffix in key pem ca; do ln -s /run/app.pem /usr/lib/ssl/glusterfs.$suffix; done
      touch /var/lib/glusterd/secure-access`)
    expect(await client.sh(read)).toBe('text\n')
  },
)
