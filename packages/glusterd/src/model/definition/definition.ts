/**
 * Definition: the desired state of the pool. It is immutable; a change creates the next generation.
 * It holds nothing that differs between servers: ports and file system ids are in LocalState.
 */

import type { Volume } from '../volume/volume.ts'
import { FORMAT_MIN } from './format.ts'
import { isMove, isMovement, type Job, type MigrationJob, type MoveJob } from './job.ts'
import type { Lineage } from './lineage.ts'

/** The peer states that Ashlar assigns, with GlusterFS's numbers (glusterd-sm.h). */
export const PeerState = {
  /** Probed, but has not confirmed its membership yet. */
  JOINING: 1,
  MEMBER: 3,
  /** Being detached: its etcd vote moves to another server first. */
  LEAVING: 7,
} as const

/** A server of the pool. */
export interface Peer {
  readonly uuid: string
  /** Primary name first. */
  readonly hostnames: readonly string[]
  /** A PeerState; a peer read from GlusterFS's files may have any state from 0 to 10. */
  readonly state: number
  /** The generation that added it; 0 for a peer read from GlusterFS's files. */
  readonly joined: number
  /** SHA-256 of its TLS public key. Absent while the server still runs GlusterFS. */
  readonly fingerprint?: string | undefined
}

/**
 * A command that takes several steps, and the lock on its volume. The volume keeps its old
 * definition until the last step publishes `pending`, so deleting the record undoes the command.
 */
export interface Operation {
  readonly id: string
  /** UUID of the server that runs the command. */
  readonly owner: string
  /**
   * claiming: servers check and claim the new brick directories, and start no outgoing brick.
   * marking: outgoing bricks are stopped, and the other replicas record the new ones as empty.
   * starting: the new bricks run, but no client's volfile names them yet.
   * switching: the source of a brick move is sealed, and the destination is about to replace it.
   */
  readonly phase: 'claiming' | 'marking' | 'starting' | 'switching'
  readonly pending: Volume
  /** Self-heal daemons must leave the volume alone until the operation ends. */
  readonly pauseHeal: boolean
}

export interface Definition {
  /** Raised by one with every change. */
  readonly generation: number
  /** Only in a pool. Earlier releases drop it, or leave it behind the generation. */
  readonly lineage?: Lineage | undefined
  /** See format.ts. A change that raises it is refused while a server does not read the new one. */
  readonly format: number
  readonly opVersion: number
  /** Options of the pool as a whole. */
  readonly options: ReadonlyMap<string, string>
  /** GlusterFS's `global-option-version`. */
  readonly optionsVersion: number
  /** By UUID. Includes this server only while the pool has an epoch. */
  readonly peers: ReadonlyMap<string, Peer>
  /** Key fingerprints of detached servers, oldest first. */
  readonly detached: readonly string[]
  /** By name. */
  readonly volumes: ReadonlyMap<string, Volume>
  /** By volume name. */
  readonly operations: ReadonlyMap<string, Operation>
  /** By id. */
  readonly jobs: ReadonlyMap<string, Job>
  /** The JSON text of each Section, by its name. */
  readonly sections: ReadonlyMap<string, string>
}

/** Older entries are dropped; such a server is not notified of its removal when it returns. */
const DETACHED_MAX = 256

export function emptyDefinition(opVersion: number): Definition {
  return {
    generation: 0,
    format: FORMAT_MIN,
    opVersion,
    options: new Map(),
    optionsVersion: 0,
    peers: new Map(),
    detached: [],
    volumes: new Map(),
    operations: new Map(),
    jobs: new Map(),
    sections: new Map(),
  }
}

/** All volumes in the order of their names. */
export function volumesOf(definition: Definition): Volume[] {
  return [...definition.volumes.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

export function withFormat(definition: Definition, format: number): Definition {
  return format > definition.format ? { ...definition, format } : definition
}

export function withVolume(definition: Definition, volume: Volume): Definition {
  return { ...definition, volumes: new Map(definition.volumes).set(volume.name, volume) }
}

export function withoutVolume(definition: Definition, name: string): Definition {
  const rest = withoutJobs(definition, jobsOf(definition, name))
  return { ...rest, volumes: without(definition.volumes, name) }
}

export function jobsOf(definition: Definition, volume: string): Job[] {
  return [...definition.jobs.values()].filter(job => job.volume === volume)
}

/** The latest job that moves the volume's data. */
export function movementOf(
  definition: Definition,
  volume: string,
): MigrationJob | MoveJob | undefined {
  return jobsOf(definition, volume).find(isMovement)
}

export function withJob(definition: Definition, job: Job): Definition {
  return { ...definition, jobs: new Map(definition.jobs).set(job.id, job) }
}

export function withoutJobs(definition: Definition, jobs: readonly Job[]): Definition {
  const remaining = [...definition.jobs].filter(([id]) => !jobs.some(job => job.id === id))
  return { ...definition, jobs: new Map(remaining) }
}

export function withOperation(definition: Definition, operation: Operation): Definition {
  const operations = new Map(definition.operations).set(operation.pending.name, operation)
  return { ...definition, operations }
}

export function withoutOperation(definition: Definition, volume: string): Definition {
  return { ...definition, operations: without(definition.operations, volume) }
}

export function withPeer(definition: Definition, peer: Peer): Definition {
  return { ...definition, peers: new Map(definition.peers).set(peer.uuid, peer) }
}

export function withoutPeer(definition: Definition, uuid: string): Definition {
  return { ...definition, peers: without(definition.peers, uuid) }
}

/** Removes the peer and records its key, so that it learns of the removal when it next connects. */
export function withPeerDetached(definition: Definition, peer: Peer): Definition {
  const keys = peer.fingerprint === undefined ? [] : [peer.fingerprint]
  const detached = [...definition.detached, ...keys].slice(-DETACHED_MAX)
  return { ...withoutPeer(definition, peer.uuid), detached }
}

/** The name by which messages refer to a server. */
export function peerName(peer: Peer): string {
  return peer.hostnames[0] ?? peer.uuid
}

/** True if a volume, a running operation or a brick move has a brick on the server. */
export function hostsBricks(definition: Definition, uuid: string): boolean {
  const pending = [...definition.operations.values()].map(operation => operation.pending)
  const bricks = [...definition.volumes.values(), ...pending].flatMap(volume => volume.bricks)
  const destinations = [...definition.jobs.values()]
    .filter(isMove)
    .map(job => job.parameters.destination)
  return [...bricks, ...destinations].some(brick => brick?.peer === uuid)
}

function without<V>(map: ReadonlyMap<string, V>, key: string): Map<string, V> {
  const copy = new Map(map)
  copy.delete(key)
  return copy
}
