/** Striped replicated volumes, with or without distribute. A block of the workload is a stripe block. */

import type { MemoryFile } from '../../memory/memory-file.ts'
import { BLOCK_BYTES, BLOCKS } from '../history.ts'
import type { Plan, StripePlan } from '../plan.ts'
import { holdsData, type VolumeModel } from '../volume-model.ts'
import { filesOfSet, replicatedModel } from './replicated.ts'

/** Reassembles a file from the definition of the format, not with the translator's code. */
function contentOf(pieces: readonly MemoryFile[], { count, coalesce }: StripePlan): Buffer {
  const content = Buffer.alloc(BLOCKS * BLOCK_BYTES)
  for (let block = 0; block < BLOCKS; block++) {
    const { pages } = pieces[block % count] as MemoryFile
    const position = coalesce ? Math.floor(block / count) : block
    pages.read(position * BLOCK_BYTES, BLOCK_BYTES).copy(content, block * BLOCK_BYTES)
  }
  return content
}

export function stripedModel(plan: Plan, stripe: StripePlan): VolumeModel {
  const { count, coalesce } = stripe
  const subvolumes = plan.sets / count
  return {
    ...replicatedModel(plan),
    subvolumes,
    groupLayers: (volume, sets) =>
      Array.from({ length: subvolumes }, (_, n) => ({
        name: `${volume}-stripe-${n}`,
        type: 'cluster/stripe',
        options: { 'block-size': String(BLOCK_BYTES), coalesce: coalesce ? 'on' : 'off' },
        subvolumes: sets.slice(n * count, (n + 1) * count),
      })),
    stored(cluster) {
      const contents: [string, Buffer][] = []
      const directories: MemoryFile[] = []
      const problems: string[] = []
      for (let n = 0; n < subvolumes; n++) {
        const sets = Array.from({ length: count }, (_, i) => filesOfSet(cluster, n * count + i))
        const [first = []] = sets
        directories.push(...first.filter(file => file.isDirectory))
        for (const { gfid, gfidText } of first.filter(file => holdsData(file) && file.nlink > 0)) {
          const pieces = sets.flatMap(files => files.find(file => file.gfid === gfid) ?? [])
          if (pieces.length === count) contents.push([gfidText, contentOf(pieces, stripe)])
          else problems.push(`${gfidText} has ${pieces.length} of ${count} pieces`)
        }
      }
      return { contents, directories, problems }
    },
  }
}
