/** Three servers of the last release are upgraded under a writer of that release. CI always runs this. */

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

describe.skipIf(poolSkipReason() !== undefined)('a pool of the last release', () => {
  // Not `skipReason`: CI can install a missing program, but not the history that a shallow clone lacks.
  const noHistory = releaseObstacle(LAST_RELEASE)
  if (noHistory !== undefined) process.stderr.write(`skipping the short upgrade: ${noHistory}\n`)

  test.skipIf(noHistory !== undefined)(
    'is upgraded under a writer, which sees no error and loses no file',
    {
      timeout: 900_000,
    },
    async () => {
      await using pool = await TestPool.create({
        programs: await buildReleasePrograms(LAST_RELEASE),
      })
      const servers = await pool.form(3)
      const one = pool.server(1)
      await one.sh(`gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0 force
      gluster volume start gv0
      gluster volume create pair replica 2 server{1,2}:/data/pair force
      gluster volume start pair`)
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
        if (server === one) await changeBricks(one)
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

/**
 * The upgraded server grows a volume, and moves bricks of both releases to servers of the other.
 * The mount gets its volfiles from a server that has not been upgraded.
 */
async function changeBricks(upgraded: TestServer): Promise<void> {
  await upgraded.sh(`gluster volume create gv1 server1:/data/first force
    gluster volume start gv1
    gluster volume add-brick gv1 server2:/data/second force
    mkdir /run/gv1; glusterfs -s server2 --volfile-id gv1 /run/gv1
    mkdir /run/gv1/d; for n in {1..8}; do echo $n > /run/gv1/d/$n; done`)
  for (const move of [
    'server1:/data/first server3:/data/third',
    'server2:/data/second server1:/data/fourth',
  ]) {
    await upgraded.gluster(`--wait volume replace-brick gv1 ${move} start force`)
    await upgraded.gluster(`volume replace-brick gv1 ${move} commit`)
  }
  expect(await upgraded.sh('cat /run/gv1/d/{1..8} | xargs')).toBe('1 2 3 4 5 6 7 8\n')
  await upgraded.sh(`rm -r /run/gv1/d; umount /run/gv1
    gluster --mode=script volume stop gv1; gluster --mode=script volume delete gv1`)
}
