/** A server and a client with GlusterFS's TLS, for a volume's data and with `secure-access`. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  BIN,
  longOnly,
  poolSkipReason,
  programObstacle,
  skipReason,
  TestCertificates,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const MOUNT = `${BIN}/mount.glusterfs server1:/gv0 /mnt`
const skipped = poolSkipReason() ?? skipReason('TLS', programObstacle('openssl'))

longOnly(describe.skipIf(skipped !== undefined))('a volume with TLS', () => {
  let pool: TestPool
  let server: TestServer
  let client: TestServer
  let files: TestCertificates
  const install = (machine: TestServer, name: string) =>
    machine.sh(files.installScript(name, 'root'))
  const errorOf = async (words: string) => (await server.attempt(words)).err

  beforeAll(async () => {
    files = new TestCertificates(mkdtempSync(join(tmpdir(), 'ashlar-tls-')))
    for (const name of ['root', 'stranger']) files.issue(name)
    for (const name of ['server1', 'web1', 'guest']) files.issue(name, { issuer: 'root' })
    pool = await TestPool.create()
    ;[server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.gluster('volume create gv0 replica 2 server1:/data/a server1:/data/b force')
  })
  afterAll(async () => {
    await pool?.[Symbol.asyncDispose]()
    rmSync(files.directory, { recursive: true })
  })

  test('starts only with usable files and both switches', async () => {
    await install(server, 'stranger')
    expect(await errorOf('volume set gv0 server.ssl on')).toMatch(/glusterfs\.pem: .* not signed/)
    await install(server, 'server1')
    await server.gluster('volume set gv0 server.ssl on')
    expect(await errorOf('volume start gv0')).toContain('client.ssl off')
    await server.gluster("volume set gv0 client.ssl on auth.ssl-allow 'server1,web*'")
    await server.gluster('volume start gv0')
    expect(await errorOf('volume reset gv0')).toContain('Stop the volume first')
    expect(await errorOf('volume set gv0 ssl.ca-list /absent')).toContain('/absent cannot be read')
  })

  test.each([
    ['stranger', /server1:\/data\/.: TLS: the server did not accept .*glusterfs\.pem/],
    ['guest', /"guest" is not in auth\.ssl-allow/],
  ])('fails the mount of %s with the reason', async (name, reason) => {
    await install(client, name)
    await expect(client.sh(MOUNT)).rejects.toThrow(reason)
  })

  test('serves a mount and heal info', async () => {
    await install(client, 'web1')
    await client.sh(`head -c 5M /dev/urandom > /run/f; ${MOUNT}; cp /run/f /mnt/f; sync /mnt/f`)
    expect(await server.sh('sha1sum < /data/b/f')).toBe(await client.sh('sha1sum < /run/f'))
    expect(await server.gluster('volume heal gv0 info')).toMatch(/(Status: Connected[^]*){2}/)
  })

  test('warns of a server’s certificate that is about to expire', async () => {
    const { out } = await server.attempt('pool health')
    expect(out).toContain('The certificate /usr/lib/ssl/glusterfs.pem expires on')
  })

  test('serves the library with files of its own', async () => {
    const tls = { certificateFile: files.pem('web1'), keyFile: files.key('web1') }
    const options = JSON.stringify({ server: 'server1', volume: 'gv0', tls })
    await install(client, 'stranger')
    const size = await client.sh(`node --input-type=module -e '
      const volume = await (await import("ashlar")).connect(${options})
      console.log(String((await volume.readFile("/f")).length))
      await volume[Symbol.asyncDispose]()'`)
    expect(size).toBe('5242880\n')
  })

  test('requires TLS on the management port with secure-access', async () => {
    await client.sh('umount /mnt')
    await server.stopGlusterd()
    await server.sh('touch /var/lib/glusterd/secure-access')
    await server.startGlusterd()
    await expect(client.sh(`${MOUNT} -o fetch-attempts=1`)).rejects.toThrow('secure-access')
    await until('the bricks have signed in', WAIT_MS, async () =>
      (await server.online('gv0')).every(Boolean),
    )
    const own = `ssl-own-cert=${files.pem('web1')},ssl-private-key=${files.key('web1')}`
    await client.sh(`${MOUNT} -o ${own},secure-mgmt; cmp /run/f /mnt/f; umount /mnt`)
    await client.sh('touch /var/lib/glusterd/secure-access')
    const cleartext = client.sh(`${MOUNT} -o ${own},secure-mgmt=off,fetch-attempts=1`)
    await expect(cleartext).rejects.toThrow('secure-access')
    await expect(client.sh(MOUNT)).rejects.toThrow('did not accept /usr/lib/ssl/glusterfs.pem')
    await client.sh(`${MOUNT} -o ${own}; cmp /run/f /mnt/f`)
    await install(client, 'web1')
    expect(await client.gluster('--remote-host=server1 volume info')).toContain('server.ssl: on')
  })

  // The bricks accept no cleartext, so each of these succeeds only with TLS.
  longOnly(test)('heals, moves a brick and rebalances', { timeout: 240_000 }, async () => {
    await client.sh('for n in $(seq 30); do echo $n > /mnt/$n; done')
    await server.gluster('volume replace-brick gv0 server1:/data/b server1:/data/c commit force')
    await until('the heal', WAIT_MS, () => server.sh('cmp /data/a/f /data/c/f').then(() => true))
    await server.healed('gv0')
    const move = 'volume replace-brick gv0 server1:/data/c server1:/data/d'
    await server.gluster(`${move} start --wait`)
    await server.gluster(`${move} commit`)
    await server.sh('cmp /data/a/f /data/d/f')
    await server.gluster('volume add-brick gv0 server1:/data/e server1:/data/f force')
    await server.gluster('volume rebalance gv0 start --wait')
    expect(await server.sh('find /data/e/* -size +0')).not.toBe('')
    await client.sh('cmp /run/f /mnt/f')
  })

  longOnly(test)('secure off checks the files, and disconnects credentials', async () => {
    await client.sh('umount /mnt')
    await server.gluster('volume reset gv0 auth.ssl-allow')
    await server.gluster('volume secure gv0 on force')
    const credentials = await server.gluster('client create reader gv0 read-only')
    await client.sh(`printf %s '${credentials}' > /run/reader.pem`)
    await client.sh(`${MOUNT} -o credentials=/run/reader.pem; cmp /run/f /mnt/f`)
    await install(server, 'stranger')
    expect(await errorOf('volume secure gv0 off')).toMatch(/glusterfs\.pem: .* not signed/)
    await install(server, 'server1')
    // With its new volfile, the mount reconnects with the machine's own certificate.
    await install(client, 'stranger')
    await server.gluster('volume secure gv0 off')
    await expect(client.sh('touch /mnt/new')).rejects.toThrow('not connected')
    await install(client, 'web1')
    await until('the mount writes', WAIT_MS, () => client.sh('touch /mnt/new').then(() => true))
    const clients = await server.gluster('volume status gv0 clients')
    expect(clients).toContain('web1')
    expect(clients).not.toContain('reader')
    await client.sh(`umount /mnt; ${MOUNT}; touch /mnt/new`)
  })
})
