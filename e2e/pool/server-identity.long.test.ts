/** Servers that are cloned, reinstalled, restored from a backup or renumbered, and whose etcd changes or fills up. */

import { cpSync, readFileSync, rmSync, writeFileSync, mkdirSync } from 'node:fs'
import { poolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

const stateOf = (server: TestServer) => `${server.disk}/state`
const uuidOf = async (server: TestServer) => (await server.get<{ uuid: string }>('/server')).uuid

/** Powers the server off, and returns the function that puts its system disk back to this moment. */
async function backUp(server: TestServer) {
  await server.powerOff()
  cpSync(stateOf(server), `${server.disk}/backup`, { recursive: true })
  return async (target = server) => {
    await target.powerOff()
    rmSync(stateOf(target), { recursive: true })
    cpSync(`${server.disk}/backup`, stateOf(target), { recursive: true })
  }
}

async function problemCodes(server: TestServer) {
  const { health } = await server.get<{ health: { problems: { code: string }[] } }>(
    '/inventory/pool',
  )
  return health.problems.map(({ code }) => code)
}

describe.skipIf(poolSkipReason() !== undefined)('a server', { timeout: 400_000 }, () => {
  test('that is a clone joins under a new UUID, and a reinstalled one under its old UUID', async () => {
    await using pool = await TestPool.create()
    const [one, two, three] = [pool.server(1), pool.server(2), pool.server(3)]
    await one.boot()
    const original = await uuidOf(one)
    const clone = await backUp(one)
    for (const server of [two, three]) await clone(server)
    await pool.form(3)
    // The probe has waited for the votes.
    expect((await one.status()).servers.map(({ role }) => role)).toEqual([
      'voter',
      'voter',
      'voter',
    ])
    const uuids = await Promise.all([one, two, three].map(uuidOf))
    expect([uuids[0], new Set(uuids).size]).toEqual([original, 3])
    await one.sh(`gluster volume create gv0 disperse 3 redundancy 1 server{1,2,3}:/data/gv0 force
      gluster volume start gv0; glusterfs -s server1 --volfile-id gv0 /mnt; echo text > /mnt/f`)

    const identity = readFileSync(`${stateOf(three)}/glusterd.info`)
    const restore = await backUp(three)
    rmSync(stateOf(three), { recursive: true })
    mkdirSync(stateOf(three))
    await three.boot()
    expect((await one.attempt('peer probe server3')).err).toContain(`it needs 'UUID=${uuids[2]}'`)
    await three.stopGlusterd()
    writeFileSync(`${stateOf(three)}/glusterd.info`, identity)
    await three.startGlusterd()
    await one.sh('(umask 077; echo a-secret-of-the-pool > /var/lib/glusterd/join-token)')
    expect((await one.attempt('peer probe server3')).err).toContain('the same join token')
    await three.sh('(umask 077; echo a-secret-of-the-pool > /var/lib/glusterd/join-token)')
    expect(await one.gluster('peer probe server3')).toContain('server3 has rejoined with a new key')
    expect(await one.gluster('peer probe server3')).toContain('already in peer list')
    await one.settled(3, 3)
    await until('its brick runs', WAIT_MS, async () => (await one.online('gv0')).every(Boolean))
    expect(await one.gluster('event list')).toContain('Its old key is revoked.')
    expect(await one.sh('cat /mnt/f')).toBe('text\n')

    await restore()
    await three.boot()
    await until(
      'the old installation leaves',
      WAIT_MS,
      async () => (await three.status()).store === 'files',
    )
  })

  test('that is restored catches up, and a change that forks the pool is reported and resolved', async () => {
    await using pool = await TestPool.create()
    const [one, two] = (await pool.form(2)) as [TestServer, TestServer]
    const set = (server: TestServer, key: string) =>
      until(`${server.name} takes a change`, WAIT_MS, () =>
        server.gluster(`volume set gv0 user.${key} yes`),
      )
    await one.gluster('volume create gv0 server1:/data/gv0 force')
    const restore = await backUp(one)
    await one.boot()
    await set(one, 'before')
    await restore()
    await one.boot()
    await set(one, 'after')
    expect(await one.gluster('volume info')).toMatch(/user.after: yes\nuser.before: yes/)

    await two.powerOff()
    await restore()
    await one.boot()
    await set(one, 'forked')
    await two.boot()
    for (const server of [one, two]) {
      await until('health reports the fork', WAIT_MS, async () =>
        (await problemCodes(server)).includes('POOL_FORKED'),
      )
      expect((await server.attempt('volume set gv0 user.more yes')).err).toContain(
        'have different definitions',
      )
    }
    await two.gluster('pool recover')
    await set(one, 'resolved')
    const info = await two.gluster('volume info')
    expect([info.includes('user.after'), info.includes('user.forked')]).toEqual([true, false])
    expect(await one.gluster('volume info')).toBe(info)
    expect((await one.status()).problems).toEqual([expect.stringContaining('diverged-')])
  })

  test('takes changes after an upgrade to etcd 3.7, which has no experimental flags', async () => {
    await using pool = await TestPool.create()
    const [one] = (await pool.form(2)) as [TestServer]
    await one.powerOff()
    await one.powerOn()
    await one.sh(`cat > /data/etcd <<'END'
#!/bin/bash
[[ $1 == --version ]] && exec echo 'etcd Version: 3.7.1'
[[ " $*" == *' --experimental-'* ]] && exit 2
exec etcd "\${@/#--peer-skip-client-san/--experimental-peer-skip-client-san}"
END
      chmod +x /data/etcd`)
    await one.startGlusterd('--etcd-program /data/etcd')
    await until('a change', WAIT_MS, () =>
      one.gluster('volume set all cluster.server-quorum-ratio 51%'),
    )
  })

  test('reports a full etcd as such', async () => {
    await using pool = await TestPool.create()
    const [one, two] = [pool.server(1), pool.server(2)]
    await Promise.all([one.powerOn(), two.boot()])
    const url = 'http://10.99.0.1:2379'
    await one.sh(`setsid -f etcd --data-dir /data/etcd --listen-client-urls ${url} --advertise-client-urls ${url} \\
      --quota-backend-bytes 1048576 >/dev/null 2>&1`)
    await one.startGlusterd(`--etcd-endpoints ${url}`)
    await until('the probe', WAIT_MS, () => one.gluster('peer probe server2'))
    await one.gluster('volume create gv0 server1:/data/gv0 force')
    const fill =
      'for n in $(seq 60); do gluster volume set gv0 user.note $n$(printf %0120000d 0); done'
    await expect(one.sh(fill)).rejects.toThrow('etcd is out of space')
    expect(await two.status()).toMatchObject({ quorum: false })
    // Health comes from a survey that can be a few seconds old.
    await expect.poll(() => problemCodes(two), { timeout: 30_000 }).toEqual(['POOL_STORE_FULL'])
  })

  test('is found under a second name when its first one is gone, also by etcd', async () => {
    await using pool = await TestPool.create()
    const servers = [1, 2, 3].map(n => pool.server(n))
    const [one, two, three] = servers as [TestServer, TestServer, TestServer]
    for (const server of servers) {
      await server.powerOn()
      await server.sh("sed -i -E 's/ server(.)$/ old\\1 server\\1/' /etc/hosts")
      await server.startGlusterd()
    }
    for (const name of ['old2', 'old3', 'server2', 'server3'])
      await one.gluster(`peer probe ${name}`)
    await two.gluster('peer probe server1')
    const members = `cd /var/lib/glusterd/pool/etcd-*/
      curl -sk --cert cert.pem --key key.pem -d {} https://localhost:24009/v3/cluster/member/list`
    await until(
      'etcd has both names',
      WAIT_MS,
      async () => (await one.sh(members)).match(/server.:24010/g)?.length === 3,
    )
    await Promise.all(servers.map(server => server.powerOff()))
    await Promise.all(servers.map(server => server.boot()))
    await three.settled(3, 3)
    await three.gluster('volume create gv0 replica 3 server{1,2,3}:/data/gv0 force')
  })
})
