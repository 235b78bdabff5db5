/**
 * `volume status` across the pool. It needs no quorum. The processes of a server that does not reply
 * are listed as offline, and a warning names the server.
 */

import {
  type BrickStatusView,
  type DaemonKind,
  type DaemonStatusView,
  ManagementError,
  type StatusDetail,
  type VolumeProcesses,
} from '@ashlar/contract'
import { type Brick, serversOf, type Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { CommandContext } from './command-context.ts'
import { findBrickNamed } from './placement.ts'
import { STATUS } from './procedures.ts'

/** A brick has 5 s to report its details to its own glusterd. */
const DETAIL_MS_MAX = 8_000

export interface StatusQuery {
  readonly detail?: StatusDetail | undefined
  /** `HOST:/PATH`. */
  readonly brick?: string | undefined
  /** Only this kind of daemon. */
  readonly daemon?: DaemonKind | undefined
}

/** Throws ManagementError when the query names something that the volume does not have. */
export async function volumeProcesses(
  context: CommandContext,
  volume: Volume,
  query: StatusQuery,
): Promise<VolumeProcesses> {
  const { pool } = context
  const { detail } = query
  const ofDaemon = query.daemon !== undefined
  const listed = context.supervisor.daemons().filter(daemon => {
    const refusal = daemon.refusal(volume)
    if (daemon.kind === query.daemon && refusal !== undefined) throw refusal
    return ofDaemon
      ? daemon.kind === query.daemon
      : refusal === undefined && query.brick === undefined
  })
  const bricks = ofDaemon ? [] : await selectBricks(context, volume, query.brick)
  const local = pool.state.serverId
  const servers = serversOf(ofDaemon ? volume.bricks : bricks)
  await pool.links.settled()
  const outcomes = await context.callAll(
    [...servers.filter(uuid => uuid === local), ...servers.filter(uuid => uuid !== local)],
    STATUS,
    server => {
      const paths = bricks.filter(({ peer }) => peer === server).map(({ path }) => path)
      return { volume: volume.name, paths, detail, ofDaemon, kind: query.daemon }
    },
    detail === undefined ? PROMPT_MS_MAX : DETAIL_MS_MAX,
  )
  const refusal = outcomes.find(({ error }) => error instanceof ManagementError)?.error
  if (refusal !== undefined && ofDaemon) throw refusal

  const reported = outcomes.flatMap(({ reply }) => reply?.bricks ?? [])
  const brickView = ({ hostname: host, path, peer }: Brick): BrickStatusView =>
    reported.find(each => each.peer === peer && each.path === path) ?? {
      host,
      path,
      peer,
      online: false,
      port: null,
      pid: null,
    }
  const daemons = listed.flatMap(({ kind }) =>
    outcomes.map(({ server, reply }): DaemonStatusView => {
      const found = reply?.daemons.find(each => each.kind === kind)
      return { peer: server, online: false, pid: null, ...found, kind, host: pool.nameOf(server) }
    }),
  )
  const warnings = outcomes
    .filter(({ reply }) => reply === undefined)
    .map(
      ({ server }) => `${pool.nameOf(server)} is unreachable. Its processes may still be running.`,
    )
  return {
    volume: volume.name,
    bricks: bricks.map(brickView),
    daemons,
    ...(warnings.length === 0 ? {} : { warnings }),
  }
}

async function selectBricks(
  { pool }: CommandContext,
  volume: Volume,
  name: string | undefined,
): Promise<readonly Brick[]> {
  if (name === undefined) return volume.bricks
  const brick = await findBrickNamed(volume, name, pool)
  if (brick !== undefined) return [brick]
  throw new ManagementError('BRICK_NOT_FOUND', `No brick ${name} in volume ${volume.name}`)
}
