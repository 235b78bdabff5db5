/** Reads a brick's heal index from its disk, whether or not the brick runs. */

import { opendir } from 'node:fs/promises'
import { join } from 'node:path'

const INDEX_ENTRIES_MAX = 10_000
const INDICES = '.glusterfs/indices'

/** Null if the index cannot be read. */
export function countPendingHeals(brick: string): Promise<number | null> {
  return countEntries(brick, 'xattrop')
}

/** The entries are hard links of a base file, `INDEX-UUID`. */
async function countEntries(brick: string, index: 'xattrop' | 'dirty'): Promise<number | null> {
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

/** True unless both the pending and the dirty index are known to be empty. */
export async function hasIndexEntries(brick: string): Promise<boolean> {
  const counts = await Promise.all([countPendingHeals(brick), countEntries(brick, 'dirty')])
  return counts.some(count => count !== 0)
}
