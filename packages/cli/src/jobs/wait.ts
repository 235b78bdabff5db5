/** `--wait`: follows a job to its end, with a progress bar on a terminal. */

import { setTimeout as delay } from 'node:timers/promises'
import type { JobView, PoolJob } from '@ashlar/contract'
import { ConnectionError } from '../api-client.ts'
import type { CommandInput } from '../command.ts'
import { humanSize } from '../sizes.ts'
import { clock } from './text.ts'

const POLL_MS = 250
/** The job goes on while glusterd restarts; this many polls may fail in a row. */
const FAILED_POLLS_MAX = 240
const BAR_WIDTH = 30
const CLEAR_LINE = '\r\x1b[K'

type JobOf<K> = Omit<JobView, 'kind'> & { kind: K }

/** Returns the job as it has ended. Without `--wait`, returns it as it is. */
export async function waitIfAsked<K extends PoolJob['kind']>(
  input: CommandInput,
  started: JobOf<K>,
): Promise<JobOf<K>> {
  if (input.options.wait !== true) return started
  const { terminal, options, api } = input
  const draws = terminal.interactive === true && options.format === 'text'
  let job = started
  for (let failedPolls = 0; job.state === 'running';) {
    if (draws) terminal.print(`${CLEAR_LINE}${progressLine(job)}`)
    await delay(POLL_MS)
    try {
      job = { ...(await api.call('getJob', { id: job.id })), kind: job.kind }
      failedPolls = 0
    } catch (error) {
      if (!(error instanceof ConnectionError) || ++failedPolls > FAILED_POLLS_MAX) throw error
    }
  }
  if (draws) terminal.print(CLEAR_LINE)
  return job
}

/** With `--wait`, 1 unless the job has done all that it had to. */
export function exitStatusOf({ options }: CommandInput, job: JobView): number {
  if (options.wait !== true) return 0
  const left = job.failures + (job.kind === 'rebalance' ? 0 : job.skipped)
  return job.state === 'completed' && left === 0 ? 0 : 1
}

export function progressLine(job: JobOf<PoolJob['kind']>): string {
  const { bytes, bytesLeft, files, filesLeft, secondsLeft } = job
  if (job.kind === 'pool-restart') return `${files} restarted. ${job.reason ?? ''}`
  if (job.kind === 'failback')
    return `${humanSize(bytes)} sent, ${job.failures} failing. ${job.reason ?? ''}`
  if (job.kind === 'check') {
    const left = secondsLeft === null ? '' : `, ${clock(secondsLeft)} left`
    return `${job.scanned} objects checked${left}. ${job.reason ?? ''}`
  }
  if (job.reason !== undefined) return job.reason
  if (bytesLeft === null || filesLeft === null) return `scanning, ${clock(job.seconds)}`
  const done =
    bytes + bytesLeft > 0 ? bytes / (bytes + bytesLeft) : files / (files + filesLeft || 1)
  const bar = '#'.repeat(Math.round(done * BAR_WIDTH)).padEnd(BAR_WIDTH, '.')
  const left = secondsLeft === null ? '' : `, ${clock(secondsLeft)} left`
  const amount = `${humanSize(bytes)} of ${humanSize(bytes + bytesLeft)}`
  return `[${bar}] ${Math.floor(done * 100)}% ${amount}${left}`
}
