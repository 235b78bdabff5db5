/** A pool of the previous release, with a rebalance under way, is upgraded one server at a time. */

import {
  buildRelease,
  poolSkipReason,
  releaseObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { DESCRIBE_TREE, MAKE_TREE } from './rebalance-tree.ts'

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
        await until('all bricks run', 60_000, async () =>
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
})
