/** A pool of the previous release, with a rebalance under way, is upgraded one server at a time. */

import { readFileSync } from 'node:fs'
import {
  buildRelease,
  poolSkipReason,
  releaseObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { DESCRIBE_TREE, MAKE_TREE } from '../support/rebalance-tree.ts'
import { startWriter } from '../support/writer.ts'

const REBALANCE_PID = '$(cat /run/gluster/rebalance/gv0.pid)'
const reason = poolSkipReason() ?? skipReason('upgrades', releaseObstacle())

async function upgradeGlusterd(server: TestServer) {
  await server.stopGlusterd()
  server.software = 'ashlar'
  await server.startGlusterd()
}

describe.skipIf(reason !== undefined)('a pool of format 2', () => {
  test('opens whole, finishes its job, and is upgraded one server at a time', {
    timeout: 900_000,
  }, async () => {
    await buildRelease()
    await using pool = await TestPool.create()
    const [one, two, three, client] = [
      pool.server(1),
      pool.server(2),
      pool.server(3),
      pool.server(4),
    ]
    const servers = [one, two, three]
    for (const server of [...servers, client]) server.software = 'release'
    await Promise.all([pool.form(3), client.powerOn()])
    await one.settled(3, 3)
    const set = (name: string) => servers.map(server => `${server.name}:/data/${name}`).join(' ')
    await one.sh(`gluster volume create gv0 replica 3 ${set('a')} force; gluster volume start gv0
      gluster api token create operator admin`)
    const tree = await client.sh(`glusterfs --acl -s server1 --volfile-id gv0 /mnt; cd /mnt
      ${MAKE_TREE}
      for i in $(seq 300); do echo $i > a/more$i; done
      ${DESCRIBE_TREE}`)
    await one.sh(
      `gluster volume add-brick gv0 ${set('b')} force; gluster volume rebalance gv0 start force`,
    )
    // The job stays under way for as long as the test needs.
    await Promise.all(servers.map(server => server.sh(`kill -STOP ${REBALANCE_PID}`)))
    const definitions = 'gluster volume info; gluster api token list'
    const before = await one.sh(definitions)
    const pids = `cat /run/gluster/{vols,shd}/gv0/*.pid; echo ${REBALANCE_PID}`
    const running = await one.sh(pids)
    const job = (server: TestServer) =>
      server.get<{ id: string; state: string; failures: number; servers: unknown[] }>(
        '/volumes/gv0/rebalance',
      )
    const { id } = await job(one)

    /** Each server, whatever its release, sees the whole pool and can change it. */
    async function expectOnePool(step: number) {
      await one.settled(3, 3)
      for (const server of servers) {
        await until('all bricks run', WAIT_MS, async () =>
          (await server.online('gv0')).every(Boolean),
        )
        await server.gluster(`volume set gv0 user.step ${step}-${server.name}`)
        expect(await job(server)).toMatchObject({ id, servers: { length: 3 } })
        expect(
          (await server.gluster('volume status gv0 shd')).match(/Daemon on .* Y /g),
        ).toHaveLength(3)
        expect(await server.get('/inventory/pool')).toMatchObject({ counts: { bricksOnline: 6 } })
      }
    }

    await upgradeGlusterd(one)
    expect(await one.sh(definitions)).toBe(before)
    await expectOnePool(1)
    expect(await one.sh(pids)).toBe(running)
    expect(await job(one)).toMatchObject({ state: 'running' })

    // A reboot: the new release resumes the share from the checkpoint of the old one.
    await two.powerOff()
    two.software = 'ashlar'
    await two.boot()
    await expectOnePool(2)
    for (const server of [one, three]) await server.sh(`kill -CONT ${REBALANCE_PID}`)

    await upgradeGlusterd(three)
    await expectOnePool(3)
    await until('the job has ended', 300_000, async () => (await job(three)).state !== 'running')
    expect(await job(two)).toMatchObject({ id, state: 'completed', failures: 0 })
    expect(await one.sh("ls /data/b/a | grep -c '^more'")).not.toBe('0\n')
    expect(await client.sh(`cd /mnt\n${DESCRIBE_TREE}`)).toBe(tree)
  })

  test('is upgraded with pool restart, and writers notice nothing', {
    timeout: 900_000,
  }, async () => {
    await buildRelease()
    await using pool = await TestPool.create()
    const [one, two, three] = [pool.server(1), pool.server(2), pool.server(3)]
    const clients = { replicated: pool.server(4), dispersed: pool.server(5) }
    const servers = [one, two, three]
    for (const server of [...servers, ...Object.values(clients)]) server.software = 'release'
    await pool.form(3)
    await one.settled(3, 3)
    await one.sh(`gluster volume create replicated replica 3 server{1,2,3}:/data/r force
      gluster volume create dispersed disperse 3 redundancy 1 server{1,2,3}:/data/d force
      gluster volume create plain server2:/data/p force
      for name in replicated dispersed plain; do gluster volume start $name; done`)
    const writers = await Promise.all(
      Object.entries(clients).map(async ([name, client]) => {
        await client.powerOn()
        await client.sh(`glusterfs -s server1 --volfile-id ${name} /mnt`)
        return { client, ...startWriter(client) }
      }),
    )
    await upgradeGlusterd(one)
    expect((await one.attempt('pool restart')).err).toContain('server2 runs an earlier release')
    for (const server of [two, three]) await upgradeGlusterd(server)
    await one.settled(3, 3)
    expect(await one.gluster('pool health')).toContain(
      'these run other code than is installed: brick server3:/data/d of dispersed',
    )

    const { status, out } = await one.attempt('pool restart')
    expect([status, out.split('\n')[0]]).toEqual([0, 'pool restart: running'])
    await until(
      'the restart has ended',
      600_000,
      async () => (await one.get<{ state: string }>('/pool/restart')).state !== 'running',
    )
    expect(await two.gluster('pool restart status')).toMatch(
      /^pool restart: completed\n.*\n(\S+ +completed +3\n){3}Left out: Volume plain: no other brick has the files of server2:\/data\/p.\n$/,
    )
    expect((await one.gluster('pool health')).match(/is installed: .*/g)).toEqual([
      'is installed: brick server2:/data/p of plain.',
    ])
    for (const writer of writers) {
      await writer.progress()
      const { names, errors } = await writer.stop()
      expect(errors).toEqual([])
      const damaged = names.filter(
        name =>
          readFileSync(writer.client.machine.path(`/mnt/${name}`), 'utf8') !== name.repeat(1000),
      )
      expect(damaged).toEqual([])
    }
  })
})
