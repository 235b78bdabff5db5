/** With default options, a real blackout tears no stripe of a dispersed volume. */

import {
  diskPoolSkipReason,
  sampled,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

const SYNCED_BYTES = 65_000
const OVERWRITTEN_BYTES = 100

/** Overwrites the start of eight files, and appends to a synced log and to a new one. */
const WRITER = `
const { openSync, writeFileSync, writeSync } = require('node:fs')
const files = [1, 2, 3, 4, 5, 6, 7, 8].map(n => openSync('/mnt/f' + n, 'r+'))
const logs = ['/mnt/log', '/mnt/new'].map(path => openSync(path, 'a'))
let round = 0
setInterval(() => {
  for (const fd of files) writeSync(fd, Buffer.alloc(${OVERWRITTEN_BYTES}, ++round), 0, undefined, 0)
  for (const fd of logs) writeSync(fd, 'x'.repeat(700))
  writeFileSync('/run/round', String(round / files.length))
}, 50)`

describe.skipIf(diskPoolSkipReason() !== undefined)('a blackout', { timeout: 400_000 }, () => {
  test.each(sampled(['xfs'], ['xfs', 'ext4'] as const))(
    'keeps the synced bytes of stripes on %s',
    async fileSystem => {
      await using pool = await TestPool.create({ fileSystem })
      const servers = await pool.form(3)
      const [one, two] = servers as [TestServer, TestServer]
      await one.gluster('volume create gv0 disperse 3 redundancy 1 server{1,2,3}:/data/gv0')
      await one.gluster('volume start gv0')
      let client = await pool.client('gv0')
      await client.sh(`set -e; head -c ${SYNCED_BYTES} /dev/urandom > /data/old; touch /mnt/new
      for name in f{1..8} log; do dd if=/data/old of=/mnt/$name conv=fsync status=none; done; sync /mnt`)
      for (const server of servers) await server.flush()
      await client.machine.run('tee', ['/run/writer.cjs'], { input: WRITER })
      await client.sh(`${process.execPath} /run/writer.cjs > /dev/null 2>&1 &`)
      const work = async (rounds: number) => {
        const round = async () => Number(await client.sh('cat /run/round 2>/dev/null || true'))
        const from = await round()
        await until('the writer has worked', WAIT_MS, async () => (await round()) >= from + rounds)
      }

      // The kernel of each server writes its cache out at another time.
      for (const server of [two, one]) {
        await work(15)
        await server.flush()
      }
      await work(3)
      await pool.blackout()

      await one.healed('gv0')
      client = await pool.client('gv0')
      await client.sh(`set -eo pipefail
      for name in f{1..8}; do cmp -i ${OVERWRITTEN_BYTES} /mnt/$name /data/old; done
      cmp -n ${SYNCED_BYTES} /mnt/log /data/old`)
      const appended = `{ tail -c +${SYNCED_BYTES + 1} /mnt/log; cat /mnt/new; }`
      expect(await client.sh(`set -eo pipefail; ${appended} | tr -d 'x\\0' | wc -c`)).toBe('0\n')
      await one.gluster('volume check gv0')
    },
  )
})
