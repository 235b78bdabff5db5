/** `pool restart` upgrades the bricks of the last release under replicated and dispersed writers. */

import { readFileSync } from 'node:fs'
import {
  BIN,
  buildReleasePrograms,
  LAST_RELEASE,
  poolSkipReason,
  releaseObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { startWriter } from '../support/writer.ts'

const reason = poolSkipReason() ?? skipReason('upgrades', releaseObstacle(LAST_RELEASE))

async function upgradeGlusterd(server: TestServer) {
  await server.stopGlusterd()
  server.programs = BIN
  await server.startGlusterd()
}

describe.skipIf(reason !== undefined)('a pool of the last release', () => {
  test('is upgraded with pool restart, and writers notice nothing', {
    timeout: 900_000,
  }, async () => {
    await using pool = await TestPool.create({ programs: await buildReleasePrograms(LAST_RELEASE) })
    const [one, two, three] = [pool.server(1), pool.server(2), pool.server(3)]
    const clients = { replicated: pool.server(4), dispersed: pool.server(5) }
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
    for (const server of [one, two, three]) await upgradeGlusterd(server)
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
