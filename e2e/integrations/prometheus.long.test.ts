/** A real Prometheus scrapes a pool over TLS, with the configuration and the rules that we ship. */

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { MetricHistory } from '@ashlar/contract'
import {
  poolSkipReason,
  programObstacle,
  skipReason,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const INTEGRATIONS = fileURLToPath(new URL('../../integrations', import.meta.url))
const WAIT_MS = 180_000
const ODD_PATH = '/data/a,b\\c{d}'
const skip = poolSkipReason() ?? skipReason('Prometheus', programObstacle('prometheus', 'promtool'))

describe.skipIf(skip !== undefined)('Prometheus', { timeout: 300_000 }, () => {
  let pool: TestPool
  let one: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    one = (await pool.form(3))[0]!
    await one.gluster('api enable')
    const { authorityFile } = await one.get<{ authorityFile: string }>('/api')
    await one.sh(`gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0
      gluster volume start gv0
      gluster volume create odd 'server1:${ODD_PATH}'
      cp -r ${INTEGRATIONS}/prometheus /data; cd /data/prometheus
      gluster api token create prometheus read-only | tail -n 1 > ashlar.token
      cp ${authorityFile} ashlar-authority.pem
      sed -i 's/15s/5s/' prometheus.yml
      setsid prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb \
        --web.listen-address=127.0.0.1:9090 &> log < /dev/null &
      mkdir /data/mnt; mount.glusterfs server1:/gv0 /data/mnt`)
  }, 300_000)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  type Sample = { metric: Record<string, string>; value: [number, string] }
  const samples = (expression: string): Promise<Sample[]> =>
    until(expression, WAIT_MS, async () => {
      const url = 'http://127.0.0.1:9090/api/v1/query'
      const reply = await one.sh(`curl -sf ${url} --data-urlencode 'query=${expression}'`)
      const { result } = JSON.parse(reply).data
      return result.length > 0 && result
    })
  const write = (name: string) =>
    one.sh(`dd if=/dev/zero of=/data/mnt/${name} bs=1M count=4 conv=fsync`)

  test("scrapes every server, and counts each brick's writes", async () => {
    await samples('count(ashlar_brick_written_bytes_total) == 3')
    await write('first')
    await samples(`sum(ashlar_brick_written_bytes_total) == ${3 * 4 * 2 ** 20}`)
    await samples('count(ashlar_brick_fop_duration_seconds_bucket{fop="WRITE",le="+Inf"} > 0) == 3')
    const [odd] = await samples('gluster_brick_capacity_bytes_total{volume="odd"}')
    expect(odd?.metric['brick_path']).toBe(ODD_PATH)
  })

  test("objects only to the suffixes of gluster-prometheus's names", async () => {
    const input = await one.sh(
      'curl -sf --unix-socket /run/gluster/glusterd-api.sock http://localhost/metrics',
    )
    const { stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
    for (const line of stderr.trim().split('\n')) {
      expect(line).toMatch(/^gluster_\w+ non-.* should not have "_(total|count)" suffix$/)
    }
  })

  test('has data for every query of the dashboard', async () => {
    const { panels } = JSON.parse(readFileSync(`${INTEGRATIONS}/grafana/dashboard.json`, 'utf8'))
    for (const { expr } of panels.flatMap((panel: { targets: unknown[] }) => panel.targets)) {
      const expression = expr.replaceAll('$volume', 'gv0').replaceAll('$__rate_interval', '1m')
      expect(await samples(expression)).not.toEqual([])
    }
  })

  test('has the same writes in the history for charts', async () => {
    // Until the first request for a history, a server samples capacities only once a minute.
    const history = await until('a rate and a capacity', WAIT_MS, async () => {
      await write('second')
      const found = await pool.server(2).get<MetricHistory>('/metrics/history?volume=gv0')
      const hasCapacity = found.totalBytes.some(bytes => bytes !== null)
      return hasCapacity && found.writeBytesPerSecond.some(rate => Number(rate) > 0) && found
    })
    expect(history.times).toHaveLength(120)
    expect(history.totalBytes.findLast(bytes => bytes !== null)).toBeGreaterThan(0)
  })

  test('fires one alert for a killed brick, and shows the heal backlog', async () => {
    await pool.server(2).sh('kill -KILL $(cat /run/gluster/vols/gv0/*gv0.pid)')
    await write('third')
    await samples('gluster_volume_heal_count{host="server1"} > 0')
    const alerts = await samples('ALERTS{alertname="GlusterBrickDown",alertstate="firing"}')
    expect(alerts).toMatchObject([
      { metric: { volume: 'gv0', hostname: 'server2', brick_path: '/data/gv0' } },
    ])
    await one.gluster('volume start gv0 force')
    await samples('absent(ALERTS{alertname="GlusterBrickDown"})')
  })
})
