/**
 * Merges the definitions of the servers of a GlusterFS pool into one, as GlusterFS's own handshake
 * would: the highest version of each volume wins, and equal versions must mean the same.
 */

import { ManagementError } from '@ashlar/contract'
import { type Definition, type Peer, PeerState } from '../model/definition/definition.ts'
import type { Volume, VolumeQuota } from '../model/volume/volume.ts'
import { type Difference, volumeDifferences } from './volume-differences.ts'

const NAMED_DIFFERENCES_MAX = 5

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
    const current = held.filter(
      ({ volume }) => volume.id !== best.volume.id || volume.version === best.volume.version,
    )
    for (const { entry, volume } of current) {
      const differences = volumeDifferences(best.volume, volume)
      if (differences.length > 0) throw conflict(name, [best.entry.name, entry.name], differences)
    }
    // Only a brick's own server knows its real path and mount directory.
    const bricks = best.volume.bricks.map(brick => {
      const own = current.find(({ entry }) => entry.uuid === brick.peer)?.volume
      return own?.bricks.find(({ id }) => id === brick.id) ?? brick
    })
    const quota = mergeQuotas(current.flatMap(({ volume }) => volume.quota ?? []))
    volumes.set(name, { ...best.volume, bricks, ...(quota !== undefined && { quota }) })
  }
  return volumes
}

/**
 * `quota.conf` has a version of its own, which `quota disable` resets, so `copies` must belong to
 * one version of the volume. The copies of the highest version are united, because the file only
 * names the limited directories, and the bricks have the limits.
 */
function mergeQuotas(copies: readonly VolumeQuota[]): VolumeQuota | undefined {
  if (copies.length === 0) return undefined
  const version = Math.max(...copies.map(copy => copy.version))
  const limits = copies.filter(copy => copy.version === version).flatMap(copy => copy.limits)
  const distinct = new Map(limits.map(limit => [`${limit.kind} ${limit.gfid}`, limit]))
  return { version, limits: [...distinct.values()] }
}

function conflict(
  name: string,
  [one, other]: readonly [string, string],
  differences: readonly Difference[],
): ManagementError {
  const shown = (value: string | undefined): string =>
    value === undefined ? 'absent' : `'${value}'`
  const lines = differences.slice(0, NAMED_DIFFERENCES_MAX).map(({ key, values }) =>
    // Every user of the API can read this message.
    /password|username|secret/.test(key)
      ? `${key} differs`
      : `${key} is ${shown(values[0])} on ${one} and ${shown(values[1])} on ${other}`,
  )
  const more = differences.length - lines.length
  if (more > 0) lines.push(`${more} more lines differ`)
  return new ManagementError(
    'PEER_REFUSED',
    `${one} and ${other} have different definitions of volume ${name}: in vols/${name}/info, ` +
      `${lines.join(', ')}. Stop glusterd on the server that is wrong, copy vols/${name} to it, ` +
      'and start it again',
  )
}
