/** Checks of the ports of this server and its peers, and of the peers' clocks. */

import { request } from 'node:https'
import { connect, createServer } from 'node:net'
import type { PoolView } from '@ashlar/contract'
import { systemClock } from '@ashlar/core'
import { poolPorts, type Settings } from '@ashlar/glusterd'
import { failure, type Finding, ok, warning } from './finding.ts'

const CONNECT_MS_MAX = 3_000
/** The HTTP Date header has a resolution of one second. */
const CLOCK_OFFSET_SECONDS_MAX = 2

/** For a machine whose glusterd is not running: its four ports must be free, except one that GlusterFS's glusterd holds. */
export async function checkFreePorts(settings: Settings, hasGlusterfs: boolean): Promise<Finding> {
  const ports = [
    ...(hasGlusterfs ? [] : [settings.port]),
    ...Object.values<number>({ ...poolPorts(settings) }),
  ]
  const errors = await Promise.all(ports.map(port => listenError(settings.bindAddress, port)))
  const blocked = describeErrors(ports, errors)
  if (blocked === '') return ok('ports', `${ports.join(', ')} are free`)
  return failure(
    'ports',
    `glusterd could not listen on ${blocked}.`,
    "Stop the program that 'ss -ltnp' shows there, or start glusterd with another --port.",
  )
}

/** Connects to each management port that the server should be listening on. */
export async function checkServerPorts(
  settings: Settings,
  pool: PoolView,
  { hostname, role }: PoolView['servers'][number],
): Promise<Finding> {
  const { api, etcdClient, etcdPeer } = poolPorts(settings)
  const runsEtcd = pool.store === 'managed-etcd' && role === 'voter'
  const ports = [
    settings.port,
    ...(pool.store === 'takeover' ? [] : [api]),
    ...(runsEtcd ? [etcdClient, etcdPeer] : []),
  ]
  const errors = await Promise.all(ports.map(port => connectError(hostname, port)))
  const blocked = describeErrors(ports, errors)
  if (blocked === '') return ok('ports', `${hostname} accepts connections on ${ports.join(', ')}`)
  return failure(
    'ports',
    `${hostname} is unreachable on ${blocked}.`,
    `Start glusterd there, and open TCP ${settings.port}-${etcdPeer} and ${settings.basePort}-${settings.maxPort} ` +
      'in its firewall. If the pool uses another port, pass it with --port.',
  )
}

/** Compares this machine's clock with the Date header from a peer's pool port. */
export async function checkClock(settings: Settings, hostname: string): Promise<Finding> {
  const before = systemClock.wall().sec
  const remote = await remoteSeconds(hostname, poolPorts(settings).api)
  if (Number.isNaN(remote))
    return warning(
      'clock',
      `${hostname} did not report its time.`,
      "Compare 'date' on both servers.",
    )
  return compareClocks(hostname, remote, before, systemClock.wall().sec)
}

/** The peer read its clock between the local times `before` and `after`; all are in seconds. */
export function compareClocks(
  hostname: string,
  remote: number,
  before: number,
  after: number,
): Finding {
  const offset = remote - Math.min(Math.max(remote, before), after)
  if (Math.abs(offset) <= CLOCK_OFFSET_SECONDS_MAX)
    return ok('clock', `${hostname} is within ${CLOCK_OFFSET_SECONDS_MAX} s of this machine`)
  return warning(
    'clock',
    `${hostname} is ${Math.abs(offset)} s ${offset > 0 ? 'ahead of' : 'behind'} this machine. ` +
      'File times, and split-brain resolution by mtime, depend on the clocks.',
    "Run NTP on all servers and clients, for example with 'timedatectl set-ntp true'.",
  )
}

/** NaN if the peer does not reply. */
function remoteSeconds(host: string, port: number): Promise<number> {
  return new Promise(resolve => {
    const signal = AbortSignal.timeout(CONNECT_MS_MAX)
    // The pool's certificates are self-signed, and the request carries no data.
    request({ host, port, method: 'HEAD', agent: false, rejectUnauthorized: false, signal })
      .on('response', reply => resolve(Date.parse(reply.resume().headers.date ?? '') / 1000))
      .on('error', () => resolve(Number.NaN))
      .end()
  })
}

function describeErrors(ports: readonly number[], errors: readonly (string | undefined)[]): string {
  return ports.flatMap((port, i) => (errors[i] ? [`${port} (${errors[i]})`] : [])).join(', ')
}

function listenError(host: string | undefined, port: number): Promise<string | undefined> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host, port }, () => server.close(() => resolve(undefined)))
  })
}

function connectError(host: string, port: number): Promise<string | undefined> {
  return new Promise(resolve => {
    const finish = (error?: string): void => {
      socket.destroy()
      resolve(error)
    }
    const socket = connect({ host, port, timeout: CONNECT_MS_MAX })
      .once('connect', () => finish())
      .once('timeout', () => finish('ETIMEDOUT'))
      .once('error', (error: NodeJS.ErrnoException) => finish(error.code ?? error.message))
  })
}
