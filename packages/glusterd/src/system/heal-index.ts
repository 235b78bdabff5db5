/** Reads a brick's heal index from its disk, whether or not the brick runs. */

import { opendir } from 'node:fs/promises'
import { join } from 'node:path'

const INDEX_ENTRIES_MAX = 10_000
const INDEX_DIRECTORY = '.glusterfs/indices/xattrop'
/** The file that the entries are hard links of. */
const BASE_FILE_PREFIX = 'xattrop-'

/** Null if the index cannot be read. */
export async function countPendingHeals(brick: string): Promise<number | null> {
  let count = 0
  try {
    for await (const { name } of await opendir(join(brick, INDEX_DIRECTORY), {
      bufferSize: 1024,
    })) {
      if (!name.startsWith(BASE_FILE_PREFIX) && ++count === INDEX_ENTRIES_MAX) break
    }
    return count
  } catch {
    return null
  }
}
