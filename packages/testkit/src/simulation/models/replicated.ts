/** Replicated and distributed replicated volumes. */

import type { MemoryFile } from '../../memory/memory-file.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { differences } from '../copies.ts'
import type { Plan } from '../plan.ts'
import { holdsData, type VolumeModel } from '../volume-model.ts'

/** The objects of a healed replica set, from its first brick, which is never an arbiter. */
export function filesOfSet(cluster: SimulatedCluster, set: number): MemoryFile[] {
  return [...cluster.brick(set * cluster.plan.setSize).disk.store.files()]
}

export function replicatedModel(plan: Plan): VolumeModel {
  return {
    subvolumes: plan.sets,
    brickLayer: brick =>
      plan.arbiter && brick % plan.setSize === plan.setSize - 1 ? 'features/arbiter' : undefined,
    setLayer: ({ volume, volumeId, index, members, daemon }) => ({
      name: `${volume}-replicate-${index}`,
      type: 'cluster/replicate',
      options: {
        'afr-pending-xattr': members.join(','),
        'volume-id': volumeId,
        'iam-self-heal-daemon': daemon ? 'yes' : 'off',
        ...plan.options,
      },
      subvolumes: members,
    }),
    groupLayers: () => [],
    differences,
    stored(cluster) {
      const files = Array.from({ length: plan.sets }, (_, set) => filesOfSet(cluster, set)).flat()
      return {
        contents: files
          .filter(holdsData)
          .map(({ gfidText, pages }) => [gfidText, pages.read(0, pages.size)]),
        directories: files.filter(file => file.isDirectory),
        problems: [],
      }
    },
  }
}
