/**
 * Heals the subdirectories of a directory after a subvolume has received its first range, as after
 * `add-brick` or the replacement of a lost brick. A subdirectory is listed from its hashed
 * subvolume, so those that now hash there would be invisible until a client looked them up by name.
 */

import { type Ctx, forEachConcurrently, entryLoc, inodeLoc } from '@ashlar/core'
import { listSubvolume } from './subvolume-listing.ts'
import { type DirectoryView, lookupAgain } from './directory-view.ts'
import { healDirectoryAttributes } from './heal.ts'
import type { Layout } from '../layout.ts'
import { type Distribution, internalCtx } from '../volume.ts'

const CONCURRENT_HEALS = 16

/**
 * Creates the subdirectories that hash to subvolumes with a range in `now` and none in `before`.
 * They get no ranges yet: their own lookup heals their layouts and their subdirectories.
 */
export async function healNewSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  before: Layout,
  now: DirectoryView,
): Promise<void> {
  const hadRange = before.ranges.map(range => range.state === 0)
  const gained = now.layout.ranges.map((range, i) => range.state === 0 && hadRange[i] !== true)
  const child = volume.children[Math.max(0, hadRange.indexOf(true))]
  if (!gained.includes(true) || child === undefined) return
  const root = internalCtx(ctx)
  const directory = volume.self.inodes.obtain(now.gfid)
  volume.remember(directory, now.gfid, { layout: now.layout, mds: now.mds })
  for await (const entries of listSubvolume(volume, root, { child, loc: inodeLoc(directory) })) {
    if ('ok' in entries) return
    const moved = entries.filter(({ name, stat }) => {
      const home = now.layout.search(volume.names.hash(name))
      return stat.isDirectory && home !== undefined && gained[home] === true
    })
    await forEachConcurrently(moved, CONCURRENT_HEALS, async ({ name, stat }) => {
      const entry = entryLoc(directory, name, volume.self.inodes.create())
      const view = await lookupAgain(volume, root, entry, stat)
      if (view !== undefined) await healDirectoryAttributes(volume, root, entry, view)
    })
  }
}
