/** Two servers and a client: the manual's example, the peer commands, and the loss of a server. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import {
  BIN,
  longOnly,
  poolSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { blocksOf } from '../support/manual.ts'
import { damagedFiles, startWriter } from '../support/writer.ts'

const BRICK = '/data/brick1/gv0'

describe.skipIf(poolSkipReason() !== undefined)('a pool of two servers', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  let client: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two, client] = [pool.server(1), pool.server(2), pool.server(3)]
    await Promise.all([one.boot(), two.boot(), client.powerOn()])
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('refuses a probe that cannot succeed, and changes nothing', async () => {
    expect(await one.gluster('peer probe server1')).toBe(
      'peer probe: Probe on localhost not needed\n',
    )
    expect(await one.attempt('peer probe server3')).toMatchObject({
      status: 1,
      err: 'peer probe: failed: Probe returned with Transport endpoint is not connected\n',
    })
    expect(await one.gluster('--xml peer probe server3')).toContain('<opErrno>107</opErrno>')
    expect(await one.attempt('peer detach server2')).toMatchObject({
      status: 1,
      err: 'peer detach: failed: server2 is not part of cluster\n',
    })
    expect(await one.status()).toMatchObject({ store: 'files', epoch: 0 })
  })

  test("runs the manual's example", async () => {
    const [example = ''] = blocksOf('pool#Adding servers', 'sh')
    const [manage, use] = example.split(/\n(?=mount )/) as [string, string]
    for (const server of [one, two]) await server.sh('mkdir -p /data/brick1')
    // The example asks whether two replicas are really wanted.
    await one.sh(`gluster() { command gluster --mode=script "$@"; }\n${manage}`)
    expect(await two.gluster('peer probe server1')).toBe(
      'peer probe: Host server1 port 24007 already in peer list\n',
    )
    await client.sh(`ln -sf ${BIN}/mount.glusterfs /sbin/mount.glusterfs\n${use}`)
    for (const server of [one, two]) {
      const copies = readdirSync(server.disk + BRICK).filter(name => name.startsWith('copy-test-'))
      expect(copies).toHaveLength(100)
    }
    await two.gluster('volume set gv0 performance.cache-size 256MB network.ping-timeout 3')
    const info = await one.gluster('volume info gv0')
    expect(info).toContain('performance.cache-size: 256MB')
    expect(await two.gluster('volume info gv0')).toBe(info)
  })

  test('shows peers as GlusterFS does, and learns a second name', async () => {
    expect(await two.gluster('peer status')).toMatch(
      /^Number of Peers: 1\n\nHostname: server1\nUuid: \S{36}\nState: Peer in Cluster \(Connected\)\n$/,
    )
    expect(await one.gluster('--xml peer probe 10.99.0.2')).toContain('<opErrno>2</opErrno>')
    expect(await one.gluster('peer status')).toContain('Other names:\n10.99.0.2\n')
    expect(await one.gluster('pool status')).toMatch(
      /server2 +Connected +client.*\nlocalhost +Connected +voter/,
    )
    expect(await one.gluster('volume status gv0')).toMatch(
      /Self-heal Daemon on localhost .* Y .*\nSelf-heal Daemon on server2 .* Y /,
    )
    expect(await one.gluster('volume sync server2 gv0')).toBe('volume sync: success\n')
    expect(await one.attempt('volume sync server1')).toMatchObject({ status: 2 })
    expect(await one.attempt('peer detach server2 force')).toMatchObject({
      status: 255,
      err: expect.stringContaining('Peer server2 hosts one or more bricks'),
    })
  })

  test("undoes a create on all servers when one refuses, and runs each server's hooks", async () => {
    const refused = await one.attempt('volume create bad server1:/data/bad server2:/data/no/bad')
    expect(refused.err).toMatch(
      /failed: Staging failed on server2. Error: Failed to create brick dir/,
    )
    expect(existsSync(`${one.disk}/data/bad`)).toBe(false)
    await two.sh(`hook=/var/lib/glusterd/hooks/1/create/post/S10log
      printf '#!/bin/sh\\necho "$@" > /data/hook' > $hook; chmod +x $hook`)
    await one.gluster('volume create good server1:/data/good server2:/data/good')
    await until(
      'the hook ran',
      WAIT_MS,
      () => readFileSync(`${two.disk}/data/hook`, 'utf8') === '--volname=good\n',
    )
    await two.gluster('volume delete good')
    expect(existsSync(`${one.disk}/state/vols/good`)).toBe(false)
  })

  test('serves volfiles with the password, and the pool API, to members only', async () => {
    const script = `
      import { Dict, silentLog, systemClock, systemRandom } from '@ashlar/core'
      import { RpcClient, tcpNetwork } from '@ashlar/transport'
      import { handshakeProgram } from '@ashlar/wire'
      const env = { clock: systemClock, random: systemRandom(), network: tcpNetwork(), log: silentLog }
      const rpc = new RpcClient({ env, name: 't', address: () => ({ host: 'server1', port: 24007 }), async connected() {
        for (const key of ['gv0', 'shd/gv0', 'gv0.server1.data-brick1-gv0']) {
          const xdata = Dict.from({ 'min-op-version': 1, 'max-op-version': 100000 })
          const { ret, spec } = await rpc.call(handshakeProgram, handshakeProgram.procedures.GETSPEC, { flags: 0, key, xdata })
          console.log(ret < 0 ? 'refused' : spec.includes('password') ? 'password' : 'plain')
        }
        process.exit()
      } })
      rpc.start()
      setTimeout(() => process.exit(1), 20000)`
    const fetch = (server: TestServer) =>
      server.sh(`node --input-type=module <<'JS'\n${script}\nJS`)
    expect(await fetch(client)).toBe('plain\nrefused\nrefused\n')
    expect(await fetch(two)).toBe('password\npassword\npassword\n')

    const call = (url: string) =>
      client.sh(`node -e "
        const pem = fs.readFileSync('/data/stranger.pem')
        https.request('${url}', { method: 'POST', cert: pem, key: pem, rejectUnauthorized: false },
          reply => reply.pipe(process.stdout)).on('error', () => console.log('no connection')).end('{}')"`)
    await client.sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=stranger \\
      -keyout - 2>/dev/null > /data/stranger.pem`)
    expect(await call('https://server1:24008/v1/fetch')).toContain('not a member of this pool')
    expect(await call('https://server1:24009/v3/kv/range')).toBe('no connection\n')
  })

  longOnly(test).each([1, 2])(
    'loses no acknowledged write when server%i is powered off',
    async n => {
      const [lost, left] = n === 1 ? [one, two] : [two, one]
      await client.sh(`rm -f ${client.disk}/writer.stop; mkdir /mnt/${n}`)
      const writer = startWriter(client, `/mnt/${n}`)
      await writer.progress()
      await lost.powerOff()
      await writer.progress()
      const status = await left.attempt('volume status gv0')
      expect(status).toMatchObject({
        status: 0,
        err: expect.stringContaining(`${lost.name} is unreachable`),
      })
      expect(await left.online('gv0')).toEqual([n !== 1, n !== 2])
      expect(await left.gluster('volume heal gv0 info')).toContain(
        'Transport endpoint is not connected',
      )
      // server1 is the only voter.
      expect(await left.attempt(`volume set gv0 user.away ${n}`)).toMatchObject(
        n === 1
          ? {
              status: 1,
              err: expect.stringMatching(/Quorum not met.*server1.*gluster pool recover/),
            }
          : { status: 0, err: expect.stringContaining('server2 is unreachable') },
      )
      await lost.boot()
      await writer.progress()
      const { names, errors } = await writer.stop()
      await left.settled(2, 1)
      await left.healed('gv0')
      expect(errors).toEqual([])
      for (const server of [one, two])
        expect(damagedFiles(server, `${BRICK}/${n}`, names)).toEqual([])
      expect(await lost.gluster('volume info gv0')).toBe(await left.gluster('volume info gv0'))
    },
  )

  test('detaches the voter: both servers return to their local state files', async () => {
    await two.gluster(`volume remove-brick gv0 replica 1 SERVER1:${BRICK}/ force`)
    expect(await two.gluster('peer detach server1')).toBe('peer detach: success\n')
    for (const server of [one, two]) {
      expect(await server.gluster('peer status')).toBe('Number of Peers: 0\n')
      expect(await server.status()).toMatchObject({ store: 'files' })
    }
    expect(await one.get('/volumes')).toEqual([])
    await until(
      'etcd is gone',
      WAIT_MS,
      () => !existsSync(one.machine.path('/run/gluster/etcd.pid')),
    )
    // The mount came from server1 and follows the volume to server2.
    expect(await client.sh('echo kept > /mnt/last; cat /mnt/last')).toBe('kept\n')
    expect(await one.attempt('peer probe server2')).toMatchObject({
      err: 'peer probe: failed: server2 is either already part of another cluster or having volumes configured\n',
    })
    expect(await two.gluster('peer probe server1')).toBe('peer probe: success\n')
    expect(await one.gluster('volume list')).toBe('gv0\n')
  })
})
