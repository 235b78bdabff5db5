/** `get-state`: glusterd's view of the pool, written to a file with the keys of GlusterFS 10.3. */

import { closeSync, constants, openSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  type BrickStatusView,
  type JobState,
  type JobView,
  ManagementError,
  type StateFileRequest,
  type VolumeProcesses,
} from '@ashlar/contract'
import { PeerState } from '../../model/definition/definition.ts'
import { moveOf } from '../../model/definition/move.ts'
import { canHeal } from '../../model/volume/healing.ts'
import {
  brickName,
  distributeCount,
  isArbiter,
  stripeWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import { hasServerQuorum, usesServerQuorum } from '../../pool/server-quorum.ts'
import { peerViews } from '../../pool/status.ts'
import { NO_SNAPSHOT } from '../../store/volume-file.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { volumeJob } from '../shared/jobs.ts'
import { volumeProcesses } from '../shared/status.ts'
import { allOptionViews } from '../shared/view.ts'
import { isProfiled } from './commands.ts'

const { O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_TRUNC, O_WRONLY } = constants
const CONCURRENT_VOLUMES = 16

/** The names of a type with one subvolume, and with several. */
const TYPE_NAMES: Readonly<Record<Volume['kind'], readonly [string, string]>> = {
  distribute: ['Distribute', 'Distribute'],
  stripe: ['Stripe', 'Distributed-Stripe'],
  replicate: ['Replicate', 'Distributed-Replicate'],
  'stripe-replicate': ['Striped-Replicate', 'Distributed-Striped-Replicate'],
  disperse: ['Disperse', 'Distributed-Disperse'],
  tier: ['Tier', 'Tier'],
}
const PEER_STATES: ReadonlyMap<number, string> = new Map([
  [PeerState.MEMBER, 'Peer in Cluster'],
  [PeerState.JOINING, 'Accepted peer request'],
  [PeerState.LEAVING, 'Peer detach in progress'],
])

/** `PREFIX.KEY: VALUE` for each value that is defined. */
function keyLines(prefix: string, values: Record<string, string | number | undefined>): string[] {
  return Object.entries(values).flatMap(([key, value]) =>
    value === undefined ? [] : `${prefix}.${key}: ${value}`,
  )
}

export async function writeStateFile(
  context: CommandContext,
  request: StateFileRequest,
): Promise<{ file: string; warnings?: string[] }> {
  const { settings, env } = context.pool
  const { directory = settings.runDirectory, content } = request
  requireDirectory(directory)
  const stamp = new Date(env.clock.wall().sec * 1000).toISOString().slice(0, 19)
  const name = request.name ?? `glusterd_state_${stamp.replace(/[-:]/g, '').replace('T', '_')}`
  const file = join(directory, name)
  const warnings = new Set<string>()
  const lines =
    content === 'volumeoptions'
      ? optionLines(context)
      : await poolLines(context, content === 'detail', warnings)
  try {
    // The directory may be /tmp: never write through a symbolic link, or wait on a FIFO.
    const fd = openSync(file, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK, 0o600)
    try {
      writeFileSync(fd, `${lines.join('\n')}\n`)
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    const { message } = error as Error
    throw new ManagementError('DIAGNOSTIC_FAILED', `Failed to open file at ${file}: ${message}`)
  }
  return warnings.size === 0 ? { file } : { file, warnings: [...warnings] }
}

function requireDirectory(path: string): void {
  let message = `Output directory does not exist. ${path} points to a file.`
  try {
    if (statSync(path).isDirectory()) return
  } catch {
    message = `Output directory ${path} does not exist.`
  }
  throw new ManagementError('DIAGNOSTIC_FAILED', message)
}

function optionLines({ pool: { state } }: CommandContext): string[] {
  const volumes = state.volumes().flatMap((volume, v) => {
    const options = new Map([...state.definition.options, ...volume.options])
    const views = allOptionViews(options, volume)
    return [
      ...keyLines(`Volume${v + 1}`, { name: volume.name, 'options.count': views.length }),
      ...views.flatMap(({ key, value, isDefault }, n) =>
        keyLines(`Volume${v + 1}.options`, {
          [`key${n + 1}`]: key,
          [`value${n + 1}`]: `${value ?? '(null)'}${isDefault ? ' (DEFAULT)' : ''}`,
        }),
      ),
    ]
  })
  return ['[Volume Options]', ...volumes]
}

async function poolLines(
  context: CommandContext,
  withClients: boolean,
  warnings: Set<string>,
): Promise<string[]> {
  const { state, settings } = context.pool
  const peers = (await peerViews(context.pool)).flatMap((peer, n) =>
    keyLines(`Peer${n + 1}`, {
      primary_hostname: peer.hostnames[0],
      uuid: peer.uuid,
      state: PEER_STATES.get(peer.state) ?? 'Invalid State',
      connected: peer.connected ? 'Connected' : 'Disconnected',
      othernames: peer.hostnames.slice(1).join(','),
    }),
  )
  const describe = async (volume: Volume, prefix: string): Promise<string[]> => {
    const started = volume.status === 'started'
    const [processes, clients, job] = await Promise.all([
      volumeProcesses(context, volume, { detail: 'filesystem' }),
      started && withClients ? volumeProcesses(context, volume, { detail: 'clients' }) : undefined,
      volumeJob(context, volume),
    ])
    for (const warning of processes.warnings ?? []) warnings.add(warning)
    return volumeLines(context, volume, prefix, { processes, clients, job })
  }
  const volumes = state.volumes()
  const described: string[][] = []
  for (let at = 0; at < volumes.length; at += CONCURRENT_VOLUMES) {
    const batch = volumes.slice(at, at + CONCURRENT_VOLUMES)
    const lines = batch.map((volume, n) => describe(volume, `Volume${at + n + 1}`))
    described.push(...(await Promise.all(lines)))
  }
  return [
    ['[Global]', `MYUUID: ${state.serverId}`, `op-version: ${state.definition.opVersion}`, ''],
    ['[Global options]', ...[...state.definition.options].map(pair => pair.join(': ')), ''],
    ['[Peers]', ...peers, ''],
    ['[Volumes]', ...described.flat(), ''],
    ['[Services]', ''],
    ['[Misc]', `Base port: ${settings.basePort}`],
  ].flat()
}

interface VolumeFacts {
  readonly processes: VolumeProcesses
  readonly clients: VolumeProcesses | undefined
  readonly job: JobView | undefined
}

function rebalanceValues(job: JobView | undefined): Record<string, string | number> {
  const states: Record<JobState, string> = {
    running: 'started',
    stopped: 'stopped',
    completed: 'completed',
    failed: 'failed',
  }
  return {
    'rebalance.id': job?.id ?? NO_SNAPSHOT,
    'rebalance.status': job === undefined ? 'not_started' : states[job.state],
    'rebalance.failures': job?.failures ?? 0,
    'rebalance.skipped': job?.skipped ?? 0,
    'rebalance.lookedup': job?.scanned ?? 0,
    'rebalance.files': job?.files ?? 0,
    'rebalance.data': `${job?.bytes ?? 0}Bytes`,
    time_left: Math.ceil(job?.secondsLeft ?? 0),
  }
}

function volumeLines(
  { pool }: CommandContext,
  volume: Volume,
  prefix: string,
  { processes, clients, job }: VolumeFacts,
): string[] {
  const move = moveOf(pool.state.definition, volume.name)
  const daemon = processes.daemons.find(
    ({ kind, peer }) => kind === 'selfHeal' && peer === pool.state.serverId,
  )
  const quorum = hasServerQuorum(pool) ? 'meets' : 'does_not_meet'
  const healing = volume.status === 'started' && daemon?.online === true ? 'Online' : 'Offline'
  return [
    ...keyLines(prefix, {
      name: volume.name,
      id: volume.id,
      type: TYPE_NAMES[volume.kind][distributeCount(volume) > 1 ? 1 : 0],
      transport_type: volume.transport,
      status: volume.status.replace(/^./, letter => letter.toUpperCase()),
      profile_enabled: Number(isProfiled(volume)),
      brickcount: volume.bricks.length,
    }),
    ...processes.bricks.flatMap((brick, n) => [
      ...brickLines(`${prefix}.Brick${n + 1}`, brick, isArbiter(volume, n)),
      ...clientLines(`${prefix}.Brick${n + 1}`, clients?.bricks[n]),
    ]),
    ...keyLines(prefix, {
      snap_count: 0,
      stripe_count: stripeWidth(volume),
      replica_count: volume.replicaCount,
      subvol_count: distributeCount(volume),
      arbiter_count: volume.arbiterCount,
      disperse_count: volume.disperseCount,
      redundancy_count: volume.redundancyCount,
      quorum_status: usesServerQuorum(volume) ? quorum : 'not_applicable',
      ...rebalanceValues(move === undefined ? job : undefined),
      'shd_svc.online_status': canHeal(volume) ? healing : undefined,
      'replace_brick.src': move && brickName(move.source),
      'replace_brick.dest': move && brickName(move.destination),
    }),
    ...keyLines(`${prefix}.options`, Object.fromEntries([...volume.options].reverse())),
    '',
  ]
}

function brickLines(prefix: string, brick: BrickStatusView, arbiter: boolean): string[] {
  const { host: hostname, path, filesystem } = brick
  return keyLines(prefix, {
    path: brickName({ hostname, path }),
    hostname,
    is_arbiter: arbiter ? 1 : undefined,
    port: brick.port ?? 0,
    rdma_port: 0,
    port_registered: Number(brick.online),
    status: brick.online ? 'Started' : 'Stopped',
    spacefree: filesystem && `${filesystem.bytesFree}Bytes`,
    spacetotal: filesystem && `${filesystem.bytesTotal}Bytes`,
  })
}

function clientLines(prefix: string, brick: BrickStatusView | undefined): string[] {
  if (brick?.clients === undefined) return []
  return [
    ...keyLines(prefix, { client_count: brick.clients.length }),
    ...brick.clients.flatMap((client, n) =>
      keyLines(`${prefix}.Client${n + 1}`, {
        hostname: client.hostname,
        bytesread: client.bytesRead,
        byteswrite: client.bytesWritten,
        opversion: client.opVersion,
      }),
    ),
  ]
}
