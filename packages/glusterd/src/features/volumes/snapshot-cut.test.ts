/** A snapshot under writers, on the graphs of whole volumes. It is read after a restore. */

import {
  type AnyXlatorDefinition,
  delay,
  type Env,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import {
  brickContents,
  good,
  longCases,
  SeededRandom,
  sized,
  type TestVolume,
  until,
  VolumeGraphs,
} from '@ashlar/testkit'
import { controlOf, xlators } from '@ashlar/host'
import { restoreSnapshot, takeSnapshot } from '@ashlar/brick'
import { expect, it, onTestFinished } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { newVolume } from './shape.ts'

const env = { clock: systemClock, random: systemRandom(), log: silentLog } as Env
const SHARD = xlators.get('features/shard') as AnyXlatorDefinition
const SMALL_BLOCKS = {
  ...SHARD,
  options: { ...SHARD.options, 'shard-block-size': { kind: 'size', default: '64KB', doc: '' } },
}
const TYPES = [
  ['distributed-dispersed', 6, { disperse: 3 }],
  ...longCases(
    ['sharded dispersed', 3, { disperse: 3 }],
    ['distributed-striped', 4, { stripe: 2 }],
    ['distributed', 3, {}],
  ),
] as const
const FILES = 4
const RECORD_BYTES = 9000
const record = (n: number): string => `${n}`.padEnd(RECORD_BYTES, '.')

const STRIPE_BLOCK_BYTES = 128 * 1024

/** What a write of `data` at `offset` leaves, if only its part in the next block has arrived. */
function secondBlockOnly(data: string, offset: number): string {
  const boundary = STRIPE_BLOCK_BYTES - (offset % STRIPE_BLOCK_BYTES)
  return boundary < data.length ? data.slice(boundary).padStart(data.length, '\0') : data
}

async function readWhole(volume: TestVolume, path: string): Promise<string> {
  const fd = await volume.open(path)
  const chunks: string[] = []
  for (let offset = 0; chunks.at(-1) !== ''; offset += chunks.at(-1)!.length) {
    const { data } = good(
      await volume.top.readv(volume.ctx, { fd, offset, size: 65_536, flags: 0 }),
    )
    chunks.push(data.toString())
  }
  fd.unref()
  return chunks.join('')
}

it.each(TYPES)(
  'a snapshot of a %s volume is one point in time',
  async (type, count, counts) => {
    const graphs = new VolumeGraphs(count, { definitions: [SMALL_BLOCKS] })
    onTestFinished(() => graphs.stop())
    const created = newVolume({ name: 'gv0', ...counts }, graphs.bricks, env)
    // The undo log would repair a torn stripe.
    const options = new Map(created.options).set('disperse.undo-log', 'off')
    for (const cache of ['write-behind', 'quick-read', 'io-cache'])
      options.set(`performance.${cache}`, 'off')
    if (type.startsWith('sharded')) options.set('features.shard', 'on')
    const volume = { ...created, options }
    const mount = async () => {
      await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
      return graphs.connect(clientVolfile(volume, 'trusted'))
    }
    const client = await mount()
    for (const path of ['/x', '/y', '/x/moved']) good(await client.mkdir(path))
    for (let n = 0; n <= FILES; n++) await client.write(`/${n}`, n === FILES ? record(0) : '')
    const fds = await Promise.all(Array.from({ length: FILES + 1 }, (_, n) => client.open(`/${n}`)))

    let writing = true
    let appended = 0
    const loop = async (step: (n: number) => Promise<{ ok: boolean }>) => {
      for (let n = 0; writing; n++) good(await step(n))
    }
    const writers = Promise.all([
      loop(n =>
        client.writeFd(
          fds[n % FILES]!,
          record((appended = n)),
          Math.floor(n / FILES) * RECORD_BYTES,
        ),
      ),
      loop(n => client.writeFd(fds[FILES]!, `${n % 10}`.repeat(RECORD_BYTES))),
      loop(async n => {
        await until('an append', 10_000, () => !writing || appended >= 5 * n)
        return n % 2 === 0
          ? client.rename('/x/moved', '/y/moved')
          : client.rename('/y/moved', '/x/moved')
      }),
    ])
    const rng = new SeededRandom(1, 'latency')
    const bricks = graphs.brickGraphs.map(({ graph }, n) => ({
      name: `${n}`,
      set: n,
      call: request => {
        // Requests reach the bricks at different times.
        return delay(systemClock, rng.integer(10)).then(() =>
          controlOf(graph, 'storage/posix')!.snapshot(request),
        )
      },
    }))
    const snapshots: { id: string; before: number }[] = []
    for (let n = 0; n < sized(1, 3); n++) {
      await until('appends', 10_000, () => appended > (snapshots.at(-1)?.before ?? 0) + FILES)
      const [id, before] = [crypto.randomUUID(), appended]
      const drain = type.endsWith('dispersed')
      await takeSnapshot({
        clock: systemClock,
        id,
        volumeId: id,
        drain,
        bricks,
        hasQuorum: () => true,
      })
      snapshots.push({ id, before })
    }
    writing = false
    await writers

    for (const { id, before } of snapshots) {
      await graphs.stopGraphs()
      for (const { path } of graphs.bricks) await restoreSnapshot({ env, brickPath: path, id })
      const contents = graphs.bricks.map(({ path }) => brickContents(path))
      const moved = contents.map(each =>
        Object.keys(each)
          .filter(path => path.endsWith('/moved'))
          .join(),
      )
      expect(new Set(moved).size).toBe(1)
      const reader = await mount()
      const files = await Promise.all(fds.slice(1).map((_, n) => readWhole(reader, `/${n}`)))
      const records = Math.floor(files.join('').length / RECORD_BYTES)
      expect(records).toBeGreaterThanOrEqual(before)
      for (let n = 0; n < records; n++) {
        const at = Math.floor(n / FILES) * RECORD_BYTES
        const stored = files[n % FILES]!.slice(at, at + RECORD_BYTES)
        // A write that spans a stripe's blocks is not atomic, and the last one may have been running.
        const isRunning = type.endsWith('striped') && n === records - 1 && n >= before
        const possible = isRunning ? [record(n), secondBlockOnly(record(n), at)] : [record(n)]
        expect(possible.includes(stored), `record ${n}`).toBe(true)
      }
      if (!type.endsWith('dispersed')) continue
      // Each pair of a set's fragments must decode to the same write.
      const overwritten = await reader.read(`/${FILES}`)
      expect(overwritten).toMatch(/^(\d)\1*$|^0\.*$/)
      const holder = contents.findIndex(each => `/${FILES}` in each)
      for (const down of sized([holder], [holder, holder + 1, holder + 2])) {
        await graphs.whileDown(down, async () =>
          expect(await reader.read(`/${FILES}`)).toBe(overwritten),
        )
      }
    }
  },
  300_000,
)
