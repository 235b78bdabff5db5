/** The rolling takeover of a pool of GlusterFS and its hand-back, as the manual describes them. */

import { type TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { expect } from 'vitest'
import { damagedFiles, startWriter } from '../e2e/support/writer.ts'

export async function mountWithGlusterfs(pool: TestPool, setup = ':') {
  const client = pool.server(9)
  client.software = 'glusterfs'
  await client.powerOn()
  await client.sh(setup)
  await client.sh('mount -t glusterfs server1:/gv0 /mnt')
  return client
}

/** Works with either software. */
export function healed(server: TestServer, bricks: number) {
  return until('all bricks are healed', WAIT_MS, async () => {
    const info = await server.gluster('volume heal gv0 info')
    if (info.match(/^Number of entries: 0$/gm)?.length === bricks) return true
    await server.attempt('volume heal gv0')
    throw new Error(info)
  })
}

/** Restarts a server's brick and self-heal daemon with the software of its glusterd. */
async function restartBrick(server: TestServer) {
  const list = 'pids=$(cat /run/gluster/vols/gv0/*.pid /run/gluster/shd/gv0/*.pid)'
  // A glusterd that has just started may still be replacing its self-heal daemon.
  await until('the daemons run', WAIT_MS, () =>
    server.sh(`${list}; for pid in $pids; do kill -0 $pid; done`).then(() => true),
  )
  await server.sh(`${list}
    kill $pids; for pid in $pids; do tail -s 0.05 --pid=$pid -f /dev/null; done`)
  await server.gluster('volume start gv0 force')
  await healed(server, 3)
}

/** A mount of GlusterFS keeps writing. `tls` is a script that prepares a machine for TLS. */
export async function takeOverAndHandBack(pool: TestPool, tls?: string) {
  const servers = [1, 2, 3].map(n => pool.server(n))
  const [first, second, third] = servers as [TestServer, TestServer, TestServer]
  const connected = (server: TestServer) =>
    until(`${server.name} has two peers`, WAIT_MS, async () => {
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
}
