/** Reads a brick's heal index from its disk, whether or not the brick runs. */

import { access, opendir } from 'node:fs/promises'
import { join } from 'node:path'
import { BEHIND_FILE } from '@ashlar/brick'

const INDEX_ENTRIES_MAX = 10_000
const INDICES = '.glusterfs/indices'

/** Null if the index cannot be read. */
export function countPendingHeals(brick: string): Promise<number | null> {
  return countEntries(brick, 'xattrop')
}

/** True while the brick may lack changes that it lost in a power failure, and that no index lists yet. */
export function isBehind(brick: string): Promise<boolean> {
  return exists(join(brick, BEHIND_FILE))
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  )
}

/** The entries are hard links of a base file, `INDEX-UUID`. */
async function countEntries(brick: string, index: string): Promise<number | null> {
  let count = 0
  try {
    for await (const { name } of await opendir(join(brick, INDICES, index), {
      bufferSize: 1024,
    })) {
      if (!name.startsWith(`${index}-`) && ++count === INDEX_ENTRIES_MAX) break
    }
    return count
  } catch {
    return null
  }
}

/**
 * True unless a stopped brick is known to need no heal. A change of entries or attributes that has
 * reached only some replicas is listed in `recently-changed` alone.
 */
export async function hasIndexEntries(brick: string): Promise<boolean> {
  const indices = ['xattrop', 'dirty']
  // A brick creates this index with its first entry.
  if (await exists(join(brick, INDICES, 'recently-changed'))) indices.push('recently-changed')
  const counts = await Promise.all(indices.map(index => countEntries(brick, index)))
  return counts.some(count => count !== 0)
}
