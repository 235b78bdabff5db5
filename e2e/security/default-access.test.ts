/** Which clients a new volume admits with default settings, on one server. */

import type { InventoryPool } from '@ashlar/contract'
import {
  BIN,
  defaultAccess,
  poolSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

beforeAll(defaultAccess)

const MOUNT = `${BIN}/mount.glusterfs server1:/gv0 /mnt`

/** Reads root's file as the user nobody, which claims to be root. */
function readWithoutRoot(host: TestServer, options: object = {}): Promise<string> {
  const all = JSON.stringify({ server: 'server1', volume: 'gv0', uid: 0, gid: 0, ...options })
  return host.sh(`node --input-type=module -e '
    const { connect } = await import("ashlar")
    process.setuid(65534)
    await using volume = await connect(${all})
    console.log(String(await volume.readFile("/secret")).trim())'`)
}

describe.skipIf(poolSkipReason() !== undefined)('a new volume', () => {
  let pool: TestPool
  let server: TestServer
  let client: TestServer

  const problems = async () =>
    (await server.get<InventoryPool>('/inventory/pool')).health.problems.map(
      ({ code, remedy }) => `${code}: ${remedy}`,
    )
  const reports = (...expected: string[]) =>
    until(`health reports ${expected.join()}`, WAIT_MS, async () => {
      expect(await problems()).toEqual(expected)
      return true
    })

  beforeAll(async () => {
    pool = await TestPool.create()
    ;[server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('serves root on its server, and says how to admit clients', async () => {
    const { out, err } = await server.attempt('volume create gv0 server1:/data/gv0')
    expect(out).toBe('volume create: gv0: success: please start the volume to access data\n')
    expect(err).toContain("'gluster volume allow gv0 ADDRESS'")
    await server.gluster('volume start gv0')
    await server.sh(`${MOUNT}; umask 077; echo private > /mnt/secret; umount /mnt`)
  })

  test('refuses another host, until the command that it prints has run', async () => {
    const command = `gluster volume allow gv0 ${client.address}`
    await expect(client.sh(MOUNT)).rejects.toThrow(`run on a server: ${command}`)
    await reports(`CLIENT_REFUSED: ${command}`)
    await server.sh(command)
    await reports()
    expect(await client.sh(`${MOUNT}; cat /mnt/secret; umount /mnt`)).toBe('private\n')
  })

  test('gives a user without root neither its files nor its password', async () => {
    for (const host of [server, client])
      await expect(readWithoutRoot(host)).rejects.toThrow('gluster client create NAME gv0')
    // The password would let this user in from any machine on which the user is root.
    const volfile = (user: number) =>
      server.sh(`node --input-type=module -e '
        const { processEnv, ServerVolfileSource } = await import("@ashlar/host")
        const env = processEnv((await import("@ashlar/core")).silentLog)
        process.setuid(${user})
        const servers = [{ host: "server1", port: 24007 }]
        const source = new ServerVolfileSource({ env, servers, volfileId: "gv0" })
        source.start({ volfile: text => { console.log(text); process.exit() }, failed() {} })'`)
    expect(await volfile(0)).toContain('option password')
    expect(await volfile(65_534)).not.toContain('option password')
  })

  test('admits credentials from any host and user, with encryption, until they are revoked', async () => {
    await server.gluster('volume reset gv0 auth.allow')
    await expect(client.sh(MOUNT)).rejects.toThrow('is not in auth.allow')
    const { out: pem, err } = await server.attempt('client create app gv0')
    expect(err).toBe('')
    await client.sh(`printf %s '${pem}' > /run/app.pem; chmod 644 /run/app.pem`)
    const options = { credentials: '/run/app.pem', requireTls: true }
    expect(await readWithoutRoot(client, options)).toBe('private\n')
    await client.sh(`${MOUNT} -o credentials=/run/app.pem`)
    // The same port still serves the server's mount in cleartext.
    await server.sh(`${MOUNT}; head -c 3000000 /dev/urandom > /mnt/big; cmp /mnt/big /data/gv0/big`)
    const clients = await server.gluster('volume status gv0 clients')
    expect(clients).toMatch(/ yes +app$/m)
    expect(clients).toMatch(/ no\b/)
    await server.gluster('client revoke app')
    await expect(client.sh('echo more > /mnt/other')).rejects.toThrow('not connected')
    await Promise.all([server, client].map(host => host.sh('umount /mnt')))
  })

  test('stays closed after a reset, and health warns when it is opened', async () => {
    await server.gluster('volume reset gv0')
    expect(await server.gluster('volume info gv0')).toContain('auth.allow: 127.0.0.1\n')
    await server.gluster("volume set gv0 auth.allow '*'")
    await until('health warns', WAIT_MS, async () =>
      (await problems()).includes('VOLUME_OPEN: gluster volume set gv0 auth.allow ADDRESSES'),
    )
  })
})
