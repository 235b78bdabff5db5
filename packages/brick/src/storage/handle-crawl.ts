/**
 * Walks a brick's gfid handles in sorted order. That order is the same on every brick and ignores
 * renames, so one gfid is a checkpoint, and the bricks of a set can be compared as sorted lists.
 */

import { type Gfid, gfidText, parseGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { pagesOf } from './disk.ts'
import type { Tree } from './posix/tree.ts'

const PAGE_HANDLES = 256
const LEVEL_NAME = /^[0-9a-f]{2}$/

/** The next page of gfids, ascending; empty at the end. Throws if a directory cannot be read. */
export async function handlesAfter(tree: Tree, after: Gfid | undefined): Promise<Gfid[]> {
  const last = after === undefined ? '' : gfidText(after)
  const home = `${tree.root}/.glusterfs`
  const list = (path: string): string[] => [...pagesOf(tree, path)].flat().sort()
  const page: Gfid[] = []
  for (const first of list(home)) {
    if (!LEVEL_NAME.test(first) || first < last.slice(0, 2)) continue
    await sys.nextTurn()
    for (const second of list(`${home}/${first}`)) {
      const prefix = first + second
      if (!LEVEL_NAME.test(second) || prefix < last.slice(0, 4)) continue
      for (const name of list(`${home}/${first}/${second}`)) {
        const gfid = name > last && name.startsWith(prefix) ? parseGfid(name) : undefined
        if (gfid !== undefined && page.push(gfid) === PAGE_HANDLES) return page
      }
    }
  }
  return page
}
