/**
 * This server's processes of a volume: which are online, on which port, and on request the file
 * system below them, their clients, memory, inodes, open files or calls.
 */

import type { BrickStatusView, DaemonStatusView, StatusDetail } from '@ashlar/contract'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import type { Daemon } from '../../services/service.ts'
import { callProcess } from '../../system/control-call.ts'
import { brickFilesystem } from '../../system/filesystem.ts'
import { processState, statusRequest } from '../../system/process-state.ts'
import { CommandContext } from '../shared/command-context.ts'
import { STATUS } from '../shared/procedures.ts'

export async function localProcesses(
  context: CommandContext,
  { volume: name, paths, detail, ofDaemon, kind = 'selfHeal' }: RequestOf<typeof STATUS>,
): Promise<ReplyOf<typeof STATUS>> {
  const { state } = context.pool
  const volume = context.find(name)
  const wanted = state.localBricks(volume).filter(brick => paths.includes(brick.path))
  const daemonStatus = async (daemon: Daemon): Promise<DaemonStatusView> => {
    const pid = daemon.pidFor(volume) ?? null
    const port = pid === null ? undefined : daemon.portFor?.(volume)
    const view = {
      kind: daemon.kind,
      host: 'localhost',
      peer: state.serverId,
      online: pid !== null,
      pid,
      ...(port !== undefined && { port }),
    }
    if (!ofDaemon || daemon.kind !== kind) return view
    if (detail !== 'memory' && detail !== 'inodes' && detail !== 'calls') return view
    return {
      ...view,
      ...processState(detail, await daemon.inspect(volume, statusRequest(detail, name))),
    }
  }
  const bricks = await Promise.all(wanted.map(brick => brickStatus(context, volume, brick, detail)))
  // A server of 0.5.0 rejects a reply without the self-heal daemon.
  const served = context.supervisor
    .daemons()
    .filter(each => each.kind === 'selfHeal' || each.refusal(volume) === undefined)
  const daemons = await Promise.all(served.map(daemonStatus))
  const daemon = daemons.find(each => each.kind === 'selfHeal') as DaemonStatusView
  return { bricks, daemons, daemon }
}

/** The detail is left out if the brick does not reply. */
async function brickStatus(
  { bricks, pool, supervisor }: CommandContext,
  volume: Volume,
  brick: Brick,
  detail: StatusDetail | undefined,
): Promise<BrickStatusView> {
  const { online, port, pid } = await bricks.state(volume, brick)
  const startFailure = online ? undefined : supervisor.startFailure(volume.name, brick.path)
  const view: BrickStatusView = {
    host: brick.hostname,
    path: brick.path,
    peer: brick.peer,
    online,
    port: online ? (port ?? null) : null,
    pid: online ? (pid ?? null) : null,
    ...(supervisor.isHung(pid) && { hung: true }),
    ...(startFailure !== undefined && { startFailure }),
  }
  if (detail === 'filesystem') {
    const filesystem = brickFilesystem(brick.path)
    return filesystem === undefined ? view : { ...view, filesystem }
  }
  if (detail === undefined || !online) return view
  const input = statusRequest(detail, volume.name).setString('brick-name', brick.path)
  const { socket } = bricks.spec(volume, brick)
  const reply = await callProcess(pool.env, socket, 'STATUS', { name: brick.path, input })
  return reply?.ret === 0 ? { ...view, ...processState(detail, reply.output) } : view
}
