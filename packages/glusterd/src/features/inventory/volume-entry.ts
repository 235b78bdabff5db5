/** Builds a volume's entry of the inventory, with its sets and bricks, from a survey. */

import type {
  HealthProblem,
  InventoryBrick,
  InventorySet,
  InventoryVolume,
  ProblemCode,
} from '@ashlar/contract'
import { hasQuota, rootLimitOf } from '../../model/changes/quota.ts'
import { retentionOf } from '../../model/support/retention.ts'
import { inSets, isAvailable, partnerOf, scaled, typeOf } from '../../model/volume/topology.ts'
import {
  type Brick,
  brickName,
  distributeCount,
  isArbiter,
  setWidth,
  stripeWidth,
  translatorPrefix,
  type Volume,
} from '../../model/volume/volume.ts'
import { usesServerQuorum } from '../../pool/server-quorum.ts'
import { brickId } from './brick-id.ts'
import { usableSpace } from './capacity.ts'
import { serverOutage } from './causes.ts'
import type { ServerReport } from './procedures.ts'
import { isSpaceProblem, spaceProblems, withSpaceCause } from './space-problems.ts'
import { filesystemAt, type Survey } from './survey.ts'
import * as problem from './problems.ts'
import { withProgress } from './heal-progress.ts'

const OUTAGES: ReadonlySet<ProblemCode> = new Set([
  'BRICK_AWAITS_PARTNER',
  'BRICK_DOWN',
  'BRICK_UNREACHABLE',
  'PROCESS_HUNG',
  'SERVER_MAINTENANCE',
])

/** A brick tries to connect to its partner at least every 3 s. */
const PARTNER_CONNECT_MS_MAX = 10_000

export function volumeEntry(
  volume: Volume,
  survey: Survey,
  sizeBytes: number | null,
): InventoryVolume {
  const filesystems = volume.bricks.map(({ peer, path }) => filesystemAt(survey, peer, path))
  const space = usableSpace(volume, filesystems)
  const bricks = volume.bricks.map((brick, index) => brickEntry(volume, brick, index, survey))
  const sets = inSets(bricks, setWidth(volume)).map(
    (members, index): InventorySet => ({
      name: setName(volume, index),
      subvolume: Math.floor(index / stripeWidth(volume)),
      available: isAvailable(
        volume,
        members.map(({ state }) => state === 'online'),
      ),
      capacity: space.sets[index] ?? null,
      bricks: members,
    }),
  )
  // The bricks of a set list the same entries.
  const pendingHeals = sum(
    sets.map(set => Math.max(...set.bricks.map(brick => brick.pendingHeals ?? 0))),
  )
  const splitBrains = sum(sets.map(set => Math.max(...set.bricks.map(splitBrainsOf(survey)))))
  const split = splitBrains > 0 ? problem.splitBrain(volume, splitBrains) : undefined
  const retention = retentionOf(volume)
  const quota = quotaOf(volume, survey)
  const ofSpace = sets.flatMap(set =>
    spaceProblems(volume, set.bricks, survey).map(each => ({ ...each, subject: set.name })),
  )
  // A heal cannot help if every entry is in split-brain.
  const obstacle = healObstacle(sets, ofSpace) ?? (pendingHeals === splitBrains ? split : undefined)
  return {
    id: volume.id,
    name: volume.name,
    type: typeOf(volume),
    status: volume.status,
    distributeCount: distributeCount(volume),
    stripeCount: stripeWidth(volume),
    replicaCount: volume.replicaCount,
    arbiterCount: volume.arbiterCount,
    disperseCount: volume.disperseCount,
    redundancyCount: volume.redundancyCount,
    capacity: space.volume,
    sizeBytes,
    ...(quota === undefined ? {} : { quota }),
    ...(retention === undefined ? {} : { retention }),
    pendingHeals,
    splitBrains,
    sets,
    health: problem.healthOf([
      ...problem.unsupported(volume),
      ...sets.flatMap(set => setProblems(volume, set, sets)),
      ...ofSpace,
      ...volfileProblems(volume, survey),
      ...featureProblems(volume, survey).map(each => withSpaceCause(each, ofSpace)),
      ...(split === undefined ? [] : [split]),
      // A brick in maintenance is expected to fall behind.
      ...(pendingHeals > 0 &&
      !bricks.some(({ state }) => state === 'stopped' && volume.status === 'started')
        ? [withProgress(problem.healPending(volume, pendingHeals, obstacle), sets)]
        : []),
    ]),
  }
}

/** Only the bricks know the value of a limit that GlusterFS has set. */
function quotaOf(volume: Volume, survey: Survey): InventoryVolume['quota'] {
  if (!hasQuota(volume)) return undefined
  const figures = [...survey.values()]
    .flatMap(({ current, report }) => (current ? report?.figures : undefined) ?? [])
    .filter(({ labels }) => labels['volume'] === volume.name && labels['path'] === '/')
  const figure = (kind: string): number | undefined =>
    figures.find(({ name }) => name === `ashlar_quota_${kind}_bytes`)?.value
  const limitBytes = rootLimitOf(volume)?.hard ?? figure('hard_limit')
  return limitBytes === undefined ? undefined : { limitBytes, usedBytes: figure('used') ?? null }
}

function brickEntry(volume: Volume, brick: Brick, index: number, survey: Survey): InventoryBrick {
  const server = survey.get(brick.peer)
  const report = server?.current === true ? server.report : undefined
  const process = volume.status === 'started' ? report?.bricks[brick.path] : undefined
  const filesystem = filesystemAt(survey, brick.peer, brick.path)
  const capacity = filesystem === undefined ? null : scaled(filesystem, 1)
  const place = {
    id: brickId(volume, brick),
    name: brickName(brick),
    path: brick.path,
    serverId: brick.peer,
  }
  const problems = spaceProblems(volume, [{ ...place, capacity }], survey)
  let state: InventoryBrick['state'] = 'online'
  if (volume.status !== 'started') state = 'stopped'
  else if (server?.maintenance === true && process?.online !== true) {
    state = 'stopped'
    const cause = problem.serverInMaintenance(server.id, server.hostname)
    problems.unshift({ ...cause, volume: volume.name, brickId: brickId(volume, brick) })
  } else if (process === undefined) {
    // A connected server may not have applied the latest change yet.
    state = 'unknown'
    if (server?.connected !== true)
      problems.unshift(
        problem.causedBy(serverOutage(survey), problem.brickUnreachable(volume, brick)),
      )
  } else if (process.hung === true && process.pid !== null) {
    state = 'offline'
    problems.unshift(problem.brickHung(volume, brick, process.pid))
  } else if (!process.online) {
    state = 'offline'
    problems.unshift(offlineProblem(volume, brick, survey, report))
  } else if (process.partnerWaitMs !== undefined) {
    const wait = partnerWait(volume, brick, survey, process.partnerWaitMs)
    if (wait.length > 0) state = 'offline'
    problems.unshift(...wait)
  }
  return {
    ...place,
    host: brick.hostname,
    volume: volume.name,
    volumeId: volume.id,
    set: Math.floor(index / setWidth(volume)),
    arbiter: isArbiter(volume, index),
    state,
    pid: process?.pid ?? null,
    port: process?.port ?? null,
    capacity,
    pendingHeals: process?.pendingHeals ?? null,
    ...(process?.healBytesLeft !== undefined && { healBytesLeft: process.healBytesLeft }),
    ...(process?.refill !== undefined && { refill: process.refill }),
    health: problem.healthOf(problems),
  }
}

/** None while two bricks that run may still be connecting to each other. */
function partnerWait(volume: Volume, brick: Brick, survey: Survey, ms: number): HealthProblem[] {
  const partner = partnerOf(volume, brick)
  if (partner === undefined) return []
  const server = survey.get(partner.peer)
  const runs = server?.current === true && server.report?.bricks[partner.path]?.online === true
  if (runs && ms < PARTNER_CONNECT_MS_MAX) return []
  return [
    problem.awaitsPartner(volume, brick, {
      partner,
      runs,
      isReachable: server?.connected === true,
    }),
  ]
}

/** The bricks of one server reject a volfile for the same reason, which is reported once. */
function volfileProblems(volume: Volume, survey: Survey): HealthProblem[] {
  const problems = [...survey.values()].flatMap(server =>
    ((server.current ? server.report?.rejectedVolfiles : undefined) ?? [])
      .filter(rejected => rejected.volume === volume.name)
      .map(rejected => problem.volfileRejected(server, rejected)),
  )
  return [...new Map(problems.map(each => [each.reason, each])).values()]
}

/** Several servers can report the same problem. */
function featureProblems({ name }: Volume, survey: Survey): HealthProblem[] {
  const problems = [...survey.values()]
    .flatMap(({ current, report }) => (current ? report?.problems : undefined) ?? [])
    .filter(({ volume }) => volume === name)
  return [...new Map(problems.map(each => [each.reason, each])).values()]
}

function offlineProblem(
  volume: Volume,
  brick: Brick,
  survey: Survey,
  report?: ServerReport,
): HealthProblem {
  const failure = report?.bricks[brick.path]?.diskFailure
  if (failure !== undefined) return problem.diskFailed(volume, brick, failure)
  if (report?.directories[brick.path]?.missing === true) return problem.brickMissing(volume, brick)
  const byQuorum =
    report?.serverQuorumLost === true && usesServerQuorum(volume) && brick.offline !== true
  if (!byQuorum) return problem.brickDown(volume, brick, report?.bricks[brick.path]?.startFailure)
  return problem.causedBy(serverOutage(survey), problem.brickWithoutQuorum(volume, brick))
}

function isOutage({ code }: HealthProblem): boolean {
  return OUTAGES.has(code)
}

/** The outage whose cause has taken the most bricks down, so that its remedy restores the most. */
function widestOutage(problems: readonly HealthProblem[]): HealthProblem | undefined {
  const outages = problems.filter(isOutage)
  const causes = outages.map(each => (each.cause ?? each).reason)
  const widths = causes.map(cause => causes.filter(other => other === cause).length)
  return outages[widths.indexOf(Math.max(...widths))]
}

/** The set has one problem for the space of all its bricks. */
function problemsOf({ bricks }: InventorySet): HealthProblem[] {
  return bricks.flatMap(brick => brick.health.problems).filter(each => !isSpaceProblem(each))
}

function setProblems(
  volume: Volume,
  set: InventorySet,
  sets: readonly InventorySet[],
): HealthProblem[] {
  const { available, bricks } = set
  const all = problemsOf(set)
  if (available) return all.map(each => (isOutage(each) ? problem.asWarning(each) : each))
  const cause = widestOutage(all)
  if (cause === undefined) return all
  const subvolumes = inSets(sets, stripeWidth(volume))
  const none = subvolumes.every(stripe => stripe.some(each => !each.available))
  const unavailable = [{ volume: volume.name, all: none }]
  // Maintenance alone is only a warning.
  if (bricks.length === 1 && cause.severity === 'critical')
    return all.map(each => (each === cause ? { ...each, unavailable } : each))
  const online = bricks.filter(({ state }) => state === 'online').length
  const figures = { number: sets.indexOf(set) + 1, online, width: bricks.length }
  const whole = problem.causedBy(cause, problem.setUnavailable(volume, figures, cause))
  return [{ ...whole, unavailable }, ...all]
}

/** The problem of a brick that is down or full, if every set with pending heals has such a brick. */
function healObstacle(
  sets: readonly InventorySet[],
  ofSpace: readonly HealthProblem[],
): HealthProblem | undefined {
  const full = ofSpace.filter(({ code }) => code === 'BRICK_FULL')
  const obstacles = sets
    .filter(({ bricks }) => bricks.some(({ pendingHeals }) => (pendingHeals ?? 0) > 0))
    .map(set => problemsOf(set).find(isOutage) ?? full.find(({ subject }) => subject === set.name))
  return obstacles.includes(undefined) ? undefined : obstacles[0]
}

function setName(volume: Volume, index: number): string {
  if (setWidth(volume) === 1) return volume.bricks[index]?.id ?? ''
  const type = volume.kind === 'disperse' ? 'disperse' : 'replicate'
  return `${translatorPrefix(volume)}-${type}-${index}`
}

function splitBrainsOf(survey: Survey): (brick: InventoryBrick) => number {
  return ({ serverId, path, state }) =>
    state === 'online' ? (survey.get(serverId)?.report?.bricks[path]?.splitBrains ?? 0) : 0
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0)
}
