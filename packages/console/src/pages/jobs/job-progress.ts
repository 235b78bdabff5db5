/** A job's progress as a percentage and as text. */

import { type JobProgress, sizeText } from '@ashlar/contract'
import { count, formatDuration, percent } from '../../format.ts'

/** 100 only for a completed job. Undefined until the job has counted its files. */
export function percentDone(job: JobProgress): number | undefined {
  const { state, bytes, bytesLeft, files, filesLeft } = job
  if (state === 'completed') return 100
  if (bytesLeft === null || filesLeft === null) return undefined
  const done =
    bytes + bytesLeft > 0 ? percent(bytes, bytes + bytesLeft) : percent(files, files + filesLeft)
  return Math.min(99, Math.floor(done))
}

export function describeProgress(job: JobProgress): string {
  const { state, files, bytes, scanned, failures, skipped, seconds, secondsLeft } = job
  return [
    `${count(files, 'file')} moved (${sizeText(bytes)})`,
    `${count(scanned, 'file')} scanned in ${formatDuration(seconds)}`,
    failures > 0 && `${failures} failed`,
    skipped > 0 && `${skipped} skipped`,
    state === 'running' && secondsLeft !== null && `about ${formatDuration(secondsLeft)} left`,
  ]
    .filter(Boolean)
    .join(' · ')
}

export function describeRefill(
  job: Omit<JobProgress, 'scanned' | 'failures' | 'skipped' | 'problems'> & { stalled?: boolean },
): string {
  const { state, files, bytes, filesLeft, bytesLeft, seconds, secondsLeft } = job
  const done = `${count(files, 'file')} copied (${sizeText(bytes)}) in ${formatDuration(seconds)}`
  if (state !== 'running') return done
  return [
    done,
    filesLeft !== null && `${count(filesLeft, 'file')} to go (${sizeText(bytesLeft ?? 0)})`,
    job.stalled === true && 'nothing copied for a minute',
    secondsLeft === null ? 'time left unknown' : `about ${formatDuration(secondsLeft)} left`,
  ]
    .filter(Boolean)
    .join(' · ')
}

export function describeCheck(job: JobProgress): string {
  const { state, files, scanned, failures, seconds, secondsLeft } = job
  return [
    `${count(scanned, 'object')} checked in ${formatDuration(seconds)}`,
    count(files + failures, 'finding'),
    files > 0 && `${files} repaired`,
    state === 'running' && secondsLeft !== null && `about ${formatDuration(secondsLeft)} left`,
  ]
    .filter(Boolean)
    .join(' · ')
}

export function describeCopy({ files, bytes, scanned, skipped, seconds }: JobProgress): string {
  return [
    scanned > 0 && `${count(scanned, 'object')} checked`,
    `${count(files, 'file')} copied (${sizeText(bytes)}) in ${formatDuration(seconds)}`,
    skipped > 0 && `${skipped} omitted`,
  ]
    .filter(Boolean)
    .join(' · ')
}
