/** Records on a stopped brick that bricks of its set are empty, as `replace-brick` does on a running one. */

import { type Env, gfidText, ROOT_GFID } from '@ashlar/core'
import { decodeCounters, EC_DIRTY_KEY, encodeCounters } from '@ashlar/formats'
import { must } from '../disk.ts'
import { openTree } from '../posix/setup.ts'
import { syncTree } from './brick-state.ts'
import { pendingIndexOf } from './stale-copies.ts'

/** `children`: the names of the empty bricks' protocol/client translators, such as `gv0-client-2`. */
export type EmptyBricks =
  | { readonly kind: 'replicate'; readonly children: readonly string[] }
  | { readonly kind: 'disperse' }

/**
 * Call after each `restoreSnapshot`, `cloneSnapshot` or `emptyBrick`, before the brick starts. Clients then
 * read nothing from the empty bricks, and self-heal fills them. Repeating it changes nothing.
 */
export async function markForEmptyBricks(
  { random }: Env,
  brickPath: string,
  empty: EmptyBricks,
): Promise<void> {
  using tree = openTree(brickPath)
  const update = (key: string, change: (stored: Buffer | undefined) => Buffer): void => {
    const stored = tree.xattrs.get(brickPath, key)
    const value = change(typeof stored === 'number' ? undefined : stored)
    must(tree.xattrs.set(brickPath, key, value, 0), `set ${key} on ${brickPath}`)
  }
  must(pendingIndexOf(tree, random).add(gfidText(ROOT_GFID)), 'add to a heal index')
  if (empty.kind === 'disperse') {
    update(EC_DIRTY_KEY, (stored = Buffer.alloc(16)) => {
      if (stored.readBigUInt64BE(0) === 0n) stored.writeBigUInt64BE(1n, 0)
      return stored
    })
  } else {
    for (const child of empty.children) {
      update(`trusted.afr.${child}`, stored => {
        const [data, metadata, entry] = decodeCounters(stored)
        return encodeCounters([data || 1, metadata || 1, entry || 1])
      })
    }
  }
  await syncTree(tree)
}
