/** Three servers of a release are upgraded under a writer of that release. CI starts from the last one. */

import {
  BIN,
  buildReleasePrograms,
  LAST_RELEASE,
  poolSkipReason,
  releaseObstacle,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { damagedFiles, startWriter } from '../support/writer.ts'

describe.skipIf(poolSkipReason() !== undefined).each([
  ['the last release', LAST_RELEASE],
  // Its volfiles do not record a volume's growth.
  ['release 0.3.0', 'e107f69d'],
])('a pool of %s', (_, commit) => {
  // Not `skipReason`: CI can install a missing program, but not the history that a shallow clone lacks.
  const noHistory = releaseObstacle(commit)
  if (noHistory !== undefined) process.stderr.write(`skipping the short upgrade: ${noHistory}\n`)

  test.skipIf(noHistory !== undefined)(
    'is upgraded under a writer, which sees no error and loses no file',
    {
      timeout: 900_000,
    },
    async () => {
      await using pool = await TestPool.create({ programs: await buildReleasePrograms(commit) })
      const servers = await pool.form(3)
      const one = pool.server(1)
      await one.sh(`gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0 force
      gluster volume start gv0`)
      const client = await pool.client('gv0')
      const before = await one.gluster('volume info')
      const writer = startWriter(client, '/mnt', { pauseMs: 100 })
      await writer.progress()
      await one.settled(3, 3)

      for (const server of servers) {
        await server.stopGlusterd()
        server.programs = BIN
        await server.startGlusterd()
        await server.settled(3, 3)
        if (server === one) await growWithEarlierVolfiles(one)
      }
      expect((await one.attempt('pool health')).out).toContain('other code')
      const restart = await one.sh('gluster --wait pool restart', { timeoutMs: 300_000 })
      expect(restart).not.toContain('Left out')
      expect((await one.attempt('pool health')).out).not.toContain('other code')

      await writer.progress()
      const { names, errors } = await writer.stop()
      expect(errors).toEqual([])
      expect(await one.gluster('volume info')).toBe(before)
      await one.healed('gv0')
      for (const server of servers) expect(damagedFiles(server, 'data/gv0', names)).toEqual([])
    },
  )
})

/** The mount gets its volfiles from a server that has not been upgraded, and must not wait for a newer one. */
async function growWithEarlierVolfiles(upgraded: TestServer): Promise<void> {
  await upgraded.sh(`gluster volume create gv1 server1:/data/first force
    gluster volume start gv1
    gluster volume add-brick gv1 server1:/data/second force`)
  await upgraded.sh('mkdir /run/gv1; glusterfs -s server2 --volfile-id gv1 /run/gv1')
  await upgraded.sh('mkdir /run/gv1/d; rmdir /run/gv1/d; umount /run/gv1')
  await upgraded.sh(
    'gluster --mode=script volume stop gv1; gluster --mode=script volume delete gv1',
  )
}
