/** Builds the whole inventory from a definition and a survey. It does no I/O. */

import {
  groupByCause,
  type HealthProblem,
  type InventoryBrick,
  type InventoryPool,
  type InventoryServer,
  type InventoryVolume,
  POOL_PROBLEMS_MAX,
  type PoolView,
} from '@ashlar/contract'
import { type Definition, volumesOf } from '../../model/definition/definition.ts'
import { sumOf } from '../../model/volume/topology.ts'
import { POOL_ID } from '../../pool/sections.ts'
import { compareHosts, poolHealth, serverOutage } from './causes.ts'
import {
  asWarning,
  causedBy,
  faultProblems,
  healthOf,
  onServer,
  outdatedProblems,
  poolProblem,
  serverDown,
  serverInMaintenance,
} from './problems.ts'
import { withSharedSpaceCauses } from './space-problems.ts'
import { PROVISIONED, sizesOf } from './storage-records.ts'
import type { Survey, SurveyedServer } from './survey.ts'
import { volumeEntry } from './volume-entry.ts'

export interface Snapshot {
  readonly definition: Definition
  readonly survey: Survey
  readonly pool: Omit<InventoryPool, 'ageMs' | 'port'>
  /** Those of `pool.health`, without its limit. */
  readonly problems: readonly HealthProblem[]
  /** In the order of their names. */
  readonly servers: readonly InventoryServer[]
  readonly volumes: readonly InventoryVolume[]
  /** In the order of their volumes. */
  readonly bricks: readonly InventoryBrick[]
}

export function buildSnapshot(
  definition: Definition,
  survey: Survey,
  status: Pick<PoolView, 'quorum' | 'problems'>,
): Snapshot {
  const sizes = sizesOf(PROVISIONED.read(definition))
  const volumes = withSharedSpaceCauses(
    volumesOf(definition).map(each => volumeEntry(each, survey, sizes[each.id] ?? null)),
    survey,
  )
  const bricks = volumes.flatMap(({ sets }) => sets.flatMap(set => set.bricks))
  const started = new Set(volumes.filter(each => each.status === 'started').map(({ id }) => id))
  const outage = serverOutage(survey)
  const common = outage?.code === 'SERVERS_DOWN' ? outage : undefined
  const servers = [...survey.values()]
    .map(server => serverEntry(server, bricks, started, common))
    .sort((a, b) => compareHosts(a.hostname, b.hostname))
  const problems = [
    ...(common === undefined ? [] : [asWarning(common)]),
    ...status.problems.map(text => poolProblem(text, outage)),
    ...secureAccessProblems(survey),
    ...[...survey.values()].flatMap(server => ownProblems(server, common)).map(asWarning),
    ...volumes.flatMap(({ health }) => health.problems.filter(notCoveredByServerDown)),
  ]
  const pool = {
    id: POOL_ID.read(definition),
    quorum: status.quorum,
    capacity: sumOf(servers.map(server => server.capacity)),
    counts: {
      servers: servers.length,
      serversConnected: servers.filter(server => server.connected).length,
      volumes: volumes.length,
      volumesStarted: started.size,
      volumesHealthy: volumes.filter(volume => volume.health.state === 'ok').length,
      bricks: bricks.length,
      bricksOnline: bricks.filter(brick => brick.state === 'online').length,
      bricksStopped: bricks.filter(brick => !started.has(brick.volumeId)).length,
      problems: problems.length,
      causes: groupByCause(problems).length,
    },
    health: poolHealth(problems),
  }
  return { definition, survey, pool, problems, servers, volumes, bricks }
}

/** `started` has the ids of the started volumes. */
function serverEntry(
  server: SurveyedServer,
  all: readonly InventoryBrick[],
  started: ReadonlySet<string>,
  common: HealthProblem | undefined,
): InventoryServer {
  const { id, hostname, local, connected, maintenance, report } = server
  const bricks = all.filter(brick => brick.serverId === id)
  const ofBricks =
    connected && !maintenance ? bricks.flatMap(brick => brick.health.problems).map(asWarning) : []
  return {
    id,
    hostname,
    local,
    connected,
    maintenance,
    version: report?.version ?? null,
    capacity: sumOf(report?.filesystems ?? []),
    bricks: bricks.length,
    bricksOnline: bricks.filter(brick => brick.state === 'online').length,
    bricksStopped: bricks.filter(brick => !started.has(brick.volumeId)).length,
    health: healthOf([...ownProblems(server, common), ...ofBricks].slice(0, POOL_PROBLEMS_MAX)),
  }
}

/** `common` is the problem of several servers that are down. */
function ownProblems(server: SurveyedServer, common: HealthProblem | undefined): HealthProblem[] {
  const { id, hostname, connected, maintenance, current, report } = server
  if (maintenance) return [serverInMaintenance(id, hostname)]
  if (!connected) return [causedBy(common, serverDown(server))]
  if (!current || report === undefined) return []
  return [
    ...report.faults.flatMap(fault => faultProblems(id, hostname, fault)),
    ...(report.problems ?? []).filter(({ volume }) => volume === undefined),
    ...outdatedProblems(id, hostname, report.outdated),
  ]
}

/** A client reaches only the servers whose `secure-access` equals its own. */
function secureAccessProblems(survey: Survey): HealthProblem[] {
  const [on = [], off = []] = [true, false].map(value =>
    [...survey.values()]
      .filter(({ current, report }) => current && report?.secureAccess === value)
      .map(({ hostname }) => hostname),
  )
  if (on.length === 0 || off.length === 0) return []
  const reason = `secure-access is in effect on ${on.join(', ')}, but not on ${off.join(', ')}. A client reaches the bricks of only one of these groups.`
  const subject = 'secure-access'
  const steps = ['touch /var/lib/glusterd/secure-access', 'systemctl restart glusterd']
  const remedy = off.map(host => steps.map(step => onServer(host, step)).join(' && ')).join('; ')
  return [{ code: 'POOL_NEEDS_ATTENTION', severity: 'warning', reason, remedy, subject }]
}

/** One server that is down must not fill the pool's list with its bricks. */
function notCoveredByServerDown({ code, severity }: HealthProblem): boolean {
  return (code !== 'BRICK_UNREACHABLE' && code !== 'SERVER_MAINTENANCE') || severity === 'critical'
}
