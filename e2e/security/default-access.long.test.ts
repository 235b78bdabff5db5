/** The default access rules in a pool: mounts on servers, probes, and a server that is restored from a backup. */

import { cpSync, rmSync } from 'node:fs'
import type { InventoryPool } from '@ashlar/contract'
import {
  defaultAccess,
  NEW_VOLUME_ALLOW,
  poolSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

beforeAll(defaultAccess)

const holds = (server: TestServer) =>
  until(`${server.name} holds its bricks`, WAIT_MS, async () => {
    const { health } = await server.get<InventoryPool>('/inventory/pool')
    return health.problems.find(({ code }) => code === 'ACCESS_RULES_OUTDATED')
  })

const isOnline = (server: TestServer, volume: string) =>
  until(`${volume} is online`, WAIT_MS, async () => !(await server.online(volume)).includes(false))

/** Returns the function that copies the state back. The bricks are not part of it. */
function backUp({ disk }: TestServer): () => void {
  rmSync(`${disk}/backup`, { recursive: true, force: true })
  cpSync(`${disk}/state`, `${disk}/backup`, { recursive: true })
  return () => {
    rmSync(`${disk}/state`, { recursive: true })
    cpSync(`${disk}/backup`, `${disk}/state`, { recursive: true })
  }
}

describe.skipIf(poolSkipReason() !== undefined)('default access in a pool', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  let client: TestServer

  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = (await pool.form(2)) as [TestServer, TestServer]
    client = pool.server(3)
    await client.powerOn()
    await one.gluster('volume create gv0 replica 2 server{1,2}:/data/gv0 force')
    await one.gluster('volume start gv0')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('root on a server mounts through the glusterd of another', async () => {
    await two.mount('gv0', { from: 'server1' })
    await two.sh('echo text > /mnt/file; umount /mnt')
    expect(await one.sh('cat /data/gv0/file')).toBe('text\n')
  })

  test('credentials admit their client to snapshots and clones too', async () => {
    const pem = await one.gluster('client create app gv0')
    await client.sh(`printf %s '${pem}' > /run/app.pem`)
    await one.sh(`gluster snapshot create s1 gv0 no-timestamp; gluster snapshot activate s1
      gluster snapshot clone copy s1; gluster volume start copy`)
    for (const id of ['snaps/s1/gv0', 'copy']) {
      const origin = id.replace(/.*\//, '')
      await expect(client.mount(id)).rejects.toThrow(`volume allow ${origin} ${client.address}`)
      await client.mount(id, { flags: '--credentials=/run/app.pem --require-tls' })
      expect(await client.sh('cat /mnt/file; umount /mnt')).toBe('text\n')
    }
    await one.gluster('volume stop copy')
  })

  test('a restored server serves nothing until a peer has told it of a withdrawal', async () => {
    await one.gluster(`volume allow gv0 ${client.address}`)
    await two.shutDown()
    const restore = backUp(two)
    await two.boot()
    await isOnline(one, 'gv0')
    await one.gluster('volume reset gv0 auth.allow')
    await Promise.all([one.powerOff(), two.powerOff()])
    restore()
    await two.boot()
    await holds(two)
    await expect(client.mount('gv0', { from: 'server2' })).rejects.toThrow('access rules are older')
    expect(await two.sh('pgrep -c glusterfsd || true')).toBe('0\n')
    await one.boot()
    await isOnline(two, 'gv0')
    await expect(client.mount('gv0', { from: 'server2' })).rejects.toThrow('is not in auth.allow')
  })

  test('a restored single server refuses a revoked token, and serves after its remedy', async () => {
    const single = pool.server(4)
    await single.boot()
    await single.sh(`gluster volume create own server4:/data/own; gluster volume start own
      gluster api enable; gluster api token create old admin | tail -n 1 > /data/token`)
    const restore = backUp(single)
    await single.gluster('api token revoke old')
    await single.powerOff()
    restore()
    await single.boot()
    const { remedy } = await holds(single)
    const request = `NODE_EXTRA_CA_CERTS=/var/lib/glusterd/api-ca.pem node -e '
      const headers = { authorization: "Bearer " + fs.readFileSync("/data/token", "utf8").trim() }
      fetch("https://localhost:24080/v1/volumes", { headers }).then(r => r.text()).then(console.log)'`
    expect(await until('the API replies', WAIT_MS, () => single.sh(request))).toContain('are older')
    await single.sh(`ssh() { shift; eval "$@"; }; ${remedy}`)
    await isOnline(single, 'own')
    await single.powerOff()
  })

  test('a server without a join token accepts no probe from a public address', async () => {
    const [prober, target] = [pool.server(5), pool.server(6)]
    await Promise.all([prober.boot(), target.boot()])
    // Addresses for documentation (RFC 5737), on the test's own bridge.
    await prober.sh('ip addr add 192.0.2.5/24 dev eth0')
    await target.sh('ip addr add 192.0.2.6/24 dev eth0')
    expect((await prober.attempt('peer probe 192.0.2.6')).err).toContain(
      'no probe from the public address 192.0.2.5 without a join token',
    )
    for (const server of [prober, target])
      await server.sh('echo a-secret-of-both-servers > /var/lib/glusterd/join-token')
    expect(await prober.gluster('peer probe 192.0.2.6')).toContain('success')
    await Promise.all([prober.powerOff(), target.powerOff()])
  })

  test('new-volume-allow names the hosts of new volumes', async () => {
    await one.stopGlusterd()
    await expect(one.startGlusterd('', `${NEW_VOLUME_ALLOW}=10.0.0.0/99`)).rejects.toThrow(
      'new-volume-allow: "10.0.0.0/99" is neither',
    )
    await one.startGlusterd('--xlator-option management.new-volume-allow=10.99.0.0/24')
    await until('the volume is created', WAIT_MS, () =>
      one.gluster('volume create named server1:/data/named'),
    )
    await one.gluster('volume start named')
    await client.mount('named')
  })
})
