/** Judges a volume's protection from measured facts. It does no I/O. */

import {
  admitsAnyHost,
  type AlertDestination,
  type GeoSession,
  type InventoryVolume,
  isProtectedShare,
  type ProblemCode,
  type ProtectionItem,
  quoted,
  shareAccessText,
  SNAPSHOTS_MAX,
  type VolumeProtection,
  type WebhookView,
} from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import { type ClientAccess, clientsOf, isSecure } from '../../model/definition/client-access.ts'
import { secondaryOf } from '../../model/definition/geo-replication.ts'
import { isComplete } from '../../model/definition/snapshot-loss.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { snapshotsOf } from '../../model/definition/snapshot.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { type Brick, isArbiter, setWidth, type Volume } from '../../model/volume/volume.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { brickSettings, settingsOf } from '../integrity/bitrot-settings.ts'
import { SCRUB_END_FIGURE } from '../integrity/scrub-director.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import { filesystemAt } from '../inventory/survey.ts'
import { sharesOf } from '../shares/records.ts'
import { allowanceOf } from '../snapshots/limits.ts'
import { scheduleShortage } from '../snapshots/schedule-room.ts'
import { marginOf } from './margin.ts'
import type { PROTECTION_FACTS } from './procedures.ts'

const SCRAPE_AGE_SECONDS_MAX = 600
/** A scrub is overdue when the last one ended this many periods ago. */
const SCRUB_PERIODS_MAX = 2

export interface PoolFacts extends Pick<Snapshot, 'definition' | 'survey'> {
  readonly nowSeconds: number
  readonly clientAccess: ClientAccess
  readonly sessions: readonly GeoSession[]
  readonly destinations: readonly AlertDestination[]
  readonly webhooks: readonly WebhookView[]
  /** By server id. */
  readonly servers: ReadonlyMap<string, ReplyOf<typeof PROTECTION_FACTS> | undefined>
}

interface Facts extends PoolFacts {
  readonly volume: Volume
  readonly entry: InventoryVolume
  /** Quoted for a shell. */
  readonly name: string
}

type Verdict = Pick<ProtectionItem, 'state' | 'summary' | 'remedy'>

const ok = (summary: string): Verdict => ({ state: 'ok', summary })
const gap = (summary: string, remedy: string): Verdict => ({ state: 'gap', summary, remedy })

export function assess(pool: PoolFacts, volume: Volume, entry: InventoryVolume): VolumeProtection {
  const facts = { ...pool, volume, entry, name: quoted(volume.name) }
  const tolerates = toleranceOf(facts)
  const lastScrub = lastScrubOf(facts)
  const lastSnapshot =
    snapshotsOf(pool.definition, volume).findLast(
      each => each.state === 'ready' && each.omitted === undefined && isComplete(volume, each),
    )?.created ?? null
  const sessions = pool.sessions.filter(each => each.volume === volume.name)
  const [current] = sessions
    .filter(({ status, lastSynced }) => status === 'Active' && lastSynced !== null)
    .sort((a, b) => (a.lagSeconds ?? 0) - (b.lagSeconds ?? 0))
  const essential: ProtectionItem[] = [
    { topic: 'redundancy', title: 'Redundancy', ...redundancy(facts, tolerates) },
    { topic: 'power', title: 'Power failure', ...power(facts) },
    { topic: 'scrub', title: 'Scrub', ...scrub(facts, lastScrub) },
    { topic: 'snapshots', title: 'Snapshots', ...snapshots(facts, lastSnapshot) },
  ]
  return {
    volume: volume.name,
    volumeId: volume.id,
    level: volume.status === 'started' ? levelOf(essential, tolerates.disks) : 'unknown',
    tolerates,
    lastScrub,
    lastSnapshot,
    lagSeconds: current?.lagSeconds ?? null,
    items: [
      ...essential,
      { topic: 'secondary', title: 'Secondary', ...secondary(facts, current ?? sessions[0]) },
      { topic: 'access', title: 'Access', ...access(facts) },
      { topic: 'alerts', title: 'Alerts', ...alerts(facts) },
    ],
  }
}

function levelOf(essential: readonly ProtectionItem[], disks: number): VolumeProtection['level'] {
  const met = essential.filter(({ state }) => state === 'ok')
  if (met.length === essential.length) return 'protected'
  return disks > 0 || met.some(({ topic }) => topic !== 'power') ? 'partial' : 'unprotected'
}

function toleranceOf({ volume, entry, servers, survey }: Facts): VolumeProtection['tolerates'] {
  const bricks = entry.sets.flatMap(set => set.bricks)
  const margin = (domainOf: (server: string, path: string) => string): number =>
    marginOf(
      volume,
      bricks.map(({ serverId, path, state, pendingHeals }) => ({
        domain: domainOf(serverId, path),
        online: state === 'online',
        pendingHeals,
      })),
    )
  const diskOf = (server: string, path: string): string =>
    `${server} ${servers.get(server)?.mounts[path]?.device ?? filesystemAt(survey, server, path)?.key}`
  return { disks: margin(diskOf), servers: margin(server => server) }
}

function redundancy(facts: Facts, { disks, servers }: VolumeProtection['tolerates']): Verdict {
  const { volume, entry, name } = facts
  const widen = `gluster volume add-brick ${name} replica 3 NEW-BRICKS`
  if (setWidth(volume) === 1) return gap('No disk can fail: each file is stored once.', widen)
  if (volume.status !== 'started') return notStarted(facts)
  const margin = `${counted(disks, 'disk')} or ${counted(servers, 'server')} can fail now.`
  if (servers > 0)
    return volume.replicaCount === 2
      ? gap(`${margin} Two replicas risk split-brain.`, widen)
      : ok(margin)
  const down = entry.sets.flatMap(set => set.bricks).find(({ state }) => state !== 'online')
  if (down !== undefined) {
    const remedy = down.health.problems[0]?.remedy ?? `gluster volume status ${name}`
    return gap(`${margin} Brick ${down.name} is not online.`, remedy)
  }
  const healing = problem(facts, 'SPLIT_BRAIN', 'HEAL_PENDING')
  if (healing !== undefined) return { ...healing, summary: `${margin} ${healing.summary}` }
  const unread = entry.sets.flatMap(set => set.bricks).find(each => each.pendingHeals === null)
  if (unread !== undefined) {
    const summary = `${margin} The pending heals of brick ${unread.name} are unknown.`
    return gap(summary, `gluster volume heal ${name} info`)
  }
  const [crowded] = entry.sets.flatMap(({ bricks }) =>
    bricks.filter((brick, n) => bricks.findIndex(each => each.serverId === brick.serverId) < n),
  )
  if (crowded !== undefined) {
    const move = `gluster volume replace-brick ${name} ${quoted(crowded.name)} NEW-BRICK start`
    return gap(`${margin} A set has several bricks on ${crowded.host}.`, move)
  }
  const reset = `gluster volume reset ${name} cluster.quorum-type`
  return gap(`${margin} Client quorum leaves no margin.`, volume.replicaCount === 2 ? widen : reset)
}

function power(facts: Facts): Verdict {
  const {
    volume: { kind, options },
    name,
  } = facts
  if (kind !== 'disperse') {
    const key = 'cluster.ensure-durability'
    return setWidth(facts.volume) > 1 && parseBoolean(options.get(key) ?? 'on') === false
      ? gap(
          'Replicas can differ unnoticed after a power failure.',
          `gluster volume reset ${name} ${key}`,
        )
      : ok('The volume has no erasure-coded stripes that could tear.')
  }
  if ((options.get('disperse.undo-log') ?? 'sync') !== 'sync') {
    const remedy = `gluster volume set ${name} disperse.undo-log sync`
    return gap('A power failure can tear a stripe that is being written.', remedy)
  }
  return (
    problem(facts, 'VOLFILE_REJECTED') ??
    ok("The synced undo log covers the writes of Ashlar's clients.")
  )
}

function lastScrubOf({ volume, survey }: Facts): string | null {
  const ends = dataBricks(volume).map(
    ({ peer, path }) =>
      survey
        .get(peer)
        ?.report?.figures?.find(
          ({ name, labels }) => name === SCRUB_END_FIGURE && labels['brick_path'] === path,
        )?.value ?? 0,
  )
  const oldest = Math.min(...ends)
  return oldest === 0 ? null : new Date(oldest * 1000).toISOString()
}

function scrub(facts: Facts, last: string | null): Verdict {
  const { volume, name } = facts
  const { enabled, paused, frequency } = settingsOf(volume)
  const command = `gluster volume bitrot ${name} scrub`
  if (!enabled) {
    const remedy = protectOr(facts, 'features.bitrot', `bitrot ${name} enable`)
    return gap('Files have no checksums, so bitrot goes unnoticed.', remedy)
  }
  if (paused) return gap('Scrubs are paused.', `${command} resume`)
  if (volume.status !== 'started') return notStarted(facts)
  const fault = problem(facts, 'SCRUB_FAILING', 'FILE_DAMAGED')
  if (fault !== undefined) return fault
  if (last === null) return ok(`Scrubs are ${frequency}. Not every brick has finished one yet.`)
  const age = ageOf(facts, last)
  const summary = `Scrubs are ${frequency}. The last ended ${durationText(age)} ago.`
  const overdue = age > SCRUB_PERIODS_MAX * brickSettings(volume).scrubSeconds
  return overdue ? gap(summary, `${command} ondemand`) : ok(summary)
}

function snapshots(facts: Facts, last: string | null): Verdict {
  const { definition, volume, servers, name } = facts
  const newest =
    last === null
      ? 'There is no snapshot.'
      : `The last snapshot is ${durationText(ageOf(facts, last))} old.`
  const schedule = scheduleOf(definition, volume.id)
  if (schedule === undefined) {
    const type = dataBricks(volume)
      .map(({ peer, path }) => servers.get(peer)?.mounts[path]?.type)
      .find(each => each !== undefined && each !== 'xfs' && each !== 'btrfs')
    const summary = `${newest} None is scheduled.`
    return type === undefined
      ? gap(summary, `gluster volume protect ${name}`)
      : gap(
          `${summary} On ${type}, expect each to be a full copy.`,
          `gluster snapshot schedule ${name} daily COUNT`,
        )
  }
  const shortage = scheduleShortage(definition, volume)
  if (shortage !== undefined) {
    const { hardLimit, effectiveHardLimit } = allowanceOf(definition, volume)
    const isOwn = hardLimit === effectiveHardLimit && hardLimit < SNAPSHOTS_MAX
    const scope = isOwn ? `${name} ` : ''
    return gap(shortage, `gluster snapshot config ${scope}snap-max-hard-limit COUNT`)
  }
  const counts = Object.entries(schedule.keep).map(([period, count]) => `${count} ${period}`)
  const summary = `${newest} The schedule keeps ${counts.join(', ')}.`
  const fault = problem(facts, 'SNAPSHOT_MISSED', 'SNAPSHOT_DAMAGED')
  if (fault !== undefined || last !== null) return fault ?? ok(summary)
  if (schedule.last !== undefined) return gap(summary, `gluster snapshot create NAME ${name}`)
  return {
    state: 'unknown',
    summary: 'The first snapshot is not ready yet.',
    remedy: `gluster snapshot schedule ${name}`,
  }
}

function secondary(facts: Facts, session: GeoSession | undefined): Verdict {
  const command = `gluster volume geo-replication ${facts.name} ${quoted(session?.secondary ?? 'HOST::VOLUME')}`
  if (
    secondaryOf(facts.definition, facts.volume)?.state === 'receiving' &&
    session?.state !== 'started'
  )
    return ok('The volume is itself a secondary.')
  if (session === undefined)
    return gap('No other site has the files.', `${command} accept INVITATION`)
  const { state, status, lastSynced, lagSeconds } = session
  if (state !== 'started' && state !== 'foreign') {
    const verb = { paired: 'create', created: 'start', stopped: 'start', paused: 'resume' }[state]
    return gap(
      `The session to ${session.secondary} is ${state}, and sends nothing.`,
      `${command} ${verb}`,
    )
  }
  const fault = problem(
    facts,
    'GEO_REPLICATION_FAULTY',
    'GEO_REPLICATION_LAGGING',
    'GEO_REPLICATION_FAILURES',
  )
  if (fault !== undefined) return fault
  return status === 'Active' && lastSynced !== null && lagSeconds !== null
    ? ok(`${session.secondary} is ${durationText(lagSeconds)} behind.`)
    : gap(`${session.secondary} has not caught up.`, `${command} status detail`)
}

/** The clients of a share need nothing that the volume requires of a mount. */
function access(facts: Facts): Verdict {
  const mounts = mountAccess(facts)
  const shares = sharesOf(facts.definition, facts.volume)
  const summary = [mounts.summary, ...shares.map(shareAccessText)].join(' ')
  return mounts.state !== 'ok' || shares.every(isProtectedShare)
    ? { ...mounts, summary }
    : gap(summary, `gluster volume share ${facts.name} status`)
}

function mountAccess(facts: Facts): Verdict {
  const { volume, clientAccess, name } = facts
  // Such a brick applies its earlier rules.
  const fault = problem(facts, 'VOLFILE_REJECTED')
  if (fault !== undefined) return fault
  if (isSecure(clientAccess, volume)) {
    const valid = clientsOf(clientAccess, volume).filter(each => ageOf(facts, each.expires) < 0)
    return ok(
      `Mounts are encrypted, and need credentials: issued to ${counted(valid.length, 'client')}.`,
    )
  }
  if (isOn(volume.options, 'server.ssl'))
    return ok('Mounts are encrypted, and need a trusted certificate.')
  const allowed = volume.options.get('auth.allow') ?? '*'
  const rejected = volume.options.get('auth.reject')
  const hosts = admitsAnyHost(allowed) ? 'Any host' : `Hosts that match ${allowed}`
  const except = rejected === undefined ? '' : `, except ${rejected},`
  return gap(
    `${hosts}${except} can mount it, in cleartext.`,
    `gluster volume protect ${name} secure`,
  )
}

/** Names no URL or address: they may hold a credential, and read-only callers get this text. */
function alerts({ destinations, webhooks, servers }: Facts): Verdict {
  const told = destinations.filter(({ lastAttempt }) => lastAttempt?.failure === null)
  const alarming = webhooks.filter(
    ({ events }) => events.length === 0 || events.includes('PROBLEM_RAISED'),
  )
  const working = alarming.filter(
    ({ deliveries }) =>
      deliveries.some(({ confirmed, delivered }) => confirmed ?? delivered > 0) &&
      deliveries.every(({ failure }) => failure === null),
  )
  const age = Math.min(...[...servers.values()].map(each => each?.scrapeAgeSeconds ?? Infinity))
  const paths = [
    ...(told.length > 0 ? [`Alerts go to ${counted(told.length, 'destination')}.`] : []),
    ...(working.length > 0 ? [`Events go to ${counted(working.length, 'webhook')}.`] : []),
    ...(age <= SCRAPE_AGE_SECONDS_MAX
      ? [`The metrics were scraped ${durationText(age)} ago.`]
      : []),
  ]
  if (paths.length > 0) return ok(paths.join(' '))
  const [test] = [
    ...destinations.map(({ id }) => `gluster alert test ${id}`),
    ...alarming.map(({ id }) => `gluster webhook test ${id}`),
  ]
  return test === undefined
    ? gap(
        'Nothing receives alerts, and the metrics are not scraped.',
        'gluster alert add mail ADDRESS server SMTP-SERVER',
      )
    : gap('No destination of alerts is known to work.', test)
}

/** The volume's worst problem with one of these codes, as a gap. */
function problem({ entry }: Facts, ...codes: ProblemCode[]): Verdict | undefined {
  const found = entry.health.problems.find(({ code }) => codes.includes(code))
  return found && gap(found.reason, found.remedy)
}

/** `volume protect` keeps an option that the operator has set, so it would not close that gap. */
function protectOr({ volume, name }: Facts, key: string, command: string): string {
  return `gluster volume ${volume.options.has(key) ? command : `protect ${name}`}`
}

function notStarted({ name }: Facts): Verdict {
  return {
    state: 'unknown',
    summary: 'The volume is not started.',
    remedy: `gluster volume start ${name}`,
  }
}

export function dataBricks(volume: Volume): Brick[] {
  return volume.bricks.filter((_, index) => !isArbiter(volume, index))
}

function ageOf({ nowSeconds }: Facts, time: string): number {
  return nowSeconds - Date.parse(time) / 1000
}

function durationText(seconds: number): string {
  const units = [
    [86_400, 'days'],
    [3600, 'h'],
    [60, 'min'],
  ] as const
  const [length, unit] = units.find(([each]) => seconds >= 2 * each) ?? [1, 's']
  return `${Math.max(0, Math.floor(seconds / length))} ${unit}`
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
