/**
 * What `peer status` and `pool status` report.
 */

import type { PeerView, PoolView } from '@ashlar/contract'
import { peerName } from '../model/definition/definition.ts'
import { etcdVersions, versionList } from './etcd-versions.ts'
import type { Member } from './etcd/cluster.ts'
import { minorOf } from './etcd/program.ts'
import type { Pool } from './pool.ts'
import { hasLostServerQuorum, usesServerQuorum } from './server-quorum.ts'

export async function peerViews({ links }: Pool): Promise<PeerView[]> {
  await links.settled()
  return links.all().map(({ peer: { uuid, hostnames, state }, connected, refusal }) => ({
    uuid,
    hostnames: [...hostnames],
    state,
    connected,
    ...(refusal !== undefined && { refusal }),
  }))
}

export async function poolView(pool: Pool): Promise<PoolView> {
  const { state, links } = pool
  const [etcd] = await Promise.all([inspectEtcd(pool), links.settled()])
  const { members, lackOfSpace } = etcd ?? {}
  const obstacles = [pool.store.divergence, lackOfSpace].filter(each => each !== undefined)
  const { epoch, frozen, position, serverId } = state
  const roleOf = (uuid: string): PoolView['servers'][number]['role'] => {
    const member = members?.find(({ server }) => server === uuid)
    if (member === undefined) return members === undefined ? null : 'client'
    return member.learner ? 'learner' : 'voter'
  }
  const others = links.all().map(({ peer, connected, position: theirs }) => ({
    uuid: peer.uuid,
    hostname: peerName(peer),
    connected,
    generation: theirs?.generation ?? null,
  }))
  const self = { uuid: serverId, hostname: 'localhost', connected: true }
  return {
    store: frozen ? 'takeover' : epoch === undefined ? 'files' : `${epoch.etcd.kind}-etcd`,
    epoch: position.epoch,
    generation: position.generation,
    quorum: !frozen && obstacles.length === 0 && (epoch === undefined || members !== undefined),
    servers: [...others, { ...self, generation: position.generation }].map(server => ({
      ...server,
      role: roleOf(server.uuid),
    })),
    problems: [...obstacles, ...problemsOf(pool, members)],
  }
}

/** Undefined without an epoch or without quorum. An external etcd has no `members`. */
async function inspectEtcd({
  state,
  store,
}: Pool): Promise<{ members: Member[]; lackOfSpace: string | undefined } | undefined> {
  if (state.epoch === undefined) return undefined
  try {
    await store.poll()
    const { cluster } = await store.connection(state.epoch)
    const members = (await cluster?.members(state.definition.peers.values())) ?? []
    return { members, lackOfSpace: await store.lackOfSpace() }
  } catch {
    return undefined
  }
}

function problemsOf(pool: Pool, members: readonly Member[] | undefined): string[] {
  const { state, links, takeover } = pool
  const problems = state.frozen ? [...takeover.obstacles] : []
  problems.push(...links.all().flatMap(({ refusal }) => refusal ?? []))
  if (state.epoch !== undefined && members === undefined) {
    problems.push("etcd has no quorum: bring servers back, or run 'gluster pool recover'")
  }
  for (const { server } of members?.filter(member => member.learner) ?? []) {
    const name = pool.nameOf(server ?? 'a removed server')
    const versions = etcdVersions(pool)
    const mixed = new Set([...versions.values()].map(minorOf)).size > 1
    const hint = mixed
      ? `install the same etcd on all servers (${versionList(pool, versions)})`
      : 'see its etcd.log and check its ports'
    problems.push(`${name} has no vote yet. If this lasts, ${hint}`)
  }
  for (const [volume, { owner }] of state.definition.operations) {
    if (links.isConnected(owner)) continue
    problems.push(
      `a command of ${pool.nameOf(owner)} on volume ${volume} was interrupted, and may hold a ` +
        'brick down; it is undone once the pool has quorum',
    )
  }
  if (hasLostServerQuorum(pool) && state.volumes().some(usesServerQuorum)) {
    problems.push('server quorum is not met: the bricks of the volumes that use it are stopped')
  }
  if (state.saveFailure !== undefined) problems.push(state.saveFailure)
  for (const file of state.copyFile.diverged()) {
    problems.push(`a recovery has dropped changes of this server; see ${file}, then delete it`)
  }
  return problems
}
