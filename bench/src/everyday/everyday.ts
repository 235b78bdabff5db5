/**
 * Everyday work on Ashlar, GlusterFS, MooseFS and a local directory. Every round has an empty file
 * system and new daemons, without a warm-up.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { ArgumentError, countOf, namesOf, rowsOf } from '../arguments.ts'
import { run } from '../command.ts'
import { describeLink, measureRoundTripMs, openLink } from '../link.ts'
import { keepResults, say } from '../report.ts'
import { startAll, type VolumeShape, volumeShape } from '../target.ts'
import { ashlar, PORT } from '../targets/ashlar.ts'
import { glusterfs } from '../targets/glusterfs.ts'
import { local } from '../targets/local.ts'
import { moosefs } from '../targets/moosefs.ts'
import { type Row, workload } from './rows.ts'
import { plainSystem, type System, tunedSystem, volumeSystem } from './systems.ts'
import { SYSTEM_NAMES, table, type Times } from './table.ts'

const OPTIONS = {
  rounds: { type: 'string', default: '3' },
  targets: { type: 'string', default: 'local,glusterfs,moosefs,ashlar' },
  rows: { type: 'string' },
  volume: { type: 'string', default: 'replica 3' },
  delay: { type: 'string', default: '0' },
  files: { type: 'string', default: '1000' },
  mebibytes: { type: 'string', default: '256' },
  directory: { type: 'string' },
} as const

/** Longer than the caches of one second. */
const EXPIRY_MS = 2000
/** Longer than the time after a change for which Ashlar caches briefly. */
const SETTLE_MS = 3500

export async function everyday(args: readonly string[]): Promise<void> {
  const { values: flags } = parseArgs({ args: [...args], options: OPTIONS })
  const rounds = countOf(flags, 'rounds')
  const sizes = { files: countOf(flags, 'files'), mebibytes: countOf(flags, 'mebibytes') }
  if (Math.min(rounds, sizes.files, sizes.mebibytes) === 0)
    throw new ArgumentError('--rounds, --files and --mebibytes must be at least 1')
  const wanted = namesOf(flags, 'targets', SYSTEM_NAMES)
  const shape = volumeShape(flags.volume)
  const { untar, rows, prepareScratch } = workload(sizes)
  const bench = new Bench(chosenRows(flags.rows, rows), untar, shape)
  const link = await openLink(countOf(flags, 'delay'))
  const roundTripMs = await measureRoundTripMs(link)
  say(describeLink(link, roundTripMs))

  const directory = mkdtempSync(resolve(flags.directory ?? tmpdir(), 'ashlar-bench-'))
  prepareScratch(`${directory}/scratch`)
  const [disk, moose] = [local(directory), moosefs(directory, link)]
  const [gluster, own] = [glusterfs(directory, shape, link), ashlar(directory, PORT, shape, link)]
  const candidates = [
    { target: disk, system: plainSystem(disk, `${directory}/local`) },
    { target: gluster, system: volumeSystem(gluster) },
    { target: gluster, system: tunedSystem(gluster) },
    { target: moose, system: plainSystem(moose, `${directory}/moosefs`) },
    { target: own, system: volumeSystem(own) },
  ].filter(({ system }) => wanted.has(system.name))
  const started = await startAll([...new Set(candidates.map(({ target }) => target))])
  const systems = candidates.filter(({ target }) => started.has(target)).map(({ system }) => system)
  try {
    for (let round = 0; round < rounds; round++) await bench.round(systems)
  } finally {
    // Also after a failure, so that the finished rows are not lost.
    say(`\n${describeLink(link, roundTripMs)}\n\n${table(bench.times)}\n`)
    const results = [...bench.times].map(([{ name }, seconds]) => ({ name, seconds }))
    keepResults({ flags, roundTripMs, results })
    for (const target of started.keys()) await target.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}

/** `tree` stands for all the warm and cold rows. */
function chosenRows(beginnings: string | undefined, rows: readonly Row[]): readonly Row[] {
  const tree = rows.filter(row => row.state !== 'new').map(row => row.name)
  const expanded = beginnings?.split(',').flatMap(word => (word === 'tree' ? tree : word))
  return rowsOf(expanded?.join(','), rows)
}

class Bench {
  readonly times: Times
  readonly #untar: Row
  readonly #shape: VolumeShape

  constructor(rows: readonly Row[], untar: Row, shape: VolumeShape) {
    this.times = new Map(rows.map(row => [row, {}]))
    this.#untar = untar
    this.#shape = shape
  }

  async round(systems: readonly System[]): Promise<void> {
    const rows = [...this.times.keys()]
    for (const system of systems) {
      const onTree = rows.filter(row => row.state !== 'new' && system.measures(row))
      if (onTree.length > 0) await this.#onTree(system, onTree)
    }
    for (const row of rows.filter(({ state }) => state === 'new'))
      for (const system of systems) if (system.measures(row)) await this.#onNewVolume(system, row)
  }

  /** The rows share the tree that untar creates: unpacking it is the slowest step by far. */
  async #onTree(system: System, rows: readonly Row[]): Promise<void> {
    const path = await system.recreate(this.#shape)
    dropCaches()
    if (rows.includes(this.#untar)) await this.#time(this.#untar, system, path)
    else this.#untar.work(path)
    await pause(system, SETTLE_MS)
    for (const row of rows.filter(other => other !== this.#untar)) {
      if (row.prepare !== undefined) {
        row.prepare(path)
        await pause(system, SETTLE_MS)
      }
      if (row.state === 'warm') row.work(path)
      else dropCaches()
      await this.#time(row, system, path)
    }
  }

  async #onNewVolume(system: System, row: Row): Promise<void> {
    let path = await system.recreate(
      row.volume === undefined ? this.#shape : volumeShape(row.volume),
    )
    if (row.prepare !== undefined) {
      row.prepare(path)
      path = await system.restart(dropCaches)
    }
    await this.#time(row, system, path)
  }

  async #time(row: Row, system: System, path: string): Promise<void> {
    await pause(system, EXPIRY_MS)
    const began = performance.now()
    row.work(path)
    const seconds = (performance.now() - began) / 1000
    const times = this.times.get(row) as Record<string, number[]>
    times[system.name] = [...(times[system.name] ?? []), seconds]
    say(`${row.name}  ${system.name}  ${seconds.toFixed(3)} s`)
  }
}

/** A local directory has no cache that expires. */
async function pause(system: System, ms: number): Promise<void> {
  if (system.name !== 'local') await setTimeout(ms)
}

/** Reloads the programs afterwards, so that their own loading is not timed. */
function dropCaches(): void {
  run('sync', [])
  writeFileSync('/proc/sys/vm/drop_caches', '3')
  for (const program of ['bash', 'grep', 'ls', 'tar', 'rm']) run(program, ['--version'])
}
