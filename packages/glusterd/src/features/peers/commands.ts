/**
 * PeerCommands: `peer probe`, `peer detach`, `pool recover` and `volume sync`.
 */

import { ManagementError, type PeerView, type PoolView, type ProbeResult } from '@ashlar/contract'
import { awaitDetach, beginDetach } from '../../pool/detach.ts'
import { poolView } from '../../pool/status.ts'
import type { CommandContext } from '../shared/command-context.ts'

/** A new voter takes about 5 s, and a fifth server brings two. */
const VOTES_MS_MAX = 45_000

export class PeerCommands {
  readonly #context: CommandContext

  constructor(context: CommandContext) {
    this.#context = context
  }

  async probe(host: string): Promise<ProbeResult> {
    const context = this.#context
    const probed = await context.exclusively(async () => {
      const { pool } = context
      const result = await pool.probe(host)
      if (result.outcome === 'localhost' || pool.state.epoch === undefined) return result
      await pool.links.get(result.uuid)?.check()
      await context.apply()
      return result
    })
    if (probed.outcome !== 'joined' || (await context.pool.awaitVotes(VOTES_MS_MAX))) return probed
    const warning = `etcd's votes are not in place after ${VOTES_MS_MAX / 1000} s, so the loss of a server may stop all changes. See 'gluster pool status'.`
    return { ...probed, warnings: [warning] }
  }

  detach(host: string, force: boolean): Promise<PeerView> {
    const context = this.#context
    return context.exclusively(async () => {
      const { pool } = context
      const peer = await beginDetach(pool, host, force, serverId => {
        for (const feature of context.features) feature.vetoDetach?.(serverId)
      })
      const address = pool.links.get(peer.uuid)?.host ?? host
      await context.apply()
      await awaitDetach(pool, peer, address)
      await context.apply()
      const { uuid, hostnames, state } = peer
      return { uuid, hostnames: [...hostnames], state, connected: false }
    })
  }

  recover(force: boolean): Promise<PoolView> {
    const context = this.#context
    return context.exclusively(async () => {
      await context.pool.recover(force)
      await context.apply()
      return poolView(context.pool)
    })
  }

  /** Servers catch up by themselves. This does it now, and rewrites the volumes' files. */
  sync(host: string, volume: string | undefined): Promise<void> {
    const context = this.#context
    return context.exclusively(async () => {
      const { hosts, links, state, store } = context.pool
      const uuid = await hosts.serverOf(host)
      if (uuid === state.serverId) {
        throw new ManagementError('PEER_REFUSED', 'sync from localhost not allowed')
      }
      const link = links.get(uuid ?? '')
      if (link === undefined) throw new ManagementError('HOST_UNKNOWN', `${host}, is not a friend`)
      // A frozen definition cannot follow a peer; this throws the reason.
      if (state.frozen) await store.refresh()
      await link.check()
      if (!link.responsive) {
        throw new ManagementError('PEER_UNREACHABLE', `${host}, is not connected at the moment`)
      }
      if (link.position !== undefined) await context.pool.sync.reach(link.position, link)
      const volumes = volume === undefined ? state.volumes() : [context.find(volume)]
      for (const { name } of volumes) state.refreshVolume(name)
      await state.layoutWritten()
      const failure = state.saveFailure
      if (failure !== undefined) throw new ManagementError('STATE_NOT_SAVED', failure)
    })
  }
}
