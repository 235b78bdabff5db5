/**
 * VolumeModel: all that the simulator knows about a volume type. The workload, the incidents and the
 * register checks are the same for every type. The faults that a type must survive are in its plan.
 */

import type { MemoryFile } from '../memory/memory-file.ts'
import type { SimulatedCluster } from './cluster.ts'

/** One translator of a volfile. */
export interface Layer {
  readonly name: string
  readonly type: string
  readonly options?: Readonly<Record<string, string>>
  readonly subvolumes: readonly string[]
}

/** A replica set or disperse set: the bricks under one translator that heals. */
export interface SetPlace {
  readonly volume: string
  readonly volumeId: string
  readonly index: number
  /** Names of its protocol/client translators. */
  readonly members: readonly string[]
  /** The graph is the self-heal daemon's. */
  readonly daemon: boolean
}

/** The state of the volume, read from the disks after healing. */
export interface StoredVolume {
  /** The content of each regular file, by gfid in text form. */
  readonly contents: readonly (readonly [gfid: string, content: Buffer])[]
  /** The directories of the subvolumes of distribute. */
  readonly directories: readonly MemoryFile[]
  /** Violations of the type's own invariants. */
  readonly problems: readonly string[]
}

export interface VolumeModel {
  /** The number of subvolumes of distribute; with 1, the graph has no distribute. */
  readonly subvolumes: number
  /** The type of a translator directly above the storage of a brick, if it has one. */
  brickLayer(brick: number): string | undefined
  setLayer(place: SetPlace): Layer
  /** The translators between the sets and distribute, one for each subvolume; none if those are the sets. */
  groupLayers(volume: string, sets: readonly string[]): Layer[]
  /** Everything that is left to heal; empty once the volume has converged. */
  differences(cluster: SimulatedCluster): string[]
  stored(cluster: SimulatedCluster): StoredVolume
}

export function layerText({ name, type, options = {}, subvolumes }: Layer): string {
  const lines = Object.entries(options).map(([key, value]) => `  option ${key} ${value}`)
  if (subvolumes.length > 0) lines.push(`  subvolumes ${subvolumes.join(' ')}`)
  return [`volume ${name}`, `  type ${type}`, ...lines, 'end-volume'].join('\n')
}

/** Distribute's linkto files have the gfid of a file and none of its content. */
export function holdsData(file: MemoryFile): boolean {
  return file.isRegular && !file.xattrs.has('trusted.glusterfs.dht.linkto')
}
