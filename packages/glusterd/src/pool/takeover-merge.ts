/**
 * Merges the definitions of the servers of a GlusterFS pool into one, as GlusterFS's own handshake
 * would: the highest version of each volume wins, and equal versions must be equal.
 */

import { ManagementError } from '@ashlar/contract'
import { type Definition, type Peer, PeerState } from '../model/definition/definition.ts'
import { volumeLines } from '../store/volume-file.ts'
import type { Volume } from '../model/volume/volume.ts'

/** What one server reports. Its definition lists the other servers, not itself. */
export interface CensusEntry {
  readonly uuid: string
  readonly name: string
  readonly fingerprint: string
  readonly definition: Definition
}

/** The first entry is this server's. Servers without an entry have no fingerprint in the result. */
export function mergeCensus(entries: readonly [CensusEntry, ...CensusEntry[]]): Definition {
  const definitions = entries.map(entry => entry.definition)
  const newest = definitions.reduce((a, b) => (b.optionsVersion > a.optionsVersion ? b : a))
  return {
    ...entries[0].definition,
    opVersion: Math.min(...definitions.map(definition => definition.opVersion)),
    options: newest.options,
    optionsVersion: newest.optionsVersion,
    peers: mergePeers(entries),
    volumes: mergeVolumes(entries),
  }
}

function mergePeers(entries: readonly CensusEntry[]): Map<string, Peer> {
  const names = new Map<string, Set<string>>()
  for (const { definition } of entries) {
    for (const { uuid, hostnames } of definition.peers.values()) {
      names.set(uuid, new Set([...(names.get(uuid) ?? []), ...hostnames]))
    }
  }
  for (const { uuid, name } of entries) if (!names.has(uuid)) names.set(uuid, new Set([name]))
  return new Map(
    [...names].map(([uuid, hostnames]) => {
      const fingerprint = entries.find(entry => entry.uuid === uuid)?.fingerprint
      const state = PeerState.MEMBER
      return [uuid, { uuid, hostnames: [...hostnames], state, joined: 0, fingerprint }]
    }),
  )
}

function mergeVolumes(entries: readonly CensusEntry[]): Map<string, Volume> {
  const volumes = new Map<string, Volume>()
  for (const name of new Set(entries.flatMap(({ definition }) => [...definition.volumes.keys()]))) {
    const held = entries.flatMap(entry => {
      const volume = entry.definition.volumes.get(name)
      return volume === undefined ? [] : [{ entry, volume }]
    })
    const best = held.reduce((a, b) => (b.volume.version > a.volume.version ? b : a))
    const rival = held.find(
      ({ volume }) =>
        volume.id !== best.volume.id ||
        (volume.version === best.volume.version && infoOf(volume) !== infoOf(best.volume)),
    )
    if (rival !== undefined) {
      throw new ManagementError(
        'PEER_REFUSED',
        `${best.entry.name} and ${rival.entry.name} have different definitions of volume ${name}. ` +
          `Stop glusterd on the server that is wrong, copy vols/${name} to it, and start it again`,
      )
    }
    // Only a brick's own server knows its real path and mount directory.
    const bricks = best.volume.bricks.map(brick => {
      const own = held.find(({ entry }) => entry.uuid === brick.peer)?.volume
      return own?.version === best.volume.version
        ? (own.bricks.find(({ id }) => id === brick.id) ?? brick)
        : brick
    })
    volumes.set(name, { ...best.volume, bricks })
  }
  return volumes
}

/**
 * GlusterFS reverses the order of the options at every restart, so the lines are sorted. An upgrade
 * to GlusterFS 11 adds or drops `nfs.disable` on some servers only, so that key is not compared.
 */
function infoOf(volume: Volume): string {
  const lines = volumeLines(volume)
    .filter(([key]) => key !== 'nfs.disable')
    .map(([key, value]) => `${key}=${value}`)
  return lines.sort().join('\n')
}
