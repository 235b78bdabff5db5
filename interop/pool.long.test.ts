/** GlusterFS's client on a pool of ours, and a pool of GlusterFS taken over and handed back. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { poolSkipReason, TestCertificates, TestPool, type TestServer, until } from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import { damagedFiles, startWriter } from '../e2e/writer.ts'
import { obstacle } from './servers.ts'

const WAIT_MS_MAX = 120_000

async function mountWithGlusterfs(pool: TestPool, setup = ':') {
  const client = pool.server(9)
  client.software = 'glusterfs'
  await client.powerOn()
  await client.sh(setup)
  await client.sh('mount -t glusterfs server1:/gv0 /mnt')
  return client
}

/** A script that gives a machine a certificate and `secure-access`. */
function tlsSetup() {
  const files = new TestCertificates(mkdtempSync(join(tmpdir(), 'ashlar-tls-')))
  onTestFinished(() => rmSync(files.directory, { recursive: true }))
  files.issue('root')
  files.issue('machine', { issuer: 'root' })
  return `${files.installScript('machine', 'root')}\ntouch /var/lib/glusterd/secure-access`
}

/** Works with either software. */
function healed(server: TestServer, bricks: number) {
  return until('all bricks are healed', WAIT_MS_MAX, async () => {
    const info = await server.gluster('volume heal gv0 info')
    if (info.match(/^Number of entries: 0$/gm)?.length === bricks) return true
    await server.attempt('volume heal gv0')
    throw new Error(info)
  })
}

/** Restarts a server's brick and self-heal daemon with the software of its glusterd. */
async function restartBrick(server: TestServer) {
  await server.sh(`pids=$(cat /run/gluster/vols/gv0/*.pid /run/gluster/shd/gv0/*.pid)
    kill $pids; for pid in $pids; do tail -s 0.05 --pid=$pid -f /dev/null; done`)
  await server.gluster('volume start gv0 force')
  await healed(server, 3)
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

  test.each(['in cleartext', 'with TLS'])(
    'three GlusterFS servers %s are taken over and handed back under a writer',
    async mode => {
      const tls = mode === 'with TLS' ? tlsSetup() : undefined
      await using pool = await TestPool.create()
      const servers = [1, 2, 3].map(n => pool.server(n))
      const [first, second, third] = servers as [TestServer, TestServer, TestServer]
      const connected = (server: TestServer) =>
        until(`${server.name} has two peers`, WAIT_MS_MAX, async () => {
          const status = await server.gluster('peer status')
          if (status.match(/Peer in Cluster \(Connected\)/g)?.length === 2) return true
          throw new Error(status)
        })
      for (const server of servers) server.software = 'glusterfs'
      for (const server of servers) {
        await server.powerOn()
        if (tls !== undefined) await server.sh(tls)
        await server.startGlusterd()
      }
      for (const { name } of [second, third]) await first.gluster(`peer probe ${name}`)
      for (const server of servers) await connected(server)
      await first.gluster('volume create gv0 replica 3 server{1,2,3}:/data/gv0')
      if (tls !== undefined) await first.gluster('volume set gv0 server.ssl on client.ssl on')
      await first.gluster('volume start gv0')
      const writer = startWriter(await mountWithGlusterfs(pool, tls))

      for (const server of servers) {
        await writer.progress()
        await server.stopGlusterd()
        server.software = 'ashlar'
        await server.startGlusterd()
        if (server === first) {
          expect((await first.attempt('volume set gv0 user.note early')).err).toContain(
            'being taken over',
          )
          await connected(first)
        }
        await restartBrick(server)
      }
      await second.settled(3, 3)
      await third.gluster('volume set gv0 user.note by-ashlar')
      expect(await first.online('gv0')).toEqual([true, true, true])

      for (const server of servers) await server.stopGlusterd()
      for (const server of servers) {
        await server.sh('kill $(cat /run/gluster/etcd.pid); rm -r /var/lib/glusterd/pool')
        server.software = 'glusterfs'
        await server.startGlusterd()
      }
      for (const server of servers) await connected(server)
      for (const server of servers) {
        await writer.progress()
        await restartBrick(server)
      }
      await writer.progress()
      const { names, errors } = await writer.stop()
      await healed(first, 3)
      expect(errors).toEqual([])
      for (const server of servers) expect(damagedFiles(server, '/data/gv0', names)).toEqual([])
      expect(await second.gluster('volume info gv0')).toContain('user.note: by-ashlar')
      await second.gluster('volume set gv0 user.note by-glusterfs')
    },
  )
})
