/** The status of a session, from the definition and the reports of the servers. */

import { unescape } from 'node:querystring'
import type { GeoSession, GeoStatus } from '@ashlar/contract'
import { TUNNEL_REFUSED } from '@ashlar/host'
import { INITIAL_STATUS, type WorkerFault, type WorkerStatus } from '@ashlar/services'
import {
  secondsOf,
  type Session,
  sessionsOf,
  shippedSnapshot,
} from '../../model/definition/geo-replication.ts'
import { inSets } from '../../model/volume/topology.ts'
import { serversOf, setWidth, type Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { configOf, settingOf } from './config.ts'
import type { ForeignSession } from './foreign.ts'
import { parseSecondary } from './pairing.ts'
import { GEO_WORKERS, type WorkerReport } from './procedures.ts'

export type ServerReport = WorkerReport & { readonly server: string }
type Fault = NonNullable<GeoSession['fault']>

const IDLE: Record<Exclude<Session['state'], 'started'>, GeoStatus> = {
  paired: 'Created',
  created: 'Created',
  paused: 'Paused',
  stopped: 'Stopped',
}
const CRAWLS: Record<WorkerStatus['phase'], GeoSession['crawl']> = {
  initializing: null,
  comparing: 'Hybrid Crawl',
  history: 'History Crawl',
  following: 'Changelog Crawl',
}

export async function collectReports(
  context: CommandContext,
  volumes: readonly Volume[],
): Promise<ServerReport[]> {
  const { state, links } = context.pool
  const primaries = volumes.filter(volume => sessionsOf(state.definition, volume).length > 0)
  const servers = serversOf(primaries.flatMap(({ bricks }) => bricks)).filter(id =>
    links.isConnected(id),
  )
  const outcomes = await context.callAll(servers, GEO_WORKERS, () => ({}), PROMPT_MS_MAX)
  return outcomes.flatMap(
    ({ server, reply }) => reply?.reports.map(each => ({ ...each, server })) ?? [],
  )
}

export function sessionView(
  { pool }: CommandContext,
  volume: Volume,
  session: Session,
  all: readonly ServerReport[],
): GeoSession {
  const reports = all
    .filter(each => each.session === session.id)
    .toSorted((one, other) => (other.status.syncedAt ?? 0) - (one.status.syncedAt ?? 0))
  const started = session.state === 'started'
  const worker = started ? reports.find(({ assigned }) => assigned) : undefined
  const live = worker?.status ?? INITIAL_STATUS
  const fault = started ? faultOf(volume, session, worker, id => pool.publicNameOf(id)) : null
  const ships = settingOf(session, 'snapshots')
  const shipped = shippedSnapshot(pool.state.definition, session)
  const waits = ships && shipped === undefined
  const running = live.phase === 'initializing' && !waits ? 'Initializing...' : 'Active'
  const status =
    session.state === 'started' ? (fault === null ? running : 'Faulty') : IDLE[session.state]
  const syncedAt = reports[0]?.status.syncedAt ?? null
  const { checkpoint } = session
  // A snapshot completes the checkpoints before its second.
  const completed = reports.find(({ status: each }) =>
    ships ? (each.syncedAt ?? 0) > (checkpoint?.time ?? 0) : each.checkpoint?.id === checkpoint?.id,
  )?.status.checkpoint
  // Without its cursors a worker sees no records, and only knows when it was last in sync.
  const unconnected = live.phase === 'initializing' && fault !== null
  const behindSince = ships
    ? shipped && secondsOf(shipped)
    : (live.behindSince ?? (unconnected ? syncedAt : null))
  const now = pool.env.clock.wall().sec
  return {
    volume: volume.name,
    secondary: session.secondary,
    secondaryId: session.pairing.volumeId,
    user: session.user,
    state: session.state,
    status,
    crawl: status === 'Active' ? CRAWLS[live.phase] : null,
    workerId: worker?.server ?? null,
    secondaryNode: status === 'Active' ? live.node : null,
    lastSynced: isoOf(syncedAt),
    lagSeconds: worker === undefined ? null : Math.max(0, now - (behindSince ?? now)),
    fault,
    pending: live.pending,
    failureCount: live.failureCount,
    failures: [...live.failures],
    checkpoint: session.checkpoint && {
      time: isoOf(session.checkpoint.time) as string,
      completed: isoOf(completed?.completedAt ?? null),
    },
    sentBytes: live.sentBytes,
    config: configOf(session),
    bricks: brickViews(volume, status, waits ? volume.bricks.map(({ id }) => id) : live.bricks),
  }
}

export function foreignView(volume: Volume, session: ForeignSession): GeoSession {
  const { host, volume: other } = parseSecondary(session.secondary)
  return {
    ...session,
    volume: volume.name,
    state: 'foreign',
    status: 'Foreign',
    crawl: null,
    workerId: null,
    secondaryNode: null,
    lastSynced: null,
    lagSeconds: null,
    fault: {
      cause: `GlusterFS has created the session to ${session.secondary}, and Ashlar does not run it.`,
      remedy: `With Ashlar on ${host}, run 'gluster volume geo-replication ${other} invite' there, and 'accept', 'create force' and 'start' here. Only the differences are sent.`,
    },
    pending: INITIAL_STATUS.pending,
    failureCount: 0,
    failures: [],
    checkpoint: null,
    sentBytes: 0,
    config: {},
    bricks: brickViews(volume, 'Foreign', []),
  }
}

/** One worker reads all bricks. As in GlusterFS, one brick of each set is shown as active. */
function brickViews(
  volume: Volume,
  status: GeoStatus,
  read: readonly string[],
): GeoSession['bricks'] {
  return inSets(volume.bricks, setWidth(volume)).flatMap(set => {
    const first = set.find(({ id }) => read.includes(id))
    return set.map(brick => {
      const role = brick === first ? 'Active' : read.includes(brick.id) ? 'Passive' : 'Offline'
      const { hostname, path, peer: serverId } = brick
      return { hostname, path, serverId, status: status === 'Active' ? role : status }
    })
  })
}

function faultOf(
  { name, status }: Volume,
  session: Session,
  worker: ServerReport | undefined,
  nameOf: (server: string) => string,
): Fault | null {
  if (status !== 'started')
    return { cause: `The volume ${name} is not started.`, remedy: `gluster volume start ${name}` }
  if (worker === undefined)
    return {
      cause: `No server of ${name} is available to run the worker.`,
      remedy: 'gluster pool status',
    }
  if (worker.failure !== null) {
    const cause = `The worker on ${nameOf(worker.server)} has failed: ${worker.failure}`
    return { cause, remedy: `Read ${name}-geo-replication.log in that server's log directory.` }
  }
  const { fault, node } = worker.status
  return fault && explain(fault, name, session, node ?? parseSecondary(session.secondary).host)
}

function explain(
  { kind, detail }: WorkerFault,
  name: string,
  session: Session,
  node: string,
): Fault {
  const { secondary, pairing } = session
  const here = `gluster volume geo-replication ${name} ${secondary}`
  const there = (command: string): string => `Run 'gluster ${command}' on ${node}`
  if (kind === 'bricks')
    return {
      cause: `Bricks of ${name} cannot be read: ${detail}`,
      remedy: `gluster volume status ${name}`,
    }
  if (kind === 'outdated')
    return {
      cause: `Bricks of ${name} run an earlier release: ${detail}`,
      remedy: 'gluster pool restart',
    }
  if (kind === 'busy')
    return {
      cause: `Another worker is sending to ${secondary}.`,
      remedy: "Wait a minute. If it stays, check 'gluster pool status'.",
    }
  if (kind === 'secondary')
    return {
      cause: `The volume ${pairing.volume} on ${node} has failed: ${detail}`,
      remedy: `${there(`volume status ${pairing.volume}`)}.`,
    }
  if (!detail.startsWith(TUNNEL_REFUSED)) {
    const cause = `${node}:${pairing.port} cannot be reached: ${detail}`
    return { cause, remedy: `Check the network. ${there('api status')}.` }
  }
  const [code = '', ...words] = detail.slice(TUNNEL_REFUSED.length).split(' ')
  const remedies: Record<string, string> = {
    GEO_REPLICATION_PROMOTED: `Run '${here} stop'. To bring its changes back, use failback.`,
    UNAUTHENTICATED: `${there(`volume geo-replication ${pairing.volume} invite`)}, and '${here} accept TEXT' here.`,
    VOLUME_NOT_STARTED: `${there(`volume start ${pairing.volume}`)}.`,
    GEO_REPLICATION_REFUSED: `${here} create force`,
  }
  const remedy = Object.hasOwn(remedies, code)
    ? (remedies[code] as string)
    : `${there('pool health')}.`
  return { cause: `${node} refuses the session: ${unescape(words.join(' '))}.`, remedy }
}

function isoOf(seconds: number | null): string | null {
  return seconds === null ? null : new Date(seconds * 1000).toISOString()
}
