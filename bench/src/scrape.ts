/**
 * `npm run bench:scrape`: the time of GET /metrics over TLS in a pool of three, including the
 * handshake. Needs root, etcd and curl.
 */

import { loadavg } from 'node:os'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { TestPool } from '@ashlar/testkit'

const REPEATS = 20
/** After this long without a reader, a scrape has to survey the servers first. */
const IDLE_MS = 25_000
const SOCKET = '--unix-socket /run/gluster/glusterd-api.sock'

const { values } = parseArgs({
  options: {
    volumes: { type: 'string', default: '500' },
    started: { type: 'string', default: '4' },
  },
})

await using pool = await TestPool.create()
await pool.form(3)
const server = pool.server(1)
for (let n = 0; n < Number(values.volumes); n++) {
  const bricks = [1, 2, 3].map(number => ({ host: `server${number}`, path: `/data/v${n}` }))
  const body = JSON.stringify({ name: `v${n}`, replica: 3, bricks })
  await server.sh(
    `curl -sS --fail-with-body ${SOCKET} --json '${body}' http://localhost/v1/volumes`,
  )
}
await server.gluster('api enable')
const token = (await server.gluster('api token create bench read-only')).trim().split('\n').pop()
const { authorityFile } = await server.get<{ authorityFile: string }>('/api')

async function scrape(): Promise<number> {
  const seconds = await server.sh(
    `curl -sSf --cacert ${authorityFile} -H 'Authorization: Bearer ${token}' ` +
      "-o /data/scrape -w '%{time_total}' https://server1:24080/metrics",
  )
  return Math.round(Number(seconds) * 1000)
}

for (let n = 0; n < Number(values.started); n++) {
  await server.gluster(`volume start v${n}`)
  // The first reading starts the bricks' meters; the workload then fills their histograms.
  await scrape()
  await server.sh(`mkdir -p /data/mnt; mount.glusterfs server1:/v${n} /data/mnt
    cp -r /usr/share/common-licenses /data/mnt; grep -r '' /data/mnt > /dev/null; umount /data/mnt`)
}
await setTimeout(IDLE_MS)
const idle = await scrape()
const times: number[] = []
for (let n = 0; n < REPEATS; n++) times.push(await scrape())
times.sort((a, b) => a - b)
process.stdout.write(
  `${values.volumes} volumes, ${values.started} started, ` +
    `${(await server.sh("grep -vc '^#\\|^$' /data/scrape")).trim()} samples\n` +
    `median ${times[REPEATS / 2]} ms, slowest ${times.at(-1)} ms, after an idle time ${idle} ms\n` +
    `load average ${loadavg()[0]?.toFixed(1)}\n`,
)
