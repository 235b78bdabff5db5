/**
 * Everyday work on Ashlar, GlusterFS and a local directory, in turn and without a warm-up. The warm
 * rows are also measured on a GlusterFS that is tuned for caching.
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { ArgumentError, countOf, namesOf } from '../arguments.ts'
import { run } from '../command.ts'
import { columns, keepResults, median, say } from '../report.ts'
import {
  startAll,
  type Target,
  type VolumeShape,
  type VolumeTarget,
  volumeShape,
} from '../target.ts'
import { ashlar, PORT } from '../targets/ashlar.ts'
import { glusterfs } from '../targets/glusterfs.ts'
import { local } from '../targets/local.ts'
import { fill, prepareScratch, type Row, ROWS } from './rows.ts'

const OPTIONS = {
  rounds: { type: 'string', default: '3' },
  targets: { type: 'string', default: 'local,glusterfs,ashlar' },
  rows: { type: 'string' },
  volume: { type: 'string', default: 'replica 3' },
  directory: { type: 'string' },
} as const

/** Longer than the caches of one second. */
const EXPIRY_MS = 2000
/** Longer than the time after a change for which Ashlar caches briefly. */
const SETTLE_MS = 3500
const TUNED = 'glusterfs, tuned'
const TUNED_FLAGS = ['attribute', 'entry', 'negative'].map(kind => `--${kind}-timeout=600`)

/** Seconds of each round, by row and target. */
type Times = Map<Row, Record<string, number[]>>

export async function everyday(words: readonly string[]): Promise<void> {
  const { values: flags } = parseArgs({ args: [...words], options: OPTIONS })
  const rounds = countOf(flags, 'rounds')
  const wanted = namesOf(flags, 'targets', ['local', 'glusterfs', 'ashlar'])
  const shape = volumeShape(flags.volume)
  const rows = rowsOf(flags.rows)
  const directory = mkdtempSync(join(flags.directory ?? tmpdir(), 'ashlar-bench-'))
  const bench = new Bench(join(directory, 'scratch'), rows, rounds)
  const volumes = [glusterfs(directory, shape), ashlar(directory, PORT, shape)]
  const all: Target[] = [local(directory), ...volumes]
  const started = await startAll(all.filter(target => wanted.has(target.name)))
  try {
    const running = volumes.filter(target => started.has(target))
    await bench.onTree(started)
    for (const target of running) if (target.name === 'glusterfs') await bench.tuned(target)
    await bench.onNewVolumes(running, shape)
  } finally {
    for (const target of started.keys()) await target.stop()
    rmSync(directory, { recursive: true, force: true })
  }
  say(`\n${table(bench.times)}\n`)
  keepResults({
    flags,
    results: [...bench.times].map(([{ name }, seconds]) => ({ name, seconds })),
  })
}

class Bench {
  readonly times: Times
  readonly #scratch: string
  readonly #rounds: number
  #volumes = 0

  constructor(scratch: string, rows: readonly Row[], rounds: number) {
    this.times = new Map(rows.map(row => [row, {}]))
    this.#scratch = scratch
    this.#rounds = rounds
    prepareScratch(scratch)
  }

  async onTree(started: ReadonlyMap<Target, string>): Promise<void> {
    const rows = this.#rows('warm', 'cold')
    if (rows.length === 0) return
    for (const path of started.values()) fill(path, this.#scratch)
    await setTimeout(SETTLE_MS)
    for (let round = 0; round < this.#rounds; round++)
      for (const row of rows)
        for (const [{ name }, path] of started) await this.#measure(row, name, path)
  }

  async tuned(target: VolumeTarget): Promise<void> {
    const rows = this.#rows('warm')
    if (rows.length === 0) return
    target.unmount()
    for (const group of ['metadata-cache', 'nl-cache'])
      target.gluster('volume', 'set', target.volume, 'group', group)
    const path = await target.mount(TUNED_FLAGS)
    for (let round = 0; round < this.#rounds; round++) {
      dropCaches()
      for (const row of rows) await this.#measure(row, TUNED, path)
    }
  }

  async onNewVolumes(targets: readonly VolumeTarget[], shape: VolumeShape): Promise<void> {
    for (let round = 0; round < this.#rounds; round++)
      for (const row of this.#rows('new'))
        for (const target of targets) {
          const { bricks } = row
          let path = await this.#recreate(
            target,
            bricks === undefined ? shape : { words: [], bricks },
          )
          if (row.prepare !== undefined) {
            row.prepare(path, this.#scratch)
            stop(target)
            dropCaches()
            path = await start(target)
          }
          await this.#time(row, target.name, path)
        }
  }

  #rows(...states: readonly Row['state'][]): Row[] {
    return [...this.times.keys()].filter(row => states.includes(row.state))
  }

  async #measure(row: Row, target: string, path: string): Promise<void> {
    row.prepare?.(path, this.#scratch)
    if (row.state === 'warm') row.work(path, this.#scratch)
    else dropCaches()
    await this.#time(row, target, path)
  }

  async #time(row: Row, target: string, path: string): Promise<void> {
    await setTimeout(EXPIRY_MS)
    const began = performance.now()
    row.work(path, this.#scratch)
    const seconds = (performance.now() - began) / 1000
    const times = this.times.get(row) as Record<string, number[]>
    times[target] = [...(times[target] ?? []), seconds]
    say(`${row.name}  ${target}  ${seconds.toFixed(3)} s`)
  }

  /** Replaces the target's volume by an empty one. */
  async #recreate(target: VolumeTarget, shape: VolumeShape): Promise<string> {
    const { volume } = target
    const host = /^Brick1: (.*?):/m.exec(target.gluster('volume', 'info', volume))?.[1]
    stop(target)
    target.gluster('volume', 'delete', volume)
    const parent = `${target.brickPath(0)}-new`
    rmSync(parent, { recursive: true, force: true })
    mkdirSync(parent)
    this.#volumes += 1
    const bricks = Array.from(
      { length: shape.bricks },
      (_, i) => `${host}:${parent}/${this.#volumes}-${i}`,
    )
    target.gluster('volume', 'create', volume, ...shape.words, ...bricks, 'force')
    run('sync', [])
    return await start(target)
  }
}

function stop(target: VolumeTarget): void {
  target.unmount()
  target.gluster('volume', 'stop', target.volume)
}

function start(target: VolumeTarget): Promise<string> {
  target.gluster('volume', 'start', target.volume)
  return target.mount()
}

/** Reloads the programs afterwards, so that their own loading is not timed. */
function dropCaches(): void {
  run('sync', [])
  writeFileSync('/proc/sys/vm/drop_caches', '3')
  for (const program of ['bash', 'ls', 'tar', 'rm']) run(program, ['--version'])
}

function rowsOf(beginnings: string | undefined): readonly Row[] {
  const words = beginnings?.split(',') ?? ['']
  const wrong = words.find(word => !ROWS.some(row => row.name.startsWith(word)))
  if (wrong !== undefined) throw new ArgumentError(`no row begins with '${wrong}'`)
  return ROWS.filter(row => words.some(word => row.name.startsWith(word)))
}

function table(times: Times): string {
  const targets = ['local', 'glusterfs', TUNED, 'ashlar']
  const lines = [...times].map(([row, seconds]) => {
    const medians = targets.map(name =>
      seconds[name] === undefined ? undefined : median(seconds[name]),
    )
    const [, theirs, , ours] = medians
    const ratio =
      theirs === undefined || ours === undefined ? '-' : `${(theirs / ours).toFixed(2)}×`
    return [row.name, ...medians.map(value => value?.toFixed(3) ?? '-'), ratio]
  })
  return columns([['seconds', ...targets, 'speed'], ...lines])
}
