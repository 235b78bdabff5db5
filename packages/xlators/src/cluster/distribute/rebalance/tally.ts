/** The counts of a job, for one directory or for all that are finished. */

import type { Tally } from './job.ts'

/** Problems that the status lists. The log has all of them. */
const PROBLEMS_MAX = 1000
/** A file costs about as much time as this many bytes of data. */
export const FILE_COST_BYTES = 1024 * 1024

export function emptyTally(): Tally {
  return {
    scanned: 0,
    failures: 0,
    skipped: 0,
    filesFound: 0,
    bytesFound: 0,
    bytesPassed: 0,
    problems: [],
  }
}

export function addProblem(tally: Tally, problem: Tally['problems'][number]): void {
  tally[problem.outcome === 'failed' ? 'failures' : 'skipped'] += 1
  if (tally.problems.length < PROBLEMS_MAX) tally.problems.push(problem)
}

export function sumTallies(one: Tally, other: Tally): Tally {
  const problems =
    other.problems.length === 0
      ? one.problems
      : [...one.problems, ...other.problems].slice(0, PROBLEMS_MAX)
  return {
    scanned: one.scanned + other.scanned,
    failures: one.failures + other.failures,
    skipped: one.skipped + other.skipped,
    filesFound: one.filesFound + other.filesFound,
    bytesFound: one.bytesFound + other.bytesFound,
    bytesPassed: one.bytesPassed + other.bytesPassed,
    problems,
  }
}
