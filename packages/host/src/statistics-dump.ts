/**
 * Writes a graph's statistics to a file every `diagnostics.stats-dump-interval`, with the file name
 * and keys that collectors know from GlusterFS (xlators/debug/io-stats/src/io-stats.c).
 */

import { mkdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Env, FOP_NAMES, type Graph, type Timer } from '@ashlar/core'
import { controlOf } from './controls.ts'
import { glusterName, type PeriodReport } from '@ashlar/xlators'
import { WORK_DIRECTORY } from './process-environment.ts'

/** Block sizes are reported as powers of two, up to 1 GiB. */
const BLOCK_SIZES = Array.from({ length: 31 }, (_, power) => 2 ** power)

type Program = 'glusterfs' | 'glusterfsd'

export class StatisticsDump {
  readonly #env: Env
  readonly #program: Program
  readonly #directory: string
  #timer: Timer | undefined
  #writing = false
  #failing = false

  constructor(env: Env, program: Program, workDirectory = process.env['ASHLAR_WORKDIR']) {
    this.#env = env
    this.#program = program
    this.#directory = join(workDirectory ?? WORK_DIRECTORY, 'stats')
  }

  /** Call whenever the graph or its options have changed, and with undefined when it stops. */
  follow(graph: Graph | undefined): void {
    this.#timer?.cancel()
    const control = controlOf(graph, 'debug/io-stats')
    const node = graph?.volfile.nodes.findLast(({ type }) => type === 'debug/io-stats')
    const seconds = Number(node?.options.get('ios-dump-interval'))
    if (control === undefined || node === undefined || !(seconds > 0)) return
    // The translator is named after the brick's path or the volume.
    const id = node.name.replaceAll('/', '_')
    const prefix = `${this.#program === 'glusterfsd' ? 'gluster.brick' : 'gluster'}.${id}`
    this.#timer = this.#env.clock.after(seconds * 1000, () => {
      this.follow(graph)
      if (this.#writing) return
      const { cumulative, interval } = control.profile({ advance: true })
      const text = dumpOf(`${prefix}.aggr`, totals(cumulative))
      void this.#write(id, text + dumpOf(`${prefix}.inter`, rates(interval)))
    })
  }

  async #write(id: string, text: string): Promise<void> {
    const file = join(this.#directory, `${this.#program}_${id}.dump`)
    // Several mounts of a volume share the file.
    const temporary = `${file}.${process.pid}`
    this.#writing = true
    try {
      await mkdir(this.#directory, { recursive: true })
      await writeFile(temporary, text)
      await rename(temporary, file)
      this.#failing = false
    } catch (error) {
      const reason = (error as Error).message
      if (!this.#failing) this.#env.log.error('cannot dump the statistics', { file, reason })
      this.#failing = true
    } finally {
      this.#writing = false
    }
  }
}

type Values = [key: string, value: number][]

function dumpOf(prefix: string, values: Values): string {
  const lines = values.map(
    ([key, value]) => `${JSON.stringify(`${prefix}.${key}`)}: ${Math.round(value * 100) / 100}`,
  )
  return `{\n${lines.join(',\n')}\n}\n`
}

function totals(report: PeriodReport): Values {
  return [
    ...blocks(report),
    ...fops(report, 'count', 1),
    ['uptime', report.seconds],
    ['bytes_read', report.bytesRead],
    ['bytes_written', report.bytesWritten],
  ]
}

function rates(report: PeriodReport): Values {
  const seconds = Math.max(report.seconds, 1)
  return [
    ...blocks(report).map(([key, count]): Values[0] => [`${key}_per_sec`, count / seconds]),
    ...fops(report, 'per_sec', seconds),
    ['sample_interval_sec', report.seconds],
    ['bytes_read_per_sec', report.bytesRead / seconds],
    ['bytes_written_per_sec', report.bytesWritten / seconds],
  ]
}

function blocks(report: PeriodReport): Values {
  return BLOCK_SIZES.flatMap((size): Values => {
    const { reads = 0, writes = 0 } = report.blocks.find(each => each.size === size) ?? {}
    const label =
      size >= 2 ** 20 ? `${size / 2 ** 20}mb` : size >= 1024 ? `${size / 1024}kb` : `${size}b`
    return [
      [`read_${label}`, reads],
      [`write_${label}`, writes],
    ]
  })
}

function fops(report: PeriodReport, callsKey: string, divisor: number): Values {
  return FOP_NAMES.map(glusterName).flatMap((name): Values => {
    const found = report.fops.find(each => each.name === name)
    const { calls = 0, averageNs = 0, minNs = 0, maxNs = 0 } = found ?? {}
    const key = `fop.${name.toLowerCase()}`
    return [
      [`${key}.${callsKey}`, calls / divisor],
      [`${key}.latency_ave_usec`, averageNs / 1000],
      [`${key}.latency_min_usec`, minNs / 1000],
      [`${key}.latency_max_usec`, maxNs / 1000],
    ]
  })
}
