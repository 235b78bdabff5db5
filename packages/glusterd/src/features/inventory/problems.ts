/** The problems that the inventory reports, each with its reason and the command that fixes it. */

import {
  type DaemonKind,
  DAEMONS,
  type Health,
  type HealthProblem,
  listOf,
  OPERATIONS,
  type ProblemCode,
  quoted,
  type RemedyAction,
} from '@ashlar/contract'
import type { DiskFailure } from '@ashlar/host'
import { canHeal, healIsEnabled } from '../../model/volume/healing.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { brickId } from './brick-id.ts'
import type { Fault, RejectedVolfile, ServerReport } from './procedures.ts'
import type { SurveyedServer } from './survey.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'

const NAMED_PROCESSES_MAX = 10
const NAMED_BRICKS_MAX = 3
const START_GLUSTERD = 'systemctl start glusterd'
const POOL_STATUS = 'gluster pool status'

/** The problems of `pool status` that stop all changes although etcd has quorum. */
const POOL_OBSTACLES: readonly [RegExp, ProblemCode][] = [
  [/^etcd is out of space/, 'POOL_STORE_FULL'],
  [/^This server and \S+ have different definitions/, 'POOL_FORKED'],
]

/** The problems of `pool status` that end when the unreachable servers return. */
const FOLLOWS_OUTAGE =
  /^(etcd has no quorum|server quorum is not met|a command of .* was interrupted|\S+ is refused)/

export function healthOf(problems: readonly HealthProblem[]): Health {
  const critical = problems.filter(({ severity }) => severity === 'critical')
  const warnings = problems.filter(({ severity }) => severity === 'warning')
  const state = critical.length > 0 ? 'critical' : warnings.length > 0 ? 'warning' : 'ok'
  return { state, problems: [...critical, ...warnings] }
}

/** A failed part is only a warning for a whole that works without it. */
export function asWarning(problem: HealthProblem): HealthProblem {
  return { ...problem, severity: 'warning' }
}

/** Links `problem` to the root cause of `parent`, if there is a parent. */
export function causedBy(parent: HealthProblem | undefined, problem: HealthProblem): HealthProblem {
  if (parent === undefined) return problem
  const { severity: _, unavailable: __, cause, ...own } = parent
  return { ...problem, cause: cause ?? own }
}

export type DownServer = Pick<SurveyedServer, 'id' | 'hostname' | 'bricks' | 'refusal'>

export function serverDown({ id, hostname: host, bricks, refusal }: DownServer): HealthProblem {
  const reason = `Server ${host} does not reply: it is down or cut off, or its glusterd has stopped.`
  const start = `ssh ${quoted(host)} ${START_GLUSTERD}`
  const common = { code: 'SERVER_DOWN', severity: 'critical', serverId: id } as const
  if (refusal !== undefined) {
    const restart = `ssh ${quoted(host)} systemctl restart glusterd`
    return {
      ...common,
      reason: `Server ${refusal}, and then restart its glusterd.`,
      remedy: restart,
    }
  }
  if (bricks.length === 0) {
    return {
      ...common,
      reason: `${reason} It has no bricks, so detach it if it is lost for good.`,
      remedy: `gluster peer detach ${quoted(host)} force`,
      alternatives: [{ condition: 'To bring it back', remedy: start }],
    }
  }
  // The next bricks are named when these have been replaced.
  const alternatives = bricks
    .toSorted((a, b) => Number(canHeal(b.volume)) - Number(canHeal(a.volume)))
    .flatMap(({ volume, brick }) => abandonment(volume, brick) ?? [])
    .slice(0, NAMED_BRICKS_MAX)
  return { ...common, reason, remedy: start, ...(alternatives.length > 0 && { alternatives }) }
}

/** How a volume does without a brick of a lost server. Undefined if the whole volume is lost with it. */
function abandonment(
  volume: Volume,
  brick: Brick,
): { condition: string; remedy: string } | undefined {
  if (canHeal(volume)) {
    // replace-brick needs a started volume.
    const start = volume.status === 'started' ? '' : `${startCommand(volume)} && `
    return { condition: 'If it is lost for good', remedy: start + replaceCommand(volume, brick) }
  }
  if (volume.kind === 'stripe' || volume.bricks.every(({ peer }) => peer === brick.peer))
    return undefined
  return {
    condition: `To give up the files of ${volume.name} that were on it`,
    remedy: `gluster volume remove-brick ${quoted(volume.name)} ${quoted(brickName(brick))} force`,
  }
}

/** The common cause of the problems of several servers. */
export function serversDown(servers: readonly DownServer[]): HealthProblem {
  const needed = servers.filter(({ bricks }) => bricks.length > 0)
  return {
    code: 'SERVERS_DOWN',
    severity: 'critical',
    reason:
      `Servers ${listOf(servers.map(({ hostname }) => hostname))} do not reply: they are down or cut off from this server, or ` +
      'their glusterds have stopped. Their bricks count as down.' +
      servers.map(({ refusal }) => (refusal === undefined ? '' : ` ${refusal}.`)).join(''),
    remedy: (needed.length > 0 ? needed : servers).map(each => serverDown(each).remedy).join('; '),
  }
}

export function serverInMaintenance(serverId: string, host: string): HealthProblem {
  return {
    code: 'SERVER_MAINTENANCE',
    severity: 'warning',
    reason: `Server ${host} is in maintenance: its bricks are stopped.`,
    remedy: `gluster peer maintenance ${quoted(host)} off`,
    serverId,
  }
}

/** glusterd comes first, because it restarts the others. */
export function outdatedProblems(
  serverId: string,
  host: string,
  outdated: ServerReport['outdated'],
): HealthProblem[] {
  const common = { code: 'PROCESS_OUTDATED', severity: 'warning', serverId } as const
  if (outdated.glusterd) {
    const reason = `glusterd of ${host} runs other code than is installed.`
    return [{ ...common, reason, remedy: `ssh ${quoted(host)} systemctl restart glusterd` }]
  }
  const { others, refusedVolumes = [] } = outdated
  // `pool restart` would give these bricks a self-heal daemon that refuses them.
  if (refusedVolumes.length > 0) {
    const reason = `On ${host}, bricks of ${listOf(refusedVolumes)} run Ashlar 0.4.0 or earlier. Upgraded clients and self-heal daemons refuse those bricks, so each such volume must be stopped and started.`
    const remedy = refusedVolumes
      .map(name => `gluster volume stop ${quoted(name)}; gluster volume start ${quoted(name)}`)
      .join('; ')
    return [{ ...common, severity: 'critical', reason, remedy }]
  }
  if (others.length === 0) return []
  const more =
    others.length > NAMED_PROCESSES_MAX ? `, and ${others.length - NAMED_PROCESSES_MAX} more` : ''
  const reason = `On ${host}, these run other code than is installed: ${others.slice(0, NAMED_PROCESSES_MAX).join(', ')}${more}.`
  const restart = {
    label: 'Restart them',
    method: 'POST',
    path: OPERATIONS.startPoolRestart.path,
    body: {},
  } as const
  return [{ ...common, reason, remedy: 'gluster pool restart', action: restart }]
}

/** None for a daemon of a later release. */
export function faultProblems(
  serverId: string,
  host: string,
  { title, pid, daemon }: Fault,
): HealthProblem[] {
  const common = { severity: 'warning', serverId } as const
  if (pid !== undefined) {
    const reason = `The ${title} of ${host} runs, but does not reply. It restarts when it is killed.`
    return [
      {
        code: 'PROCESS_HUNG',
        reason,
        remedy: killCommand(host, pid),
        subject: `${title} ${serverId}`,
        ...common,
      },
    ]
  }
  if (daemon === undefined || !Object.hasOwn(DAEMONS, daemon)) return []
  const { down: code, process } = DAEMONS[daemon as DaemonKind]
  const reason = `The ${title} of ${host} is not running. Its log, ${process}.log, has the cause.`
  return [{ code, reason, remedy: `ssh ${quoted(host)} systemctl restart glusterd`, ...common }]
}

/** `text` is a problem of `pool status`, and `outage` that of the servers that are down. */
export function poolProblem(text: string, outage?: HealthProblem): HealthProblem {
  return causedBy(FOLLOWS_OUTAGE.test(text) ? outage : undefined, statusProblem(text))
}

function statusProblem(text: string): HealthProblem {
  const [, code] = POOL_OBSTACLES.find(([pattern]) => pattern.test(text)) ?? []
  if (code !== undefined)
    return { code, severity: 'critical', reason: `${text}.`, remedy: POOL_STATUS }
  if (!text.startsWith('etcd has no quorum')) {
    const reason = `${text}.`
    // The rest of the text is advice or an error, which may change.
    const [subject] = text.split(/[.:;] /)
    return {
      code: 'POOL_NEEDS_ATTENTION',
      severity: 'warning',
      reason,
      remedy: POOL_STATUS,
      subject,
    }
  }
  // On the minority side of a partition, a recovery would drop the changes of the majority.
  const reason =
    'etcd has no quorum, so nothing can be changed on this server. Bring the unreachable servers ' +
    "back. 'gluster pool recover' is only for servers that are permanently lost: it drops the " +
    'changes that only those servers have.'
  return { code: 'POOL_QUORUM_LOST', severity: 'critical', reason, remedy: POOL_STATUS }
}

export function brickDown(volume: Volume, brick: Brick, startFailure = ''): HealthProblem {
  const cause = brick.offline === true ? 'was stopped by reset-brick' : 'is not running'
  return {
    code: 'BRICK_DOWN',
    severity: 'critical',
    reason: `Brick ${brickName(brick)} of volume ${volume.name} ${cause}. ${startFailure}`.trim(),
    remedy: startCommand(volume),
    action: action('Restart brick', volume, 'start', { force: true }),
    ...(brick.offline === true && {
      alternatives: [
        { condition: 'When its new disk is mounted', remedy: resetCommand(volume, brick) },
      ],
    }),
    ...subject(volume, brick),
  }
}

/** It has no action: `volume start force` leaves a running process alone. */
export function brickHung(volume: Volume, brick: Brick, pid: number): HealthProblem {
  return {
    code: 'PROCESS_HUNG',
    severity: 'critical',
    reason:
      `Brick ${brickName(brick)} of volume ${volume.name} runs, but does not reply. ` +
      'Clients that need it wait until their ping timeout.',
    remedy: `${killCommand(brick.hostname, pid)} && ${startCommand(volume)}`,
    ...subject(volume, brick),
  }
}

/** It has no action: the disk needs attention first. */
export function diskFailed(
  volume: Volume,
  brick: Brick,
  { disk, error }: DiskFailure,
): HealthProblem {
  const stopped = `Brick ${brickName(brick)} of volume ${volume.name} has stopped because its disk, ${disk}, has failed: ${error}.`
  const common = { code: 'BRICK_DOWN', severity: 'critical', ...subject(volume, brick) } as const
  const start = startCommand(volume)
  if (!canHeal(volume)) {
    const reason = `${stopped} No other brick has its files. Unmount, repair and mount the disk first.`
    return { ...common, reason, remedy: start }
  }
  return {
    ...common,
    reason: `${stopped} Unmount the disk, and mount a new one in its place first.`,
    remedy: resetCommand(volume, brick),
    alternatives: [
      { condition: 'For a new disk at another path', remedy: replaceCommand(volume, brick) },
      { condition: 'If the disk is repaired and mounted again', remedy: start },
    ],
  }
}

export function brickMissing(volume: Volume, brick: Brick): HealthProblem {
  const alternatives = [
    { condition: 'For a new disk at the same path', remedy: resetCommand(volume, brick) },
    { condition: 'For a new disk at another path', remedy: replaceCommand(volume, brick) },
  ]
  return {
    code: 'BRICK_DOWN',
    severity: 'critical',
    reason: `The directory of brick ${brickName(brick)} is missing or has no volume id. Mount its disk first.`,
    remedy: startCommand(volume),
    ...(canHeal(volume) && { alternatives }),
    ...subject(volume, brick),
  }
}

/** It has no action: `volume start force` fails without server quorum. */
export function brickWithoutQuorum(volume: Volume, brick: Brick): HealthProblem {
  return {
    code: 'BRICK_DOWN',
    severity: 'critical',
    reason:
      `Brick ${brickName(brick)} of volume ${volume.name} is stopped because its server has lost ` +
      'server quorum. It starts again when enough servers are connected.',
    remedy: POOL_STATUS,
    ...subject(volume, brick),
  }
}

/** It has no action: `serve-alone` can hide changes, so an operator must confirm it. */
export function awaitsPartner(
  volume: Volume,
  brick: Brick,
  other: { readonly partner: Brick; readonly runs: boolean; readonly isReachable: boolean },
): HealthProblem {
  const { partner, runs, isReachable } = other
  const name = quoted(volume.name)
  const waits = `Brick ${brickName(brick)} of volume ${volume.name} may be stale, and admits no client until it reaches ${brickName(partner)}.`
  const start = isReachable ? startCommand(volume) : onServer(partner.hostname, START_GLUSTERD)
  return {
    code: 'BRICK_AWAITS_PARTNER',
    severity: 'critical',
    reason: runs
      ? `${waits} That brick runs, so check that each of the two servers can connect to the other's ports.`
      : waits,
    remedy: runs ? `gluster volume status ${name}` : start,
    alternatives: [
      {
        condition: 'If that brick is lost, and to do without the changes that only it has',
        remedy: `gluster volume serve-alone ${name} ${quoted(brickName(brick))}`,
      },
    ],
    ...subject(volume, brick),
  }
}

export function brickUnreachable(volume: Volume, brick: Brick): HealthProblem {
  return {
    code: 'BRICK_UNREACHABLE',
    severity: 'critical',
    reason: `The server of brick ${brickName(brick)} does not reply. The brick may still be running.`,
    remedy: `ssh ${quoted(brick.hostname)} ${START_GLUSTERD}`,
    ...subject(volume, brick),
  }
}

/**
 * `cause` is the problem of one of the set's bricks, whose remedy is the first step. Sets are
 * numbered from 1, as in the console's brick map.
 */
export function setUnavailable(
  volume: Volume,
  set: { readonly number: number; readonly online: number; readonly width: number },
  cause: HealthProblem,
): HealthProblem {
  return {
    code: 'SET_UNAVAILABLE',
    severity: 'critical',
    reason: `The files on Set ${set.number} of volume ${volume.name} are unavailable: ${set.online} of ${set.width} bricks are online.`,
    remedy: cause.remedy,
    ...(cause.action === undefined ? {} : { action: cause.action }),
    volume: volume.name,
    subject: `Set ${set.number}`,
  }
}

/** Critical, because the process also ignores changes of the access rules. */
export function volfileRejected(
  server: { readonly id: string; readonly hostname: string },
  { title, volume, reason }: RejectedVolfile,
): HealthProblem {
  return {
    code: 'VOLFILE_REJECTED',
    severity: 'critical',
    reason:
      `A ${title} of ${server.hostname} has rejected the volfile of volume ${volume}: ${reason}. ` +
      'Reset the option that causes this. Until then, later changes may not take effect there.',
    remedy: `gluster volume reset ${quoted(volume)} OPTION force`,
    volume,
    serverId: server.id,
  }
}

/** None for a volume that Ashlar can serve. */
export function unsupported(volume: Volume): HealthProblem[] {
  const cause = unsupportedReason(volume)
  if (cause === undefined) return []
  const name = quoted(volume.name)
  const thin = volume.thinArbiterCount > 0
  const advice = thin
    ? ' Hand the pool back to GlusterFS, and copy the files to another volume.'
    : ''
  return [
    {
      code: 'VOLUME_UNSUPPORTED',
      severity: volume.status === 'started' ? 'critical' : 'warning',
      reason: `${cause}${advice}`,
      remedy: thin
        ? `gluster volume stop ${name}`
        : `gluster volume set ${name} features.worm off features.worm-file-level off`,
      volume: volume.name,
    },
  ]
}

/** `obstacle` is a brick's outage, a full brick or a split-brain that the heal waits for. A sweep cannot help until then. */
export function healPending(
  volume: Volume,
  entries: number,
  obstacle?: HealthProblem,
): HealthProblem {
  const enabled = healIsEnabled(volume)
  const waiting = `Volume ${volume.name} has ${counted(entries)} to heal`
  const common = { code: 'HEAL_PENDING', severity: 'warning', volume: volume.name } as const
  if (enabled && obstacle !== undefined) {
    const outlook =
      obstacle.code === 'SPLIT_BRAIN' || obstacle.code === 'BRICK_FULL'
        ? ''
        : ' A brick that is down is healed when it returns.'
    const reason = `${waiting}.${outlook}`
    return causedBy(obstacle, { ...common, reason, remedy: obstacle.remedy })
  }
  return {
    ...common,
    reason: `${waiting}${enabled ? '' : ', and self-heal is disabled'}.`,
    remedy: `gluster volume heal ${quoted(volume.name)}${enabled ? '' : ' enable'}`,
    ...(enabled ? { action: action('Heal now', volume, 'heal', { scope: 'index' }) } : {}),
  }
}

export function splitBrain(volume: Volume, entries: number): HealthProblem {
  const heal = `gluster volume heal ${quoted(volume.name)}`
  return {
    code: 'SPLIT_BRAIN',
    severity: 'critical',
    reason: `Volume ${volume.name} has ${counted(entries)} in split-brain. Choose a source for each.`,
    remedy: `${heal} split-brain source-brick BRICK FILE`,
    volume: volume.name,
  }
}

/** Health is read on any server. The remote shell reads the command once more, so it is quoted again. */
export function onServer(host: string, command: string): string {
  return `ssh ${quoted(host)} ${/^[\w.:/@ -]+$/.test(command) ? command : quoted(command)}`
}

export function replaceCommand(volume: Volume, brick: Brick): string {
  return `gluster volume replace-brick ${quoted(volume.name)} ${quoted(brickName(brick))} NEW-BRICK commit force`
}

function resetCommand(volume: Volume, brick: Brick): string {
  const place = quoted(brickName(brick))
  // Only the root partition needs `force`, which would also accept a disk that is not mounted.
  const force = brick.mountDirectory === brick.realPath ? ' force' : ''
  return `gluster volume reset-brick ${quoted(volume.name)} ${place} ${place} commit${force}`
}

function startCommand(volume: Volume): string {
  return `gluster volume start ${quoted(volume.name)} force`
}

function killCommand(host: string, pid: number): string {
  return `ssh ${quoted(host)} kill -KILL ${pid}`
}

function counted(entries: number): string {
  return entries === 1 ? '1 entry' : `${entries} entries`
}

function action(
  label: string,
  volume: Volume,
  route: string,
  body: RemedyAction['body'],
): RemedyAction {
  const path = `/v1/volumes/${encodeURIComponent(volume.name)}/${route}`
  return { label, method: 'POST', path, body }
}

function subject(volume: Volume, brick: Brick): Partial<HealthProblem> {
  return { volume: volume.name, serverId: brick.peer, brickId: brickId(volume, brick) }
}
