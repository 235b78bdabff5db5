/** GlusterFS's client on a pool of ours, and a pool of GlusterFS taken over and handed back. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  poolSkipReason,
  sampled,
  TestCertificates,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import { damagedFiles, startWriter } from '../e2e/support/writer.ts'
import { obstacle } from './servers.ts'
import { healed, mountWithGlusterfs, takeOverAndHandBack } from './takeover.ts'

/** A script that gives a machine a certificate and `secure-access`. */
function tlsSetup() {
  const files = new TestCertificates(mkdtempSync(join(tmpdir(), 'ashlar-tls-')))
  onTestFinished(() => rmSync(files.directory, { recursive: true }))
  files.issue('root')
  files.issue('machine', { issuer: 'root' })
  return `${files.installScript('machine', 'root')}\ntouch /var/lib/glusterd/secure-access`
}

describe.skipIf((obstacle ?? poolSkipReason()) !== undefined)('pools', { timeout: 900_000 }, () => {
  test("GlusterFS's mount outlives either of two servers", async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(2)
    const [first, second] = servers as [TestServer, TestServer]
    await second.gluster('peer probe server1')
    await first.gluster('volume create gv0 replica 2 server1:/data/gv0 server2:/data/gv0')
    await first.gluster('volume set gv0 network.ping-timeout 3')
    await first.gluster('volume start gv0')
    const client = await mountWithGlusterfs(pool)
    await client.sh('for i in $(seq -w 1 100); do cp -rp /etc/passwd /mnt/copy-test-$i; done')
    for (const { disk } of servers)
      expect(readdirSync(`${disk}/data/gv0`)).toContain('copy-test-100')
    const writer = startWriter(client)
    for (const lost of servers) {
      await writer.progress()
      await lost.powerOff()
      await writer.progress()
      await lost.boot()
      await lost.settled(2, 1)
      await healed(lost, 2)
    }
    const { names, errors } = await writer.stop()
    await healed(first, 2)
    expect(errors).toEqual([])
    for (const server of servers) expect(damagedFiles(server, '/data/gv0', names)).toEqual([])
  })

  test("GlusterFS's mount uses the credentials of a secure volume", async () => {
    await using pool = await TestPool.create()
    const server = pool.server(1)
    await server.boot()
    await server.gluster('volume create gv0 replica 2 server1:/data/a server1:/data/b force')
    await server.gluster('volume secure gv0 on')
    await server.gluster('volume start gv0')
    const install = async (words: string) => `mount -t tmpfs tmpfs /usr/lib/ssl
      printf %s '${await server.gluster(`client create ${words}`)}' > /run/client.pem
      for suffix in key pem ca; do ln -s /run/client.pem /usr/lib/ssl/glusterfs.$suffix; done`
    const client = await mountWithGlusterfs(pool, await install('web1 gv0'))
    await client.sh('echo one > /mnt/f')
    await server.gluster('client revoke web1')
    await expect(client.sh('cat /mnt/f')).rejects.toThrow(/not connected|No such file/)
    const reader = await install('reader gv0 read-only')
    // Its file now has only the previous authority.
    await server.gluster('client authority replace')
    await client.sh(`umount -l /mnt || :; ${reader}
      touch /var/lib/glusterd/secure-access; mount -t glusterfs server1:/gv0 /mnt`)
    expect(await client.sh('cat /mnt/f')).toBe('one\n')
    await expect(client.sh('rm /mnt/f')).rejects.toThrow('Read-only file system')
    expect(await server.sh('cat /data/?/f')).toBe('one\none\n')
  })

  test.each(sampled(['with TLS'], ['in cleartext', 'with TLS']))(
    'three GlusterFS servers %s are taken over and handed back under a writer',
    async mode => {
      const tls = mode === 'with TLS' ? tlsSetup() : undefined
      await using pool = await TestPool.create()
      await takeOverAndHandBack(pool, tls)
    },
  )
})
