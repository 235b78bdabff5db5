/** Groups health problems under their causes. It imports no schema, so the console can use it. */

import type { HealthProblem, ProblemCause, UnavailableVolume } from './health.ts'

const NAMES_MAX = 10

export interface ProblemGroup {
  readonly cause: ProblemCause
  /** The worst of the cause and its consequences. */
  readonly severity: HealthProblem['severity']
  readonly consequences: readonly HealthProblem[]
  readonly unavailable: UnavailableVolume[]
}

/** Critical groups come first. A problem without a cause or consequences is a group of its own. */
export function groupByCause(problems: readonly HealthProblem[]): ProblemGroup[] {
  const members = new Map<string, [HealthProblem, ...HealthProblem[]]>()
  for (const problem of problems) {
    const { reason } = problem.cause ?? problem
    if (members.get(reason)?.push(problem) === undefined) members.set(reason, [problem])
  }
  const groups = [...members.values()].map((all): ProblemGroup => {
    const volumes = all.flatMap(({ unavailable = [] }) => unavailable)
    return {
      cause: all[0].cause ?? all[0],
      severity: all.some(({ severity }) => severity === 'critical') ? 'critical' : 'warning',
      consequences: all.filter(({ cause }) => cause !== undefined),
      unavailable: [...new Map(volumes.map(each => [each.volume, each])).values()],
    }
  })
  return groups.sort((a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'))
}

/** The remedy and its alternatives, one on each line. */
export function remedyLines({ remedy, alternatives = [] }: ProblemCause): string[] {
  return [`Remedy: ${remedy}`, ...alternatives.map(each => `${each.condition}: ${each.remedy}`)]
}

/** Undefined if all files are available. */
export function unavailableText(volumes: readonly UnavailableVolume[]): string | undefined {
  const parts = [true, false].flatMap(all => {
    const names = volumes.filter(each => each.all === all).map(({ volume }) => volume)
    return names.length === 0 ? [] : [`${all ? 'all' : 'some'} files of ${listOf(names)}`]
  })
  return parts.length === 0 ? undefined : `Unavailable: ${parts.join('; ')}.`
}

/** `a, b and c`. A long list ends with the number of the names that it omits. */
export function listOf(names: readonly string[]): string {
  const omitted = names.length - NAMES_MAX
  const words = omitted > 0 ? [...names.slice(0, NAMES_MAX), `${omitted} more`] : names
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`
}
