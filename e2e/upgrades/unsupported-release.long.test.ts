/**
 * The real programs of 0.4.0 are refused, with messages that say what to upgrade. A pool of that
 * release starts after an upgrade of all its servers together.
 */

import { readFileSync } from 'node:fs'
import type { PeerView } from '@ashlar/contract'
import {
  BIN,
  buildReleasePrograms,
  poolSkipReason,
  releaseObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { beforeAll, describe, expect, test } from 'vitest'

/** 0.4.0 */
const RELEASE = '1cf21abd'
const BUILD_MS_MAX = 900_000
const reason = poolSkipReason() ?? skipReason('refusals of 0.4.0', releaseObstacle(RELEASE))

const refusalOf = ({ name }: TestServer): string =>
  `${name} is refused, because it runs Ashlar 0.4.0 or earlier. Upgrade it to 0.5.0 or later`

async function upgradeGlusterd(server: TestServer): Promise<void> {
  await server.stopGlusterd()
  server.programs = BIN
  await server.startGlusterd()
}

describe.skipIf(reason !== undefined)('release 0.4.0', { timeout: 600_000 }, () => {
  let programs: string
  beforeAll(async () => {
    programs = await buildReleasePrograms(RELEASE)
  }, BUILD_MS_MAX)

  test('is refused as a client, as a brick, and in a probe from either side', async () => {
    await using pool = await TestPool.create()
    const [current, old] = [pool.server(1), pool.server(2, { programs })]
    await Promise.all([current.boot(), old.boot()])

    expect((await current.attempt('peer probe server2')).err).toContain(refusalOf(old))
    // The refused probe has reserved server2 for some seconds, and this probe waits for that.
    expect((await old.attempt('peer probe server1')).err).toContain(refusalOf(old))
    for (const server of [current, old]) {
      expect(await server.get('/peers')).toEqual([])
      await server.sh(`gluster volume create gv0 ${server.name}:/data/gv0 force
        gluster volume start gv0`)
    }

    await expect(old.sh('mount.glusterfs server1:/gv0 /mnt')).rejects.toThrow(
      'Upgrade the client to 0.5.0 or later',
    )
    await expect(current.sh('mount.glusterfs server2:/gv0 /mnt')).rejects.toThrow(
      'Upgrade its server to 0.5.0 or later',
    )
  })

  test('stays disconnected from an upgraded member of its pool, which names it', async () => {
    await using pool = await TestPool.create({ programs })
    const [one, two] = await pool.form(2)
    const connected = (server: TestServer, expected: boolean) =>
      until(`the peer of ${server.name} has connected = ${expected}`, WAIT_MS, async () => {
        const [peer] = await server.get<PeerView[]>('/peers')
        return peer?.connected === expected
      })
    await upgradeGlusterd(one)
    for (const command of ['peer status', 'pool status', 'pool health'])
      await expect
        .poll(async () => (await one.attempt(command)).out, { timeout: WAIT_MS })
        .toContain(refusalOf(two))
    await Promise.all([connected(one, false), connected(two, false)])

    await upgradeGlusterd(two)
    await Promise.all([connected(one, true), connected(two, true)])
    expect(await one.gluster('peer status')).not.toContain('refused')
  })

  test('is named by health as a brick under an upgraded glusterd, with a remedy that works', async () => {
    await using pool = await TestPool.create({ programs })
    const server = pool.server(1)
    await server.boot()
    await server.sh(`gluster volume create gv0 replica 3 server1:/data/{a,b,c} force
      gluster volume start gv0`)
    await upgradeGlusterd(server)
    const health = async () => (await server.attempt('pool health')).out
    await expect.poll(health, { timeout: WAIT_MS }).toContain('run Ashlar 0.4.0 or earlier')
    expect(await health()).toContain('gluster volume stop gv0; gluster volume start gv0')

    await server.gluster('volume stop gv0')
    await server.gluster('volume start gv0')
    await server.mount('gv0')
    await expect.poll(health, { timeout: WAIT_MS }).not.toContain('0.4.0')
  })

  test('leaves a stopped pool that starts, and gets format 7 while a server is down', async () => {
    await using pool = await TestPool.create({ programs })
    const servers = await pool.form(3)
    const [one, two, three] = servers
    await one.settled(3, 3)
    await one.sh(`gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0 force
      gluster volume start gv0
      mount.glusterfs server1:/gv0 /mnt; echo stored > /mnt/file; umount /mnt`)
    const formatOn = ({ disk }: TestServer): string | undefined =>
      JSON.parse(readFileSync(`${disk}/state/pool/state.json`, 'utf8')).definition.records.format
    expect(formatOn(one)).toBeUndefined()

    await Promise.all(servers.map(server => server.stopGlusterd()))
    await Promise.all(servers.map(server => server.sh('glusterd --stop-processes')))
    for (const server of servers) server.programs = BIN
    await Promise.all([one.startGlusterd(), two.startGlusterd()])
    await until('the pool takes a change', WAIT_MS, () =>
      one.gluster('volume set gv0 user.note new'),
    )
    expect(formatOn(one)).toBe('7')

    await three.startGlusterd()
    await three.settled(3, 3)
    expect(servers.map(formatOn)).toEqual(['7', '7', '7'])
    await until('the bricks run', WAIT_MS, async () => (await three.online('gv0')).every(Boolean))
    await three.mount('gv0', { from: 'server3' })
    expect(await three.sh('echo upgraded >> /mnt/file; cat /mnt/file')).toBe('stored\nupgraded\n')
  })
})
