/** Finds the shard blocks that were created while `storage.gfid2path` was off, by listing their directory. */

import { type Gfid, type Graph, SHARD_DIRECTORY_GFID } from '@ashlar/core'
import { parseBlockName } from '@ashlar/formats'
import { FopError, type GfidVolume } from '../volume.ts'

/** Undefined for a file that is no block. */
type Block = ReturnType<typeof parseBlockName>

const REMEMBERED_MAX = 200_000
/** One listing can miss a block that is migrating. */
const LISTINGS = 2

/** A block is never renamed, so a result stays true. */
const remembered = new WeakMap<Graph, Map<Gfid, Block>>()

/** Returns the block or the error for each gfid. `volume` is the view below shard. */
export async function traceBlocks(
  volume: GfidVolume,
  gfids: readonly Gfid[],
): Promise<(Block | FopError)[]> {
  const known = remembered.getOrInsertComputed(volume.graph, () => new Map())
  if (known.size > REMEMBERED_MAX) known.clear()
  const sought = new Set(gfids.filter(gfid => !known.has(gfid)))
  let failure: FopError | undefined
  try {
    for (let listing = 0; listing < LISTINGS && sought.size > 0; listing++) {
      using directory = await volume.find(SHARD_DIRECTORY_GFID)
      if (directory === undefined) break
      for await (const page of volume.list(directory, (_, error) => (failure = error))) {
        for (const { name, stat } of page)
          if (sought.delete(stat.gfid)) known.set(stat.gfid, parseBlockName(name))
        if (sought.size === 0) break
      }
    }
  } catch (error) {
    if (!(error instanceof FopError)) throw error
    failure = error
  }
  if (failure === undefined) for (const gfid of sought) known.set(gfid, undefined)
  return gfids.map(gfid => (known.has(gfid) ? known.get(gfid) : failure))
}
