/** Pools of two to five servers under outages, partitions and permanent losses. */

import { existsSync, writeFileSync } from 'node:fs'
import { poolSkipReason, sampled, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { manualText } from '../support/manual.ts'
import { damagedFiles, startWriter } from '../support/writer.ts'

const HEALER_PID_FILE = '/run/gluster/shd/gv0/gv0-shd.pid'
const TEST_MS_MAX = 600_000

async function note(server: TestServer) {
  return (await server.get<{ value: string }>('/volumes/gv0/options/user.note')).value
}

async function createVolume(servers: readonly TestServer[]) {
  const bricks = servers.map(({ name }) => `${name}:/data/gv0`).join(' ')
  const [first] = servers as [TestServer]
  await first.gluster(`volume create gv0 replica ${servers.length} ${bricks}`)
  await first.gluster('volume set gv0 network.ping-timeout 3 user.note first')
  await first.gluster('volume start gv0')
}

async function mounted(pool: TestPool, from: string) {
  const client = pool.server(20)
  await client.powerOn()
  await client.sh(`glusterfs -s ${from} --volfile-id gv0 /mnt`)
  return client
}

/** Runs the commands of a section of the manual, with the server names replaced. */
async function followManual(place: string, server: TestServer, lost: string) {
  const commands = [...manualText(place).matchAll(/^\$ gluster (.*)$/gm)].map(
    match => match[1] as string,
  )
  expect(commands.length).toBeGreaterThan(0)
  for (const command of commands) await server.gluster(command.replaceAll('server1', lost))
}

describe.skipIf(poolSkipReason() !== undefined)('a pool', { timeout: TEST_MS_MAX }, () => {
  test.each(sampled([5], [3, 5]))('of %i servers survives outages and a partition', async count => {
    await using pool = await TestPool.create()
    const servers = await pool.form(count)
    const [first, second] = servers as [TestServer, TestServer]
    const last = servers.at(-1) as TestServer
    await first.settled(count, count)
    await createVolume(servers.slice(0, 3))

    // A change made while a server is away reaches it when it returns.
    await first.powerOff()
    await second.gluster('volume set gv0 user.note while-away')
    await first.boot()
    await until('server1 catches up', WAIT_MS, async () => (await note(first)) === 'while-away')
    await first.settled(count, count)
    await first.healed('gv0')

    // A minority changes nothing, and keeps serving its bricks and volfiles.
    const minority = servers.slice(0, (count - 1) / 2)
    for (const server of minority) await server.setConnected(false)
    expect(await first.attempt('volume set gv0 user.note minority')).toMatchObject({
      status: 1,
      err: expect.stringMatching(/Quorum not met.*pool recover/),
    })
    await last.gluster('volume set gv0 user.note majority')
    expect(await first.online('gv0')).toEqual([true, false, false])
    expect(await first.gluster('system:: getspec gv0')).toContain('cluster/replicate')
    for (const server of minority) await server.setConnected(true)
    await first.settled(count, count)
    for (const server of servers) expect(await note(server)).toBe('majority')

    // A blackout.
    await Promise.all(servers.map(server => server.powerOff()))
    await Promise.all(servers.map(server => server.boot()))
    await last.settled(count, count)
    await until('all bricks run', WAIT_MS, async () => (await last.online('gv0')).every(Boolean))
    await last.gluster('volume set gv0 user.note after-blackout')

    // A server joins through a member that did not found the pool, and leaves again.
    const extra = pool.server(count + 1)
    await extra.boot()
    await second.gluster(`peer probe ${extra.name}`)
    expect(await note(extra)).toBe('after-blackout')
    await extra.gluster(
      `volume replace-brick gv0 server1:/data/gv0 ${extra.name}:/data/gv0 commit force`,
    )
    // The founder is a voter, so its vote must move to the new server.
    await extra.gluster('peer detach server1')
    expect(await first.get('/volumes')).toEqual([])
    await extra.settled(count, count)
    await extra.healed('gv0')

    // One server fewer needs fewer voters.
    if (count === 5) await extra.gluster('peer detach server5')
    else {
      await extra.gluster('volume remove-brick gv0 replica 2 server3:/data/gv0 force')
      await extra.gluster('peer detach server3')
    }
    await extra.settled(count - 1, count - 2)
    await second.gluster('volume set gv0 user.note smaller')
  })

  test('stops the bricks of a server without server quorum, and starts them again', async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(3)
    const [first, second, third] = servers as [TestServer, TestServer, TestServer]
    await createVolume(servers)
    await first.gluster('volume set gv0 cluster.server-quorum-type server')
    await first.settled(3, 3)
    const pid = () => third.sh('cat /run/gluster/vols/gv0/*.pid')
    const before = await pid()
    // As on a busy machine, the first heartbeats of the new glusterd get no reply in time.
    const signalPeers = (signal: string) =>
      Promise.all([first, second].map(peer => peer.sh(`kill -${signal} $(cat /run/glusterd.pid)`)))
    await third.stopGlusterd()
    await third.sh(`kill -KILL $(cat ${HEALER_PID_FILE}); rm ${HEALER_PID_FILE}`)
    await signalPeers('STOP')
    await third.sh('glusterd -p /run/glusterd.pid')
    // The supervisor starts the self-heal daemon after it has dealt with the bricks.
    await until('the first pass', WAIT_MS, () => existsSync(third.machine.path(HEALER_PID_FILE)))
    await signalPeers('CONT')
    await third.settled(3, 3)
    expect(await pid()).toBe(before)

    await third.setConnected(false)
    await until('its brick stops', WAIT_MS, async () => !(await third.online('gv0'))[2])
    expect((await third.attempt('volume start gv0 force')).err).toContain('Quorum not met')
    expect(await first.online('gv0')).toEqual([true, true, false])
    await third.setConnected(true)
    await until('it starts again', WAIT_MS, async () => (await first.online('gv0')).every(Boolean))

    // A glusterd that never reaches a peer stops the brick that it has found, and starts none.
    await third.stopGlusterd()
    await third.setConnected(false)
    await third.startGlusterd()
    await until('its brick exits', WAIT_MS, () => third.sh("! pgrep -f -- '--brick-[n]ame'"))
    await third.stopGlusterd()
    await third.sh('rm /var/log/glusterfs/bricks/*.log')
    await third.startGlusterd()
    await until('quorum is lost', WAIT_MS, async () =>
      (await third.status()).problems.join().includes('server quorum is not met'),
    )
    expect(await third.sh('ls /var/log/glusterfs/bricks')).toBe('')
  })

  test('reports no success for a start that leaves files unavailable', async () => {
    await using pool = await TestPool.create()
    const [first, second] = (await pool.form(2)) as [TestServer, TestServer]
    await createVolume([first, second])
    await first.gluster('volume create spread server1:/data/spread server2:/data/spread')
    await second.powerOff()
    await until(
      'server2 is down',
      WAIT_MS,
      async () => !(await first.status()).servers[0]?.connected,
    )
    for (const force of ['', ' force']) {
      expect(await first.attempt(`volume start spread${force}`)).toMatchObject({
        status: 1,
        err: expect.stringContaining('Host server2 not connected'),
      })
    }
    expect(await first.online('spread')).toEqual([true, false])
    await first.gluster('volume start gv0 force')

    // The voter dies while replace-brick has stopped the other server's brick.
    await second.boot()
    await first.stopGlusterd()
    // It hangs in the step that follows the stop, and runs the check for a needed brick.
    writeFileSync(
      first.machine.path('/data/stuck'),
      '#!/bin/sh\n[ "$2" = mark-empty ] && exec tail -f /dev/null\nexec glfsheal "$@"\n',
      { mode: 0o755 },
    )
    await first.startGlusterd('', 'ASHLAR_HEAL_PROGRAM=/data/stuck')
    await first.settled(2, 1)
    await until('both bricks run', WAIT_MS, async () => (await first.online('gv0')).every(Boolean))
    await first.healed('gv0')
    void first.attempt('volume replace-brick gv0 server2:/data/gv0 server2:/data/new commit force')
    await until('the old brick stops', WAIT_MS, async () => !(await second.online('gv0'))[1])
    await first.powerOff()
    expect((await second.attempt('volume start gv0 force')).err).toContain('pool recover')
    await second.gluster('pool recover')
    expect(await second.online('gv0')).toEqual([false, true])
  })

  test('replaces an etcd member that has lost its data', async () => {
    await using pool = await TestPool.create()
    const [first, second, third] = (await pool.form(3)) as [TestServer, TestServer, TestServer]
    await first.settled(3, 3)
    await third.powerOff()
    await first.sh(`rm -r ${third.disk}/state/pool/etcd-*`)
    await third.boot()
    await until('it runs etcd again', WAIT_MS, () =>
      existsSync(third.machine.path('/run/gluster/etcd.pid')),
    )
    await third.settled(3, 3)
    await first.powerOff()
    await second.gluster('volume set all cluster.server-quorum-ratio 60')
  })

  test.each([1, 2])('replaces server%i of two by the manual', async n => {
    await using pool = await TestPool.create()
    const servers = await pool.form(2)
    const [lost, left] = (n === 1 ? servers : servers.toReversed()) as [TestServer, TestServer]
    await createVolume(servers)
    const writer = startWriter(await mounted(pool, lost.name))
    await writer.progress()
    await lost.powerOff()
    const spare = pool.server(3)
    await spare.boot()
    if (n === 1) await followManual('recovery#Restore quorum', left, lost.name)
    else expect((await left.attempt('pool recover')).err).toContain('The pool has quorum')
    await followManual('replacing#Replace a lost server', left, lost.name)
    await writer.progress()
    const { names, errors } = await writer.stop()
    await spare.healed('gv0')
    expect(errors).toEqual([])
    for (const server of [left, spare]) expect(damagedFiles(server, '/data/gv0', names)).toEqual([])
    await spare.settled(2, 1)

    // If the lost server does come back, it learns that it was detached.
    await lost.boot()
    await until('it leaves', WAIT_MS, async () => (await lost.status()).store === 'files')
    expect(await lost.get('/volumes')).toEqual([])
  })

  test('reports changes that a recovery has dropped, and keeps their bricks running', async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(2)
    const [first, second] = servers as [TestServer, TestServer]
    await createVolume(servers)
    await second.setConnected(false)
    await first.gluster('volume create only server1:/data/only')
    await first.gluster('volume start only')
    const pid = (await first.sh('cat /run/gluster/vols/only/*.pid')).trim()
    await second.gluster('pool recover')
    await second.gluster('volume set gv0 user.note recovered')
    await second.setConnected(true)
    await until('server1 follows', WAIT_MS, async () => (await note(first)) === 'recovered')
    await first.settled(2, 1)
    expect((await first.status()).problems).toEqual([expect.stringContaining('diverged-1-')])
    expect(await first.gluster('volume list')).toBe('gv0\n')
    await first.gluster('volume set gv0 user.note together')
    await first.sh(`kill -0 ${pid}`)

    // Recoveries on both sides of a partition block changes until one side is chosen.
    await second.setConnected(false)
    await Promise.all([first.gluster('pool recover'), second.gluster('pool recover force')])
    await second.setConnected(true)
    await until('the conflict shows', WAIT_MS, async () =>
      (await second.status()).problems.join().includes('recovered separately'),
    )
    expect((await second.attempt('volume set gv0 user.note x')).err).toContain(
      'recovered separately',
    )
    await second.gluster('pool recover')
    await first.gluster('volume set gv0 user.note chosen')
    expect(await note(second)).toBe('chosen')
  })

  test('keeps a token revoked after a recovery that lacked the revocation', async () => {
    await using pool = await TestPool.create()
    const servers = await pool.form(3)
    const [first, second, third] = servers as [TestServer, TestServer, TestServer]
    await first.settled(3, 3)
    await first.gluster('api enable')
    const create = async (name: string) =>
      (await first.gluster(`api token create ${name} read-only`)).trim().split('\n').at(-1)
    const [revoked, valid] = [await create('revoked'), await create('valid')]
    const statusOn = (server: TestServer, token: string | undefined) =>
      server.sh(`curl --silent --noproxy '*' --cacert /var/lib/glusterd/api-ca.pem -o /dev/null \
        -w '%{http_code}' --oauth2-bearer ${token} https://localhost:24080/v1/session`)

    await first.setConnected(false)
    await first.gluster('pool recover')
    await second.gluster('api token revoke revoked')
    await third.powerOff()

    // server2 follows the new epoch but cannot commit in it, because its etcd does not reply.
    await first.sh('kill -STOP $(cat /run/gluster/etcd.pid)')
    await first.setConnected(true)
    await until('server2 follows', WAIT_MS, async () => (await second.status()).epoch === 2)
    expect(await statusOn(second, revoked)).toBe('401')
    await second.stopGlusterd('KILL')
    await second.startGlusterd()
    await until('it listens', WAIT_MS, async () => (await statusOn(second, valid)) === '200')
    expect(await statusOn(second, revoked)).toBe('401')
    await until(
      'server1 rejects it too',
      WAIT_MS,
      async () => (await statusOn(first, revoked)) === '401',
    )

    await first.sh('kill -CONT $(cat /run/gluster/etcd.pid)')
    await until('server1 has the revocation', WAIT_MS, async () => {
      return (await first.get<unknown[]>('/tokens')).length === 1
    })
    await third.boot()
    await third.settled(3, 3)
    for (const server of servers) {
      expect([await statusOn(server, revoked), await statusOn(server, valid)]).toEqual([
        '401',
        '200',
      ])
    }
  })

  test('needs etcd on both servers and the same join token', async () => {
    await using pool = await TestPool.create()
    const [first, second] = [pool.server(1), pool.server(2)]
    await Promise.all([first.powerOn(), second.powerOn()])
    const refusal = async () => (await first.attempt('peer probe server2')).err
    await first.startGlusterd('--etcd-program /missing')
    await second.startGlusterd('--etcd-program /missing')
    expect(await refusal()).toContain('apt install etcd-server')
    await first.stopGlusterd()
    await first.startGlusterd()
    expect(await refusal()).toMatch(/On server2: .*apt install etcd-server/)
    await second.stopGlusterd()
    await second.startGlusterd()

    const token = (server: TestServer, text: string) =>
      server.sh(`echo ${text} > /var/lib/glusterd/join-token`)
    await token(second, 'a-token-of-enough-length')
    expect(await refusal()).toContain('do not have the same join token')
    await token(first, 'short')
    expect(await refusal()).toContain('shorter than 16 characters')
    await token(first, 'another-token-of-enough-length')
    expect(await refusal()).toContain('do not have the same join token')
    for (const server of [first, second])
      expect(await server.status()).toMatchObject({ store: 'files' })
    await token(first, 'a-token-of-enough-length')

    // Both probe at the same time.
    await Promise.all([first.gluster('peer probe server2'), second.gluster('peer probe server1')])
    await first.settled(2, 1)
  })

  test('uses an external etcd, and serializes concurrent changes', async () => {
    await using pool = await TestPool.create()
    const [first, second, external] = [pool.server(1), pool.server(2), pool.server(9)]
    await Promise.all([first.powerOn(), second.powerOn(), external.powerOn()])
    const url = 'http://10.99.0.9:2379'
    await external.sh(
      `etcd --data-dir /data/etcd --listen-client-urls ${url} --advertise-client-urls ${url} >/dev/null 2>&1 &`,
    )
    await first.startGlusterd(`--etcd-program /missing --etcd-endpoints ${url}`)
    await second.startGlusterd('--etcd-program /missing')
    await first.gluster('peer probe server2')
    await createVolume([first, second])
    expect(await second.status()).toMatchObject({ store: 'external-etcd', quorum: true })
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    await Promise.all(
      keys.map((key, n) => (n % 2 ? first : second).gluster(`volume set gv0 user.${key} 1`)),
    )
    const info = await first.gluster('volume info gv0')
    for (const key of keys) expect(info).toContain(`user.${key}: 1`)
    const creates = await Promise.all(
      [first, second].map((server, n) =>
        server.attempt(`volume create race${n} server2:/data/race force`),
      ),
    )
    expect(creates.filter(({ status }) => status === 0)).toHaveLength(1)
    await external.powerOff()
    expect((await second.attempt('volume stop gv0')).err).toContain('Quorum not met')
    expect(await second.online('gv0')).toEqual([true, true])
  })
})
