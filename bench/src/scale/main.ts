/** `npm run bench:scale`: the jobs whose work grows with the files, at two sizes. Needs root and xfsprogs. */

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { Cluster } from '@ashlar/testkit'
import { ArgumentError, countOf, isUsageError, rowsOf } from '../arguments.ts'
import { FILES_PER_DIRECTORY, LARGE_SHARE } from './fill.ts'
import { ImageStore } from './images.ts'
import { JOBS } from './jobs.ts'
import { measure } from './measure.ts'
import { FilledVolume } from './volume.ts'

const FILES_STEP = FILES_PER_DIRECTORY * LARGE_SHARE
const COLUMNS = [
  'Job',
  'Files',
  'Time, s',
  'Files/s',
  'CPU, s',
  'MiB: halfway',
  'peak',
  'Longest wait, ms',
  'Note',
]

function row(cells: readonly unknown[]): void {
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
}

async function runJob(
  store: ImageStore,
  job: (typeof JOBS)[number],
  size: number,
  secondsMax: number,
): Promise<void> {
  await using cluster = await Cluster.start()
  await using volume = new FilledVolume(cluster, store, job.type, size)
  await volume.start()
  const run = await job.prepare(volume)
  const { result, ...used } = await measure(volume, () =>
    run(AbortSignal.timeout(secondsMax * 1000)),
  )
  const { seconds, finished, files, note = '' } = result
  row([
    job.name,
    size,
    `${seconds.toFixed(1)}${finished ? '' : ' (sample)'}`,
    files === undefined ? '' : Math.round(files / seconds),
    used.processorSeconds.toFixed(1),
    used.halfwayPeak.mebibytes,
    `${used.peak.mebibytes} (${used.peak.program})`,
    Math.round(used.longestWaitMs),
    note,
  ])
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      images: { type: 'string' },
      files: { type: 'string', default: '100000,1000000' },
      jobs: { type: 'string' },
      seconds: { type: 'string', default: '60' },
    },
  })
  const jobs = rowsOf(values.jobs, JOBS)
  const seconds = countOf(values, 'seconds')
  const sizes = values.files.split(',').map(files => countOf({ files }, 'files'))
  if (sizes.some(size => size === 0 || size % FILES_STEP !== 0))
    throw new ArgumentError(`--files takes multiples of ${FILES_STEP}`)
  if (values.images === undefined)
    throw new ArgumentError('--images must name a directory for the disk images')
  await using store = new ImageStore(resolve(values.images))
  for (const size of sizes) await store.prepare(size)
  row(COLUMNS)
  row(COLUMNS.map(() => '---'))
  for (const job of jobs) for (const size of sizes) await runJob(store, job, size, seconds)
}

try {
  await main()
} catch (error) {
  if (!isUsageError(error)) throw error
  process.stderr.write(`${error.message}\n`)
  process.exitCode = 2
}
