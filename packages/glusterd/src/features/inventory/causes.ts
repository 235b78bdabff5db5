/** The root causes of the pool's problems, and the list of problems that leads with them. */

import { groupByCause, type Health, type HealthProblem, POOL_PROBLEMS_MAX } from '@ashlar/contract'
import { healthOf, serverDown, serversDown } from './problems.ts'
import type { Survey } from './survey.ts'

/** One problem for all servers that are down outside of maintenance; undefined if none is. */
export function serverOutage(survey: Survey): HealthProblem | undefined {
  const down = [...survey.values()].filter(each => !each.connected && !each.maintenance)
  if (down.length > 1) return serversDown(down.sort((a, b) => compareHosts(a.hostname, b.hostname)))
  return down.map(serverDown)[0]
}

export function compareHosts(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true })
}

/**
 * A cause takes the severity and the unavailable volumes of its consequences. The limit of the list
 * cuts consequences first, so that they cannot hide a cause or a server that is down.
 */
export function poolHealth(problems: readonly HealthProblem[]): Health {
  const groups = new Map(groupByCause(problems).map(group => [group.cause.reason, group]))
  const leads = ({ cause, code }: HealthProblem): boolean =>
    cause === undefined || code === 'SERVER_DOWN'
  const causes = problems.filter(leads).map((problem): HealthProblem => {
    const { severity, unavailable = [] } = groups.get((problem.cause ?? problem).reason) ?? {}
    const names = problem.cause === undefined && unavailable.length > 0
    return { ...problem, severity: severity ?? problem.severity, ...(names && { unavailable }) }
  })
  const ranked = [causes, problems.filter(each => !leads(each))].flatMap(
    part => healthOf(part).problems,
  )
  return healthOf(ranked.slice(0, POOL_PROBLEMS_MAX))
}
