/** The versions of etcd in the pool. A cluster runs at its members' lowest, and admits that and the next. */

import { ManagementError } from '@ashlar/contract'
import { peerName } from '../model/definition/definition.ts'
import type { PoolContext } from './context.ts'
import { findEtcd, minorOf } from './etcd/program.ts'

/** By server, as far as they are known. */
export function etcdVersions({ state, etcd, links }: PoolContext): Map<string, string> {
  const all = [
    [state.serverId, etcd.version],
    ...links.all().map(link => [link.peer.uuid, link.etcdVersion]),
  ]
  return new Map(all.filter((pair): pair is [string, string] => pair[1] !== undefined))
}

export function versionList({ state }: PoolContext, versions: ReadonlyMap<string, string>): string {
  const entry = ([uuid, version]: [string, string]): string => {
    const peer = state.definition.peers.get(uuid)
    return `${peer === undefined ? 'this server' : peerName(peer)} has ${version}`
  }
  return [...versions].map(entry).join(', ')
}

/** Rejects with ETCD_UNAVAILABLE if a server with `version` could not become a voter. */
export async function requireCompatibleEtcd(
  pool: PoolContext,
  host: string,
  version: string,
): Promise<void> {
  const versions = etcdVersions(pool)
  const own = (await findEtcd(pool.settings.etcdProgram)).version
  if (own !== undefined) versions.set(pool.state.serverId, own)
  const ahead = minorOf(version) - Math.min(...[...versions.values()].map(minorOf))
  if (ahead === 0 || ahead === 1) return
  throw new ManagementError(
    'ETCD_UNAVAILABLE',
    `${host} has etcd ${version}, but ${versionList(pool, versions)}. A new server needs the ` +
      "pool's oldest minor version, or the next one",
  )
}
