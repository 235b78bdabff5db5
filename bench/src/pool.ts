/**
 * `npm run bench:pool`: how long management commands take in pools of several sizes, beside
 * GlusterFS. Each time is that of the whole `gluster` process. Needs root, etcd and GlusterFS.
 */

import { parseArgs } from 'node:util'
import { type Software, TestPool, type TestServer, until } from '@ashlar/testkit'

const REPEATS = 5
/** GlusterFS waits two minutes for a frozen server. */
const STATUS_SECONDS_MAX = 15
const CONNECT_MS_MAX = 60_000

interface Size {
  readonly servers: number
  readonly volumes: number
}

const SIZES: readonly Size[] = [
  { servers: 3, volumes: 1 },
  { servers: 16, volumes: 1 },
  { servers: 3, volumes: 100 },
]

async function seconds(server: TestServer, words: string): Promise<number> {
  const start = performance.now()
  await server.gluster(words)
  return (performance.now() - start) / 1000
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN
}

/** One volume is started, with bricks on the first two servers and the last; the others are only defined. */
async function measure(software: Software, size: Size): Promise<string[]> {
  await using pool = await TestPool.create()
  const servers = Array.from({ length: size.servers }, (_, n) => pool.server(n + 1))
  for (const server of servers) {
    server.software = software
    await server.boot()
  }
  const [first, last] = [pool.server(1), pool.server(size.servers)]
  const probe = async (server: TestServer): Promise<number> => {
    const time = await seconds(first, `peer probe ${server.name}`)
    await until('all peers are connected', CONNECT_MS_MAX, async () => {
      const states = (await first.gluster('peer status')).match(/^State: .*/gm) ?? []
      return states.every(state => state.endsWith('Peer in Cluster (Connected)'))
    })
    return time
  }
  const firstProbe = await probe(pool.server(2))
  for (const server of servers.slice(2, -1)) await probe(server)
  for (let n = 1; n < size.volumes; n++) {
    await first.gluster(`volume create v${n} server1:/data/v${n} server2:/data/v${n}`)
  }
  const lastProbe = await probe(last)
  if (software === 'ashlar') await first.settled(size.servers, size.servers >= 5 ? 5 : 3)
  await first.gluster(`volume create gv0 replica 3 server{1,2,${size.servers}}:/data/gv0`)
  await first.gluster('volume start gv0')

  const sets: number[] = []
  for (let n = 0; n < REPEATS; n++) {
    sets.push(await seconds(first, `volume set gv0 performance.cache-size ${64 + n}MB`))
  }
  // -1 is every process in the server's own pid namespace.
  await last.sh('kill -STOP -1')
  const status = await seconds(first, `--timeout=${STATUS_SECONDS_MAX} volume status gv0`).then(
    time => time.toFixed(2),
    () => `over ${STATUS_SECONDS_MAX}`,
  )
  return [...[firstProbe, lastProbe, median(sets)].map(time => time.toFixed(2)), status]
}

const { values } = parseArgs({
  options: { targets: { type: 'string', default: 'ashlar,glusterfs' } },
})
const row = (cells: readonly unknown[]): boolean =>
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
row([
  '',
  'Servers',
  'Volumes',
  'First probe',
  'Last probe',
  '`volume set`',
  '`volume status`, one server frozen',
])
row(['---', ...Array<string>(6).fill('---:')])
for (const size of SIZES) {
  for (const software of values.targets.split(',')) {
    if (software !== 'ashlar' && software !== 'glusterfs') throw new Error(`no target ${software}`)
    row([software, size.servers, size.volumes, ...(await measure(software, size))])
  }
}
