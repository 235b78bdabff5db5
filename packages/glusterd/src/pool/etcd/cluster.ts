/**
 * EtcdCluster: the membership of the etcd cluster that the pool runs itself.
 */

import * as z from 'zod'
import type { Peer } from '../../model/definition/definition.ts'
import { sameHost } from '../../system/addresses.ts'
import type { EtcdClient } from './client.ts'

const listReply = z.object({
  members: z.array(
    z.object({
      ID: z.string(),
      name: z.string().default(''),
      peerURLs: z.array(z.string()),
      clientURLs: z.array(z.string()).default([]),
      isLearner: z.boolean().default(false),
    }),
  ),
})
const statusReply = z.object({ leader: z.string().default('0') })

export interface Member {
  readonly id: string
  /** UUID of its server; undefined if no server of the pool has the name in its URL. */
  readonly server: string | undefined
  readonly peerUrls: readonly string[]
  /** Undefined until the member has run for the first time. */
  readonly clientUrl: string | undefined
  readonly learner: boolean
  readonly leader: boolean
}

export class EtcdCluster {
  readonly #client: EtcdClient

  constructor(client: EtcdClient) {
    this.#client = client
  }

  /**
   * etcd 3.4 serves the member list from local state. The quorum read before it ensures that the
   * list is current: a server deletes its member's data when the list does not have it.
   */
  async members(peers: Iterable<Peer>): Promise<Member[]> {
    const client = this.#client
    const endpoint = await client.confirmQuorum()
    const [{ members }, { leader }] = await Promise.all([
      client.callAt(endpoint, 'cluster/member/list', {}, listReply),
      client.callAt(endpoint, 'maintenance/status', {}, statusReply),
    ])
    const servers = [...peers]
    return members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
      const host = new URL(peerURLs[0] ?? '').hostname.replace(/^\[|\]$/g, '')
      const server = servers.find(({ uuid, hostnames }) =>
        name === '' ? hostnames.some(each => sameHost(each, host)) : uuid === name,
      )
      return {
        id: ID,
        server: server?.uuid,
        peerUrls: peerURLs.toSorted(),
        clientUrl: clientURLs[0],
        learner: isLearner,
        leader: ID === leader,
      }
    })
  }

  /** A learner does not vote, so a server that fails to start it does not endanger the quorum. */
  async addLearner(peerUrls: readonly string[]): Promise<void> {
    const request = { peerURLs: peerUrls, isLearner: true }
    await this.#client.call('cluster/member/add', request, z.unknown())
  }

  /** Rejects until the learner has caught up. */
  async promote(member: Member): Promise<void> {
    await this.#client.call('cluster/member/promote', { ID: member.id }, z.unknown())
  }

  async setPeerUrls(member: Member, peerURLs: readonly string[]): Promise<void> {
    await this.#client.call('cluster/member/update', { ID: member.id, peerURLs }, z.unknown())
  }

  async remove(member: Member): Promise<void> {
    await this.#client.call('cluster/member/remove', { ID: member.id }, z.unknown())
  }

  /** Only the leader accepts this request. */
  async moveLeadership(leader: Member, target: Member): Promise<void> {
    const path = 'maintenance/transfer-leadership'
    await this.#client.callAt(leader.clientUrl ?? '', path, { targetID: target.id }, z.unknown())
  }
}
