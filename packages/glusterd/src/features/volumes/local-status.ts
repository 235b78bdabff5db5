/**
 * This server's processes of a volume: which are online, on which port, and on request the file
 * system below them, their clients, memory, inodes, open files or calls.
 */

import {
  type BrickStatusView,
  type DaemonStatusView,
  ManagementError,
  type StatusDetail,
} from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { callProcess } from '../../system/control-call.ts'
import type { BrickSupervisor } from '../../services/bricks/supervisor.ts'
import type { HealSupervisor } from '../heal/supervisor.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedures.ts'
import type { LocalState } from '../../store/local-state.ts'
import { brickFilesystem } from '../../system/filesystem.ts'
import { processState, statusRequest } from '../../services/bricks/process-state.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'

export interface LocalStatusDeps {
  readonly env: Env
  readonly state: LocalState
  readonly bricks: BrickSupervisor
  readonly healer: HealSupervisor
}

export async function localProcesses(
  volume: Volume,
  { paths, detail, ofDaemon }: RequestOf<'status'>,
  deps: LocalStatusDeps,
): Promise<ReplyOf<'status'>> {
  const wanted = deps.state.localBricks(volume).filter(brick => paths.includes(brick.path))
  return {
    bricks: await Promise.all(wanted.map(brick => brickStatus(volume, brick, detail, deps))),
    daemon: await daemonStatus(volume, ofDaemon ? detail : undefined, deps),
  }
}

/** Throws ManagementError if a detail is requested and the daemon does not provide it. */
async function daemonStatus(
  volume: Volume,
  detail: StatusDetail | undefined,
  { healer, state }: LocalStatusDeps,
): Promise<DaemonStatusView> {
  const pid = healer.pidFor(volume) ?? null
  const peer = state.serverId
  const view = { kind: 'selfHeal', host: 'localhost', peer, online: pid !== null, pid } as const
  if (detail !== 'memory' && detail !== 'inodes' && detail !== 'calls') return view
  const reply = await healer.state(volume, statusRequest(detail, volume.name))
  if (reply?.ret !== 0) {
    throw new ManagementError('HEAL_UNAVAILABLE', 'Unable to obtain volume status information.')
  }
  return { ...view, ...processState(detail, reply.output) }
}

/** The detail is left out if the brick does not reply. */
async function brickStatus(
  volume: Volume,
  brick: Brick,
  detail: StatusDetail | undefined,
  { bricks, env }: LocalStatusDeps,
): Promise<BrickStatusView> {
  const { online, port, pid } = await bricks.state(volume, brick)
  const view: BrickStatusView = {
    host: brick.hostname,
    path: brick.path,
    peer: brick.peer,
    online,
    port: online ? (port ?? null) : null,
    pid: online ? (pid ?? null) : null,
  }
  if (detail === 'filesystem') {
    const filesystem = brickFilesystem(brick.path)
    return filesystem === undefined ? view : { ...view, filesystem }
  }
  if (detail === undefined || !online) return view
  const input = statusRequest(detail, volume.name).setString('brick-name', brick.path)
  const { socket } = bricks.spec(volume, brick)
  const reply = await callProcess(env, socket, 'STATUS', { name: brick.path, input })
  return reply?.ret === 0 ? { ...view, ...processState(detail, reply.output) } : view
}
