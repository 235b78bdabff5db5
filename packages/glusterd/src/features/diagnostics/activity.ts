/** Merges the bricks' samples of their connections into the load of each client and each brick. */

import type { BrickResults, ClientActivity, Load, VolumeActivity } from '@ashlar/contract'
import * as z from 'zod'

const clientSample = z.object({
  id: z.string(),
  address: z.string(),
  process: z.string(),
  certificateName: z.string().optional(),
  calls: z.number(),
  timedCalls: z.number(),
  busyMs: z.number(),
  bytesSent: z.number(),
  bytesReceived: z.number(),
  pending: z.number(),
})
export const activitySample = z.object({ ms: z.number(), clients: z.array(clientSample) })

/** `ms` is the length of its brick's sample, which a busy brick ends late. */
type Connection = z.infer<typeof clientSample> & { readonly ms: number }

/** GlusterFS's `GLUSTER_PROCESS_UUID_FMT`. The graph and the rest differ between a process's connections. */
const PROCESS_UUID = /^CTX_ID:(.+?)-GRAPH_ID:\d+-PID:(\d{1,9})-HOST:(.*?)-PC_NAME:/
const LOOPBACK = /^(127\.|::1$|::ffff:127\.)/

export function activityOf(
  { bricks, ...rest }: BrickResults<z.infer<typeof activitySample>>,
  seconds: number,
): VolumeActivity {
  const ofBricks = bricks.map(({ ms, clients }) => clients.map(client => ({ ...client, ms })))
  const processes = new Map<string, [Connection, ...Connection[]]>()
  for (const connection of ofBricks.flat()) {
    const id = PROCESS_UUID.exec(connection.id)?.[1] ?? connection.id
    if (processes.get(id)?.push(connection) === undefined) processes.set(id, [connection])
  }
  const cost = (connections: readonly Connection[]): number => sum(connections, each => each.busyMs)
  return {
    ...rest,
    seconds,
    clients: [...processes]
      .map(([id, connections]) => ({ client: clientOf(id, connections), cost: cost(connections) }))
      .sort((a, b) => b.cost - a.cost || a.client.id.localeCompare(b.client.id))
      .map(({ client }) => client),
    bricks: bricks.map(({ host, path }, n) => ({ host, path, ...loadOf(ofBricks[n] ?? []) })),
  }
}

function clientOf(id: string, connections: readonly [Connection, ...Connection[]]): ClientActivity {
  // A client on a server reaches that server's bricks by loopback, which names no machine.
  const addresses = connections.map(({ address }) =>
    address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'),
  )
  const [{ id: uuid, process, certificateName }] = connections
  const [, , pid, host = null] = PROCESS_UUID.exec(uuid) ?? []
  return {
    id,
    host,
    pid: pid === undefined ? null : Number(pid),
    address: addresses.find(each => !LOOPBACK.test(each)) ?? addresses[0] ?? '',
    process,
    certificateName,
    ...loadOf(connections),
  }
}

function loadOf(connections: readonly Connection[]): Load {
  const rate = (name: 'calls' | 'bytesSent' | 'bytesReceived'): number =>
    Math.round(10 * sum(connections, each => (1000 * each[name]) / each.ms)) / 10
  const timedCalls = sum(connections, each => each.timedCalls)
  return {
    operationsPerSecond: rate('calls'),
    readBytesPerSecond: Math.round(rate('bytesSent')),
    writtenBytesPerSecond: Math.round(rate('bytesReceived')),
    latencyMs: timedCalls === 0 ? null : sum(connections, each => each.busyMs) / timedCalls,
    pending: sum(connections, each => each.pending),
  }
}

function sum(connections: readonly Connection[], value: (each: Connection) => number): number {
  return connections.reduce((total, each) => total + value(each), 0)
}
