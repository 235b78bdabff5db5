/**
 * Throughput: the same work on a local directory, on GlusterFS and MooseFS (when their packages are
 * installed) and on an Ashlar volume, in turn, round by round, on one disk. Prints a table of medians
 * and ratios and writes bench/results/<time>.json.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { countOf, namesOf, rowsOf } from './arguments.ts'
import { run } from './command.ts'
import { describeLink, measureRoundTripMs, openLink } from './link.ts'
import { processorSeconds } from './namespaces.ts'
import { keepResults, type Result, say, table } from './report.ts'
import { startAll, type Target, type VolumeTarget, volumeSettings, volumeShape } from './target.ts'
import { ashlar, PORT } from './targets/ashlar.ts'
import { glusterfs } from './targets/glusterfs.ts'
import { local } from './targets/local.ts'
import { moosefs } from './targets/moosefs.ts'
import { type Row, ROWS, type Sizes } from './workloads.ts'

/** Attributes that the kernel and md-cache keep expire within a second. */
const EXPIRY_MS = 1500

/** Eager locks are released within two seconds. That work belongs to the row that took them. */
const SETTLE_MS = 3000

const OPTIONS = {
  rounds: { type: 'string', default: '3' },
  files: { type: 'string', default: '1000' },
  listing: { type: 'string', default: '5000' },
  tree: { type: 'string', default: '2000' },
  mebibytes: { type: 'string', default: '256' },
  seconds: { type: 'string', default: '3' },
  /** Files of the uncounted round before; daemons that run for long have done as much. */
  'warm-up': { type: 'string', default: '2000' },
  targets: { type: 'string', default: 'local,glusterfs,ashlar' },
  rows: { type: 'string' },
  volume: { type: 'string', default: 'distribute 2' },
  delay: { type: 'string', default: '0' },
  set: { type: 'string' },
  directory: { type: 'string' },
  tls: { type: 'boolean', default: false },
  quota: { type: 'boolean', default: false },
  processor: { type: 'boolean', default: false },
} as const

const COUNTS = ['rounds', 'files', 'listing', 'tree', 'mebibytes', 'seconds', 'warm-up'] as const

/** An archive of small files in directories of a hundred, as a source tree is. */
function makeArchive(directory: string, files: number): string {
  const source = join(directory, 'source')
  for (let i = 0; i < files; i++) {
    const home = join(source, `d${Math.floor(i / 100)}`)
    if (i % 100 === 0) mkdirSync(home, { recursive: true })
    writeFileSync(join(home, `f${i}.c`), Buffer.alloc(500 + ((i * 7919) % 8000), 'x'))
  }
  const archive = join(directory, 'tree.tar')
  run('tar', ['cf', archive, '-C', source, '.'])
  rmSync(source, { recursive: true })
  return archive
}

async function dropCaches(): Promise<void> {
  run('sync', [])
  writeFileSync('/proc/sys/vm/drop_caches', '3')
  await setTimeout(EXPIRY_MS)
}

async function measure(
  row: Row,
  directory: string,
  sizes: Sizes,
  processor: boolean,
): Promise<number> {
  row.before?.(directory, sizes)
  if (row.cold === true) await dropCaches()
  if (processor) {
    await setTimeout(SETTLE_MS)
    const before = processorSeconds()
    const done = await row.work(directory, sizes)
    await setTimeout(SETTLE_MS)
    return done / (processorSeconds() - before)
  }
  const start = performance.now()
  const done = await row.work(directory, sizes)
  return done / ((performance.now() - start) / 1000)
}

/** An uncounted round on every target, of `files` files and twice the data of a counted one. */
async function warmUp(
  rows: readonly Row[],
  started: ReadonlyMap<Target, string>,
  sizes: Sizes,
  files: number,
): Promise<void> {
  const small = {
    ...sizes,
    files,
    listing: files,
    mebibytes: 2 * sizes.mebibytes,
  }
  for (const [target, path] of started) {
    const home = `${path}/warm-up`
    mkdirSync(home, { recursive: true })
    for (const row of rows) {
      row.before?.(home, small)
      await row.work(home, small)
    }
    rmSync(home, { recursive: true })
    say(`warmed up: ${target.name}`)
  }
}

/** Returns a directory below a new limit. A round and a row add two levels, so files are at the sixth. */
function belowLimit(target: Target | VolumeTarget, mountpoint: string): string {
  const directory = `${mountpoint}/limited/1/2/3`
  mkdirSync(directory, { recursive: true })
  if ('gluster' in target) {
    target.gluster('volume', 'quota', target.volume, 'enable')
    target.gluster('volume', 'quota', target.volume, 'limit-usage', '/limited', '1TB')
  }
  return directory
}

/** Measures what the words of the command line ask for. */
export async function throughput(words: readonly string[]): Promise<void> {
  const { values: flags } = parseArgs({ args: [...words], options: OPTIONS })
  for (const key of COUNTS) countOf(flags, key)
  const wanted = namesOf(flags, 'targets', ['local', 'glusterfs', 'moosefs', 'ashlar'])
  const shape = {
    ...volumeShape(flags.volume),
    tls: flags.tls,
    settings: volumeSettings(flags.set),
  }
  const rows = rowsOf(flags.rows, ROWS)
  const link = await openLink(countOf(flags, 'delay'))
  const roundTripMs = await measureRoundTripMs(link)
  const parent = flags.directory ?? tmpdir()
  const directory = mkdtempSync(join(parent, 'ashlar-bench-'))
  const sizes: Sizes = {
    files: countOf(flags, 'files'),
    listing: countOf(flags, 'listing'),
    tree: countOf(flags, 'tree'),
    mebibytes: countOf(flags, 'mebibytes'),
    seconds: countOf(flags, 'seconds'),
    archive: makeArchive(directory, countOf(flags, 'tree')),
  }
  const all = [
    local(directory),
    glusterfs(directory, shape, link),
    moosefs(directory, link),
    ashlar(directory, PORT, shape, link),
  ].filter(target => wanted.has(target.name))
  const started = await startAll(all)
  const results: Result[] = []
  try {
    if (flags.quota)
      for (const [target, path] of started) started.set(target, belowLimit(target, path))
    const values = new Map<Row, Record<string, number[]>>(rows.map(row => [row, {}]))
    // Long-running daemons have compiled and cached what they use often: all get the same warm-up.
    await warmUp(rows, started, sizes, countOf(flags, 'warm-up'))
    for (let round = 0; round < countOf(flags, 'rounds'); round++) {
      // What the one before has left to the disk is each target's turn to bear.
      const order = round % 2 === 0 ? [...started] : [...started].reverse()
      for (const row of rows) {
        for (const [target, path] of order) {
          const home = `${path}/round${round}`
          mkdirSync(home, { recursive: true })
          const value = await measure(row, home, sizes, flags.processor)
          const own = values.get(row) as Record<string, number[]>
          own[target.name] = [...(own[target.name] ?? []), value]
          say(`round ${round + 1}  ${row.name}  ${target.name}  ${Math.round(value)} ${row.unit}`)
        }
      }
      for (const path of started.values()) rmSync(`${path}/round${round}`, { recursive: true })
    }
    for (const row of rows)
      results.push({
        row: row.name,
        unit: row.unit,
        values: values.get(row) as Record<string, number[]>,
      })
  } finally {
    for (const target of started.keys()) await target.stop()
    rmSync(directory, { recursive: true, force: true })
  }
  const names = [...started.keys()].map(target => target.name)
  say(`\n${describeLink(link, roundTripMs)}\n\n${table(results, names)}\n`)
  keepResults({ flags, roundTripMs, results })
}
