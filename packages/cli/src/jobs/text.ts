/**
 * Jobs as text. Standard output has GlusterFS's tables, which scripts parse by position. What
 * Ashlar reports in addition goes to standard error.
 */

import type { JobKindName, JobState, JobView, ServerJobProgress } from '@ashlar/contract'
import { humanSize } from '../sizes.ts'

const STATE_WORDS = ['not started', 'in progress', 'stopped', 'completed', 'failed'] as const
const STATE_CODES: Readonly<Record<JobState, number>> = {
  running: 1,
  stopped: 2,
  completed: 3,
  failed: 4,
}
/** The states of a fix-layout follow those of a rebalance. */
const FIX_LAYOUT_OFFSET = 4

export const TASK_NAMES: Readonly<Record<JobKindName, string>> = {
  rebalance: 'Rebalance',
  'fix-layout': 'Rebalance',
  'remove-brick': 'Remove brick',
  'replace-brick': 'Replace brick',
  'pool-restart': 'Pool restart',
  check: 'Check',
}

/** GlusterFS's number and words for a state. */
export function statusOf(kind: JobKindName, state: JobState): { code: number; words: string } {
  const code = STATE_CODES[state]
  const words = STATE_WORDS[code] as string
  if (kind !== 'fix-layout') return { code, words }
  return { code: code + FIX_LAYOUT_OFFSET, words: `fix-layout ${words}` }
}

/** For remove-brick a skipped file is a failure: it would be lost with the brick. */
export function failuresAndSkips(
  kind: JobKindName,
  { failures, skipped }: Pick<JobView, 'failures' | 'skipped'>,
): [failures: number, skipped: number] {
  return kind === 'remove-brick' ? [failures + skipped, 0] : [failures, skipped]
}

export function statusTable(job: JobView): string[] {
  if (job.kind === 'fix-layout') return fixLayoutTable(job)
  const widths = [40, 16, 13, 13, 13, 13, 20]
  const titles = ['Node', 'Rebalanced-files', 'size', 'scanned', 'failures', 'skipped', 'status']
  const rules = [9, 11, 11, 11, 11, 11, 12, 14].map(length => '-'.repeat(length))
  const row = (server: ServerJobProgress): string => {
    const { host, files, bytes, scanned, state, seconds } = server
    const cells = [host, files, humanSize(bytes), scanned, ...failuresAndSkips(job.kind, server)]
    return columns([...cells, statusOf(job.kind, state).words, clock(seconds)], [...widths, 14])
  }
  return [
    columns([...titles, 'run time in h:m:s'], [...widths, 18]),
    columns(rules, [...widths, 18]),
    ...job.servers.map(row),
    ...estimate(job),
  ]
}

/** The data done and to do, the reason for a wait or a failure, and the files that did not move. */
export function detailLines(job: JobView): string[] {
  const lines: string[] = []
  if (job.state !== 'completed' && job.bytesLeft !== null && job.kind !== 'fix-layout') {
    const left = `${job.filesLeft} files, ${humanSize(job.bytesLeft)}`
    lines.push(`Moved: ${job.files} files, ${humanSize(job.bytes)}. To do: ${left}.`)
  }
  if (job.reason !== undefined) lines.push(job.reason)
  for (const { outcome, path, reason } of job.problems) {
    lines.push(`${outcome}: ${JSON.stringify(path)}: ${reason}`)
  }
  const unlisted = job.failures + job.skipped - job.problems.length
  if (unlisted > 0) lines.push(`${unlisted} more are in the log ${job.volume}-rebalance.log.`)
  return lines
}

/** The command that a brick move waits for. `rebalance-brick` and `rebalance` cannot finish one. */
export function nextMoveStep({ volume, bricks, replacement, state }: JobView): string {
  const command = `gluster volume replace-brick ${volume} ${bricks[0]} ${replacement}`
  if (state === 'completed')
    return `The copy is complete. To switch to the new brick: ${command} commit`
  if (state === 'running')
    return `When the copy is complete, switch to the new brick: ${command} commit`
  return `To resume the move: ${command} start. To cancel it, use abort instead of start.`
}

/** The block of `volume status` for one job. */
export function taskBlock(job: JobView): string[] {
  const row = (name: string, value: string): string => `${name.padEnd(20)} : ${value.padEnd(20)}`
  const bricks = job.kind === 'remove-brick' ? ['Removed bricks:', ...job.bricks] : []
  return [
    row('Task', TASK_NAMES[job.kind]),
    row('ID', job.id),
    ...bricks.map(line => line.padEnd(20)),
    row('Status', statusOf(job.kind, job.state).words),
  ]
}

/** `H:MM:SS`. */
export function clock(seconds: number): string {
  const whole = Math.floor(seconds)
  const two = (value: number): string => String(value).padStart(2, '0')
  return `${Math.floor(whole / 3600)}:${two(Math.floor(whole / 60) % 60)}:${two(whole % 60)}`
}

function fixLayoutTable({ kind, servers }: JobView): string[] {
  const rules = [9, 11, 12].map(length => '-'.repeat(length))
  return [
    columns(['Node', 'status', 'run time in h:m:s'], [35, 41, 27]),
    columns(rules, [35, 41, 27]),
    ...servers.map(({ host, state, seconds }) =>
      columns([host, statusOf(kind, state).words, clock(seconds)], [35, 50, 14]),
    ),
  ]
}

function estimate({ state, secondsLeft }: JobView): string[] {
  if (state !== 'running') return []
  if (secondsLeft === null) return ['Rebalance estimated time unavailable. Please try again later.']
  return [`Estimated time left for rebalance to complete : ${clock(secondsLeft).padStart(14)}`]
}

function columns(cells: readonly (string | number)[], widths: readonly number[]): string {
  return cells.map((cell, n) => String(cell).padStart(widths[n] ?? 0)).join(' ')
}
