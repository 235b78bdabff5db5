/**
 * `--remote-host`: reads volume definitions through GlusterFS's CLI program on the management port,
 * which both GlusterFS and Ashlar serve, and presents them as the HTTP API does.
 */

import type { VolumeView } from '@ashlar/contract'
import { Dict } from '@ashlar/core'
import { isFailure, parseHostPort, type RpcClient } from '@ashlar/transport'
import { cliProgram, GetVolume } from '@ashlar/wire'
import { type ApiClient, ConnectionError, RefusedError } from '../api-client.ts'
import { UsageError } from '../command.ts'
import { withRpcClient } from './rpc-session.ts'

/** Ends the listing if a server never reports its last volume. */
const VOLUMES_MAX = 100_000
const KINDS = ['distribute', 'stripe', 'replicate', 'stripe-replicate', 'disperse', 'tier'] as const
const STATUSES = ['created', 'started', 'stopped'] as const
const TRANSPORTS = ['tcp', 'rdma', 'tcp,rdma'] as const
const OPTION_PREFIX = 'volume0.option.'

/** Serves `listVolumes` and `getVolume`. `server` is `HOST` or `HOST:PORT`. */
export function remoteApi(server: string, defaultPort: number, timeoutMs: number): ApiClient {
  const address = parseHostPort(server, defaultPort)
  const call: ApiClient['call'] = async (id, input?: object) => {
    if (id !== 'listVolumes' && id !== 'getVolume') {
      throw new Error('a remote host serves only the definitions of volumes')
    }
    if (address === undefined) throw new UsageError(`'${server}' is neither HOST nor HOST:PORT`)
    const { name } = (input ?? {}) as { name?: string }
    return withRpcClient(address, timeoutMs, async client =>
      name === undefined ? allVolumes(client) : oneVolume(client, name),
    ) as never
  }
  return { call }
}

async function allVolumes(client: RpcClient): Promise<VolumeView[]> {
  const volumes: VolumeView[] = []
  while (volumes.length < VOLUMES_MAX) {
    const next = await query(client, GetVolume.NEXT, volumes.at(-1)?.name)
    if (next === undefined) return volumes
    volumes.push(next)
  }
  throw new ConnectionError(`the server lists more than ${VOLUMES_MAX} volumes`)
}

async function oneVolume(client: RpcClient, name: string): Promise<VolumeView> {
  const volume = await query(client, GetVolume.NAMED, name)
  if (volume !== undefined) return volume
  const message = `Volume ${name} does not exist`
  throw new RefusedError({ code: 'VOLUME_NOT_FOUND', message, exitStatus: 1 })
}

async function query(
  client: RpcClient,
  flags: number,
  name: string | undefined,
): Promise<VolumeView | undefined> {
  const dict = new Dict().setInt('flags', flags)
  if (name !== undefined) dict.setString('volname', name)
  const reply = await client.call(cliProgram, cliProgram.procedures.GET_VOLUME, { dict })
  if (isFailure(reply)) throw new ConnectionError('the server does not serve volume info')
  // A volume that is deleted during the listing must not make the list look complete.
  if (reply.ret < 0 && flags === GetVolume.NEXT) throw new ConnectionError(reply.errstr)
  return reply.dict?.has('volume0.name') === true ? viewOf(reply.dict) : undefined
}

function viewOf(dict: Dict): VolumeView {
  const text = (key: string): string => dict.getString(`volume0.${key}`) ?? ''
  const number = (key: string): number => dict.getNumber(`volume0.${key}`) ?? 0
  const kind = KINDS[number('type')] ?? 'distribute'
  const bricks = Array.from({ length: Math.min(number('brick_count'), dict.size) }, (_, n) => {
    const key = `brick${n + 1}`
    const [host = '', path = ''] = text(key).split(/:(\/.*)/s)
    return { host, path, peer: text(`${key}.uuid`), arbiter: number(`${key}.isArbiter`) === 1 }
  })
  return {
    name: text('name'),
    id: text('volume_id'),
    kind,
    status: STATUSES[number('status')] ?? 'created',
    transport: TRANSPORTS[number('transport')] ?? 'tcp',
    snapshotCount: number('snap_count'),
    distributeCount: Math.floor(bricks.length / Math.max(number('dist_count'), 1)),
    ...(kind.startsWith('stripe') ? { stripeCount: number('stripe_count') } : {}),
    replicaCount: number('replica_count'),
    arbiterCount: number('arbiter_count'),
    disperseCount: number('disperse_count'),
    redundancyCount: number('redundancy_count'),
    version: number('version'),
    bricks,
    options: [...dict.keys()]
      .filter(key => key.startsWith(OPTION_PREFIX))
      .map(key => ({ key: key.slice(OPTION_PREFIX.length), value: dict.getString(key) ?? '' }))
      .reverse(),
  }
}
