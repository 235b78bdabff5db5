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
  return [...merged.values()]
}
