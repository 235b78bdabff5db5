import { Errno, parseVolfile, ROOT_CTX, silentLog, type LogLevel } from '@ashlar/core'
import { controlOf } from '@ashlar/host'
import { errnoOf, good, scratchStorage, TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { IoStats, ioStats } from './index.ts'
import type { PeriodReport } from './statistics.ts'

let volume: TestVolume
let self: Parameters<typeof ioStats.create>[0]
let time = 0
const levels: LogLevel[] = []
const log = { ...silentLog, child: () => log, setLevel: (level: LogLevel) => levels.push(level) }
const volfile = (options = '') => `
volume m
  type testing/scratch
end-volume
volume s
  type debug/io-stats
  ${options}
  subvolumes m
end-volume`
const MEASURE = 'option latency-measurement on\n option count-fop-hits on'

const stats = () => controlOf(volume.graph, 'debug/io-stats')!
const callsOf = (period: PeriodReport, name: string) =>
  period.fops.find(fop => fop.name === name)?.calls

async function start(options: string): Promise<void> {
  levels.length = 0
  time = 0
  const clock = {
    // Every look at the clock takes a millisecond.
    monotonic: () => (time += 1),
    wall: () => ({ sec: 0, nsec: 0 }),
    after: () => ({ cancel: () => {} }),
  }
  volume = await TestVolume.start({
    definitions: [scratchStorage, { ...ioStats, create: given => ioStats.create((self = given)) }],
    volfile: volfile(options),
    env: { clock, log },
  })
}

beforeEach(() => start(MEASURE))
afterEach(() => volume.stop())

describe('debug/io-stats', () => {
  it('counts calls and failures, and measures how long they take', async () => {
    good(await volume.mkdir('/a'))
    good(await volume.mkdir('/b'))
    expect(errnoOf(await volume.mkdir('/a'))).toBe(Errno.EEXIST)
    const mkdir = stats()
      .profile({ advance: false })
      .cumulative.fops.find(fop => fop.name === 'MKDIR')
    expect(mkdir).toMatchObject({ calls: 3, failures: 1, minNs: 1e6, maxNs: 1e6, averageNs: 1e6 })
  })

  it('counts bytes, and blocks by powers of two', async () => {
    await volume.write('/f', 'x'.repeat(5000))
    await volume.write('/g', 'x'.repeat(4096))
    await volume.write('/h', 'x')
    await volume.read('/f')
    const { cumulative } = stats().profile({ advance: false })
    expect([cumulative.bytesWritten, cumulative.bytesRead]).toEqual([9097, 5000])
    expect(cumulative.blocks).toEqual([
      { size: 1, reads: 0, writes: 1 },
      { size: 4096, reads: 1, writes: 2 },
    ])
  })

  it('counts a copy as read and written', async () => {
    await volume.write('/f', 'x'.repeat(5000))
    const [source, { fd: target }] = [await volume.open('/f'), await volume.create('/g')]
    const counter = new IoStats(self)
    const { top, ctx } = volume
    const copy = counter.metered('copy_file_range', (_, args) =>
      top.copy_file_range(ctx, args as never),
    )
    counter.meter.running = true
    stats()['clear-profile']()
    const range = { sourceOffset: 0, targetOffset: 0, length: 9000, flags: 0 }
    good(await copy(ctx, { source, target, ...range }))
    for (const counted of [counter.meter, stats().profile({ advance: false }).cumulative])
      expect(counted).toMatchObject({ bytesRead: 5000, bytesWritten: 5000 })
    for (const fd of [source, target]) fd.unref()
  })

  it('begins a new interval only on request, and not for a statedump', async () => {
    good(await volume.mkdir('/a'))
    volume.graph.xlator('s')?.dump?.()
    expect(callsOf(stats().profile({ advance: true }).interval, 'MKDIR')).toBe(1)
    good(await volume.mkdir('/b'))
    good(await volume.mkdir('/c'))
    const { interval, cumulative, intervalNumber } = stats().profile({ advance: true })
    expect([callsOf(interval, 'MKDIR'), callsOf(cumulative, 'MKDIR'), intervalNumber]).toEqual([
      2, 3, 1,
    ])
    expect(stats().profile({ advance: false }).interval.fops).toEqual([])
  })

  it('counts nothing, and reads no clock, unless it is enabled', async () => {
    await volume.stop()
    await start('')
    const before = time
    good(await volume.lookup('/'))
    expect(time).toBe(before)
    expect(stats().profile({ advance: false }).cumulative.fops).toEqual([])
    volume.graph.reconfigure(parseVolfile(volfile(MEASURE)))
    good(await volume.lookup('/'))
    expect(callsOf(stats().profile({ advance: false }).cumulative, 'LOOKUP')).toBe(1)
    volume.graph.reconfigure(parseVolfile(volfile('')))
    good(await volume.lookup('/'))
    expect(callsOf(stats().profile({ advance: false }).cumulative, 'LOOKUP')).toBe(1)
  })

  it('meters fops from the first reading on, whatever the profile does', async () => {
    const onBrick = new IoStats(self)
    const write = (reply: object) =>
      onBrick.metered('writev', async () => reply as never)(ROOT_CTX, {} as never)
    await write({ ok: true, written: 1 })
    expect(onBrick.meter.read().fops).toEqual([])
    await write({ ok: true, written: 5000 })
    await write({ ok: false, errno: Errno.ENOSPC })
    onBrick.clearProfile()
    const { fops, boundsSeconds, bytesWritten } = onBrick.meter.read()
    expect(fops).toMatchObject([{ name: 'WRITE', failures: 1, seconds: 0.002 }])
    expect(fops[0]?.buckets.indexOf(2)).toBe(boundsSeconds.indexOf(0.001))
    expect(bytesWritten).toBe(5000)
  })

  it("sets the process's log level as the volume has it, and only then", () => {
    expect(levels).toEqual([])
    volume.graph.reconfigure(parseVolfile(volfile('option log-level DEBUG')))
    expect(levels).toEqual(['debug'])
    volume.graph.reconfigure(parseVolfile(volfile('')))
    volume.graph.reconfigure(parseVolfile(volfile('')))
    expect(levels).toEqual(['debug', 'info'])
  })
})
