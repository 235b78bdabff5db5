/** The cases of the benchmark. Each builds its own pool, and yields a line for each measurement. */

import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { TestPool, type TestServer, until } from '@ashlar/testkit'
import { costOf } from './meter.ts'

const WAIT_MS = 120_000
/** Lets the effects of a command end before a measurement. */
const SETTLE_MS = 10_000
/** That of integrations/prometheus/prometheus.yml. */
const SCRAPE_MS = 15_000
const CURL = 'curl -sSf -o /dev/null --unix-socket /run/gluster/glusterd-api.sock'
const IDLE_CLIENTS = fileURLToPath(new URL('idle-clients.js', import.meta.url))

/** Library clients send no heartbeats, so all counted packets are those of the measured work. */
export async function* manyClients(count: number): AsyncGenerator<string> {
  await using pool = await TestPool.create()
  const servers = await pool.form(1)
  const server = pool.server(1)
  await server.sh(`gluster volume create gv0 replica 3 server1:/data/b{1..3} force
    gluster volume create other server1:/data/other force
    gluster volume start gv0; gluster volume heal gv0 disable`)
  const client = await pool.client('gv0')
  const crowd = client.machine.spawn(process.execPath, [IDLE_CLIENTS, String(count)])
  crowd.stderr.pipe(process.stderr)
  await once(crowd.stdout, 'data', { signal: AbortSignal.timeout(WAIT_MS) })

  const set = await costOf(servers, () =>
    server.gluster('volume set other performance.io-cache on'),
  )
  yield `volume set of another volume: ${set.packets('glusterd')} packets from glusterd`

  await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*b3.pid)')
  await client.sh('for f in {1..60}; do head -c 300K /dev/zero > /mnt/f$f; done; umount /mnt')
  // Includes the expiry of each client's port watch.
  const down = await costOf(servers, () => setTimeout(60_000))
  if ((await server.online('gv0')).every(Boolean)) throw new Error('the brick did not stay down')
  yield `one brick down: glusterd ${Math.round(down.cpuMs('glusterd') / down.seconds)} ms/s`

  const back = await costOf(servers, async () => {
    await server.gluster('volume start gv0 force')
    await until('all clients are back', WAIT_MS, async () => {
      const connections = await client.sh('ss -tnH state established dport != 24007 | wc -l')
      return Number(connections) >= 3 * count
    })
  })
  yield `brick restart: all are connected after ${back.seconds.toFixed(1)} s`

  await setTimeout(SETTLE_MS)
  const isHealed = async (): Promise<boolean> =>
    !/^[\da-f]{8}-/m.test(await server.sh('ls /data/b?/.glusterfs/indices/xattrop'))
  if (await isHealed()) throw new Error('there is nothing to heal')
  const heal = await costOf(servers, async () => {
    await server.gluster('volume heal gv0 enable')
    await until('the heal has ended', WAIT_MS, isHealed)
  })
  yield `heal of 60 files: ${heal.packets('glusterfsd')} packets from the bricks, in ${heal.cpuMs('glusterfsd')} ms of their time`
}

/** One replica 3 volume with three bricks on each server. The figures are sums over the servers. */
export async function* manyServers(count: number): AsyncGenerator<string> {
  await using pool = await TestPool.create()
  const servers = await pool.form(count)
  const first = pool.server(1)
  const bricks = Array.from({ length: 3 * count }, (_, n) => `server${(n % count) + 1}:/data/b${n}`)
  await first.gluster('volume set all cluster.brick-multiplex on')
  await first.gluster(`volume create gv0 replica 3 ${bricks.join(' ')} force`)
  await first.gluster('volume start gv0')
  const rates = async (
    work?: (server: TestServer, index: number) => Promise<unknown>,
  ): Promise<string> => {
    await setTimeout(SETTLE_MS)
    const cost = await costOf(servers, () =>
      Promise.all([setTimeout(2 * SCRAPE_MS), ...(work ? servers.map(work) : [])]),
    )
    const [packets, ms, heal] = [
      cost.packets('glusterd'),
      cost.cpuMs('glusterd'),
      cost.packets('glusterfs'),
    ].map(total => Math.round(total / cost.seconds))
    return `glusterd ${packets} packets/s and ${ms} ms/s, heal daemons ${heal} packets/s`
  }
  yield `idle: ${await rates()}`

  const scraped = await rates((server, index) =>
    Promise.all(
      [0, 1].map(async round => {
        await setTimeout((round + index / count) * SCRAPE_MS)
        await server.sh(`${CURL} http://localhost/metrics`)
      }),
    ),
  )
  yield `every server scraped: ${scraped}`

  await first.mount('gv0')
  await first.sh('mkdir /mnt/d{0..9}; umount /mnt; gluster volume quota gv0 enable')
  for (let n = 0; n < 10; n++) await first.gluster(`volume quota gv0 limit-usage /d${n} 1GB`)
  yield `ten quota limits: ${await rates()}`
}

/** The volume is not started. */
export async function* manyBricks(count: number): AsyncGenerator<string> {
  await using pool = await TestPool.create()
  const server = pool.server(1)
  await server.boot()
  await server.gluster(`volume create gv0 replica 3 server1:/data/b{1..${count}} force`)
  const start = performance.now()
  const waits = await server.sh(`gluster volume set gv0 auth.allow '10.*' > /dev/null &
    while kill -0 $! 2> /dev/null; do ${CURL} -w '%{time_total}\\n' http://localhost/v1/server; done; wait $!`)
  const seconds = ((performance.now() - start) / 1000).toFixed(1)
  const longest = Math.max(...waits.trim().split('\n').map(Number)).toFixed(2)
  yield `volume set: ${seconds} s, in which another request waits at most ${longest} s`
}
