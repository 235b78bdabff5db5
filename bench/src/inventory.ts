/**
 * `npm run bench:inventory`: the time to list all volumes over TLS in a pool of three, including the
 * handshake. The volumes are replica 3. Needs etcd and curl.
 */

import { loadavg } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { ApiPool, succeed } from '@ashlar/testkit'

const REPEATS = 20
/** After this long without a reader, a listing has to survey the servers first. */
const IDLE_MS = 25_000
const INVENTORY = '/v1/inventory/volumes?limit=1000'

const { values } = parseArgs({
  options: {
    volumes: { type: 'string', default: '500' },
    servers: { type: 'string', default: '3' },
    started: { type: 'string', default: '4' },
  },
})

await using pool = await ApiPool.start(Number(values.servers))
for (let n = 0; n < Number(values.volumes); n++) {
  const bricks = [0, 1, 2].map(replica => {
    const { host, path } = pool.servers[replica] ?? pool.first
    return { host, path: join(path, `v${n}-${replica}`) }
  })
  await pool.call('POST', '/v1/volumes', { name: `v${n}`, replica: 3, bricks, force: true })
}
for (let n = 0; n < Number(values.started); n++) await pool.call('POST', `/v1/volumes/v${n}/start`)

async function milliseconds(path: string): Promise<number> {
  const seconds = await succeed('curl', [
    ...['--silent', '--show-error', '--fail', '--noproxy', '*', '--cacert', pool.caFile],
    ...['--oauth2-bearer', pool.tokens.readOnly, '--output', '/dev/null'],
    ...['--write-out', '%{time_total}', `${pool.url}${path}`],
  ])
  return Math.round(Number(seconds) * 1000)
}

const print = (line: string): boolean => process.stdout.write(`${line}\n`)
await setTimeout(IDLE_MS)
const idle = await milliseconds(INVENTORY)
const { items } = await pool.call<{ items: unknown[] }>('GET', INVENTORY)
print(`${items.length} volumes, ${values.started} started, ${values.servers} servers`)
print(`${INVENTORY} after an idle time: ${idle} ms`)
for (const path of [INVENTORY, '/v1/volumes']) {
  const times: number[] = []
  for (let n = 0; n < REPEATS; n++) times.push(await milliseconds(path))
  times.sort((a, b) => a - b)
  print(`${path}: median ${times[REPEATS / 2]} ms, slowest ${times.at(-1)} ms`)
}
print(`load average ${loadavg()[0]?.toFixed(1)}`)
