/** Merges the connections to a volume's bricks into the clients that use the volume. */

import type { VolumeProcesses } from '@ashlar/contract'

/** The process names of the pool's own clients. */
const INTERNAL = new Set([
  'brick',
  'check',
  'geo-receiver',
  'geo-replication',
  'glfsheal',
  'glustershd',
  'rebalance',
  'snapd',
])
const LOOPBACK = new Set(['127.0.0.1', '::1'])

export interface ConnectedClient {
  readonly address: string
  /** `fuse` for a mount, `gfapi` for a library. */
  readonly process: string
  readonly certificateName: string | undefined
  /** The number of such processes: each has one connection to a brick. */
  readonly count: number
}

export function connectedClients({ bricks }: Pick<VolumeProcesses, 'bricks'>): ConnectedClient[] {
  const merged = new Map<string, ConnectedClient>()
  for (const { clients = [] } of bricks) {
    const counts = new Map<string, number>()
    for (const { hostname, name, certificateName } of clients) {
      if (INTERNAL.has(name)) continue
      const address = hostname.replace(/:\d+$/, '')
      const key = [address, name, certificateName].join(' ')
      const count = (counts.get(key) ?? 0) + 1
      counts.set(key, count)
      if (count > (merged.get(key)?.count ?? 0))
        merged.set(key, { address, process: name, certificateName, count })
    }
  }
  const all = [...merged.values()]
  // A client on a server can reach that server's bricks by loopback, and the others by its address.
  return all.flatMap(client => {
    if (!LOOPBACK.has(client.address)) return [client]
    const matches = (process: string, certificateName: string | undefined): boolean =>
      process === client.process && certificateName === client.certificateName
    const totals = bricks.map(
      ({ clients = [] }) => clients.filter(each => matches(each.name, each.certificateName)).length,
    )
    const listed = all
      .filter(each => !LOOPBACK.has(each.address) && matches(each.process, each.certificateName))
      .reduce((sum, each) => sum + each.count, 0)
    const count = Math.min(client.count, Math.max(...totals) - listed)
    return count > 0 ? [{ ...client, count }] : []
  })
}
