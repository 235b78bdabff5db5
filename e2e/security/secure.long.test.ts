/** Secure volumes in a pool of three: refusals, a packet capture, and recovery. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  BIN,
  poolSkipReason,
  programObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const MARKER = 'confidential-text'
/** Forty files of 64 KiB, whose every line is the marker. */
const write = (prefix: string) =>
  `for n in $(seq 40); do head -c 64K < <(yes ${MARKER}) > /mnt/${prefix}$n; done; sync /mnt/*`
const mount = (options: string, source = 'server1:/gv0') =>
  `${BIN}/mount.glusterfs ${source} /mnt -o ${options}`
const as = (name: string) => `credentials=/run/${name}.pem`
const skipped = poolSkipReason() ?? skipReason('secure volumes', programObstacle('tcpdump', 'curl'))

describe.skipIf(skipped !== undefined)('secure volumes', { timeout: 300_000 }, () => {
  let pool: TestPool
  let servers: [TestServer, TestServer, TestServer]
  let first: TestServer
  let client: TestServer

  async function create(name: string, words: string, issuer = first): Promise<string> {
    const credentials = await issuer.gluster(`client create ${name} ${words}`)
    writeFileSync(client.machine.path(`/run/${name}.pem`), credentials)
    return credentials
  }

  /** All packets that the servers send or receive during `work`, on loopback too. */
  async function captured(work: () => Promise<unknown>): Promise<Buffer> {
    for (const server of servers) {
      await server.sh(`tcpdump -Z root -i any -U -B 65536 -w /data/capture > /dev/null 2> /run/capture.log &
        echo $! > /run/capture.pid; until grep -q listening /run/capture.log; do kill -0 $!; sleep 0.05; done`)
    }
    await work()
    for (const server of servers) {
      // tcpdump reads in blocks. Once it has written a last datagram, it has written all before it.
      const log = await server.sh(`echo end-of-capture > /dev/udp/127.0.0.1/9
        until grep -q end-of-capture /data/capture; do sleep 0.05; done; kill -INT $(cat /run/capture.pid)
        until grep 'dropped by kernel' /run/capture.log; do sleep 0.05; done`)
      expect(log).toBe('0 packets dropped by kernel\n')
    }
    return Buffer.concat(servers.map(({ disk }) => readFileSync(join(disk, 'data/capture'))))
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    servers = (await pool.form(3)) as typeof servers
    ;[first] = servers
    client = pool.server(9)
    await client.powerOn()
    await first.gluster('volume create gv0 replica 3 server{1,2,3}:/data/a')
    await first.gluster('volume create gv1 disperse 3 server{1,2,3}:/data/gv1')
    await first.gluster('volume start gv0')
  }, 300_000)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('a mount with credentials stays when its volume becomes secure', async () => {
    await create('web1', 'gv0')
    await client.sh(mount(as('web1')))
    expect((await captured(() => client.sh(write('clear')))).includes(MARKER)).toBe(true)
    expect(await first.attempt('volume secure gv0 on')).toMatchObject({ status: 0, err: '' })
    await until('the mount is back', WAIT_MS, async () => {
      const status = await first.gluster('volume status gv0 clients')
      return status.match(/ yes +web1$/gm)?.length === 3
    })
    await client.sh('rm /mnt/clear*')
  })

  test('no byte of a file is visible in a write, a heal, a brick move and a rebalance', async () => {
    const count = async (server: TestServer, brick: string) =>
      Number(await server.sh(`grep -l ${MARKER} /data/${brick}/* | wc -l`))
    const packets = await captured(async () => {
      await client.sh(write('secret'))
      await first.gluster('volume replace-brick gv0 server2:/data/a server2:/data/b commit force')
      await until('the heal', WAIT_MS, async () => (await count(servers[1], 'b')) === 40)
      await first.healed('gv0')
      const move = 'volume replace-brick gv0 server3:/data/a server3:/data/b'
      await first.gluster(`${move} start --wait`)
      await first.gluster(`${move} commit`)
      expect(await count(servers[2], 'b')).toBe(40)
      await first.gluster('volume add-brick gv0 server{1,2,3}:/data/c')
      await first.gluster('volume rebalance gv0 start --wait')
      expect(await count(first, 'c')).toBeGreaterThan(0)
    })
    expect(packets.length).toBeGreaterThan(5 * 40 * 65_536)
    expect(packets.includes(MARKER)).toBe(false)
    expect(await client.sh(`grep -l ${MARKER} /mnt/* | wc -l; umount /mnt`)).toBe('40\n')
  })

  test('a refused mount names the reason', async () => {
    await create('other', 'gv1')
    await expect(client.sh(mount(as('other')))).rejects.toThrow('are not for volume gv0')
    await expect(client.sh(mount(as('absent')))).rejects.toThrow('/run/absent.pem cannot be read')
    await expect(first.sh(mount('defaults'))).rejects.toThrow('credentials=FILE')
    const stranger = pool.server(8)
    await stranger.boot()
    await stranger.gluster('volume create gv0 server8:/data/a force')
    await create('foreign', 'gv0', stranger)
    await stranger.powerOff()
    await expect(client.sh(mount(as('foreign')))).rejects.toThrow('not signed by an authority')
  })

  test('credentials open neither the pool’s port, nor etcd, nor the API', async () => {
    await first.gluster('api enable')
    const request = (port: number, path: string) =>
      client.sh(
        `curl -sk -m 20 --cert /run/web1.pem -w '%{http_code}' https://server1:${port}${path} || :`,
      )
    expect(await request(24_080, '/v1/clients')).toMatch(/401$/)
    for (const port of [24_009, 24_010]) expect(await request(port, '/version')).toBe('000')
    expect(await request(24_008, '/v1/fetch -d {} -H content-type:application/json')).toContain(
      'not a member',
    )
  })

  test('health names a client that is about to expire', async () => {
    await create('brief', 'gv0 days 20')
    const health = await until('the warning', WAIT_MS, async () => {
      const { out } = await first.attempt('pool health')
      return out.includes('client brief') && out
    })
    expect(health.match(/client brief expires on/g)).toHaveLength(1)
    await first.gluster('client revoke brief')
  })

  test('credentials give no exemption from squashing, even on a server', async () => {
    await first.gluster('volume set gv0 server.root-squash on')
    await first.sh('gluster client create local gv0 > /run/local.pem')
    const touch = (credentials: string) =>
      first.sh(
        `${mount(`${credentials},no-root-squash=on`)}; trap 'umount /mnt' EXIT; touch /mnt/root`,
      )
    await expect(touch(as('local'))).rejects.toThrow('Permission denied')
    await touch('credentials=/var/lib/glusterd/server-credentials.pem')
    await first.gluster('volume reset gv0 server.root-squash')
  })

  test('a read-only client reads a dispersed volume and changes nothing', async () => {
    await first.gluster('volume secure gv1 on')
    await first.gluster('volume start gv1')
    await client.sh(`${mount(as('other'), 'server2:/gv1')}; seq 100000 > /mnt/f; umount /mnt`)
    const credentials = await create('reader', 'gv0,gv1 read-only')
    // As an editor on Windows saves it, with the blocks in another order.
    const blocks = credentials.split(/(?=-----BEGIN)/).reverse()
    const saved = `\uFEFF${blocks.join('a note\n')}`.replaceAll('\n', '\r\n')
    writeFileSync(client.machine.path('/run/reader.pem'), saved)
    await client.sh(`${mount(as('reader'), 'server3:/gv1')}; seq 100000 | cmp - /mnt/f`)
    for (const change of ['echo >> f', 'touch f', 'chmod 0 f', 'mv f g', 'rm f', 'mkdir d'])
      await expect(client.sh(`cd /mnt; ${change}`), change).rejects.toThrow('Read-only file system')
    const all = '+chown,+dac_override,+fowner'
    const capable = `setpriv --reuid 3000 --inh-caps ${all} --ambient-caps ${all}`
    for (const change of ['truncate -s 0 f', 'chown 3000 f', 'chmod 0 f', 'rm f', 'mkdir d'])
      await expect(client.sh(`cd /mnt; ${capable} ${change}`), change).rejects.toThrow('Read-only')
    await client.sh('umount /mnt')
    await first.healed('gv1')
    await first.gluster('volume secure gv1 off')
    await client.sh(`${mount('defaults', 'server1:/gv1')}; echo >> /mnt/f; umount /mnt`)
  })

  test('a revocation and secure on survive a recovery from an older copy', async () => {
    const [, second, third] = servers
    await third.powerOff()
    expect((await first.attempt('client revoke web1')).err).toContain('server3 is unreachable')
    await first.gluster('volume secure gv1 on')
    await Promise.all([first.powerOff(), second.powerOff()])
    await third.boot()
    await third.gluster('pool recover')
    expect(await third.gluster('client list')).toContain('web1')
    await first.boot()
    await until('server3 has both changes again', WAIT_MS, async () => {
      const state = await third.sh('gluster client list; gluster volume info gv1')
      return !state.includes('web1') && state.includes('Secure: on')
    })
    await expect(client.sh(mount(as('web1'), 'server3:/gv0'))).rejects.toThrow('are revoked')
  })
})
