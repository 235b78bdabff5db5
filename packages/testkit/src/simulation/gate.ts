/**
 * The seeds that CI runs. They are always the same, so a change alters a seed's history only if it alters
 * the behaviour of code that this seed executes. No seed leaves the range because it fails.
 */

import type { Job } from './runner/job.ts'
import type { ExpectedFailure } from './runner/report.ts'

const seeds = (count: number, shape?: Job['shape']): Job[] =>
  Array.from({ length: count }, (_, n) => ({ seed: 1 + n, shape }))

/** Seed 147 crosses the limit `undoFileRecords`, and seed 226 `failedOpens`. In seed 3360953, two readers race an append. */
export const GATE: readonly Job[] = [
  ...seeds(96),
  { seed: 147, shape: undefined },
  { seed: 226, shape: undefined },
  { seed: 3_360_953, shape: undefined },
  ...seeds(4, 'geo-replication'),
]

/**
 * The seeds of the gate that fail for an open fault. The gate also fails if one of them passes, or fails
 * in another way. A change can move a history away from its fault, so each fault needs a strict test in
 * known-issues.long.test.ts too.
 */
export const EXPECTED_FAILURES: readonly ExpectedFailure[] = []
