/** The problems for the page of servers. */

import type { HealthProblem } from '@ashlar/contract'

/** Adds the pool's view of the same causes, which has the unavailable files, and its own problems. */
export function serverProblems(
  own: readonly HealthProblem[],
  pool: readonly HealthProblem[],
): HealthProblem[] {
  const causes = new Set(own.map(causeOf))
  const related = pool.filter(each => each.volume === undefined || causes.has(causeOf(each)))
  // The pool's list is truncated, so it can lack a server's problem.
  const listed = new Set(related.map(({ reason }) => reason))
  return [...related, ...own.filter(({ reason }) => !listed.has(reason))]
}

function causeOf(problem: HealthProblem): string {
  return (problem.cause ?? problem).reason
}
