/** A volume grows while its pool has a server of 0.4.0, and grows and shrinks after that server's upgrade. */

import {
  BIN,
  buildReleasePrograms,
  poolSkipReason,
  releaseObstacle,
  TestPool,
} from '@ashlar/testkit'
import { expect, test } from 'vitest'

/** The last release that replaces uneven layouts. */
const RELEASE = '1cf21abd'
const FILES = 'd{1..12}/f{1..8}'

test.skipIf((poolSkipReason() ?? releaseObstacle(RELEASE)) !== undefined)(
  'layouts are planned only when all servers accept them, and a client of 0.4.0 finds every file',
  { timeout: 900_000 },
  async () => {
    await using pool = await TestPool.create({ programs: await buildReleasePrograms(RELEASE) })
    const [one, two] = [pool.server(1), pool.server(2)]
    one.programs = BIN
    await pool.form(2)
    await one.sh(`gluster volume create gv0 server{1,2}:/data/a server1:/data/b force
      gluster volume set gv0 cluster.min-free-disk 1% cluster.weighted-rebalance off
      gluster volume start gv0`)
    const client = await pool.client('gv0')
    const contents = await client.sh(
      `cd /mnt; mkdir d{1..12}; for f in ${FILES}; do echo $f | tee $f; done`,
    )
    const run = async (command: string) => {
      const { job } = JSON.parse(await one.gluster(`--json --wait volume ${command}`))
      expect(job).toMatchObject({ state: 'completed', problems: [] })
      expect(await client.sh(`cd /mnt; cat ${FILES}`)).toBe(contents)
      return job.files
    }
    const rebalance = 'rebalance gv0 start force'
    const filesOn = async (brick: string) =>
      Number(await two.sh(`find /data/${brick}/d* -type f -size +0 | wc -l`))
    const hasPlan = async (brick: string) =>
      (await two.sh(`getfattr -m plan /data/${brick}`)).includes('dht.plan')

    await one.gluster('volume add-brick gv0 server2:/data/b force')
    expect(await run(rebalance)).toBeGreaterThan(0)
    expect(await hasPlan('b')).toBe(false)

    await two.stopGlusterd()
    two.programs = BIN
    await two.startGlusterd()
    await one.settled(2, 1)
    await one.gluster('volume add-brick gv0 server2:/data/c force')
    expect(await run(rebalance)).toBe(await filesOn('c'))
    expect(await hasPlan('c')).toBe(true)
    expect(await run(rebalance)).toBe(0)
    expect(await run('remove-brick gv0 server{1,2}:/data/a start')).toBeGreaterThan(0)
    await one.gluster('volume remove-brick gv0 server{1,2}:/data/a commit')
  },
)
