import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { defineXlator, offlineNetwork, ROOT_CTX, silentLog, systemRandom } from '@ashlar/core'
import { FakeClock, until } from '@ashlar/testkit'
import { controlOf } from './controls.ts'
import { xlators } from './definitions.ts'
import { expect, onTestFinished, test, vi } from 'vitest'
import { GraphHost } from './graph-host.ts'
import { processInfo } from './process-environment.ts'
import { StatisticsDump } from './statistics-dump.ts'

const sink = defineXlator({
  type: 'testing/sink',
  options: {},
  create: () => ({ flush: async () => ({ ok: true }) }),
})

const volfile = (seconds: number) => `volume sink
  type testing/sink
end-volume
volume /data/a
  type debug/io-stats
  option count-fop-hits on
  option ios-dump-interval ${seconds}
  subvolumes sink
end-volume`

test('dumps totals and rates while an interval is set', async () => {
  const home = mkdtempSync(`${tmpdir()}/ashlar-statistics-`)
  onTestFinished(() => rmSync(home, { recursive: true }))
  const clock = new FakeClock()
  const env = { clock, log: silentLog, random: systemRandom(), network: offlineNetwork }
  const host = new GraphHost({
    env,
    process: processInfo(env, { name: 'test', volfileId: 'v' }),
    definitions: () => new Map([...xlators, [sink.type, sink]]),
    statistics: new StatisticsDump(env, 'glusterfsd', home),
  })
  await host.apply(volfile(0))
  await host.apply(volfile(2))
  for (let i = 0; i < 6; i++) await host.graph!.top.flush(ROOT_CTX, {} as never)
  clock.advance(2000)
  const file = `${home}/stats/glusterfsd__data_a.dump`
  await until('the dump', 5000, () => existsSync(file))
  const objects = readFileSync(file, 'utf8').split(/(?<=})\n(?={)/)
  expect(objects.map(text => JSON.parse(text))).toMatchObject([
    {
      'gluster.brick._data_a.aggr.fop.flush.count': 6,
      'gluster.brick._data_a.aggr.fop.write.count': 0,
    },
    { 'gluster.brick._data_a.inter.fop.flush.per_sec': 3 },
  ])

  await host.apply(volfile(0))
  const profile = vi.spyOn(controlOf(host.graph, 'debug/io-stats')!, 'profile')
  clock.advance(10_000)
  expect(profile).not.toHaveBeenCalled()
  await host.stop()
})
